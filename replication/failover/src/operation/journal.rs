//! A running operation in memory. Adding a step never waits for the store, so recording does not
//! lengthen the write pause.

use std::sync::Arc;

use cluster_runtime::SharedClock;
use parking_lot::Mutex;
use proto_failover::meridian::failover::v1::{Operation, OperationStep, Outcome};
use proto_ids::Timestamp;
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    SwitchoverProgress, SwitchoverResult, switchover_progress::Step,
};
use tokio::sync::watch;

/// A long comparison reports its progress until the operation has this many steps.
const PROGRESS_STEPS_MAX: usize = 1_000;

#[derive(Clone)]
pub(crate) struct Journal {
    pub(super) operation: watch::Sender<Operation>,
    /// The steps of the switchover protocol so far.
    reached: Arc<Mutex<Vec<Step>>>,
    clock: SharedClock,
}

/// An outcome with its cause and remedy.
#[derive(Debug)]
pub(crate) struct Conclusion(pub Outcome, pub String);

impl Journal {
    pub(super) fn new(operation: Operation, clock: SharedClock) -> Self {
        Self {
            operation: watch::Sender::new(operation),
            reached: Arc::default(),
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

    pub fn has_reached(&self, step: Step) -> bool {
        self.reached.lock().contains(&step)
    }

    /// Records that `active` became the active cluster.
    pub fn changed_active(&self, active: &str, version: i64) {
        self.edit(|operation| operation.failover_version = version);
        self.step(
            "flip",
            format!("failover version {version}: the active cluster is now {active}"),
        );
    }

    /// Records a message of the switchover protocol. Returns the conclusion with the last one.
    pub fn add_progress(&self, progress: SwitchoverProgress) -> Option<Conclusion> {
        let (step, name) = (progress.step(), progress.step().as_str_name());
        if !self.has_reached(step) {
            self.reached.lock().push(step);
        }
        let conclusion = progress.result.as_ref().map(|result| self.conclude(result));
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
        conclusion
    }

    fn conclude(&self, result: &SwitchoverResult) -> Conclusion {
        let outcome = match result {
            SwitchoverResult {
                unconfirmed: true, ..
            } => Outcome::Open,
            SwitchoverResult { switched: true, .. } => Outcome::Done,
            SwitchoverResult { unknown: true, .. } => Outcome::LossUnknown,
            _ if self.has_reached(Step::Rollback) => Outcome::RolledBack,
            _ if result.refusal().is_none() => Outcome::Ready,
            _ => Outcome::Refused,
        };
        Conclusion(outcome, result.reason.clone())
    }

    /// Returns the finished operation, without publishing it.
    pub(super) fn finished(&self, Conclusion(outcome, detail): Conclusion) -> Operation {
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
