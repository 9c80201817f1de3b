//! Tasks that tell a state. The one applier derives a run from its events here, so a state is read for how far they reach, and for what
//! no event tells: attempts and heartbeats of activities, attempts of Nexus operations, request ids, which callbacks are settled. That is why a mutation needs no
//! transition to build on.

use std::collections::HashMap;

use cluster_core::{
    NonHistoryState, VersionItem,
    component::{
        callback::{SettledCallback, SettledCallbacks},
        nexus::OperationAttempts,
        standalone::ToldActivity,
        start::BaseRun,
    },
};
use proto_ids::RunId;
use proto_messages::temporal::{
    api::{activity::v1::ActivityOptions, common::v1::RetryPolicy, taskqueue::v1::TaskQueue},
    server::api::{
        history::v1::VersionHistory,
        persistence::v1::{
            ActivityInfo, ChasmNode, StateMachineNodeMutation, WorkflowExecutionInfo,
            WorkflowExecutionState, WorkflowMutableState, WorkflowMutableStateMutation,
        },
    },
};
use proto_replication::{
    meridian::replication::v1::ActivityChanges,
    temporal::server::api::replication::v1::{
        BackfillHistoryTaskAttributes, SyncActivityTaskAttributes, SyncHsmAttributes,
        SyncVersionedTransitionTaskAttributes, SyncWorkflowStateTaskAttributes,
        VersionedTransitionArtifact, versioned_transition_artifact::StateAttributes,
    },
};

use super::history::{IncomingHistory, absent, at_least_one, current_items, new_run};
use crate::wire::{
    EventCheck, Malformed, batches_from_blobs, items_from_wire, items_to_wire,
    non_history_from_wire, state::machines,
};

/// The state of a run in another cluster.
#[derive(Clone, Debug, Default)]
pub struct IncomingState {
    /// Its current branch.
    pub items: Vec<VersionItem>,
    /// Events that came along.
    pub events: Option<IncomingHistory>,
    /// Activities that have changed.
    pub activities: Vec<SyncActivityTaskAttributes>,
    /// Request ids of its signals, if they have changed.
    pub signal_request_ids: Vec<String>,
    /// State of the run outside history.
    pub non_history: NonHistoryState,
}

impl IncomingState {
    /// Of which only the branch is told.
    pub(super) fn at(items: Vec<VersionItem>) -> Self {
        Self {
            items,
            ..Self::default()
        }
    }

    fn settle(&mut self, callbacks: impl Iterator<Item = SettledCallback>) {
        let settled: &mut SettledCallbacks = &mut self.non_history.callbacks;
        for callback in callbacks {
            settled.last_event = self.items.last().copied().unwrap_or_default();
            settled.callbacks.push(callback);
        }
    }

    fn take_machines(&mut self, machines: &[StateMachineNodeMutation]) {
        for machine in machines {
            let path = machine.path.as_ref().map_or(&[][..], |path| &path.path);
            let callback = path.last().and_then(|key| {
                SettledCallback::of_state_machine(&key.r#type, &key.id, &machine.data)
            });
            self.settle(callback.into_iter());
            self.non_history
                .operations
                .extend(OperationAttempts::of_state_machine(path, &machine.data));
        }
    }
}

pub(super) fn of_transition(
    a: &SyncVersionedTransitionTaskAttributes,
) -> Result<IncomingState, Malformed> {
    let artifact = a
        .versioned_transition_artifact
        .as_ref()
        .ok_or_else(|| absent("transition artifact"))?;
    let mut state = match artifact
        .state_attributes
        .as_ref()
        .ok_or_else(|| absent("state"))?
    {
        StateAttributes::SyncWorkflowStateMutationAttributes(a) => {
            of_mutation(a.state_mutation.as_ref())?
        }
        StateAttributes::SyncWorkflowStateSnapshotAttributes(a) => of_snapshot(a.state.as_ref())?,
    };
    if let Some(run_state) = &artifact.run_state {
        state.non_history = non_history_from_wire(run_state);
    }
    let batches = batches_from_blobs(&artifact.event_batches)?;
    if !batches.is_empty() {
        state.events = Some(IncomingHistory {
            items: state.items.clone(),
            batches,
            new_run: new_run(artifact.new_run_info.as_ref())?,
            non_history: state.non_history.clone(),
            check: EventCheck::read(artifact.run_state.as_ref())?,
        });
    }
    Ok(state)
}

/// The state of a standalone activity; none where only some of it is told. The first mutation has all of it.
pub fn of_standalone(
    artifact: Option<&VersionedTransitionArtifact>,
) -> Result<Option<Box<ToldActivity>>, Malformed> {
    let artifact = artifact.ok_or_else(|| absent("transition artifact"))?;
    let parts = match &artifact.state_attributes {
        Some(StateAttributes::SyncWorkflowStateSnapshotAttributes(a)) => {
            let whole = a.state.as_ref();
            whole.map(|s| (&s.execution_info, &s.execution_state, &s.chasm_nodes))
        }
        Some(StateAttributes::SyncWorkflowStateMutationAttributes(a)) if artifact.is_first_sync => {
            let first = a.state_mutation.as_ref();
            first.map(|m| {
                (
                    &m.execution_info,
                    &m.execution_state,
                    &m.updated_chasm_nodes,
                )
            })
        }
        _ => return Ok(None),
    };
    let Some((Some(info), Some(run), nodes)) = parts else {
        return Err(absent("state"));
    };
    let told = ToldActivity::read(info, run, nodes).map_err(Malformed)?;
    Ok(Some(Box::new(told)))
}

/// Of a transition with several batches, as one that accepts an update has, Temporal Server may send only the first. Its branch
/// tells how far the events go.
pub(super) fn of_backfill(a: &BackfillHistoryTaskAttributes) -> Result<IncomingState, Malformed> {
    let mut state = IncomingState::at(items_from_wire(&a.event_version_history));
    state.events = Some(IncomingHistory {
        items: state.items.clone(),
        batches: at_least_one(batches_from_blobs(&a.event_batches)?)?,
        new_run: new_run(a.new_run_info.as_ref())?,
        non_history: NonHistoryState::default(),
        check: EventCheck::default(),
    });
    Ok(state)
}

pub(super) fn of_closed(a: &SyncWorkflowStateTaskAttributes) -> Result<IncomingState, Malformed> {
    of_snapshot(a.workflow_state.as_ref())
}

pub(super) fn of_machines(a: &SyncHsmAttributes) -> Result<IncomingState, Malformed> {
    let history = a
        .version_history
        .as_ref()
        .ok_or_else(|| absent("version history"))?;
    let root = a
        .state_machine_node
        .as_ref()
        .ok_or_else(|| absent("state machines"))?;
    let mut state = IncomingState::at(items_from_wire(&history.items));
    state.take_machines(&machines(&root.children));
    Ok(state)
}

fn of_snapshot(whole: Option<&WorkflowMutableState>) -> Result<IncomingState, Malformed> {
    let whole = whole.ok_or_else(|| absent("workflow state"))?;
    let (info, run) = (
        whole.execution_info.as_ref(),
        whole.execution_state.as_ref(),
    );
    let mut state = of_parts(info, run, &whole.activity_infos, &whole.chasm_nodes)?;
    state.signal_request_ids = whole.signal_requested_ids.clone();
    Ok(state)
}

fn of_mutation(changed: Option<&WorkflowMutableStateMutation>) -> Result<IncomingState, Malformed> {
    let changed = changed.ok_or_else(|| absent("mutation"))?;
    let (info, run) = (
        changed.execution_info.as_ref(),
        changed.execution_state.as_ref(),
    );
    let mut state = of_parts(
        info,
        run,
        &changed.updated_activity_infos,
        &changed.updated_chasm_nodes,
    )?;
    state.signal_request_ids = changed.signal_requested_ids.clone();
    state.take_machines(&changed.updated_sub_state_machines);
    Ok(state)
}

fn of_parts(
    info: Option<&WorkflowExecutionInfo>,
    run: Option<&WorkflowExecutionState>,
    activities: &HashMap<i64, ActivityInfo>,
    nodes: &HashMap<String, ChasmNode>,
) -> Result<IncomingState, Malformed> {
    let info = info.ok_or_else(|| absent("execution info"))?;
    let histories = info
        .version_histories
        .as_ref()
        .ok_or_else(|| absent("version histories"))?;
    let mut state = IncomingState::at(current_items(histories)?);
    state.activities = activities
        .values()
        .map(|activity| activity_attributes(activity, &state.items))
        .collect();
    state
        .activities
        .sort_by_key(|activity| activity.scheduled_event_id);
    state.non_history = NonHistoryState {
        create_request_id: run
            .map(|run| run.create_request_id.clone())
            .unwrap_or_default(),
        cancel_request_id: info.cancel_request_id.clone(),
        reset_run_id: RunId::new(&info.reset_run_id),
        base: info.base_execution_info.as_ref().map(BaseRun::from_replica),
        ..NonHistoryState::default()
    };
    state.take_machines(&machines(&info.sub_state_machines_by_type));
    state.settle(
        nodes
            .iter()
            .filter_map(|(path, node)| SettledCallback::of_node(path, node)),
    );
    Ok(state)
}

fn activity_attributes(
    activity: &ActivityInfo,
    items: &[VersionItem],
) -> SyncActivityTaskAttributes {
    SyncActivityTaskAttributes {
        version: activity.version,
        scheduled_event_id: activity.scheduled_event_id,
        scheduled_time: activity.scheduled_time,
        started_event_id: activity.started_event_id,
        started_time: activity.started_time,
        last_heartbeat_time: activity.last_heartbeat_update_time,
        details: activity.last_heartbeat_details.clone(),
        attempt: activity.attempt,
        last_failure: activity.retry_last_failure.clone(),
        last_worker_identity: activity.retry_last_worker_identity.clone(),
        version_history: Some(VersionHistory {
            items: items_to_wire(items),
            ..Default::default()
        }),
        first_scheduled_time: activity.first_scheduled_time,
        last_attempt_complete_time: activity.last_attempt_complete_time,
        stamp: activity.stamp,
        paused: activity.paused,
        start_version: activity.start_version,
        changes: Some(changes_of(activity)),
        last_deployment_version: activity.last_deployment_version.clone(),
        started_identity: activity.started_identity.clone(),
        ..SyncActivityTaskAttributes::default()
    }
}

/// What operators changed of an activity. Temporal Server does not tell how often.
fn changes_of(activity: &ActivityInfo) -> ActivityChanges {
    let policy = activity.has_retry_policy.then(|| RetryPolicy {
        initial_interval: activity.retry_initial_interval,
        backoff_coefficient: activity.retry_backoff_coefficient,
        maximum_interval: activity.retry_maximum_interval,
        maximum_attempts: activity.retry_maximum_attempts,
        non_retryable_error_types: activity.retry_non_retryable_error_types.clone(),
    });
    ActivityChanges {
        count: activity.changes,
        pause_info: activity.pause_info.clone(),
        activity_reset: activity.activity_reset,
        reset_heartbeats: activity.reset_heartbeats,
        request_ids: activity.request_ids.clone(),
        slot: activity.slot.clone(),
        options: Some(ActivityOptions {
            task_queue: Some(TaskQueue {
                name: activity.task_queue.clone(),
                ..TaskQueue::default()
            }),
            schedule_to_close_timeout: activity.schedule_to_close_timeout,
            schedule_to_start_timeout: activity.schedule_to_start_timeout,
            start_to_close_timeout: activity.start_to_close_timeout,
            heartbeat_timeout: activity.heartbeat_timeout,
            retry_policy: policy,
            priority: activity.priority.clone(),
            start_delay: None,
        }),
    }
}
