//! Decides which tasks a copy of a namespace executes before it is resumed. Pure.

use cluster_core::{TaskKind, task::TaskType};
use namespaces::{CopyPurpose, CopyStage, Namespace};

pub(super) enum CopyRule {
    Execute,
    /// Keep it for a later stage of the copy.
    Park,
    Drop,
}

pub(super) fn rule(namespace: &Namespace, kind: &TaskKind) -> CopyRule {
    let Some(copy) = &namespace.copy else {
        return CopyRule::Execute;
    };
    match (copy.stage, copy.purpose) {
        (CopyStage::Resumed, _) => CopyRule::Execute,
        (CopyStage::Filling, _) => CopyRule::Park,
        (CopyStage::Filled, CopyPurpose::Restore) => in_paused_restore(kind.task_type()),
        // Any other task could have an effect outside the copy, or would repeat a failed replay.
        (CopyStage::Filled, CopyPurpose::Rehearsal) => match kind {
            TaskKind::WorkflowTask { attempt: 1, .. } => CopyRule::Execute,
            _ => CopyRule::Drop,
        },
    }
}

/// It names every type, so that a new one needs a decision here.
fn in_paused_restore(task: TaskType) -> CopyRule {
    use TaskType as T;
    match task {
        // They finish an operator's clean-up, which must not race with the timers of the resume.
        // While the copy is paused, they reach no other namespace and invoke no callback.
        T::BatchStep | T::Close | T::DeleteExecution | T::InheritDeletion => CopyRule::Execute,
        // They reach workers, or targets outside the copy.
        T::WorkflowTask
        | T::Activity
        | T::ActivityRetry
        | T::Callback
        | T::NexusCall
        // They let a workflow or a schedule make progress.
        | T::StartChild
        | T::SignalExternal
        | T::CancelExternal
        | T::ScheduleActions
        | T::ScheduleWake
        | T::UserTimer
        | T::WorkflowBackoff
        | T::FastForward
        // They would end or remove what the operator has yet to inspect.
        | T::ActivityTimeout
        | T::WorkflowTaskTimeout
        | T::NexusTimeout
        | T::RunTimeout
        | T::ExecutionTimeout
        | T::Retention
        // Only a replicated namespace has them.
        | T::WorkerCheck
        | T::Reapply
        | T::Ledger => CopyRule::Park,
        // Other queues have them, which a pause does not affect.
        T::Visibility
        | T::ReplicateHistory
        | T::SyncActivity
        | T::SyncUnwrittenRequests
        | T::SyncWorkflowState
        | T::ReplicateDelete => CopyRule::Execute,
    }
}
