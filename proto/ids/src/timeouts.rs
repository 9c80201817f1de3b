//! The timeouts of synchronous replication, automatic failover and gateways, which depend on each
//! other.
//!
//! A call whose write is stored must outlast the decision that releases it. Otherwise the loss of
//! the standby would fail a call that takes effect.

use std::time::Duration;

const fn seconds_after(earlier: Duration, seconds: u64) -> Duration {
    earlier.saturating_add(Duration::from_secs(seconds))
}

const fn is_before(earlier: Duration, later: Duration) -> bool {
    earlier.as_millis() < later.as_millis()
}

/// The deadline that SDKs give most calls by default.
const SDK_DEADLINE: Duration = Duration::from_secs(10);

/// A shard reports a longer wait for a confirmation, so that its cluster can continue alone.
pub const CONFIRMATION_OVERDUE: Duration = Duration::from_secs(2);

/// A shard then rejects the namespace's writes before it stores them, so that unconfirmed writes do
/// not pile up. The waiting calls fail too, unless the cluster may continue alone.
pub const CONFIRMATION_STALLS: Duration = seconds_after(CONFIRMATION_OVERDUE, 1);

/// By default, a cluster is down after this much silence.
pub const FAILURE_DETECTION: Duration = Duration::from_secs(4);

/// By then, a cluster has taken over or continues alone. It needs a round of its controller, a write
/// to the witness and a write to its database, and each host must load the namespace.
const DECISION: Duration = seconds_after(FAILURE_DETECTION, 3);

/// How long a gateway holds a call by default.
pub const GATEWAY_HOLD: Duration = Duration::from_secs(60);

/// How long a run keeps the receipt of a gateway's call.
pub const RECEIPT_LIFETIME: Duration = GATEWAY_HOLD.saturating_mul(5);

/// What ends the wait for a standby that is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WithoutStandby {
    /// The cluster continues alone by itself.
    Continues,
    /// Only an operator does, so a longer wait would not help.
    Waits,
}

impl WithoutStandby {
    /// How long a stored write waits for its confirmation.
    pub const fn confirmation(self) -> Duration {
        match self {
            Self::Continues => DECISION,
            Self::Waits => CONFIRMATION_STALLS,
        }
    }

    /// How long a frontend waits for the standby's failover version. That check runs beside the
    /// call, and must not cancel a write that would still be released, or would stall its shard.
    pub const fn version_check(self) -> Duration {
        seconds_after(self.confirmation(), 1)
    }
}

const _: () = {
    assert!(is_before(CONFIRMATION_OVERDUE, FAILURE_DETECTION));
    assert!(is_before(CONFIRMATION_STALLS, DECISION));
    // A client receives the cause of a failure, instead of its own timeout.
    assert!(is_before(
        WithoutStandby::Continues.version_check(),
        SDK_DEADLINE
    ));
    assert!(is_before(SDK_DEADLINE, GATEWAY_HOLD));
    assert!(is_before(GATEWAY_HOLD, RECEIPT_LIFETIME));
};
