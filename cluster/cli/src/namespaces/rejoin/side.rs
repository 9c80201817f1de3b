//! One of the two clusters, and what is read of it. None of these calls is passed on to another cluster.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use proto_messages::{
    Wire,
    temporal::api::{
        common::v1::WorkflowExecution,
        history::v1::{History, HistoryEvent},
    },
};
use proto_replication::{
    meridian::replication::v1::{
        GetNamespaceViewRequest, GetNamespaceViewResponse, ListUnreplicatedRequest,
    },
    temporal::server::api::adminservice::v1::{
        DescribeMutableStateRequest, GetWorkflowExecutionRawHistoryV2Request,
    },
};
use replication_ndc::rejoin::{Lacking, Run};
use tonic::Code;

use crate::{ConnectArgs, clusters, connect::Server, namespaces::described};

/// Batches of events in one answer.
const PAGE: i32 = 500;

/// A cluster, and the namespace as it sees it.
pub(crate) struct Side {
    server: Server,
    namespace: String,
    pub namespace_id: String,
    pub cluster: String,
    pub view: GetNamespaceViewResponse,
}

impl Side {
    /// The cluster behind an address.
    pub(crate) async fn at(connect: &ConnectArgs, namespace: &str) -> anyhow::Result<Self> {
        let server = connect.connect().await?;
        let cluster = clusters::current_name(&server).await?;
        let request = GetNamespaceViewRequest {
            namespace: namespace.to_owned(),
            cluster: cluster.clone(),
        };
        let view = match server.replication().get_namespace_view(request).await {
            Err(status) if status.code() == Code::Unimplemented => {
                anyhow::bail!(
                    "cluster {cluster} is not a Meridian cluster; this command works only with Meridian clusters"
                )
            }
            view => view.with_context(|| {
                server.cannot(&format!("read namespace {namespace} in cluster {cluster}"))
            })?,
        };
        let info = described(&server, namespace).await?.namespace_info;
        Ok(Self {
            server,
            namespace: namespace.to_owned(),
            namespace_id: info.unwrap_or_default().id,
            cluster,
            view: view.into_inner(),
        })
    }

    /// Error context that names the failed action, this cluster and its address.
    fn cannot(&self, action: &str) -> String {
        self.server
            .cannot(&format!("{action} in cluster {}", self.cluster))
    }

    /// The runs with changes that the other cluster has not acknowledged, by workflow id.
    pub(super) async fn unacknowledged_by(
        &self,
        other: &Self,
    ) -> anyhow::Result<BTreeMap<String, BTreeSet<String>>> {
        let request = ListUnreplicatedRequest {
            namespace_id: self.namespace_id.clone(),
            remote_cluster: other.cluster.clone(),
            here: true,
        };
        let what = || self.cannot("list unreplicated runs");
        let pages = self.server.replication().list_unreplicated(request).await;
        let mut pages = pages.with_context(what)?.into_inner();
        let mut found: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        while let Some(page) = pages.message().await.with_context(what)? {
            for run in page.runs.into_iter().filter_map(|run| run.execution) {
                found.entry(run.workflow_id).or_default().insert(run.run_id);
            }
        }
        Ok(found)
    }

    /// Whether this cluster has the other one discard these events, because it took over before it
    /// had confirmed them.
    pub(super) fn discards(&self, lacking: &Lacking) -> bool {
        self.view.fenced_version == Some(lacking.last.version.get())
    }

    /// A run, or without a run id the current one; none when it is not here.
    pub(crate) async fn run(&self, workflow_id: &str, run_id: &str) -> anyhow::Result<Option<Run>> {
        let request = DescribeMutableStateRequest {
            namespace: self.namespace.clone(),
            execution: execution(workflow_id, run_id),
            ..Default::default()
        };
        match self.server.admin().describe_mutable_state(request).await {
            Ok(found) => Ok(found.into_inner().database_mutable_state.map(Run::from)),
            Err(status) if status.code() == Code::NotFound => Ok(None),
            Err(status) => {
                Err(status).context(self.cannot(&format!("read workflow {workflow_id}")))
            }
        }
    }

    /// The events of a branch that the other side lacks.
    pub(crate) async fn events(
        &self,
        run: &Run,
        lacking: &Lacking,
    ) -> anyhow::Result<Vec<HistoryEvent>> {
        // Both ends are exclusive; the end names the branch.
        let mut request = GetWorkflowExecutionRawHistoryV2Request {
            namespace_id: self.namespace_id.clone(),
            execution: execution(&run.workflow_id, &run.run_id),
            start_event_id: lacking.shared.event_id.get(),
            start_event_version: lacking.shared.version.get(),
            end_event_id: lacking.last.event_id.get() + 1,
            end_event_version: lacking.last.version.get(),
            maximum_page_size: PAGE,
            ..Default::default()
        };
        let what = || self.cannot(&format!("read the history of {}", run.workflow_id));
        let (mut admin, mut events) = (self.server.admin(), Vec::new());
        loop {
            let page = admin
                .get_workflow_execution_raw_history_v2(request.clone())
                .await;
            let page = page.with_context(what)?.into_inner();
            for batch in page.history_batches {
                let batch = History::from_wire(batch.data).with_context(what)?.events;
                // A start without a version, from before the namespace was global, counts as none.
                events.extend(
                    batch
                        .into_iter()
                        .filter(|event| event.event_id > lacking.shared.event_id.get()),
                );
            }
            if page.next_page_token.is_empty() {
                return Ok(events);
            }
            request.next_page_token = page.next_page_token;
        }
    }
}

fn execution(workflow_id: &str, run_id: &str) -> Option<WorkflowExecution> {
    Some(WorkflowExecution {
        workflow_id: workflow_id.to_owned(),
        run_id: run_id.to_owned(),
    })
}
