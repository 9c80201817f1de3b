//! The messages of `Switchover` and `RequestSwitchover`, which are a view of the operation: how a
//! handover sends its steps and its conclusion, and how the coordinator reads them.

use cluster_runtime::SharedClock;
use proto_failover::meridian::failover::v1::Outcome;
use proto_ids::{ClusterName, Timestamp};
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    SwitchoverProgress, SwitchoverResult, switchover_progress::Step,
};
use tokio::sync::mpsc;
use tonic::{Code, Status};

use crate::operation::{conclusion::Conclusion, journal::Journal};

/// Ends the stream of a handover that cannot know which cluster is active. A result has no field for
/// that, and an older caller would read it as a refusal.
pub(crate) const UNDECIDED: Code = Code::Aborted;

/// Receives the steps of a handover. Send errors are ignored, because the caller may disconnect.
#[derive(Clone)]
pub(crate) struct Progress {
    pub caller: mpsc::Sender<Result<SwitchoverProgress, Status>>,
    /// `None` if the caller keeps the operation, or for a dry run.
    pub journal: Option<Journal>,
    pub clock: SharedClock,
}

impl Progress {
    pub(super) async fn report(&self, step: Step, detail: String) {
        let _ = self.caller.send(Ok(self.record(step, detail, None))).await;
    }

    /// Does not wait for a slow caller, which then misses the message.
    pub(super) fn try_report(&self, step: Step, detail: String) {
        let _ = self.caller.try_send(Ok(self.record(step, detail, None)));
    }

    /// Sends the last message. [`conclusion_of`] reads it.
    pub(super) async fn finish(
        &self,
        to: &ClusterName,
        conclusion: &Conclusion,
        measured: SwitchoverResult,
    ) {
        let Conclusion { outcome, detail } = conclusion;
        let summary = match outcome {
            Outcome::Interrupted => {
                let _ = self.caller.send(Err(Status::new(UNDECIDED, detail))).await;
                return;
            }
            Outcome::Done => format!("{to} is active"),
            Outcome::Open => "the switchover is unconfirmed".to_owned(),
            Outcome::Ready => "nothing was changed".to_owned(),
            Outcome::RolledBack => detail.clone(),
            _ => format!("refused: {detail}"),
        };
        let result = SwitchoverResult {
            switched: matches!(outcome, Outcome::Done | Outcome::Open),
            unconfirmed: *outcome == Outcome::Open,
            unknown: *outcome == Outcome::LossUnknown,
            reason: detail.clone(),
            ..measured
        };
        let _ = self
            .caller
            .send(Ok(self.record(Step::Done, summary, Some(result))))
            .await;
    }

    fn record(
        &self,
        step: Step,
        detail: String,
        result: Option<SwitchoverResult>,
    ) -> SwitchoverProgress {
        tracing::info!(step = step.as_str_name(), detail, "switchover");
        let message = SwitchoverProgress {
            time: Some(time::to_proto(Timestamp::from_nanos(
                self.clock.now_nanos(),
            ))),
            step: step.into(),
            detail,
            result,
        };
        if let Some(journal) = &self.journal {
            journal.add_progress(message.clone());
        }
        message
    }
}

/// Reads the last message of a handover. `previous` is the step before it.
pub(crate) fn conclusion_of(result: &SwitchoverResult, previous: Option<Step>) -> Conclusion {
    let outcome = if result.unconfirmed {
        Outcome::Open
    } else if result.switched {
        Outcome::Done
    } else if result.unknown {
        Outcome::LossUnknown
    } else if previous == Some(Step::Rollback) {
        Outcome::RolledBack
    } else if result.refusal().is_some() {
        Outcome::Refused
    } else {
        Outcome::Ready
    };
    Conclusion::new(outcome, &result.reason)
}
