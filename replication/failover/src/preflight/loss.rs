//! Measures what a forced failover would lose, as far as the reachable clusters know.

use std::time::Duration;

use futures::{TryStreamExt, future::join_all};
use proto_failover::meridian::failover::v1::OtherReplica;
use proto_ids::ClusterName;
use proto_replication::meridian::replication::v1::{
    CheckCompletenessRequest, Completeness, GetNamespaceViewRequest, GetNamespaceViewResponse,
    ListUnreplicatedRequest, UnreplicatedRun,
};
use replication_verify::completeness::is_complete;
use tonic::{Code, Status};

use super::evidence::Evidence;
use crate::{context::MoveContext, extension::peers, peer};

const COMPARISON_TIMEOUT: Duration = Duration::from_secs(8);
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
const STUCK_AFTER: Duration = Duration::from_secs(1);
/// The time of last contact is stored in this cluster's database, which may hang.
const LAST_CONTACT_TIMEOUT: Duration = Duration::from_millis(300);

/// Completes the forecast of `evidence`. `thirds` are the namespace's other clusters that respond.
pub(super) async fn measure(
    context: &MoveContext,
    evidence: &mut Evidence,
    thirds: impl Future<Output = Vec<ClusterName>>,
) {
    let (source, target) = (context.source(), &context.target);
    let comparison = async {
        evidence.source.check_responsive()?;
        evidence.target.check_responsive()?;
        check_pulling(evidence)?;
        let call = async { Ok(compare(context, None, target).await) };
        context.unless_stalled(&[source, target], call).await
    };
    let unreplicated = async {
        evidence.source.check_responsive()?;
        let call = peer::within(CALL_TIMEOUT, source, unreplicated(context));
        context.unless_stalled(&[source], call).await
    };
    let (comparison, unreplicated) = tokio::join!(comparison, unreplicated);
    let mut comparison = comparison.unwrap_or_else(|error| unknown(error.message()));
    if let Some(cause) = comparison.failure() {
        if !comparison.old_copy {
            comparison.unknown = format!("cannot compare {source} with {target}: {cause}");
        }
        evidence.forecast.other_replicas = other_replicas(context, evidence, thirds.await).await;
        if let Some(known) = context.remotes().clusters().get(source) {
            let read = peers::last_contact(context.remotes(), &known);
            evidence.forecast.last_contact =
                tokio::time::timeout(LAST_CONTACT_TIMEOUT, read).await.ok();
        }
    }
    let forecast = &mut evidence.forecast;
    match unreplicated {
        Ok(runs) => {
            let events = |run: &UnreplicatedRun| (run.next_event_id - run.first_event_id).max(0);
            forecast.unreplicated_run_count = runs.len() as i64;
            forecast.unreplicated_event_count = runs.iter().map(events).sum();
            forecast.unreplicated_runs = runs;
        }
        Err(error) => forecast.unreplicated_error = explain(&error).to_owned(),
    }
    add_comparison(evidence, comparison);
    // Equal copies do not show that nothing was lost.
    let is_restored = evidence.source.is_recovering()
        && (evidence.source.facts.iter()).any(|facts| facts.is_in_handover);
    if let Some(comparison) = &mut evidence.forecast.comparison
        && is_restored
        && comparison.failure().is_none()
    {
        comparison.unknown = format!(
            "the database of {source} went back in time, and may have forgotten writes that {target} never received"
        );
    }
}

/// A comparison waits for the changes that are on their way, which a frozen worker never applies.
fn check_pulling(evidence: &Evidence) -> Result<(), Status> {
    let is_waiting = evidence
        .streams
        .iter()
        .any(|streams| 0 < streams.connected && streams.lag.iter().any(|lag| STUCK_AFTER < *lag));
    match evidence.target.service("worker") {
        Some(worker) if is_waiting && cluster_probe::is_failing(worker) => {
            Err(Status::unavailable(evidence.target.describe(worker)))
        }
        _ => Ok(()),
    }
}

pub(crate) fn add_comparison(evidence: &mut Evidence, comparison: Completeness) {
    // A comparison that finds nothing missing clears the target's flag.
    if is_complete(&comparison) {
        evidence.forecast.target_is_partial = Some(false);
    }
    evidence.forecast.comparison = Some(comparison);
}

/// Reads the namespace as `cluster` sees it.
pub(super) async fn view(
    context: &MoveContext,
    cluster: &ClusterName,
) -> Result<GetNamespaceViewResponse, Status> {
    let request = context.request(GetNamespaceViewRequest {
        namespace: context.namespace.name.to_string(),
        cluster: cluster.to_string(),
    });
    let view = context.deps.replication.get_namespace_view(request);
    let call = peer::within(CALL_TIMEOUT, cluster, view);
    Ok(context.unless_stalled(&[cluster], call).await?.into_inner())
}

/// Finds the runs of `from` that `to` is missing. `None` is the active cluster.
async fn compare(
    context: &MoveContext,
    from: Option<&ClusterName>,
    to: &ClusterName,
) -> Completeness {
    let request = context.request(CheckCompletenessRequest {
        namespace: context.namespace.name.to_string(),
        from_cluster: from.map(ToString::to_string).unwrap_or_default(),
        to_cluster: to.to_string(),
        send_again: false,
    });
    let result = async {
        let mut messages = context
            .deps
            .replication
            .check_completeness(request)
            .await?
            .into_inner();
        while let Some(message) = messages.try_next().await? {
            if let Some(result) = message.result {
                return Ok(result);
            }
        }
        Err(Status::unavailable("the comparison ended without a result"))
    };
    match tokio::time::timeout(COMPARISON_TIMEOUT, result).await {
        Ok(Err(error)) if error.code() == Code::PermissionDenied => unknown(&format!(
            "{} A certificate is not forwarded between clusters, so send this command to {}",
            error.message(),
            from.unwrap_or(context.source())
        )),
        Ok(result) => result.unwrap_or_else(|error| unknown(explain(&error))),
        Err(_) => unknown(&format!(
            "the comparison did not finish within {COMPARISON_TIMEOUT:?}"
        )),
    }
}

/// Never returns an empty text, which would mean success.
fn explain(error: &Status) -> &str {
    match (error.code(), error.message()) {
        (Code::Unimplemented, _) => "Temporal and Meridian 0.1.0 do not report this",
        (code, "") => code.description(),
        (_, message) => message,
    }
}

fn unknown(reason: &str) -> Completeness {
    let reason = if reason.is_empty() {
        "the call failed"
    } else {
        reason
    };
    Completeness {
        unknown: reason.to_owned(),
        ..Default::default()
    }
}

async fn unreplicated(context: &MoveContext) -> Result<Vec<UnreplicatedRun>, Status> {
    let request = context.request(ListUnreplicatedRequest {
        namespace_id: context.namespace.id.to_string(),
        remote_cluster: context.target.to_string(),
        here: false,
    });
    let pages = context.deps.replication.list_unreplicated(request).await?;
    pages
        .into_inner()
        .map_ok(|page| page.runs)
        .try_concat()
        .await
}

/// Compares the target with the other standbys. A cluster replicates only its own writes, so the
/// target does not receive what they have by waiting.
async fn other_replicas(
    context: &MoveContext,
    evidence: &Evidence,
    thirds: Vec<ClusterName>,
) -> Vec<OtherReplica> {
    let (source, target) = (context.source(), &context.target);
    let mut others: Vec<_> = context.namespace.clusters.iter().collect();
    if others.len() < 3
        || evidence.target.check_responsive().is_err() && evidence.target.probe.is_ok()
    {
        return Vec::new();
    }
    // The presumed active cluster may have become a standby without this cluster knowing.
    others.retain(|c| {
        thirds.contains(c) || (*c == source && evidence.source.check_responsive().is_ok())
    });
    let views: Vec<_> = others
        .iter()
        .map(|cluster| view(context, cluster))
        .collect();
    let mut comparisons = Vec::new();
    for (view, cluster) in join_all(views).await.into_iter().zip(others) {
        let Ok(view) = view else { continue };
        if cluster == source && view.active_cluster == source.as_str() {
            return Vec::new();
        }
        comparisons.push(async move {
            let (in_target, in_replica) = tokio::join!(
                compare(context, Some(cluster), target),
                compare(context, Some(target), cluster)
            );
            OtherReplica {
                cluster: cluster.to_string(),
                is_partial: view.is_partial,
                missing_in_target: Some(in_target),
                missing_in_replica: Some(in_replica),
            }
        });
    }
    join_all(comparisons).await
}
