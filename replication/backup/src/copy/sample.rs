//! Chooses the runs of a rehearsal that copies only a share of them.

use std::collections::BTreeSet;

use proto_failover::meridian::backup::v1::CopyProgress;
use xxhash_rust::xxh3::xxh3_64;

pub(super) struct Sample {
    percent: u64,
    additions: BTreeSet<String>,
}

impl Sample {
    /// It has every run until its additions have been stored.
    pub fn of(progress: &CopyProgress) -> Self {
        let additions = progress.sample_additions.as_ref();
        Self {
            percent: additions.map_or(100, |_| percent(progress)),
            additions: BTreeSet::from_iter(additions.iter().flat_map(|it| it.run_ids.clone())),
        }
    }

    pub fn has(&self, run_id: &str) -> bool {
        is_drawn(run_id, self.percent) || self.additions.contains(run_id)
    }
}

pub(super) fn percent(progress: &CopyProgress) -> u64 {
    let rehearsal = progress.options.and_then(|options| options.rehearsal);
    rehearsal.map_or(100, |it| it.sample_percent.into())
}

pub(super) fn is_drawn(run_id: &str, percent: u64) -> bool {
    xxh3_64(run_id.as_bytes()) % 100 < percent
}
