//! A running operation in memory. Adding a step never waits for the store, so recording does not
//! lengthen the write pause.

use cluster_runtime::SharedClock;
use proto_failover::meridian::failover::v1::{Operation, OperationStep};
use proto_ids::Timestamp;
use proto_messages::time;
use proto_replication::meridian::replication::v1::{SwitchoverProgress, switchover_progress::Step};
use tokio::sync::watch;

use super::conclusion::Conclusion;

/// A long comparison reports its progress until the operation has this many steps.
const PROGRESS_STEPS_MAX: usize = 1_000;

#[derive(Clone)]
pub(crate) struct Journal {
    pub(super) operation: watch::Sender<Operation>,
    clock: SharedClock,
}

impl Journal {
    pub(super) fn new(operation: Operation, clock: SharedClock) -> Self {
        Self {
            operation: watch::Sender::new(operation),
            clock,
        }
    }

    pub fn snapshot(&self) -> Operation {
        self.operation.borrow().clone()
    }

    pub fn edit(&self, change: impl FnOnce(&mut Operation)) {
        self.operation.send_modify(change);
    }

    pub fn step(&self, name: &str, detail: String) {
        let step = OperationStep {
            name: name.to_owned(),
            time: Some(time::to_proto(self.now())),
            detail,
        };
        self.edit(|operation| operation.steps.push(step));
    }

    /// Records that `active` became the active cluster.
    pub fn changed_active(&self, active: &str, version: i64) {
        self.edit(|operation| operation.failover_version = version);
        self.step(
            "flip",
            format!("failover version {version}: the active cluster is now {active}"),
        );
    }

    /// Records a step of a handover.
    pub fn add_progress(&self, progress: SwitchoverProgress) {
        let step = progress.step();
        let name = step.as_str_name();
        self.edit(|operation| {
            if step != Step::Forecast || operation.steps.len() < PROGRESS_STEPS_MAX {
                operation.steps.push(OperationStep {
                    name: name.trim_start_matches("STEP_").to_lowercase(),
                    time: progress.time,
                    detail: progress.detail,
                });
            }
            if let Some(result) = progress.result {
                operation.failover_version = result.failover_version;
                operation.switchover = Some(result);
            }
        });
    }

    /// Returns the finished operation, without publishing it.
    pub(super) fn finished(&self, Conclusion { outcome, detail }: Conclusion) -> Operation {
        Operation {
            outcome: outcome.into(),
            detail,
            end_time: Some(time::to_proto(self.now())),
            ..self.snapshot()
        }
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.clock.now_nanos())
    }
}
