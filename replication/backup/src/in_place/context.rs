//! The state of one request.

use std::sync::Arc;

use namespaces::Namespace;
use proto_failover::meridian::backup::v1::{WorkflowRestore, WorkflowRestoreStep};
use proto_ids::Timestamp;

use crate::deps::BackupDeps;

/// What the steps of one request share.
pub(super) struct Context<'a> {
    pub deps: &'a BackupDeps,
    pub namespace: Arc<Namespace>,
    /// Just before the mistake.
    pub at: Timestamp,
    pub report: &'a (dyn Fn(WorkflowRestore) + Sync),
}

impl Context<'_> {
    pub fn report(&self, step: WorkflowRestoreStep, done: usize, total: usize) {
        (self.report)(WorkflowRestore {
            step: step.into(),
            done: done as i64,
            total: total as i64,
            ..WorkflowRestore::default()
        });
    }
}
