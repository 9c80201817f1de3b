//! Comparison with a cluster of Temporal Server. It offers none, but describes single runs to operators and to other
//! clusters.

use cluster_core::component::standalone::ToldActivity;
use futures::{StreamExt, TryStreamExt, stream};
use proto_ids::{EventId, WorkflowId};
use proto_messages::{
    standalone,
    temporal::{
        api::{common::v1::WorkflowExecution, enums::v1::WorkflowExecutionStatus},
        server::api::persistence::v1::WorkflowMutableState,
    },
};
use proto_replication::{
    meridian::replication::v1::{
        CompareRunsResponse, RunDifference, RunStanding, run_difference::Kind,
    },
    temporal::server::api::adminservice::v1::DescribeMutableStateRequest,
};
use proto_services::temporal::server::api::adminservice::v1::admin_service_client::AdminServiceClient;
use replication_ndc::branch;
use tonic::{Code, Status};

use super::Peer;
use crate::{remotes, wire};

/// Runs that are described at a time.
const AT_ONCE: usize = 16;

impl Peer {
    /// What is lacking of these runs, one call for each. Dead letters of that cluster show as runs that are behind.
    pub(super) async fn compare_described(
        &self,
        runs: Vec<RunStanding>,
    ) -> Result<CompareRunsResponse, Status> {
        let admin = &self.remotes.admin(&self.cluster)?;
        let found: Vec<Option<RunDifference>> = stream::iter(runs)
            .map(|run| async move { self.lacking_of(admin.clone(), run).await })
            .buffer_unordered(AT_ONCE)
            .try_collect()
            .await?;
        Ok(CompareRunsResponse {
            differences: found.into_iter().flatten().collect(),
            ..Default::default()
        })
    }

    async fn lacking_of(
        &self,
        mut admin: AdminServiceClient,
        run: RunStanding,
    ) -> Result<Option<RunDifference>, Status> {
        let execution = run.execution.clone().unwrap_or_default();
        let lacking = |kind: Kind, first_event_id: i64| {
            Ok(Some(RunDifference {
                execution: run.execution.clone(),
                kind: kind as i32,
                first_event_id,
                next_event_id: run.next_event_id,
                detail: String::new(),
            }))
        };
        // Without a run id the current run is described, which most of those that are asked for are.
        let mut found = match run.is_current {
            true => {
                self.described(&mut admin, &execution.workflow_id, "")
                    .await?
            }
            false => None,
        };
        let is_current = found
            .as_ref()
            .is_some_and(|f| run_id(f) == execution.run_id);
        if !is_current {
            let (id, run_id) = (&execution.workflow_id, &execution.run_id);
            found = self.described(&mut admin, id, run_id).await?;
        }
        let Some(found) = found else {
            return lacking(Kind::Missing, 1);
        };
        let first_lacking = match execution
            .workflow_id
            .starts_with(WorkflowId::ACTIVITY_PREFIX)
        {
            true => is_activity_behind(&found, &run).then_some(standalone::SCHEDULED_EVENT),
            false => first_lacking(found, &run),
        };
        match first_lacking {
            Some(first) => lacking(Kind::Behind, first),
            None if run.is_current && !is_current => lacking(Kind::NotCurrent, run.next_event_id),
            None => Ok(None),
        }
    }

    async fn described(
        &self,
        admin: &mut AdminServiceClient,
        workflow_id: &str,
        run_id: &str,
    ) -> Result<Option<WorkflowMutableState>, Status> {
        let (id, archetype_id) = match workflow_id.strip_prefix(WorkflowId::ACTIVITY_PREFIX) {
            Some(activity_id) => (activity_id, standalone::ARCHETYPE),
            None => (workflow_id, 0),
        };
        let request = DescribeMutableStateRequest {
            namespace: self.namespace.to_string(),
            archetype_id,
            execution: Some(WorkflowExecution {
                workflow_id: id.to_owned(),
                run_id: run_id.to_owned(),
            }),
            skip_force_reload: true,
            ..Default::default()
        };
        match admin
            .describe_mutable_state(remotes::request(request))
            .await
        {
            Ok(found) => {
                let found = found.into_inner();
                Ok(found.database_mutable_state.or(found.cache_mutable_state))
            }
            Err(status) if status.code() == Code::NotFound => Ok(None),
            Err(status) => Err(status),
        }
    }
}

fn first_lacking(found: WorkflowMutableState, run: &RunStanding) -> Option<i64> {
    let histories = found.execution_info.and_then(|info| info.version_histories);
    let histories = histories.unwrap_or_default();
    let current = usize::try_from(histories.current_version_history_index).unwrap_or(0);
    let held = histories.histories.get(current);
    let held = wire::items_from_wire(held.map_or(&[], |history| &history.items));
    branch::first_lacking(&held, &wire::items_from_wire(&run.items)).map(EventId::get)
}

/// It has no events of a standalone activity: there are the version of the last change, a request to cancel, and the end.
fn is_activity_behind(found: &WorkflowMutableState, run: &RunStanding) -> bool {
    let (Some(info), Some(state)) = (&found.execution_info, &found.execution_state) else {
        return true;
    };
    let Ok(theirs) = ToldActivity::read(info, state, &found.chasm_nodes) else {
        return true;
    };
    let is_open = |status| status == WorkflowExecutionStatus::Running;
    let ours = run.items.last().map_or(0, |item| item.version);
    let is_cancel_lacking = run.cancel_requested && !theirs.is_cancel_requested();
    let is_earlier = is_open(state.status()) && (is_cancel_lacking || !is_open(run.status()));
    theirs.version.get() < ours || theirs.version.get() == ours && is_earlier
}

fn run_id(state: &WorkflowMutableState) -> &str {
    let state = state.execution_state.as_ref();
    state.map_or("", |state| &state.run_id)
}
