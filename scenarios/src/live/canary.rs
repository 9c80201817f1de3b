//! The namespace of a live drill: its registration and its removal.

use std::{
    collections::BTreeSet,
    time::{Duration, SystemTime},
};

use anyhow::{Context, anyhow, bail, ensure};
use cluster_runtime::retry;
use futures::future::{join_all, try_join_all};
use proto_failover::meridian::failover::v1::ListOperationsRequest;
use proto_messages::{
    temporal::api::{
        operatorservice::v1::DeleteNamespaceRequest,
        workflowservice::v1::{DescribeNamespaceResponse, RegisterNamespaceRequest},
    },
    time::duration_to_proto,
};
use scenarios_load::{
    client::{CALL_TIMEOUT, Client},
    connect::timed,
};
use tonic::{Code, Status};

use super::pair::Pair;
use crate::{
    definition::{Drill, Span},
    workload::{QUEUE, Side},
    world::{self, pause},
};

/// Long enough for a switchover that is still running to end.
const REMOVAL: retry::Policy = retry::Policy {
    attempts: None,
    within: Some(Duration::from_secs(30)),
    ..retry::Policy::exponential(Duration::from_millis(100), Duration::from_secs(1))
};

/// The report can do without the actors, so a dead cluster must not delay the removal.
const ACTORS_TIMEOUT: Duration = Duration::from_secs(2);

/// A namespace with a new name. It need not exist.
pub(super) struct Canary {
    pub(super) name: String,
    /// The first is active at the start.
    pub(super) sides: Vec<Side>,
}

/// Returns the name of a drill's canary namespace.
pub(super) fn name(drill: &Drill, suffix: &str) -> String {
    format!("canary-{}-{suffix}", drill.name)
}

/// Returns an error with only the status's message.
pub(super) fn message(status: Status) -> anyhow::Error {
    anyhow!("{}", status.message())
}

/// Makes a call of the cleanup. A cluster may still shed load after a drill was stopped for that.
pub(super) async fn retry_if_shed<T, F>(call: impl FnMut() -> F) -> Result<T, Status>
where
    F: Future<Output = Result<T, Status>>,
{
    let is_shed = |status: &Status| status.code() == Code::ResourceExhausted;
    retry::retry(&REMOVAL, is_shed, call).await
}

impl Canary {
    pub(super) fn new(drill: &Drill, pair: &Pair) -> Self {
        let name = name(drill, &format!("{:08x}", rand::random::<u32>()));
        let sides = pair.0.iter().map(|(cluster, connections)| Side {
            cluster: cluster.name.clone(),
            client: Client::new(connections.clone(), &name, QUEUE),
            is_live: true,
        });
        let sides = sides.collect();
        Self { name, sides }
    }

    /// Registers the namespace in whichever cluster is the master cluster.
    pub(super) async fn register(&self, retention: Span) -> anyhow::Result<()> {
        let names: Vec<_> = self.sides.iter().map(|side| side.cluster.clone()).collect();
        let request = RegisterNamespaceRequest {
            namespace: self.name.clone(),
            description: "Temporary namespace of `meridian drill run --live`".to_owned(),
            workflow_execution_retention_period: Some(duration_to_proto(retention.get())),
            clusters: world::named(&names),
            active_cluster_name: names[0].clone(),
            is_global_namespace: true,
            ..Default::default()
        };
        for side in &self.sides {
            let request = timed(request.clone(), CALL_TIMEOUT);
            match side.api().register_namespace(request).await {
                Err(status) if status.message().contains("not master cluster") => {}
                outcome => {
                    let context = || format!("cannot register the canary in {}", side.cluster);
                    return outcome.map(drop).map_err(message).with_context(context);
                }
            }
        }
        bail!(
            "neither {} is the master cluster, which alone registers global namespaces",
            names.join(" nor ")
        )
    }

    pub(super) async fn wait_until_replicated(&self) -> anyhow::Result<()> {
        let waits = self.sides.iter().map(world::wait_until_whole);
        try_join_all(waits).await.map(drop)
    }

    /// Returns the callers that the responding clusters recorded for the namespace's failovers.
    pub(super) async fn actors(&self) -> Vec<String> {
        let lists = self.sides.iter().map(async |side| {
            let request = ListOperationsRequest {
                namespace: self.name.clone(),
                ..Default::default()
            };
            side.failover()
                .list_operations(timed(request, ACTORS_TIMEOUT))
                .await
        });
        let lists = join_all(lists).await.into_iter().flatten();
        let operations = lists.flat_map(|list| list.into_inner().operations);
        let actors: BTreeSet<_> = operations.map(|operation| operation.actor).collect();
        actors.into_iter().collect()
    }

    /// Resumes the namespace's replication, and deletes the namespace in both clusters. Returns
    /// its id, or `None` if it was never registered.
    pub(super) async fn remove(&self) -> anyhow::Result<Option<String>> {
        let has_pause = |view: &DescribeNamespaceResponse| {
            let info = view.namespace_info.as_ref();
            info.is_some_and(|info| {
                info.data
                    .contains_key(namespaces_keys::REPLICATION_PAUSE_KEY)
            })
        };
        let views = self.views().await;
        let mut infos = views.iter().flatten().flat_map(|view| &view.namespace_info);
        let id = infos.next().map(|info| info.id.clone());
        let resumed = match views.iter().flatten().any(has_pause) {
            true => pause::set_end(&self.sides, SystemTime::now()).await,
            false => Ok(()),
        };
        let deleted = retry::retry(&REMOVAL, |_| true, || self.delete()).await;
        deleted.map(|()| id).map_err(|error| match resumed {
            Ok(()) => error,
            Err(_) => anyhow!("{error:#}; its replication stays paused until the pause expires"),
        })
    }

    /// Succeeds if neither cluster has the namespace. Otherwise it deletes the namespace if both
    /// agree on the active cluster: one that missed a failover would dead-letter the deletion.
    async fn delete(&self) -> anyhow::Result<()> {
        let mut found = Vec::new();
        for (side, view) in self.sides.iter().zip(self.views().await) {
            match view {
                Ok(view) => found.push((side, view)),
                Err(status) if status.code() == Code::NotFound => {}
                Err(status) => bail!("cannot read it in {}: {}", side.cluster, status.message()),
            }
        }
        let Some((holder, view)) = found.first() else {
            return Ok(());
        };
        ensure!(
            found
                .iter()
                .all(|(_, other)| other.failover_version == view.failover_version),
            "the clusters disagree on its active cluster"
        );
        let config = view.replication_config.clone().unwrap_or_default();
        let active = found
            .iter()
            .find(|(side, _)| side.cluster == config.active_cluster_name);
        let (active, _) = active.with_context(|| format!("only {} has it", holder.cluster))?;
        let request = DeleteNamespaceRequest {
            namespace: self.name.clone(),
            ..Default::default()
        };
        let deleted = active
            .operator()
            .delete_namespace(timed(request, CALL_TIMEOUT))
            .await;
        let context = || format!("{} rejected the deletion", active.cluster);
        deleted.map_err(message).with_context(context)?;
        bail!("its deletion is not confirmed yet")
    }

    async fn views(&self) -> Vec<Result<DescribeNamespaceResponse, Status>> {
        let reads = self
            .sides
            .iter()
            .map(|side| retry_if_shed(|| world::describe(&side.client)));
        join_all(reads).await
    }

    /// Describes what is left after the removal failed, and how to remove it.
    pub(super) fn explain(&self, error: &anyhow::Error) -> String {
        let places = self.sides.iter().map(|side| {
            format!(
                "{} ({})",
                side.cluster,
                side.client.connections().addresses()
            )
        });
        format!(
            "namespace {name} may remain in {}: {error:#}. When both clusters respond, find its \
             active cluster with `meridian namespace describe --namespace {name}`, and run \
             `temporal operator namespace delete --namespace {name} --address ACTIVE`",
            places.collect::<Vec<_>>().join(" and "),
            name = self.name
        )
    }
}
