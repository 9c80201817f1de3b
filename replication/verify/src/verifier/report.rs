//! The result of a request.

use std::collections::BTreeSet;

use proto_replication::meridian::replication::v1::{
    CompareRunsResponse, Completeness, RunDifference, run_difference::Kind,
};

use super::{NamespaceState, pending::Sighting};
use crate::key::{Key, execution_of, key_of};

/// Differences that are reported one by one.
const LISTED_MAX: usize = 100;

impl NamespaceState {
    /// Reports the differing runs, and those that the remote cluster has named in `remote`.
    pub fn report(&self, remote: &CompareRunsResponse) -> Completeness {
        let damaged = remote.damaged_copies.iter().map(|finding| RunDifference {
            execution: finding.execution.clone(),
            kind: Kind::Damaged as i32,
            detail: finding.detail.clone(),
            ..Default::default()
        });
        let dead_letters = remote.dead_letter_runs.iter().map(|run| RunDifference {
            execution: Some(run.clone()),
            kind: Kind::Behind as i32,
            detail: "a replication task of this run is in the target's DLQ".to_owned(),
            ..Default::default()
        });
        let mut lacking = BTreeSet::new();
        let mut differences = Vec::new();
        for difference in self
            .sightings()
            .map(reported)
            .chain(damaged)
            .chain(dead_letters)
        {
            let is_new = lacking.insert(key_of(difference.execution.as_ref()));
            if is_new && differences.len() < LISTED_MAX {
                differences.push(difference);
            }
        }
        // A run whose comparison has failed is not known to be there.
        lacking.extend(self.differing().map(|(key, _)| key.clone()));
        let only_buffered = || self.buffered().filter(|(key, _)| !lacking.contains(*key));
        let room = LISTED_MAX - differences.len();
        differences.extend(only_buffered().take(room).map(buffered));
        let damaged_here = self.sightings().filter(|s| !s.run.damaged.is_empty());
        Completeness {
            source_damaged_runs: damaged_here.count() as i64,
            lacking_runs: lacking.len() as i64 + self.stored.omitted_runs,
            lacking_closed_runs: self.lacking_closed(),
            differences,
            dead_letters: remote.dead_letters,
            buffered_runs: only_buffered().count() as i64,
            ..Default::default()
        }
    }

    /// The closed runs among [`Self::lacking`].
    pub fn lacking_closed(&self) -> i64 {
        self.omitted_closed_runs + self.differing().filter(|(_, run)| run.is_closed).count() as i64
    }

    /// The differing runs that a resend can repair. The remote cluster would dead-letter the events of
    /// a copy that is damaged from its first event, so such a copy has to be replaced.
    pub fn resendable(&self) -> Vec<Key> {
        let resendable = self.sightings().filter(|sighting| {
            let found = &sighting.difference;
            found.is_local || found.kind != Kind::Damaged || 1 < found.events.start
        });
        Vec::from_iter(resendable.map(|sighting| key_of(sighting.run.execution.as_ref())))
    }

    fn sightings(&self) -> impl Iterator<Item = &Sighting> {
        self.differing()
            .filter_map(|(_, run)| run.sighting.as_ref())
    }
}

fn reported(sighting: &Sighting) -> RunDifference {
    let found = &sighting.difference;
    RunDifference {
        execution: sighting.run.execution.clone(),
        kind: found.kind as i32,
        first_event_id: found.events.start,
        next_event_id: found.events.end,
        detail: if found.is_local {
            format!("the active cluster cannot read the run: {}", found.detail)
        } else {
            found.detail.clone()
        },
    }
}

/// A run that is missing nothing but buffered events.
fn buffered((key, events): (&Key, i32)) -> RunDifference {
    RunDifference {
        execution: Some(execution_of(key)),
        kind: Kind::Buffered as i32,
        detail: format!("{events}, until the workflow task in flight completes"),
        ..Default::default()
    }
}
