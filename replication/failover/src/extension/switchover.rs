//! Serves `Switchover`: forwards it to the active cluster, or runs and audits it here.

use cluster_audit::{Action, Actor};
use cluster_rpc::{origin, status};
use cluster_runtime::TaskKind;
use futures::FutureExt;
use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{OperationKind, Outcome, StartOperationRequest};
use proto_ids::FailoverVersion;
use proto_replication::meridian::replication::v1::{SwitchoverProgress, SwitchoverRequest};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status, codegen::BoxStream};
use tracing::Instrument;

use super::{BEHIND, Extension, forwarded::PASSED_ON, passed_on};
use crate::{
    machine::handover::{Handover, progress::Progress},
    operation::journal::Journal,
};

/// The failover version at which a coordinator started its operation. A call without this header
/// comes from an older client, and has no record yet.
pub(crate) const SOURCE_VERSION_HEADER: &str = "meridian-source-version";

impl Extension {
    pub(super) async fn start_switchover(
        &self,
        request: Request<SwitchoverRequest>,
    ) -> Result<BoxStream<SwitchoverProgress>, Status> {
        let (name, clusters) = (&request.get_ref().namespace, &self.0.cluster.clusters);
        let namespace = self.access().named(&request, name).await?;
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
            let response = self
                .0
                .cluster
                .forwarding_client(&active)?
                .switchover(passed_on(request))
                .await?;
            return Ok(self.relay(&active, response.into_inner()));
        }
        let mut actor = origin::actor(request.metadata(), request.extensions());
        let request = request.into_inner();
        if actor.why.is_empty() {
            actor.why.clone_from(&request.reason);
        }
        let mut journal = None;
        if source_version.is_none() && !request.dry_run {
            journal = Some(self.0.operations.journal(
                &actor,
                &namespace,
                as_operation(&request, &actor),
            ));
        }
        self.spawn_handover(&actor, &namespace, &request, journal)
            .await
    }

    /// The handover runs to its end even if the caller disconnects.
    async fn spawn_handover(
        &self,
        actor: &Actor,
        namespace: &Namespace,
        request: &SwitchoverRequest,
        journal: Option<Journal>,
    ) -> Result<BoxStream<SwitchoverProgress>, Status> {
        let name = namespace.name.clone();
        let action = Action {
            what: "Switchover".to_owned(),
            namespace: name.to_string(),
            target: format!("{name} to {}", request.to_cluster),
            before: self.brief(&name).await,
        };
        let (caller, messages) = mpsc::channel(BEHIND);
        let progress = Progress {
            caller,
            journal: journal.clone(),
            clock: self.0.cluster.env.clock.clone(),
        };
        let handover = Handover::admit(&self.0.cluster, request, actor.clone(), progress).await?;
        let mut begun = None;
        if !request.dry_run {
            begun = Some(self.begin(actor, action).await?);
        }
        let service = Self(self.0.clone());
        let span = tracing::info_span!("switchover", namespace = %name, to = %request.to_cluster);
        let work = Box::pin(async move {
            let conclusion = handover.run().instrument(span).await;
            if let Some(begun) = begun {
                let failure = match conclusion.outcome {
                    Outcome::Done | Outcome::Open => None,
                    _ => Some(conclusion.detail.as_str()),
                };
                let after = service.brief(&name).await;
                service.0.audit.end(begun, failure, after).await;
            }
            conclusion
        });
        if let Some(journal) = journal {
            let log = self.0.operations.clone();
            self.0
                .operations
                .spawn(journal.clone(), namespace.clusters.clone(), async move {
                    log.begin(&journal).await;
                    work.await
                });
        } else {
            self.0
                .tasks
                .spawn(TaskKind::Request, "switchover", work.map(drop));
        }
        Ok(Box::pin(ReceiverStream::new(messages)))
    }
}

fn as_operation(request: &SwitchoverRequest, actor: &Actor) -> StartOperationRequest {
    StartOperationRequest {
        namespace: request.namespace.clone(),
        target_cluster: request.to_cluster.clone(),
        kind: OperationKind::Switchover.into(),
        reason: actor.why.clone(),
        max_pause: request.max_pause,
        accept_unknown: request.accept_unknown,
        new_standby: request.new_standby.clone(),
        ..Default::default()
    }
}
