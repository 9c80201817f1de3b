//! Collects the evidence. A cheap probe comes first, and a cluster that fails it is not called
//! again, so that a frozen cluster costs one short timeout. Calls that need a cluster's shards end
//! when its own probe finds them stalled.

use std::time::Duration;

use futures::{FutureExt, future::join_all};
use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{
    ClusterFacts, GetClusterFactsRequest, GetStreamsRequest, GetStreamsResponse, LossForecast,
};
use proto_ids::ClusterName;
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    GetReplicationStatusRequest, GetShardReplicationStatusRequest, NamespaceStatus, ShardStatus,
};
use replication_peer::remotes;
use tonic::Status;

use super::{
    evidence::{Evidence, Side, Streams},
    facts, loss,
};
use crate::{
    context::{FailoverDeps, MoveContext},
    extension::passed_on,
    monitor::Reached,
    peer,
};

/// The limit for a cluster that has passed the probe.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(4);

/// Collects all evidence.
pub(crate) async fn with_comparison(context: &MoveContext) -> Evidence {
    let start = context.deps.now();
    // Third clusters matter only if the comparison fails, but probing them then would add a timeout.
    let thirds = responding_thirds(context).boxed().shared();
    let mut evidence = tokio::select! {
        biased;
        evidence = without_comparison(context) => evidence,
        never = thirds.clone().then(|_| std::future::pending()) => never,
    };
    Box::pin(loss::measure(context, &mut evidence, thirds)).await;
    evidence.time = context.deps.now();
    // The target reported its window at the start, and it has grown during the wait for the others.
    if let Some(window) = &mut evidence.forecast.window {
        let length = time::duration_from_proto(window.length.as_ref()) + evidence.time.since(start);
        window.length = Some(time::duration_to_proto(length));
    }
    evidence
}

async fn responding_thirds(context: &MoveContext) -> Vec<ClusterName> {
    let mut thirds = context.namespace.clusters.clone();
    thirds.retain(|cluster| cluster != context.source() && *cluster != context.target);
    let probes = thirds.iter().map(|cluster| probe(context, cluster));
    let probes = join_all(Vec::from_iter(probes)).await;
    let thirds = thirds.into_iter().zip(probes);
    thirds
        .filter_map(|(cluster, probe)| probe.is_ok().then_some(cluster))
        .collect()
}

/// Collects the evidence for a switchover, which compares the runs itself.
pub(crate) async fn without_comparison(context: &MoveContext) -> Evidence {
    let source = async {
        let probe = probe(context, context.source()).await;
        let reached = probe.clone();
        let streams = async {
            reached?;
            let call = peer::within(CALL_TIMEOUT, context.source(), streams(context));
            context.unless_stalled(&[context.source()], call).await
        };
        tokio::join!(side(context, context.source(), probe), streams)
    };
    let target = async {
        let probe = probe(context, &context.target).await;
        let is_reachable = probe.is_ok();
        let view = async {
            match is_reachable {
                true => loss::view(context, &context.target).await.ok(),
                false => None,
            }
        };
        tokio::join!(side(context, &context.target, probe), view)
    };
    let ((source, streams), (target, view)) = tokio::join!(Box::pin(source), Box::pin(target));
    let facts = target.facts.as_ref().ok();
    Evidence {
        namespace: context.namespace.name.clone(),
        namespace_id: context.namespace.id.clone(),
        stored: None,
        workers_follow: context.deps.workers_follow(&context.namespace),
        failover_version: context.namespace.failover_version.get(),
        time: context.deps.now(),
        forecast: LossForecast {
            window: facts.and_then(|facts| facts.window),
            target_recovery: facts.and_then(|facts| facts.recovery.clone()),
            target_is_partial: view.map(|view| view.is_partial),
            guarantee: facts.map(|f| f.guarantee.clone()).unwrap_or_default(),
            ..Default::default()
        },
        source,
        target,
        streams,
    }
}

async fn probe(context: &MoveContext, cluster: &ClusterName) -> Result<Reached, Status> {
    if let Some(outage) = context
        .source_outage
        .as_ref()
        .filter(|_| cluster == context.source())
    {
        return Err(outage.clone());
    }
    context.monitor().reach(cluster).await
}

async fn side(
    context: &MoveContext,
    cluster: &ClusterName,
    probe: Result<Reached, Status>,
) -> Side {
    let before = context.deps.now().millis();
    let facts = match &probe {
        Ok(probe) => peer::within(CALL_TIMEOUT, cluster, facts_of(context, cluster, probe)).await,
        Err(error) => Err(error.clone()),
    };
    let after = context.deps.now().millis();
    Side::new(cluster.clone(), probe, facts, (before, after))
}

async fn facts_of(
    context: &MoveContext,
    cluster: &ClusterName,
    probe: &Reached,
) -> Result<ClusterFacts, Status> {
    let is_target = *cluster == context.target;
    if context.is_here(cluster) {
        return Ok(facts::of(&context.deps, context.namespace.clone(), is_target).await);
    }
    if !peer::has_service(probe.release.as_ref()) {
        let text = format!("{cluster} does not report this; it needs Meridian 0.4.0 or later");
        return Err(Status::unimplemented(text));
    }
    let request = remotes::request(GetClusterFactsRequest {
        namespace: context.namespace.name.to_string(),
        is_target,
        ..Default::default()
    });
    let mut client = peer::client(context.remotes(), cluster)?;
    Ok(client.get_cluster_facts(request).await?.into_inner())
}

async fn streams(context: &MoveContext) -> Result<Streams, Status> {
    let (own, source, namespace) = (
        context.deps.cluster(),
        context.source(),
        &*context.namespace,
    );
    let streams = if context.is_here(source) {
        own_streams(&context.deps, namespace, &context.target).await
    } else if context.calls_as_cluster() {
        let request = remotes::request(GetStreamsRequest {
            namespace_id: namespace.id.to_string(),
            cluster_name: context.target.to_string(),
        });
        let mut client = peer::client(context.remotes(), source)?;
        client.get_streams(request).await?.into_inner()
    } else {
        let request = passed_on(context.request(GetReplicationStatusRequest {
            remote_clusters: vec![context.target.to_string()],
            by_namespace: true,
            ..Default::default()
        }));
        let mut client = context.deps.extension.client(source)?;
        let status = client.get_replication_status(request).await?.into_inner();
        summarize(namespace, &status.shards, &status.namespaces)
    };
    let connected = usize::try_from(streams.connected_shards).unwrap_or(0);
    Ok(Streams {
        shards: own
            .clusters
            .get(source)
            .map_or(connected, |c| c.shard_count as usize),
        connected,
        lag: time::duration_from_proto(streams.lag.as_ref()),
    })
}

/// The state of this cluster's streams to `target`.
pub(crate) async fn own_streams(
    deps: &FailoverDeps,
    namespace: &Namespace,
    target: &ClusterName,
) -> GetStreamsResponse {
    let request = GetShardReplicationStatusRequest {
        remote_clusters: vec![target.to_string()],
        ..Default::default()
    };
    let status = deps.cluster().settled_streams(request).await;
    summarize(namespace, &status.shards, &status.namespaces)
}

fn summarize(
    namespace: &Namespace,
    shards: &[ShardStatus],
    namespaces: &[NamespaceStatus],
) -> GetStreamsResponse {
    let lags = namespaces
        .iter()
        .filter(|status| status.namespace_id == namespace.id.as_str())
        .map(|status| time::duration_from_proto(status.lag.as_ref()));
    let connected = shards
        .iter()
        .filter(|s| s.remotes.iter().any(|r| r.connected));
    GetStreamsResponse {
        connected_shards: connected.count() as i32,
        lag: lags.max().map(time::duration_to_proto),
    }
}
