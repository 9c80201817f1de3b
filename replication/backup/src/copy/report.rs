//! Sums up the replays of a rehearsal, and gives the verdict. Pure.

use std::collections::BTreeMap;

use proto_failover::meridian::backup::v1::{
    CopyProgress, RehearsalReport, RehearsalVerdict, ReplayGroup, WaitingQueue,
};
use proto_replication::meridian::replication::v1::{Replay, ReplayState};

/// The report must fit a record. Further groups or queues are counted under [`OTHERS`].
const NAMES_MAX: usize = 200;
const OTHERS: &str = "(others)";
/// For each group.
const EXAMPLES_MAX: usize = 3;

#[derive(Default)]
pub(super) struct Tally {
    /// By workflow type and build.
    groups: BTreeMap<(String, String), ReplayGroup>,
    waiting: BTreeMap<String, i64>,
}

impl Tally {
    pub fn add(&mut self, replay: Replay) {
        let mut key = (replay.workflow_type.clone(), replay.build_id.clone());
        if NAMES_MAX <= self.groups.len() && !self.groups.contains_key(&key) {
            key = (OTHERS.to_owned(), String::new());
        }
        let group = self.groups.entry(key).or_default();
        let builds = &mut group.worker_build_ids;
        let build = &replay.worker_build_id;
        if !build.is_empty() && builds.len() < EXAMPLES_MAX && !builds.contains(build) {
            builds.push(build.clone());
        }
        match replay.state() {
            ReplayState::Replayed => group.replayed += 1,
            ReplayState::Started => group.started += 1,
            ReplayState::Skipped => group.skipped += 1,
            ReplayState::Failed => {
                group.failed += 1;
                let is_new = group
                    .failures
                    .iter()
                    .all(|known| known.failure != replay.failure);
                if is_new && group.failures.len() < EXAMPLES_MAX {
                    group.failures.push(replay);
                }
            }
            ReplayState::Waiting | ReplayState::Unspecified => {
                group.waiting += 1;
                let mut queue = replay.task_queue;
                if NAMES_MAX <= self.waiting.len() && !self.waiting.contains_key(&queue) {
                    queue = OTHERS.to_owned();
                }
                *self.waiting.entry(queue).or_default() += 1;
            }
        }
    }

    pub fn finish(self) -> RehearsalReport {
        let groups = self
            .groups
            .into_iter()
            .map(|((workflow_type, build_id), group)| ReplayGroup {
                workflow_type,
                build_id,
                ..group
            });
        let queues = self.waiting.into_iter();
        RehearsalReport {
            groups: groups.collect(),
            waiting_queues: queues
                .map(|(task_queue, runs)| WaitingQueue { task_queue, runs })
                .collect(),
            ..RehearsalReport::default()
        }
    }
}

/// The runs that have no result yet.
pub(super) fn pending(report: &RehearsalReport) -> i64 {
    report
        .groups
        .iter()
        .map(|group| group.waiting + group.started)
        .sum()
}

/// A run that was not copied or not replayed has not been shown to work, so it fails the rehearsal.
/// It does not pass either unless the build that the operator has named replayed a run.
pub(super) fn verdict(report: &RehearsalReport, progress: &CopyProgress) -> RehearsalVerdict {
    let has_failure = report.groups.iter().any(|group| 0 < group.failed);
    let is_tested = |group: &ReplayGroup| {
        let tested = progress.tested_version.as_ref();
        0 < group.replayed && tested.is_none_or(|it| group.worker_build_ids.contains(&it.build_id))
    };
    if has_failure || 0 < pending(report) || 0 < progress.incomplete_count {
        RehearsalVerdict::Failed
    } else if report.groups.iter().any(is_tested) {
        RehearsalVerdict::Passed
    } else {
        RehearsalVerdict::NothingToReplay
    }
}
