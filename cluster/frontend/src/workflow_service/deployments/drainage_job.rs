//! Refreshes the drainage status without a caller, for lists, standbys and queries.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cluster_jobs::{Jobs, KeyTask, KeyedJob, Next, Placement, Run};
use namespaces::Namespace;
use proto_ids::NamespaceId;
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout},
};
use tonic::Status;

use super::{drainage, store};
use crate::{edge::Call, frontend::Host, limits};

/// The time for one deployment.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(30);

/// How often the namespace cache is searched for grace periods that have ended.
const SCAN_INTERVAL: Duration = Duration::from_secs(5);

/// The namespaces that one frontend refreshes concurrently. Each refresh queries visibility.
const CONCURRENT_REFRESHES_MAX: usize = 4;

/// Has one task for each namespace that is active here and has versions that are no longer in use.
struct DrainageJob {
    host: Arc<Host>,
}

/// Refreshes every deployment of a namespace once in each interval, and also when the grace period
/// of a version ends, so that a version without workflows does not wait for both.
struct DrainageTask {
    host: Arc<Host>,
    slots: Arc<Semaphore>,
    id: NamespaceId,
    last_full_refresh: Instant,
    /// The grace periods after whose end a refresh has succeeded.
    refreshed: BTreeSet<GracePeriod>,
}

/// Identifies the grace period of a draining version.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct GracePeriod {
    deployment: String,
    began_nanos: i64,
}

pub(crate) fn start_drainage_job(host: &Arc<Host>, jobs: &Jobs) {
    let host = host.clone();
    let create = {
        let host = host.clone();
        move || DrainageJob { host: host.clone() }
    };
    let slots = Arc::new(Semaphore::new(CONCURRENT_REFRESHES_MAX));
    jobs.spawn_keyed(create, move |id| DrainageTask {
        host: host.clone(),
        slots: slots.clone(),
        id: id.clone(),
        last_full_refresh: Instant::now(),
        refreshed: BTreeSet::new(),
    });
}

impl KeyedJob for DrainageJob {
    type Key = NamespaceId;

    const NAME: &'static str = "drainage-refresh";
    const PLACEMENT: Placement<NamespaceId> = Placement::ByKey(NamespaceId::to_string);

    async fn keys(&mut self, _: &Run) -> Option<Vec<NamespaceId>> {
        let all = self.host.registry.all().into_iter();
        let draining = all.filter(|namespace| {
            !deployments_with_old_versions(namespace).is_empty()
                && is_writable(&self.host, namespace)
        });
        Some(draining.map(|namespace| namespace.id.clone()).collect())
    }

    fn next_listing(&self) -> Next {
        let interval = self.host.settings.get(&limits::DRAINAGE_REFRESH);
        Next::WhenWokenOrAfter(interval.min(SCAN_INTERVAL))
    }
}

impl KeyTask for DrainageTask {
    async fn round(&mut self, run: &Run) -> Next {
        let namespace = self.host.registry.by_id(&self.id);
        if let Some(namespace) = namespace.filter(|namespace| is_writable(&self.host, namespace))
            && let Err(error) = self.refresh(&namespace).await
        {
            run.failed(error.message());
        }
        // Each listing starts a round.
        Next::WhenWoken
    }
}

impl DrainageTask {
    async fn refresh(&mut self, namespace: &Arc<Namespace>) -> Result<(), Status> {
        let interval = self.host.settings.get(&limits::DRAINAGE_REFRESH);
        let is_full = interval <= self.last_full_refresh.elapsed();
        let ended = ended_grace_periods(&self.host, namespace);
        let names = if is_full {
            deployments_with_old_versions(namespace)
        } else {
            let just_ended = ended.difference(&self.refreshed);
            just_ended.map(|period| period.deployment.clone()).collect()
        };
        let _slot = self.slots.acquire().await;
        refresh_all(&self.host, namespace, names).await?;
        self.refreshed = ended;
        if is_full {
            self.last_full_refresh = Instant::now();
        }
        Ok(())
    }
}

fn is_writable(host: &Host, namespace: &Namespace) -> bool {
    !namespace.is_deleted() && store::check_writable(host, namespace).is_ok()
}

fn deployments_with_old_versions(namespace: &Namespace) -> BTreeSet<String> {
    let all = namespace.deployments.iter();
    all.filter(|deployment| deployment.versions().any(|version| !version.is_active()))
        .map(|deployment| deployment.name.to_owned())
        .collect()
}

fn ended_grace_periods(host: &Host, namespace: &Namespace) -> BTreeSet<GracePeriod> {
    let mut periods = BTreeSet::new();
    let Some(check) = drainage::DrainageCheck::begin(host, namespace) else {
        return periods;
    };
    for deployment in namespace.deployments.iter() {
        let versions = deployment
            .versions()
            .filter(|version| check.covers(*version));
        periods.extend(versions.map(|version| GracePeriod {
            deployment: deployment.name.to_owned(),
            began_nanos: version.state.drainage_changed_time,
        }));
    }
    periods
}

async fn refresh_all(
    host: &Host,
    namespace: &Arc<Namespace>,
    names: BTreeSet<String>,
) -> Result<(), Status> {
    for name in names {
        let call = Call {
            records_caller: false,
            actor: None,
            namespace: namespace.clone(),
            deadline: Some(Instant::now() + REFRESH_TIMEOUT),
            poller_id: String::new(),
            headers: Arc::default(),
            caller: None,
        };
        let refreshed = timeout(REFRESH_TIMEOUT, drainage::refresh(host, &call, &name)).await;
        refreshed.map_err(|_| Status::deadline_exceeded("the refresh timed out"))??;
    }
    Ok(())
}
