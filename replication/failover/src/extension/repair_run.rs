//! Replaces this cluster's copy of a run on an operator's request.

use cluster_audit::Action;
use cluster_rpc::{guard::not_for_clusters, origin, status};
use cluster_runtime::task::TaskKind;
use proto_ids::ClusterName;
use proto_replication::meridian::replication::v1::{RepairRunRequest, RepairRunResponse};
use tokio::sync::oneshot;
use tonic::{Request, Status};

use super::Extension;

impl Extension {
    pub(super) async fn replace_run(
        &self,
        request: Request<RepairRunRequest>,
    ) -> Result<RepairRunResponse, Status> {
        if self.access().is_from_other_cluster(&request) {
            return Err(not_for_clusters("RepairRun"));
        }
        let id = request.get_ref().namespace_id.as_str();
        let namespace = self.access().of_id(&request, id).await?;
        let namespace = namespace.ok_or_else(|| status::namespace_not_found(id))?;
        let mut actor = origin::actor(request.metadata(), request.extensions());
        let request = RepairRunRequest {
            by_operator: true,
            ..request.into_inner()
        };
        let run = request.execution.clone().unwrap_or_default();
        let ids = [&run.workflow_id, &run.run_id];
        if ids.iter().any(|id| id.is_empty() || id.contains('\0')) {
            return Err(status::invalid_argument(
                "the workflow ID and the run ID must be set, and must not contain a NUL character",
            ));
        }
        let from = ClusterName::new(&request.from_cluster);
        let source = match request.copy_id.as_str() {
            "" => from.to_string(),
            id if from.is_empty() => format!("replaced copy {id}"),
            _ => {
                return Err(status::invalid_argument(
                    "set either from_cluster or copy_id",
                ));
            }
        };
        if request.copy_id.is_empty() && !self.verified_against(&namespace).contains(&from) {
            return Err(status::invalid_argument(format!(
                "from_cluster must be another cluster of namespace {}, but is \"{from}\"",
                namespace.name
            )));
        }
        if actor.why.is_empty() {
            actor.why.clone_from(&request.reason);
        }
        let action = Action {
            what: "RepairRun".to_owned(),
            namespace: namespace.name.to_string(),
            target: format!("{} ({}) from {source}", run.workflow_id, run.run_id),
            ..Default::default()
        };
        let begun = self.begin(&actor, action).await?;
        let (shards, audit) = (self.0.cluster.shards.clone(), self.0.audit.clone());
        let (sender, receiver) = oneshot::channel();
        // A task, so that the outcome is audited even if the caller disconnects.
        self.0
            .tasks
            .spawn(TaskKind::Request, "repair-run", async move {
                let repaired = shards.repair_shard_run(request).await;
                let failure = repaired.as_ref().err().map(Status::message);
                let after = repaired
                    .as_ref()
                    .map(|r| format!("{} events were reapplied", r.reapplied_events));
                audit.end(begun, failure, after.unwrap_or_default()).await;
                let _ = sender.send(repaired);
            });
        let stopped =
            |_| status::unavailable("the server stopped during the repair; retry the command");
        receiver.await.map_err(stopped)?
    }
}
