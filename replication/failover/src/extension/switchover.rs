//! Serves `Switchover`: forwards it to the active cluster, or runs and audits it here.

use cluster_audit::{Action, Actor};
use cluster_rpc::{origin, status};
use cluster_runtime::TaskKind;
use futures::StreamExt;
use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{OperationKind, Outcome, StartOperationRequest};
use proto_ids::FailoverVersion;
use proto_replication::meridian::replication::v1::{SwitchoverProgress, SwitchoverRequest};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status, codegen::BoxStream};

use super::{BEHIND, Extension, PASSED_ON, passed_on};
use crate::operation::journal::Conclusion;

/// The failover version at which a coordinator started its operation. A call without this header
/// comes from an older client, and has no record yet.
pub(crate) const SOURCE_VERSION_HEADER: &str = "meridian-source-version";

impl Extension {
    pub(super) async fn start_switchover(
        &self,
        request: Request<SwitchoverRequest>,
    ) -> Result<BoxStream<SwitchoverProgress>, Status> {
        let (name, clusters) = (&request.get_ref().namespace, &self.0.switchovers.clusters);
        let namespace = self.named(&request, name).await?;
        let namespace = namespace.ok_or_else(|| status::namespace_not_found(name))?;
        let source_version = request.metadata().get(SOURCE_VERSION_HEADER);
        let source_version = source_version.and_then(|v| v.to_str().ok()?.parse().ok());
        // Only the cluster that the coordinator checked may hand the namespace over.
        let active = match source_version {
            Some(version) => clusters.cluster_of(FailoverVersion::new(version)),
            None => namespace.active_cluster.clone(),
        };
        if namespace.is_global
            && active != clusters.current_name()
            && !request.metadata().contains_key(PASSED_ON)
        {
            let response = self.client(&active)?.switchover(passed_on(request)).await?;
            return Ok(self.relay(&active, response.into_inner()));
        }
        let mut actor = origin::actor(request.metadata(), request.extensions());
        let request = request.into_inner();
        if actor.why.is_empty() {
            actor.why.clone_from(&request.reason);
        }
        let mut progress = self.spawn_switchover(&actor, &namespace, &request).await?;
        if source_version.is_none() && !request.dry_run {
            progress = self.record_switchover(&actor, &namespace, request, progress);
        }
        Ok(Box::pin(ReceiverStream::new(progress).map(Ok)))
    }

    async fn spawn_switchover(
        &self,
        actor: &Actor,
        namespace: &Namespace,
        request: &SwitchoverRequest,
    ) -> Result<mpsc::Receiver<SwitchoverProgress>, Status> {
        let (send, receive) = mpsc::channel(BEHIND);
        let name = namespace.name.clone();
        let action = Action {
            what: "Switchover".to_owned(),
            namespace: name.to_string(),
            target: format!("{name} to {}", request.to_cluster),
            before: self.brief(&name).await,
        };
        let work = self
            .0
            .switchovers
            .prepare(request.clone(), actor.clone(), send)
            .await?;
        let begun = match request.dry_run {
            true => None,
            false => Some(self.begin(actor, action).await?),
        };
        let service = Self(self.0.clone());
        // Runs to its end even if the caller disconnects.
        self.0
            .tasks
            .spawn(TaskKind::Request, "switchover", async move {
                let result = work.await;
                if let Some(begun) = begun {
                    let failed = (!result.switched).then_some(result.reason.as_str());
                    let after = service.brief(&name).await;
                    service.0.audit.end(begun, failed, after).await;
                }
            });
        Ok(receive)
    }

    /// Stores the messages of `progress` as an operation, and relays them.
    fn record_switchover(
        &self,
        actor: &Actor,
        namespace: &Namespace,
        request: SwitchoverRequest,
        mut progress: mpsc::Receiver<SwitchoverProgress>,
    ) -> mpsc::Receiver<SwitchoverProgress> {
        let request = StartOperationRequest {
            namespace: request.namespace,
            target_cluster: request.to_cluster,
            kind: OperationKind::Switchover.into(),
            reason: actor.why.clone(),
            max_pause: request.max_pause,
            accept_unknown: request.accept_unknown,
            ..Default::default()
        };
        let (log, (send, receive)) = (&self.0.operations, mpsc::channel(BEHIND));
        let journal = log.journal(actor, namespace, request);
        log.spawn(journal.clone(), namespace.clusters.clone(), async move {
            while let Some(message) = progress.recv().await {
                // The caller may have disconnected.
                let _ = send.send(message.clone()).await;
                if let Some(conclusion) = journal.add_progress(message) {
                    return conclusion;
                }
            }
            Conclusion(
                Outcome::Interrupted,
                "the switchover ended without a result".into(),
            )
        });
        receive
    }
}
