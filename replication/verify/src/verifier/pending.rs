//! A run that must be compared again.

use std::ops::Range;

use proto_ids::{FailoverVersion, Timestamp};
use proto_messages::{
    meridian::record::v1::VerificationPendingRun, temporal::api::enums::v1::WorkflowExecutionStatus,
};
use proto_replication::meridian::replication::v1::{
    ComparedRun, RunStanding, run_difference::Kind,
};
use replication_ndc::branch;
use replication_peer::wire;
use tokio::time::Instant;

use super::backoff::Backoff;
use crate::{key::Key, results::kind_of};

/// The longest detail that is stored, in characters. A remote cluster supplies the text.
const DETAIL_MAX: usize = 300;

/// How the two copies of a run differ.
#[derive(Clone, Debug)]
pub(crate) struct Difference {
    pub kind: Kind,
    /// Whether this cluster's copy is at fault.
    pub is_local: bool,
    pub detail: String,
    /// The ids of the events that are missing or damaged. Empty if they are unknown.
    pub events: Range<i64>,
    /// Whether the run was resent afterwards.
    pub is_resent: bool,
}

/// A state of a run, and the result of comparing it.
pub(crate) struct Compared {
    pub run: RunStanding,
    pub difference: Option<Difference>,
}

/// A state of a run that the remote cluster did not have. It is compared again after the lag has
/// drained, because the newest state of a busy run is always in flight.
pub(crate) struct Sighting {
    pub run: RunStanding,
    pub at: Instant,
    /// A wall time before the state was read.
    pub time: Timestamp,
    pub failover_version: FailoverVersion,
    pub difference: Difference,
    /// Whether damage was found since. Damage does not wait for the lag to drain.
    pub is_damage: bool,
}

#[derive(Default)]
pub(crate) struct PendingRun {
    /// Set once the difference has outlasted the replication lag.
    pub finding: Option<Difference>,
    pub sighting: Option<Sighting>,
    /// The run's writes before this time were compared.
    pub verified_time: Timestamp,
    /// Whether only a comparison that checks the stored bytes can resolve it.
    pub needs_scrub: bool,
    /// Whether it is no fault, and is kept only because a switchover must compare it.
    pub is_expected: bool,
    pub is_closed: bool,
    /// A switchover has to write them to history first.
    pub buffered_events: i32,
    pub next_check: Backoff,
    pub next_repair: Backoff,
}

impl Difference {
    pub fn is_damage(&self) -> bool {
        matches!(self.kind, Kind::Damaged | Kind::Diverged)
    }

    /// Whether this difference, which was found for the state `old`, also applies to the run's state
    /// `now`. It does not if the run has since moved to another branch, for example.
    pub fn still_applies(&self, old: &RunStanding, now: &RunStanding) -> bool {
        if self.is_local {
            return !now.damaged.is_empty();
        }
        let items = |run: &RunStanding| wire::items_from_wire(&run.items);
        let is_same_branch = branch::first_lacking(&items(now), &items(old)).is_none();
        match self.kind {
            Kind::Missing | Kind::Behind => is_same_branch,
            Kind::NotCurrent => is_same_branch && old.is_current == now.is_current,
            _ => old.items == now.items && old.activities == now.activities,
        }
    }
}

impl PendingRun {
    /// Returns a run that the remote cluster has, except for its buffered events.
    pub fn with_buffered(buffered_events: i32) -> Self {
        Self {
            is_expected: true,
            buffered_events,
            ..Self::default()
        }
    }

    /// Whether it is still unknown if the run differs or is only in flight.
    pub fn is_undecided(&self) -> bool {
        self.finding.is_none() && !self.is_expected
    }

    pub fn from_record(stored: VerificationPendingRun) -> (Key, Self) {
        let finding = (stored.kind != 0).then(|| Difference {
            kind: kind_of(&stored),
            is_local: stored.is_local,
            detail: stored.detail.clone(),
            events: Range::default(),
            is_resent: stored.is_resent,
        });
        let pending = Self {
            finding,
            needs_scrub: stored.needs_scrub,
            ..Self::default()
        };
        ((stored.workflow_id, stored.run_id), pending)
    }

    pub fn to_record(&self, (workflow_id, run_id): &Key) -> VerificationPendingRun {
        let finding = self.finding.as_ref();
        VerificationPendingRun {
            workflow_id: workflow_id.clone(),
            run_id: run_id.clone(),
            needs_scrub: self.needs_scrub,
            kind: finding.map_or(0, |finding| finding.kind as i32),
            is_local: finding.is_some_and(|finding| finding.is_local),
            is_resent: finding.is_some_and(|finding| finding.is_resent),
            detail: finding
                .map(|finding| finding.detail.clone())
                .unwrap_or_default(),
        }
    }
}

impl From<ComparedRun> for Compared {
    fn from(compared: ComparedRun) -> Self {
        let run = compared.run.unwrap_or_default();
        let difference = |kind, is_local, detail: &str, events| Difference {
            kind,
            is_local,
            detail: detail.chars().take(DETAIL_MAX).collect(),
            events,
            is_resent: false,
        };
        let remote = compared.difference.map(|found| {
            let kind = match found.kind() {
                // A later release may know more kinds.
                Kind::Unspecified => Kind::Behind,
                kind => kind,
            };
            difference(
                kind,
                false,
                &found.detail,
                found.first_event_id..found.next_event_id,
            )
        });
        let difference = match run.damaged.as_str() {
            "" => remote,
            damage => Some(difference(Kind::Damaged, true, damage, Range::default())),
        };
        Self { run, difference }
    }
}

/// A run that cannot be read counts as open.
pub(super) fn is_closed(run: &RunStanding) -> bool {
    use WorkflowExecutionStatus::{Paused, Running};
    !matches!(run.status(), Running | Paused) && run.damaged.is_empty()
}
