//! Observes the clusters of one move. A cheap probe comes first, and a cluster that fails it is not called
//! again, so that a frozen cluster costs one short timeout. Calls that need a cluster's shards end
//! when its own probe finds them stalled.

use std::time::Duration;

use futures::{FutureExt, future::join_all};
use proto_failover::meridian::failover::v1::{
    ClusterFacts, GetClusterFactsRequest, GetStreamsRequest, StandbyProgress,
};
use proto_ids::ClusterName;
use proto_messages::time;
use proto_replication::meridian::replication::v1::GetReplicationStatusRequest;
use replication_peer::remotes;
use tonic::Status;

use super::{
    evidence::{Evidence, Missing, Observation},
    facts, loss,
};
use crate::{
    context::MoveContext, extension::passed_on, monitor::Reached, peer, readiness::survey::Progress,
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
        let (source, streams) = tokio::join!(observe(context, context.source(), probe), streams);
        Observation {
            streams: streams.map_err(Missing::from),
            ..source
        }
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
        let (target, view) = tokio::join!(observe(context, &context.target, probe), view);
        Observation {
            is_partial: view.map(|view| view.is_partial),
            ..target
        }
    };
    let (source, target) = tokio::join!(Box::pin(source), Box::pin(target));
    Evidence::new(&context.deps.cluster, &context.namespace, source, target)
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

async fn observe(
    context: &MoveContext,
    cluster: &ClusterName,
    probe: Result<Reached, Status>,
) -> Observation {
    let before = context.deps.now().millis();
    let facts = match &probe {
        Ok(probe) => peer::within(CALL_TIMEOUT, cluster, facts_of(context, cluster, probe)).await,
        Err(error) => Err(error.clone()),
    };
    Observation {
        facts: facts.map_err(Missing::from),
        call: (before, context.deps.now().millis()),
        ..Observation::of_probe(cluster.clone(), probe)
    }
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

async fn streams(context: &MoveContext) -> Result<StandbyProgress, Status> {
    let (source, target, namespace) = (context.source(), &context.target, &*context.namespace);
    if context.is_here(source) {
        return Ok(Progress::to(&context.deps.cluster, namespace, target).await);
    }
    if context.calls_as_cluster() {
        let request = remotes::request(GetStreamsRequest {
            namespace_id: namespace.id.to_string(),
            cluster_name: target.to_string(),
        });
        let mut client = peer::client(context.remotes(), source)?;
        let streams = client.get_streams(request).await?.into_inner();
        return Ok(StandbyProgress {
            cluster: target.to_string(),
            connected_shards: streams.connected_shards,
            lag: streams.lag,
        });
    }
    let request = passed_on(context.request(GetReplicationStatusRequest {
        remote_clusters: vec![target.to_string()],
        by_namespace: true,
        ..Default::default()
    }));
    let mut client = context.deps.cluster.forwarding_client(source)?;
    let status = client.get_replication_status(request).await?.into_inner();
    Ok(Progress::new(status.shards, status.namespaces).of(namespace, target))
}
