//! Completes the sample of a rehearsal, so that it has every workflow type.

use std::collections::BTreeMap;

use namespaces::NamespaceCopy;
use proto_failover::meridian::backup::v1::{CopyProgress, SampleAdditions};

use super::{
    sample::{is_drawn, percent},
    survey::{RunState, survey},
};
use crate::{deps::BackupDeps, error::Result};

/// Returns a replayable run of each workflow type that the share would leave out. Returns `None` if
/// the copy takes every run, or has chosen them.
pub(super) async fn choose(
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
