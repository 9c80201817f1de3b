//! Namespaces as peers read them: one by one, and as a queue of changes.

use std::{collections::BTreeSet, sync::Arc};

use cluster_rpc::{guard::AuthenticatedPeer, status};
use cluster_runtime::Key;
use namespaces::{Namespace, Outbox, rules::task_queues_for_temporal};
use proto_messages::{temporal::server::api::enums::v1::ReplicationTaskType, time};
use proto_replication::temporal::server::api::{
    adminservice::v1::{
        GetNamespaceReplicationMessagesRequest, GetNamespaceReplicationMessagesResponse,
        GetNamespaceRequest, GetNamespaceResponse, get_namespace_request::Attributes,
    },
    replication::v1::{ReplicationTask, replication_task},
};
use tonic::{Request, Status};

use crate::{edge::ServeHere, frontend::Host, refusal};

pub(super) static TASK_QUEUES_TO_TEMPORAL: Key<bool> = Key::new(
    "frontend.sendTaskQueueConfigToTemporal",
    false,
    "Whether rate limits and fairness weights are also sent to a Temporal cluster for task queues that it has never replicated to this cluster. Temporal then loses any worker versioning data of those queues.",
)
.per_namespace();

/// The namespace as stored now.
impl ServeHere for GetNamespaceRequest {
    fn is_for_clusters(&self, _: &Host, _: &AuthenticatedPeer) -> bool {
        true
    }

    fn known_namespace(&self, host: &Host) -> Option<Arc<Namespace>> {
        match self.attributes.as_ref()? {
            Attributes::Namespace(name) => host.registry.by_name(&name.as_str().into()),
            Attributes::Id(id) => host.registry.by_id(&id.as_str().into()),
        }
    }

    async fn serve(self, host: &Host) -> Result<GetNamespaceResponse, Status> {
        let found = match self.attributes {
            Some(Attributes::Namespace(name)) if !name.is_empty() => {
                host.manager.get(&name.into()).await
            }
            Some(Attributes::Id(id)) if !id.is_empty() => host.manager.get_by_id(&id.into()).await,
            _ => return Err(status::invalid_argument("Namespace not set on request.")),
        };
        let namespace = found.map_err(refusal::of_change)?;
        Ok(GetNamespaceResponse {
            info: Some(namespace.info()),
            config: Some(namespace.config()),
            replication_config: Some(namespace.replication_config()),
            config_version: namespace.config_version,
            failover_version: namespace.failover_version.get(),
            failover_history: namespace.failover_statuses(),
            is_global_namespace: namespace.is_global,
            task_queues: Some(namespace.task_queues_message()),
            workflow_rules: Some(namespace.workflow_rules_message()),
            nexus_endpoints: Some(namespace.nexus_endpoints_message()),
            setting_stamps: namespace.setting_stamps_message(),
            suspect_versions: namespace.suspect_versions.to_wire(),
            rewind_version: Some(namespace.rewind_version.get()),
            fenced_versions: namespace.fences.to_wire(),
            lossless_since: namespace.fences.lossless_since_to_wire(),
            receipts: namespace.receipts.to_wire(),
        })
    }
}

/// Delays a long poll until there is a message. It precedes the call, so it is not counted as latency.
pub(super) async fn hold_long_poll(
    host: &Host,
    request: &Request<GetNamespaceReplicationMessagesRequest>,
) {
    if request.metadata().contains_key(Outbox::LONG_POLL_HEADER) {
        tokio::select! {
            biased;
            () = host.readiness.lost() => {}
            () = host.outbox.wait_for_message(request.get_ref().last_retrieved_message_id) => {}
        }
    }
}

/// Changes of namespaces for a cluster; `store_id` is the cluster id it told, with which a new store is known.
pub(super) async fn messages(
    host: &Host,
    request: GetNamespaceReplicationMessagesRequest,
    store_id: Option<String>,
) -> Result<GetNamespaceReplicationMessagesResponse, Status> {
    if request.cluster_name.is_empty() {
        return Err(status::invalid_argument(
            "ClusterName is not set on request.",
        ));
    }
    let (retrieved, processed) = (
        request.last_retrieved_message_id,
        request.last_processed_message_id,
    );
    let consumer = request.cluster_name.into();
    let pulled = host
        .outbox
        .pull(&consumer, store_id.as_deref(), retrieved, processed);
    let mut messages = pulled.await.map_err(refusal::of_queue)?;
    // A Meridian tells the id of its store.
    if store_id.is_none() {
        // Each message has all queues of its namespace, so the last of a page will do.
        let (mut told, mut tasks) = (BTreeSet::new(), Vec::new());
        for task in std::mem::take(&mut messages.replication_tasks)
            .into_iter()
            .rev()
        {
            tasks.extend(task_queues(host, &task, &mut told).into_iter().rev());
            tasks.push(task);
        }
        tasks.reverse();
        messages.replication_tasks = tasks;
    }
    Ok(GetNamespaceReplicationMessagesResponse {
        messages: Some(messages),
    })
}

/// What a Temporal Server is told of task queues after a message about their namespace, unless that is among those `done`.
fn task_queues(
    host: &Host,
    task: &ReplicationTask,
    done: &mut BTreeSet<String>,
) -> Vec<ReplicationTask> {
    use replication_task::Attributes::{NamespaceTaskAttributes, TaskQueueUserDataAttributes};
    let Some(NamespaceTaskAttributes(told)) = &task.attributes else {
        return Vec::new();
    };
    let name = told.info.as_ref().map_or("", |info| &info.name);
    if done.contains(name) {
        return Vec::new();
    }
    // What a consumer without a past is told has no time, and gives way to whatever was set there.
    let at = task
        .visibility_time
        .as_ref()
        .map(time::from_proto)
        .unwrap_or_default();
    let tells_all = host
        .settings
        .get_for_namespace(&TASK_QUEUES_TO_TEMPORAL, name);
    let here = host.clusters.current_name();
    let queues = task_queues_for_temporal(told, &here, tells_all.then_some(at));
    if !queues.is_empty() {
        done.insert(name.to_owned());
    }
    let message = |queue| ReplicationTask {
        task_type: ReplicationTaskType::TaskQueueUserData.into(),
        source_task_id: task.source_task_id,
        attributes: Some(TaskQueueUserDataAttributes(queue)),
        ..Default::default()
    };
    queues.into_iter().map(message).collect()
}
