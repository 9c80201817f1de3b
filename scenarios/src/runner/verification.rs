//! Reads the standing verification results at the end of a drill.

use std::time::Duration;

use proto_replication::meridian::replication::v1::{
    GetVerificationRequest, ListReplacedCopiesRequest, ReplacedCopy, Verification,
};
use scenarios_load::{client::CALL_TIMEOUT, connect::timed};
use tokio::time::Instant;
use tonic::{Code, Status};

use super::Course;
use crate::{
    check::{self, Case, Checker, Judgement},
    definition::Action,
    workload::Side,
};

/// How long results may take to become current and to drop differences that were repaired.
const CURRENT_WITHIN: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Course<'_> {
    /// Checks that verification replaced no run, unless a step may have damaged one.
    pub(super) async fn check_replaced_runs(&mut self) {
        let mut steps = self.drill.steps.iter();
        if self.sides.len() < 2 || !steps.all(|step| keeps_stored_data(&step.action)) {
            return;
        }
        let mut copies = Vec::new();
        for side in &self.sides {
            copies.push((side.cluster.as_str(), replaced_copies(side).await));
        }
        self.judgements.push(check::nothing_replaced(&copies));
    }

    /// Checks for false alarms if the clusters have converged and implement verification.
    pub(super) async fn check_verification(&mut self, case: &Case) {
        let mut state = self.judgements.iter();
        let has_converged = check::equal_histories(case).passed
            && state.all(|result| result.passed || result.checker != Checker::EqualState);
        if self.sides.len() < 2 || !has_converged {
            return;
        }
        let clusters: Vec<_> = self.sides.iter().map(|s| s.cluster.as_str()).collect();
        let deadline = Instant::now() + CURRENT_WITHIN;
        loop {
            let reads = futures::future::try_join_all(self.sides.iter().map(results_of));
            let judgement = match reads.await {
                Err(status) if status.code() == Code::Unimplemented => return,
                Err(status) => {
                    let (rule, errors) = ("verification results can be read", status.to_string());
                    let (checker, good) = (Checker::Verification, String::new());
                    Judgement::of(checker, rule, vec![errors], good, "request failed")
                }
                Ok(results) => check::no_false_alarm(&clusters, &results.concat()),
            };
            if judgement.passed || Instant::now() >= deadline {
                self.judgements.push(judgement);
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns whether a step is known to neither damage nor roll back stored data.
fn keeps_stored_data(action: &Action) -> bool {
    match action {
        Action::OneOf { actions } => actions.iter().all(keeps_stored_data),
        Action::Switchover { meanwhile, .. } => meanwhile.as_deref().is_none_or(keeps_stored_data),
        Action::Move(step) => step.meanwhile.as_deref().is_none_or(keeps_stored_data),
        _ => matches!(
            action,
            Action::Run { .. }
                | Action::Command { .. }
                | Action::Failover { .. }
                | Action::PauseReplication { .. }
                | Action::ResumeReplication {}
                | Action::Kill { .. }
                | Action::KillIfArmed { .. }
                | Action::Start { .. }
                | Action::Restart { .. }
                | Action::Freeze { .. }
                | Action::Thaw { .. }
                | Action::Partition { .. }
                | Action::Delay { .. }
                | Action::Heal {}
                | Action::Reconnect { .. }
                | Action::SetClock { .. }
                | Action::HurtStore { .. }
                | Action::FillStore { .. }
                | Action::CutStore { .. }
                | Action::LoseConnections {}
                | Action::MendStore { .. }
                | Action::ExpectActive { .. }
                | Action::ExpectLogged { .. }
                | Action::ExpectReplication { .. }
                | Action::WaitConverged { .. }
        ),
    }
}

/// Returns the results of the directions that start at `side`.
async fn results_of(side: &Side) -> Result<Vec<Verification>, Status> {
    let request = GetVerificationRequest {
        namespace: side.namespace(),
        local_only: true,
    };
    let mut client = side.extension();
    let response = client
        .get_verification(timed(request, CALL_TIMEOUT))
        .await?;
    Ok(response.into_inner().verifications)
}

/// Returns the first page of the copies that `side` has replaced.
async fn replaced_copies(side: &Side) -> Result<Vec<ReplacedCopy>, Status> {
    let request = ListReplacedCopiesRequest {
        namespace: side.namespace(),
        ..Default::default()
    };
    let mut client = side.extension();
    let response = client.list_replaced_copies(timed(request, CALL_TIMEOUT));
    Ok(response.await?.into_inner().copies)
}
