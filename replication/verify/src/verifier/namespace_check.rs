//! Checks each namespace in the remote cluster now and then: whether it is partial, its dead letters,
//! its settings, and the damage that the remote cluster has found.

use std::{sync::Arc, time::Duration};

use namespaces::Namespace;
use proto_ids::NamespaceId;
use proto_messages::temporal::api::workflowservice::v1::DescribeNamespaceResponse;
use proto_replication::meridian::replication::v1::CompareRunsResponse;
use tokio::time::Instant;

use super::{NamespaceState, UNDECIDED_PAUSE, Verifier, settings_diff::mismatches};
use crate::{error::ComparisonError, key::key_of};

/// The shortest time between two periodic checks of a namespace.
const CHECK_EVERY: Duration = Duration::from_secs(10);
/// The most periodic checks in one round. With many namespaces, each is checked less often.
const PERIODIC_PER_ROUND: usize = 4;
/// The most checks in one round, including those of new and changed namespaces.
const CHECKS_PER_ROUND: usize = 128;
/// How soon a failed check is retried.
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// After this long, a failing check waits its turn among the periodic ones.
const URGENT_FOR: Duration = Duration::from_secs(300);
/// A namespace whose checks fail for this long loses its result if it would block passes.
const FAILURE_MAX: Duration = Duration::from_secs(60);
/// The most runs that are compared because the remote cluster reports them, and their longest id.
const REPORTED_MAX: usize = 100;
const ID_BYTES_MAX: usize = 4_096;

pub(crate) struct RemoteNamespace {
    pub summary: CompareRunsResponse,
    /// `None` if the remote cluster did not describe the namespace.
    pub described: Option<DescribeNamespaceResponse>,
}

impl Verifier {
    /// Returns the namespaces to read in the remote cluster in this round.
    pub fn due_checks(&self, now: Instant) -> Vec<Arc<Namespace>> {
        let is_due = |state: &&NamespaceState| {
            let every = if state.is_available && state.stored.remote_rollback.is_empty() {
                CHECK_EVERY
            } else {
                RETRY_AFTER
            };
            state.checked_at.is_none_or(|at| at + every <= now)
        };
        let due = self.namespaces.values().filter(is_due).map(|state| {
            let failed_at = state.check_failure.as_ref().map(|(since, _)| *since);
            (state.namespace.clone(), state.checked_at, failed_at)
        });
        select(due.collect(), now)
    }

    pub fn record_check(
        &mut self,
        id: &NamespaceId,
        result: Result<RemoteNamespace, ComparisonError>,
        now: Instant,
    ) {
        let Some(state) = self.namespaces.get_mut(id) else {
            return;
        };
        (state.checked_at, state.is_available) = (Some(now), result.is_ok());
        let remote = match result {
            Ok(remote) => remote,
            Err(error) => {
                let since = state.check_failure.take().map_or(now, |(since, _)| since);
                state.check_failure = Some((since, error.to_string()));
                state.settings = Default::default();
                if since + FAILURE_MAX <= now && state.undecided() >= UNDECIDED_PAUSE {
                    self.restart(id);
                }
                return;
            }
        };
        state.check_failure = None;
        state.is_remote_partial = remote.summary.is_partial;
        state.stored.dead_letters = remote.summary.dead_letters;
        state.stored.remote_rollback = remote.summary.rollback;
        if let Some(described) = remote.described {
            let found = mismatches(&state.namespace, described);
            let reported = &state.stored.differing_settings;
            state.stored.differing_settings = state.settings.observe(found, reported, now);
        }
        // The remote cluster's report is only a hint: this cluster checks its copy itself.
        let is_valid = |id: &str| (1..=ID_BYTES_MAX).contains(&id.len()) && !id.contains('\0');
        for finding in remote.summary.damaged_copies.iter().take(REPORTED_MAX) {
            let key = key_of(finding.execution.as_ref());
            let is_new = state.pending.get(&key).is_none_or(|run| !run.needs_scrub);
            if state.is_started && is_new && is_valid(&key.0) && is_valid(&key.1) {
                state.add_pending(key, self.read_time).needs_scrub = true;
            }
        }
    }
}

/// Chooses the checks of one round, given when each was last made and since when it fails. New,
/// changed and newly failing namespaces come first, because their results are not current.
fn select<T>(mut due: Vec<(T, Option<Instant>, Option<Instant>)>, now: Instant) -> Vec<T> {
    let is_urgent = |(_, checked_at, failed_at): &(T, Option<Instant>, Option<Instant>)| {
        checked_at.is_none() || failed_at.is_some_and(|at| now < at + URGENT_FOR)
    };
    due.sort_by_cached_key(|check| (!is_urgent(check), check.1));
    let urgent = due.iter().filter(|check| is_urgent(check)).count();
    due.truncate((urgent + PERIODIC_PER_ROUND).min(CHECKS_PER_ROUND));
    due.into_iter().map(|(check, ..)| check).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn failed_checks_are_retried_before_the_periodic_ones_for_a_while() {
        let long_ago = Some(Instant::now());
        tokio::time::sleep(CHECK_EVERY).await;
        let just_now = Some(Instant::now());
        let due = [
            vec![("periodic", long_ago, None); 500],
            vec![("failed", just_now, just_now); 50],
        ]
        .concat();
        assert_eq!(
            select(due.clone(), Instant::now()),
            [vec!["failed"; 50], vec!["periodic"; PERIODIC_PER_ROUND]].concat()
        );
        tokio::time::sleep(URGENT_FOR).await;
        assert_eq!(
            select(due, Instant::now()),
            ["periodic"; PERIODIC_PER_ROUND]
        );
    }
}
