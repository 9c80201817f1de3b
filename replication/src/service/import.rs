//! ImportWorkflowExecution: a run is made of batches that raw history gave. They come in pages, and are carried in the token until
//! the last call: a run that had half of its history would be worked on. So an import is as large as one request may be.

use bytes::Bytes;
use proto_messages::Wire;
use proto_replication::temporal::server::api::adminservice::v1::ImportWorkflowExecutionRequest;
use replication_ndc::branch;
use replication_peer::wire;
use tonic::Status;

use super::{ReplicationHost, run_key};

impl ReplicationHost {
    /// Takes a page and returns the token for the next call; without a page it writes the run. One branch is imported at a time.
    pub(super) async fn import(
        &self,
        page: ImportWorkflowExecutionRequest,
    ) -> Result<Bytes, Status> {
        let invalid = |text: &str| Status::invalid_argument(text);
        let namespace = self.namespace_named(&page.namespace)?;
        let key = run_key(namespace.id.as_str(), page.execution.as_ref())?;
        uuid::Uuid::parse_str(key.run_id.as_str()).map_err(|_| invalid("Invalid RunId."))?;
        if key.workflow_id.as_str().contains('\0') {
            return Err(invalid("Invalid WorkflowId."));
        }
        let mut all = ImportWorkflowExecutionRequest::from_wire(page.token)
            .map_err(|_| invalid("Invalid token."))?;
        if !page.history_batches.is_empty() {
            all.history_batches.extend(page.history_batches);
            all.version_history = page.version_history;
            return Ok(all.to_wire());
        }
        let items = wire::items_from_wire(&all.version_history.unwrap_or_default().items);
        branch::check(&items).map_err(|e| invalid(&e.to_string()))?;
        let batches = wire::batches_from_blobs(&all.history_batches).map_err(|e| invalid(&e.0))?;
        let end = batches.last().map(|batch| batch.next_event_id().get() - 1);
        let Some(last) = items.last().filter(|last| Some(last.event_id.get()) == end) else {
            return Err(invalid(
                "the last event of the batches does not match the end of the version history",
            ));
        };
        if last.version > namespace.failover_version {
            return Err(Status::invalid_argument(format!(
                "the history has failover version {}, but namespace {} is at version {}",
                last.version, namespace.name, namespace.failover_version
            )));
        }
        let shard = self.shard_of(&key).await?;
        let dropped_fields = &self.applier.deps().dropped_fields;
        dropped_fields.report(&key, &all.history_batches).await?;
        self.applier
            .import(shard, namespace, key, items, batches)
            .await?;
        Ok(Bytes::new())
    }
}
