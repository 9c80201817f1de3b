//! The pending tasks of an open run as a whole.

use std::time::Duration;

use proto_ids::{FailoverVersion, Timestamp};

use super::Parent;
use crate::{Limits, MutableState, component::PendingTasks, task::TaskKind};

/// By when a parent has released its child, as a rule.
const RELEASED_WITHIN: Duration = Duration::from_secs(10);

pub(super) fn is_pending(ms: &MutableState, kind: &TaskKind) -> bool {
    let waits = || !ms.execution_info.first_workflow_task_scheduled && ms.has_worker();
    ms.is_running() && (*kind != TaskKind::WorkflowBackoff || waits())
}

pub(super) fn pending_tasks(ms: &MutableState, pending: &mut PendingTasks<'_>) {
    if !ms.is_running() {
        return;
    }
    let version = pending.last_version;
    if let Some((at, kind)) = ms.run_deadline() {
        pending.add(version, Some(at), kind);
    }
    let start = &ms.start;
    if is_pending(ms, &TaskKind::WorkflowBackoff) && start.execution_time > start.start_time {
        pending.add(
            version,
            Some(start.execution_time),
            TaskKind::WorkflowBackoff,
        );
    }
    if let Some(at) = ms.orphan_check(pending.limits) {
        pending.add(ms.first_version(), Some(at), TaskKind::WorkflowBackoff);
    }
}

impl MutableState {
    /// The parent that has yet to release the run's first workflow task.
    pub fn awaited_parent(&self) -> Option<&Parent> {
        let start = &self.start;
        let waits = self.execution_info.close_time.is_zero()
            && !self.execution_info.first_workflow_task_scheduled
            && start.execution_time <= start.start_time
            && start.continued_run_id.is_empty();
        start.parent.as_ref().filter(|_| waits)
    }

    /// The version under which the run was started.
    pub fn first_version(&self) -> FailoverVersion {
        let first = self.versions.current().items.first();
        first.map(|item| item.version).unwrap_or_default()
    }

    /// When a child that waits is looked after, where a failover can make its parent forget it.
    pub(super) fn orphan_check(&self, limits: &Limits) -> Option<Timestamp> {
        let may_be_lost = limits.replicated && self.awaited_parent().is_some();
        may_be_lost.then(|| self.start.start_time.plus(RELEASED_WITHIN))
    }

    /// The earlier of the run timeout and the timeout over the whole chain.
    pub(crate) fn run_deadline(&self) -> Option<(Timestamp, TaskKind)> {
        let chain = self.start.execution_expiration;
        if self.start.run_timeout.is_zero() {
            return (!chain.is_zero()).then_some((chain, TaskKind::ExecutionTimeout));
        }
        let run = self.start.execution_time.plus(self.start.run_timeout);
        if !chain.is_zero() && chain <= run {
            return Some((chain, TaskKind::ExecutionTimeout));
        }
        Some((run, TaskKind::RunTimeout))
    }
}
