//! Keeps a copy of a namespace from repeating what a close had caused in the original.
//!
//! No event records that a parent has applied its parent-close policy, and a copy's time can lie
//! between the close and its effect. The copy therefore checks each child.

use std::time::Duration;

use cluster_core::component::child::ChildExecutionInfo;
use proto_ids::{
    Timestamp,
    mutant::{self, Mutant},
};
use proto_messages::time;
use tonic::{Code, Status};

use super::{Closed, current_run};
use crate::queue::{ExecutorDeps, standby::describe};

/// A child can continue as new between its parent's close and the policy, but not for this long.
const APPLIED_WITHIN: Duration = Duration::from_secs(30);

/// A close that happened in the original.
pub(super) struct InheritedClose {
    close_time: Timestamp,
    copy_time: Timestamp,
}

impl InheritedClose {
    pub fn of(deps: &ExecutorDeps, closed: &Closed) -> Option<Self> {
        let namespace = deps.registry.by_id(&closed.key.namespace_id)?;
        let copy_time = namespace.copy.as_ref()?.time;
        (closed.close_time <= copy_time).then_some(Self {
            close_time: closed.close_time,
            copy_time,
        })
    }

    /// Whether the policy may not have reached the child's current run.
    pub async fn is_policy_due(
        &self,
        deps: &ExecutorDeps,
        child: &ChildExecutionInfo,
    ) -> Result<bool, Status> {
        if mutant::is(Mutant::CopyRepeatsClose) {
            return Ok(true);
        }
        let found = match describe(&deps.history, &child.namespace_id, current_run(child)).await {
            Err(error) if error.code() == Code::NotFound => return Ok(false),
            found => found?,
        };
        let started = found.workflow_execution_info.and_then(|it| it.start_time);
        if started.is_some_and(|started| time::from_proto(&started) <= self.close_time) {
            return Ok(true);
        }
        let reset = found
            .workflow_extended_info
            .and_then(|it| it.last_reset_time);
        Ok(reset.is_none() && self.copy_time.since(self.close_time) < APPLIED_WITHIN)
    }
}
