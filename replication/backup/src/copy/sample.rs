//! Chooses the runs of a rehearsal that copies only a share of them.

use std::collections::{BTreeMap, BTreeSet};

use namespaces::NamespaceCopy;
use proto_failover::meridian::backup::v1::{CopyProgress, SampleAdditions};
use xxhash_rust::xxh3::xxh3_64;

use super::survey::{RunState, survey};
use crate::{deps::BackupDeps, error::Result};

pub(super) struct Sample {
    percent: u64,
    additions: BTreeSet<String>,
}

impl Sample {
    /// It has every run until [`additions`] have been stored.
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

/// Returns a replayable run of each workflow type that the share would leave out. Returns `None` if
/// the copy takes every run, or has chosen them.
pub(super) async fn additions(
    deps: &BackupDeps,
    copy: &NamespaceCopy,
    progress: &CopyProgress,
) -> Result<Option<SampleAdditions>> {
    let percent = percent(progress);
    if percent == 100 || progress.sample_additions.is_some() {
        return Ok(None);
    }
    let runs = survey(deps, &copy.source, copy.time, &mut progress.clone(), |_| ()).await?;
    let mut by_type = BTreeMap::new();
    for run in runs {
        let RunState::Open(run) = run.state else {
            continue;
        };
        if run.outline.has_completed_task && !run.outline.is_paused {
            // A run that is pinned to another version is skipped, so it cannot stand for the rest.
            let chosen = by_type.entry((run.outline.workflow_type, run.outline.versioning));
            let chosen = chosen.or_insert_with(|| run.run_id.clone());
            if is_drawn(&run.run_id, percent) {
                *chosen = run.run_id;
            }
        }
    }
    let run_ids = by_type.into_values().filter(|id| !is_drawn(id, percent));
    Ok(Some(SampleAdditions {
        run_ids: run_ids.collect(),
    }))
}

fn percent(progress: &CopyProgress) -> u64 {
    let rehearsal = progress.options.and_then(|options| options.rehearsal);
    rehearsal.map_or(100, |it| it.sample_percent.into())
}

fn is_drawn(run_id: &str, percent: u64) -> bool {
    xxh3_64(run_id.as_bytes()) % 100 < percent
}
