//! Reads the product's ledger at the end of a drill with a forced failover.

use std::time::Duration;

use proto_failover::meridian::failover::v1::{GetLedgerRequest, GetLedgerResponse};
use tokio::time::{Instant, sleep};
use tonic::Status;

use super::{Course, inspect::loses_data};
use crate::{
    check::{self, Case},
    definition::{Action, Loss, Step},
    workload::Side,
};

/// The server writes an entry a few seconds after its event has arrived.
const SETTLED_WITHIN: Duration = Duration::from_secs(90);
const READ_WITHIN: Duration = Duration::from_secs(10);

impl Course<'_> {
    /// Skips drills that destroy stored data, because the ledger covers only failovers.
    pub(super) async fn check_ledger(&mut self, case: &Case) {
        let destroys_data = self
            .drill
            .steps
            .iter()
            .any(|step| destroys_data(&step.action));
        let Some(surviving) = case
            .surviving()
            .filter(|_| case.loss == Loss::AccountedFor && !destroys_data && !case.lost_disk)
        else {
            return;
        };
        let deadline = Instant::now() + SETTLED_WITHIN;
        loop {
            let (mut entries, mut errors) = (Vec::new(), Vec::new());
            for side in &self.sides {
                match read(side).await {
                    Ok(read) => entries.extend(read.entries),
                    Err(status) => errors.push(format!(
                        "cannot read the ledger of {}: {status}",
                        side.cluster
                    )),
                }
            }
            let mut judgement = check::ledger_is_complete(case, surviving, &entries);
            judgement.passed &= errors.is_empty();
            judgement.evidence.extend(errors);
            if judgement.passed || deadline < Instant::now() {
                return self.judgements.push(judgement);
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// A restored database may have forgotten writes, so a failover away from it is never complete.
    pub(super) async fn check_ledger_after_restores(&mut self) {
        if self.restored_versions.is_empty() {
            return;
        }
        let deadline = Instant::now() + SETTLED_WITHIN;
        let (mut coverage, mut errors) = (Vec::new(), Vec::new());
        for side in &self.sides {
            let mut ledger = read(side).await;
            while ledger.is_err() && Instant::now() < deadline {
                sleep(Duration::from_secs(1)).await;
                ledger = read(side).await;
            }
            match ledger {
                Ok(ledger) => coverage.extend(ledger.coverage),
                Err(status) => errors.push(format!(
                    "cannot read the ledger of {}: {status}",
                    side.cluster
                )),
            }
        }
        let mut judgement = check::restores_are_incomplete(&self.restored_versions, &coverage);
        judgement.passed &= errors.is_empty();
        judgement.evidence.extend(errors);
        self.judgements.push(judgement);
    }
}

/// Whether `steps` restore the cluster `active` after their last change of the active cluster.
pub(super) fn is_restored_while_active(steps: &[Step], active: &str) -> bool {
    let mut actions = steps
        .iter()
        .rev()
        .map(|step| &step.action)
        .take_while(|action| {
            !matches!(
                action,
                Action::Failover { .. } | Action::Switchover { .. } | Action::OneOf { .. }
            )
        });
    actions.any(|action| {
        matches!(action, Action::Restore { cluster } | Action::DeclareRestored { cluster } if cluster == active)
    })
}

fn destroys_data(action: &Action) -> bool {
    match action {
        Action::OneOf { actions } => actions.iter().any(destroys_data),
        action => action.spoils_rows() || loses_data(action).is_some(),
    }
}

async fn read(side: &Side) -> Result<GetLedgerResponse, Status> {
    let mut client = side.failover();
    let (mut all, mut next_page_token) = (GetLedgerResponse::default(), String::new());
    loop {
        let mut request = tonic::Request::new(GetLedgerRequest {
            namespace: side.namespace(),
            next_page_token,
            ..Default::default()
        });
        request.set_timeout(READ_WITHIN);
        let page = client.get_ledger(request).await?.into_inner();
        all.entries.extend(page.entries);
        all.coverage.extend(page.coverage);
        next_page_token = page.next_page_token;
        if next_page_token.is_empty() {
            return Ok(all);
        }
    }
}
