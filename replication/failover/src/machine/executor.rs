//! Runs a procedure to its end.

use std::fmt::Debug;

use proto_failover::meridian::failover::v1::Outcome;
use replication_failover_rules::{Ending, Procedure, Status, Step, StepResult, next};

use super::row::NamespaceRow;
use crate::operation::conclusion::Conclusion;

/// Implements the actions of a procedure.
pub(super) trait Actions<A> {
    /// Performs one action. An error is the conclusion that applies if the procedure stops there.
    fn perform(
        &mut self,
        action: A,
        row: &mut NamespaceRow,
    ) -> impl Future<Output = Result<(), Conclusion>> + Send;
}

pub(super) async fn run<A: Copy + Debug>(
    procedure: impl Procedure<Action = A>,
    actions: &mut impl Actions<A>,
    row: &mut NamespaceRow,
) -> Conclusion {
    let mut results = Vec::new();
    let mut failures = Vec::new();
    loop {
        let action = match next(&procedure, &results) {
            Step::Act(action) => action,
            Step::End(ending) => return conclude(ending, failures),
        };
        let result = Box::pin(actions.perform(action, row)).await;
        let status = match &result {
            Ok(()) => Status::Succeeded,
            Err(failure) if failure.may_have_effect() => Status::Unknown,
            Err(_) => Status::Failed,
        };
        tracing::debug!(namespace = %row.current().name, ?action, ?status, "a step has ended");
        failures.extend(result.err());
        results.push(StepResult {
            status,
            row: row.view(),
        });
    }
}

fn conclude(ending: Ending, mut failures: Vec<Conclusion>) -> Conclusion {
    let causes = Vec::from_iter(failures.iter().map(|failure| failure.detail.as_str())).join("; ");
    let mut last = || {
        failures
            .pop()
            .expect("these endings follow a failed action")
    };
    match ending {
        Ending::Done => Conclusion::done(),
        Ending::Ready => Conclusion::new(Outcome::Ready, ""),
        Ending::Stopped => last(),
        Ending::Unconfirmed => Conclusion::new(Outcome::Open, last().detail),
        Ending::Refused => Conclusion::refused(causes),
        Ending::RolledBack => Conclusion::new(Outcome::RolledBack, causes),
        Ending::Undecided => Conclusion::new(Outcome::Interrupted, causes),
    }
}
