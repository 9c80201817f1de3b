//! Gives a workflow id its current run back, after the deletion of a run that had displaced it.
//!
//! A cluster that gets a run before the conflicting one has no current run once that one is deleted.
//! A cluster that gets the run after the deletion makes it current. Verification reports the
//! difference and resends the run, and the standby then follows the active cluster.

use cluster_shard::Txn;
use proto_ids::RunKey;
use proto_messages::temporal::api::common::v1::WorkflowExecution;
use proto_replication::temporal::server::api::adminservice::v1::DescribeMutableStateRequest;
use replication_peer::remotes::request;
use tonic::Status;

use super::{
    context::{Applier, ApplyTarget},
    error::ApplyError,
    status,
};

impl Applier {
    /// Makes a closed run current if its workflow id has no current run here, and the active cluster,
    /// which sent it, has it as current.
    pub(super) async fn fill_vacancy(&self, at: &ApplyTarget, key: &RunKey) -> Result<(), Status> {
        let (namespace_id, workflow_id) = (&key.namespace_id, &key.workflow_id);
        let current = at.shard.current(namespace_id, workflow_id).await;
        if current.map_err(status::shard)?.is_some()
            || !at.namespace.is_active_in(&at.source)
            || !self.is_current_in_source(at, key).await
        {
            return Ok(());
        }
        let fill = async |txn: &mut Txn| {
            let run = txn.peek(&key.run_id).await?;
            let is_eligible = run.is_some_and(|run| !run.is_running() && !run.is_displaced());
            if is_eligible && txn.current_run().await?.is_none() {
                txn.set_current(&key.run_id)?;
            }
            Ok::<_, ApplyError>(())
        };
        let filled = at.shard.replicate(namespace_id, workflow_id, fill).await;
        filled.map_err(|error| status::txn(error, key))
    }

    /// False if the source does not respond. Verification then resends the run again.
    async fn is_current_in_source(&self, at: &ApplyTarget, key: &RunKey) -> bool {
        let describe = request(DescribeMutableStateRequest {
            namespace: at.namespace.name.to_string(),
            execution: Some(WorkflowExecution {
                workflow_id: key.workflow_id.to_string(),
                run_id: String::new(),
            }),
            skip_force_reload: true,
            ..Default::default()
        });
        let Ok(mut admin) = self.deps().remotes.admin(&at.source) else {
            return false;
        };
        let described = admin.describe_mutable_state(describe).await.ok();
        let state = described.and_then(|d| d.into_inner().database_mutable_state?.execution_state);
        state.is_some_and(|state| state.run_id == key.run_id.as_str())
    }
}
