//! Whether the store rejects this host's real writes. Pure: the caller supplies the time.
//!
//! A full volume still accepts the probe's empty commit, and now and then a write that fits into a
//! used page. So neither of these shows that the store works.

use std::time::Duration;

use cluster_shard_state::WorkflowKey;
use tokio::time::Instant;

/// Fewer rejections can be an accident, and fewer workflows can be at fault themselves.
const EVIDENCE_MIN: usize = 3;
/// This many stored writes outweigh any number of earlier rejections.
const EXCESS_MAX: usize = 16;
/// After a stored write, a full store must reject another one this soon.
const REPEATED_WITHIN: Duration = Duration::from_secs(2);
/// A load balancer sends no writes to a cluster that is down, so the evidence must expire without one.
const EXPIRES_AFTER: Duration = Duration::from_secs(10);

/// The recent rejections of all commit lanes.
#[derive(Default)]
pub(crate) struct Rejections {
    /// The writes that a full store rejected, minus those that it stored.
    full_excess: usize,
    /// Workflows whose writes were refused since the last stored write.
    refused: Vec<WorkflowKey>,
    period: Option<RejectionPeriod>,
}

/// A time in which the store has rejected writes.
#[derive(Clone, Debug)]
pub(crate) struct RejectionPeriod {
    pub since: Instant,
    /// The latest error.
    pub error: String,
    last_at: Instant,
    ends_at: Instant,
}

impl Rejections {
    /// The store had no room for this many writes.
    pub fn record_full(&mut self, writes: usize, error: &str, now: Instant) {
        if 0 < writes {
            self.extend(format!("the store is full: {error:.200}"), now);
            self.full_excess = (self.full_excess + writes).min(EXCESS_MAX);
        }
    }

    /// The store refused a write, possibly for its contents.
    pub fn record_refused(&mut self, workflow: &WorkflowKey, now: Instant) {
        // The store's text can quote the write, and the health route needs no authorization.
        self.extend(
            "the store refuses writes; the host's log has its errors".to_owned(),
            now,
        );
        if self.refused.len() < EVIDENCE_MIN && !self.refused.contains(workflow) {
            self.refused.push(workflow.clone());
        }
    }

    /// The store committed this many writes of workflows.
    pub fn record_stored(&mut self, writes: usize) {
        if writes == 0 {
            return;
        }
        self.refused.clear();
        self.full_excess = self.full_excess.saturating_sub(writes);
        match &mut self.period {
            Some(period) if 0 < self.full_excess => {
                period.ends_at = period.last_at + REPEATED_WITHIN
            }
            _ => self.period = None,
        }
    }

    /// Returns the current period, if it shows that the store is at fault.
    pub fn outage(&self, now: Instant) -> Option<&RejectionPeriod> {
        let period = self.period.as_ref()?;
        let has_evidence = EVIDENCE_MIN <= self.full_excess.max(self.refused.len());
        (has_evidence && now < period.ends_at).then_some(period)
    }

    fn extend(&mut self, error: String, now: Instant) {
        if self
            .period
            .as_ref()
            .is_some_and(|period| period.ends_at <= now)
        {
            *self = Self::default();
        }
        self.period = Some(RejectionPeriod {
            since: self.period.as_ref().map_or(now, |period| period.since),
            error,
            last_at: now,
            ends_at: now + EXPIRES_AFTER,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn workflow(id: &str) -> WorkflowKey {
        WorkflowKey {
            namespace_id: "orders".into(),
            workflow_id: id.into(),
        }
    }

    #[test]
    fn a_full_store_fails_although_some_writes_fit() {
        let mut rejections = Rejections::default();
        let start = Instant::now();
        for second in 0..20 {
            rejections.record_full(4, "no space", start + SECOND * second);
            rejections.record_stored(1);
            assert_eq!(
                rejections.outage(start + SECOND * second).unwrap().since,
                start
            );
        }
        assert!(
            rejections
                .outage(start + SECOND * 19 + REPEATED_WITHIN)
                .is_none()
        );
    }

    #[test]
    fn the_evidence_expires_without_writes() {
        let mut rejections = Rejections::default();
        let start = Instant::now();
        rejections.record_full(EVIDENCE_MIN, "no space", start);
        // Queue positions are updated in place.
        rejections.record_stored(0);
        assert!(rejections.outage(start + EXPIRES_AFTER - SECOND).is_some());
        rejections.record_full(EVIDENCE_MIN - 1, "no space", start + EXPIRES_AFTER);
        assert!(rejections.outage(start + EXPIRES_AFTER).is_none());
    }

    #[test]
    fn refusals_count_only_for_several_workflows_and_until_a_write_succeeds() {
        let mut rejections = Rejections::default();
        let now = Instant::now();
        for id in ["a", "b"].repeat(50) {
            rejections.record_refused(&workflow(id), now);
        }
        assert!(rejections.outage(now).is_none());
        rejections.record_refused(&workflow("c"), now);
        assert!(rejections.outage(now).is_some());
        rejections.record_stored(1);
        assert!(rejections.outage(now).is_none());
    }
}
