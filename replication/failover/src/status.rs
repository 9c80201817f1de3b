//! The one status: the verdicts of readiness and of automatic failover, with the clusters' hosts,
//! the backups and the last operation. It adds two limits of its own, for a certificate's expiry
//! and a backup's lag. Exceeding either is reported as a problem, and changes no verdict.
//!
//! An operator needs it most during an outage, so all sources share one time limit. A source that is
//! late is reported as such, and never as healthy.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::{StreamExt, future::try_join, stream};
use namespaces::{Namespace, Setting};
use proto_failover::meridian::failover::v1::{
    ClusterStatus, GetStatusResponse, NamespaceStatus, Operation, Problem, ProblemKind,
    ReadinessState, ServingState,
};
use proto_ids::ClusterName;
use tokio::time::{sleep, timeout};

use crate::{
    automatic,
    context::FailoverDeps,
    pair_record,
    readiness::{self, TimeLimit, survey},
};

mod availability;
mod backups;
mod moves;
mod pair;
pub(crate) mod problems;
mod protection;

/// Leaves the caller time to connect and print within two seconds.
pub(crate) const WAIT_DEFAULT: Duration = Duration::from_millis(1_700);
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(10);
const CONCURRENT_READS: usize = 8;

/// The operations that could be read.
struct LastOperation {
    /// The newest of each namespace, by its id.
    operations: BTreeMap<String, Operation>,
    error: Option<String>,
}

/// Reports on `only`, or else on every namespace that this cluster has.
pub(crate) async fn report(
    deps: &FailoverDeps,
    only: Option<Arc<Namespace>>,
    limit: Duration,
) -> GetStatusResponse {
    let here = deps.cluster.clusters.current_name();
    let mut stored = only
        .clone()
        .map_or_else(|| deps.registry.all(), |one| vec![one]);
    stored.retain(|namespace| !namespace.is_deleted());
    let global = Vec::from_iter(stored.iter().filter(|n| n.is_global).cloned());
    stored.retain(|namespace| namespace.lives_in(&here));
    let automatic = async {
        if !global
            .iter()
            .any(|n| matches!(n.automatic_setting(), Setting::On(_)))
        {
            return None;
        }
        Some(automatic::status::report_with_witness(&deps.automatic(), only.clone(), limit).await)
    };
    // A database that is late or fails has its own problem in the report.
    let expected = async {
        let reads = try_join(deps.polled_queues.gateways(), pair_record::read(deps));
        timeout(limit, reads).await.ok()?.ok()
    };
    let (assessment, automatic, last, backups, expected) = tokio::join!(
        Box::pin(readiness::assess(
            deps,
            only.clone(),
            TimeLimit::Total(limit)
        )),
        Box::pin(automatic),
        last_operation(deps, &global, limit),
        backups::read(deps, &stored, limit),
        Box::pin(expected)
    );
    let (automatic, witness) = automatic.unzip();
    let states = automatic.iter().flat_map(|report| &report.namespaces);
    let states = BTreeMap::from_iter(states.map(|state| (state.namespace.as_str(), state)));
    let clusters = with_own_observations(deps, assessment.clusters);
    let namespaces = assessment.namespaces.into_iter().map(|mut judged| {
        (judged.verdicts).retain(|verdict| verdict.state() != ReadinessState::NotReplicated);
        let witnessed = witness
            .as_ref()
            .and_then(|it| it.successors.get(&judged.namespace.id));
        judged.successor = judged.successor.or_else(|| witnessed.cloned());
        let state = states.get(judged.namespace.name.as_str()).copied();
        let overdue = deps.cluster.monitor.standby_overdue_for(&judged.namespace);
        let known = availability::Circumstances {
            here: &here,
            clusters: &clusters,
            last: last.operations.get(judged.namespace.id.as_str()),
            is_standby_overdue: overdue.is_some(),
            has_lost_witness: (witness.as_ref()).is_some_and(|it| !it.status.error.is_empty()),
        };
        let (availability, availability_detail) = availability::of(&judged, &known);
        NamespaceStatus {
            availability: availability.into(),
            availability_detail,
            ..protection::of(judged, &here, state)
        }
    });
    let namespaces = Vec::from_iter(namespaces);
    let (mut gateways, record) = expected.unwrap_or_default();
    let mut deviations = pair::gateway_problems(&here, &gateways, record.as_ref(), deps.now());
    if let Some(record) = &record {
        // The copy of a restore or a rehearsal has its own line in the status.
        let is_copy =
            |name: &str| (stored.iter()).any(|it| it.is_inert_copy() && it.name.as_str() == name);
        let own = Vec::from_iter(
            namespaces
                .iter()
                .filter(|it| !is_copy(&it.namespace))
                .cloned(),
        );
        deviations.extend(pair::description_problems(
            &here,
            record,
            &own,
            only.is_none(),
        ));
        deviations.extend(pair::retention_problem(&here, record, &stored));
    }
    for report in gateways.iter_mut().filter_map(|it| it.report.as_mut()) {
        report.files.clear();
    }
    // Only automatic failover observes the links.
    let observed = automatic.iter().flat_map(|report| &report.problems);
    let links = observed
        .filter(|problem| problem.kind() == ProblemKind::Link)
        .cloned();
    let problems = clusters
        .iter()
        .flat_map(|cluster| problems_of(deps, cluster))
        .chain(links)
        .chain(
            witness
                .iter()
                .filter_map(|observed| observed.database_problem.clone()),
        )
        .chain(
            backups
                .iter()
                .filter_map(|one| backups::problem(here.as_str(), one)),
        )
        .chain(deviations)
        .chain(global.iter().filter_map(|it| moves::problem(&here, it)))
        .collect();
    GetStatusResponse {
        cluster: here.to_string(),
        copies: backups::copies(&stored),
        backups,
        namespaces,
        gateways,
        witness: witness.map(|observed| observed.status),
        problems,
        clusters,
        // An id begins with its operation's start time.
        last_operation: last.operations.into_values().max_by(|a, b| a.id.cmp(&b.id)),
        operations_error: last.error.unwrap_or_default(),
    }
}

/// A survey reads the database, so it can be late exactly when its cluster has something to report.
fn with_own_observations(
    deps: &FailoverDeps,
    mut clusters: Vec<ClusterStatus>,
) -> Vec<ClusterStatus> {
    let here = deps.cluster.clusters.current_name();
    let surveyed = clusters
        .iter()
        .find(|cluster| cluster.name == here.as_str());
    let gateways = surveyed.map(|own| own.gateways.clone()).unwrap_or_default();
    clusters.retain(|cluster| cluster.name != here.as_str());
    for peer in clusters.iter_mut().filter(|peer| peer.serving.is_none()) {
        // An earlier report can explain the silence, but cannot show that the peer still serves.
        peer.serving = deps
            .cluster
            .monitor
            .observed_services(&ClusterName::new(&peer.name))
            .filter(|report| report.state() != ServingState::Serving);
    }
    let own = ClusterStatus {
        name: here.to_string(),
        error: String::new(),
        serving: Some(deps.probe.report()),
        hosts: survey::hosts(&deps.membership),
        certificates: (deps.certificates)(),
        token_issuers: readiness::without_rules(deps.accepted_tokens("")),
        gateways,
    };
    clusters.insert(0, own);
    clusters
}

fn problems_of(deps: &FailoverDeps, cluster: &ClusterStatus) -> Vec<Problem> {
    let name = ClusterName::new(&cluster.name);
    let services = cluster
        .serving
        .iter()
        .flat_map(|report| problems::of_cluster(&name, report));
    let certificates = cluster
        .certificates
        .iter()
        .filter_map(|certificate| problems::of_certificate(&name, certificate, deps.now()));
    let issuers =
        (cluster.token_issuers.iter()).filter_map(|issuer| problems::of_issuer(&name, issuer));
    services.chain(certificates).chain(issuers).collect()
}

async fn last_operation(
    deps: &FailoverDeps,
    namespaces: &[Arc<Namespace>],
    limit: Duration,
) -> LastOperation {
    let store = &deps.operations.store;
    let reads = Vec::from_iter(
        namespaces
            .iter()
            .map(|namespace| store.list(namespace.id.as_str(), None, 1)),
    );
    let reads = stream::iter(reads).buffer_unordered(CONCURRENT_READS);
    let pages: Vec<_> = reads.take_until(sleep(limit)).collect().await;
    let is_late = pages.len() < namespaces.len();
    let failure = pages
        .iter()
        .find_map(|page| Some(page.as_ref().err()?.to_string()));
    let operations = pages.into_iter().flatten().flatten().map(|operation| {
        let operation = Operation {
            preflight: None,
            ..operation
        };
        (operation.namespace_id.clone(), operation)
    });
    LastOperation {
        operations: operations.collect(),
        error: failure
            .or_else(|| is_late.then(|| "the database did not respond in time".to_owned())),
    }
}
