//! Refreshes the drainage status without a caller, for lists, standbys and queries.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cluster_membership::Role;
use namespaces::Namespace;
use proto_ids::NamespaceId;
use tokio::time::{Instant, timeout};
use tonic::Status;

use super::{drainage, store};
use crate::{edge::Call, frontend::Host, limits};

/// The time for one deployment.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(30);

/// How often the namespace cache is searched for grace periods that have ended.
const SCAN_INTERVAL: Duration = Duration::from_secs(5);

/// Identifies the grace period of a draining version.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct GracePeriod {
    namespace: NamespaceId,
    deployment: String,
    began_nanos: i64,
}

/// Runs until dropped. It refreshes every deployment once in each interval, and also when the grace
/// period of a version ends, so that a version without workflows does not wait for both.
pub(crate) async fn refresh_drainage_periodically(host: Arc<Host>) {
    let mut last_full_round = Instant::now();
    let mut ended = BTreeSet::new();
    loop {
        let interval = host.settings.get(&limits::DRAINAGE_REFRESH);
        tokio::time::sleep(interval.min(SCAN_INTERVAL)).await;
        let is_full_round = interval <= last_full_round.elapsed();
        let ended_before = std::mem::take(&mut ended);
        for namespace in host.registry.all() {
            if !is_responsible(&host, &namespace) {
                continue;
            }
            let periods = ended_grace_periods(&host, &namespace);
            let names = if is_full_round {
                deployments_with_old_versions(&namespace)
            } else {
                let just_ended = periods.difference(&ended_before);
                just_ended.map(|period| period.deployment.clone()).collect()
            };
            ended.extend(periods);
            if let Err(error) = refresh_all(&host, &namespace, names).await {
                tracing::info!(namespace = %namespace.name, error = error.message(),
                    "cannot refresh the drainage status");
            }
        }
        if is_full_round {
            last_full_round = Instant::now();
        }
    }
}

/// The ring assigns each namespace to one frontend of its active cluster.
fn is_responsible(host: &Host, namespace: &Namespace) -> bool {
    let ring = host.membership.ring(Role::Frontend);
    let owner = ring.owner(namespace.id.as_str());
    owner.is_some_and(|owner| host.membership.is_me(owner))
        && !namespace.is_deleted()
        && store::check_writable(host, namespace).is_ok()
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
            namespace: namespace.id.clone(),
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
