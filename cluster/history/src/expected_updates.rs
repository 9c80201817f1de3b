//! The updates that SDKs are about to send again, because they were returned as only admitted.
//!
//! Such an update still waits in its run, which can complete it and continue as new before the SDK's
//! next call arrives. That call is new to its gateway, so this host supplies the time of the first.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use proto_ids::RunKey;
use proto_messages::{
    meridian::history::v1::GatewayAttempt,
    temporal::api::enums::v1::UpdateWorkflowExecutionLifecycleStage as Stage,
};
use tokio::time::Instant;

/// An SDK sends the update again immediately, and retries for at most this long.
const KEPT: Duration = Duration::from_secs(60);

/// A run as the call names it, and an update id.
type UpdateKey = (RunKey, String);

/// The expected updates of one host. The limits on updates in flight bound their number.
#[derive(Default)]
pub struct ExpectedUpdates(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    by_update: BTreeMap<UpdateKey, Expected>,
    next_sweep: Option<Instant>,
}

struct Expected {
    received_time: i64,
    until: Instant,
}

impl ExpectedUpdates {
    /// Returns the attempt, as a repeat of the first call if its update is expected.
    pub fn resume(
        &self,
        key: &RunKey,
        update_id: &str,
        attempt: Option<GatewayAttempt>,
    ) -> Option<GatewayAttempt> {
        let mut attempt = attempt?;
        let update = (key.clone(), update_id.to_owned());
        if let Some(expected) = self.0.lock().by_update.get(&update)
            && Instant::now() < expected.until
        {
            attempt.received_time = expected.received_time;
            attempt.is_repeat = true;
        }
        Some(attempt)
    }

    /// Records the stage that an attempt returns.
    pub fn record(
        &self,
        key: &RunKey,
        update_id: &str,
        attempt: Option<GatewayAttempt>,
        stage: Stage,
    ) {
        let Some(GatewayAttempt { received_time, .. }) = attempt else {
            return;
        };
        let update = (key.clone(), update_id.to_owned());
        let now = Instant::now();
        let until = now + KEPT;
        let mut entries = self.0.lock();
        if entries.next_sweep <= Some(now) {
            entries.by_update.retain(|_, expected| now < expected.until);
            entries.next_sweep = Some(until);
        }
        if stage == Stage::Admitted {
            entries.by_update.insert(
                update,
                Expected {
                    received_time,
                    until,
                },
            );
        } else {
            entries.by_update.remove(&update);
        }
    }
}
