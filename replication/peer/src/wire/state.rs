//! A run's state as peers and tools see it. Our stored form is another one; this is made when asked for.

use std::collections::HashMap;

use cluster_core::MutableState;
use proto_messages::temporal::server::api::{
    history::v1::VersionHistories,
    persistence::v1::{
        StateMachineMap, StateMachineNodeMutation, StateMachinePath, VersionedTransition,
        WorkflowMutableState, WorkflowMutableStateMutation, state_machine_path::Key,
    },
};
use proto_replication::temporal::server::api::replication::v1::{
    SyncWorkflowStateMutationAttributes, SyncWorkflowStateSnapshotAttributes,
    versioned_transition_artifact::StateAttributes,
};

use super::history_to_wire;

/// The whole state.
pub fn to_wire(run: &MutableState) -> WorkflowMutableState {
    let mut replica = run.to_replica();
    let info = replica.execution_info.get_or_insert_default();
    info.version_histories = Some(VersionHistories {
        current_version_history_index: run.versions.current as i32,
        histories: run.versions.histories.iter().map(history_to_wire).collect(),
    });
    replica
}

/// The state of a closed run that is resent, with the attempts that no event records.
pub fn closed_to_wire(run: &MutableState) -> WorkflowMutableState {
    let mut state = to_wire(run);
    run.add_activity_attempts(&mut state);
    state
}

/// What has changed of a state since a transition; all of it where that cannot be told.
pub fn since(state: WorkflowMutableState, known: Option<VersionedTransition>) -> StateAttributes {
    match known.filter(|known| is_known_since(&state, known)) {
        Some(known) => StateAttributes::SyncWorkflowStateMutationAttributes(
            SyncWorkflowStateMutationAttributes {
                exclusive_start_versioned_transition: Some(known),
                state_mutation: Some(mutation(state, known.transition_count)),
            },
        ),
        None => StateAttributes::SyncWorkflowStateSnapshotAttributes(
            SyncWorkflowStateSnapshotAttributes { state: Some(state) },
        ),
    }
}

/// Whether every change is known since a transition of the latest version. Not of callbacks, which a receiver that derived them
/// from events has under other paths: only a snapshot removes those.
fn is_known_since(state: &WorkflowMutableState, known: &VersionedTransition) -> bool {
    let Some(info) = state
        .execution_info
        .as_ref()
        .filter(|_| state.chasm_nodes.is_empty())
    else {
        return false;
    };
    let oldest = info
        .sub_state_machine_tombstone_batches
        .first()
        .and_then(|batch| batch.versioned_transition);
    oldest
        .zip(info.transition_history.last())
        .is_some_and(|(oldest, latest)| {
            latest.namespace_failover_version == known.namespace_failover_version
                && (oldest.transition_count..=latest.transition_count)
                    .contains(&known.transition_count)
        })
}

fn mutation(state: WorkflowMutableState, since: i64) -> WorkflowMutableStateMutation {
    let is_new = |at: Option<VersionedTransition>| at.is_none_or(|at| at.transition_count > since);
    macro_rules! changed {
        ($items:expr) => {
            $items
                .into_iter()
                .filter(|(_, item)| is_new(item.last_update_versioned_transition))
                .collect()
        };
    }
    let mut info = state.execution_info.unwrap_or_default();
    let mut tombstones = std::mem::take(&mut info.sub_state_machine_tombstone_batches);
    tombstones.retain(|batch| is_new(batch.versioned_transition));
    let mut machines = machines(&std::mem::take(&mut info.sub_state_machines_by_type));
    machines.retain(|machine| is_new(machine.last_update_versioned_transition));
    WorkflowMutableStateMutation {
        updated_sub_state_machines: machines,
        updated_activity_infos: changed!(state.activity_infos),
        updated_timer_infos: changed!(state.timer_infos),
        updated_child_execution_infos: changed!(state.child_execution_infos),
        updated_request_cancel_infos: changed!(state.request_cancel_infos),
        updated_signal_infos: changed!(state.signal_infos),
        updated_update_infos: changed!(std::mem::take(&mut info.update_infos)),
        signal_requested_ids: match is_new(info.signal_request_ids_last_update_versioned_transition)
        {
            true => state.signal_requested_ids,
            false => Vec::new(),
        },
        sub_state_machine_tombstone_batches: tombstones,
        execution_info: Some(info),
        execution_state: state.execution_state,
        ..Default::default()
    }
}

/// The state machines of a tree, each before its children.
pub(super) fn machines(tree: &HashMap<String, StateMachineMap>) -> Vec<StateMachineNodeMutation> {
    let (mut all, mut levels) = (Vec::new(), vec![(Vec::new(), tree)]);
    while let Some((above, level)) = levels.pop() {
        let mut nodes: Vec<_> = level
            .iter()
            .flat_map(|(kind, of)| {
                of.machines_by_id
                    .iter()
                    .map(move |(id, node)| (kind, id, node))
            })
            .collect();
        nodes.sort_unstable_by_key(|(kind, id, _)| (*kind, *id));
        for (kind, id, node) in nodes {
            let path = [
                &above[..],
                &[Key {
                    r#type: kind.clone(),
                    id: id.clone(),
                }],
            ]
            .concat();
            levels.push((path.clone(), &node.children));
            all.push(StateMachineNodeMutation {
                path: Some(StateMachinePath { path }),
                data: node.data.clone(),
                initial_versioned_transition: node.initial_versioned_transition,
                last_update_versioned_transition: node.last_update_versioned_transition,
            });
        }
    }
    all
}
