//! Reads the runs of a workflow id that may have received a losing request.

use cluster_core::{
    MutableState, VersionHistory, VersionItem, component::activity::ActivityInfo,
    version::BranchToken,
};
use cluster_shard::{ReadError, Shard};
use proto_ids::{EventId, FailoverVersion, RunId, RunKey, Timestamp};
use proto_messages::temporal::api::history::v1::HistoryEvent;
use replication_ndc::{
    branch,
    ledger::{Place, WinningRun},
    reapply::is_reappliable,
};
use tonic::Status;

use crate::apply::{pointer, rebuild, status};

/// How many runs of a chain are searched for a reapplied event, from the current run backwards.
const CHAIN_RUNS_MAX: usize = 16;

/// The current run and its predecessors, newest first, and then other runs of the workflow id.
pub(super) struct RelatedRuns(Vec<MutableState>);

pub(super) fn place_of(run: &MutableState, item: VersionItem) -> Place {
    match branch::contains(&run.versions.current().items, item) {
        false => Place::LosingBranch,
        true if has_lost(run) => Place::DisplacedRun,
        true => Place::Surviving,
    }
}

/// Whether the run closed other than by a conflict. Such a run is a zombie only in the clusters
/// that received the current run before its end.
pub(super) fn is_finished(run: &MutableState) -> bool {
    !run.is_running() && !run.execution_info.ended_by_conflict
}

/// Whether the run lost its workflow id before it could finish.
fn has_lost(run: &MutableState) -> bool {
    run.is_displaced() && !is_finished(run)
}

impl RelatedRuns {
    /// Loads the current run's chain as far as it has events above `version`, and then the run
    /// `key` and the runs in `named`.
    pub(super) async fn load(
        shard: &Shard,
        key: &RunKey,
        version: FailoverVersion,
        named: &[RunId],
    ) -> Result<Self, Status> {
        let key_of = |run_id: &RunId| RunKey {
            run_id: run_id.clone(),
            ..key.clone()
        };
        // An empty run id names the current run.
        let (mut runs, mut next) = (Vec::new(), RunId::default());
        while runs.len() < CHAIN_RUNS_MAX
            && let Some(run) = load(shard, &key_of(&next)).await?
        {
            next = match &run.start.base {
                Some(base) => base.run_id.clone(),
                None => run.start.continued_run_id.clone(),
            };
            let is_last = next.is_empty() || run.last_version() <= version;
            runs.push(*run);
            if is_last {
                break;
            }
        }
        for run_id in named.iter().chain([&key.run_id]) {
            if runs.iter().all(|run| run.key.run_id != *run_id) {
                runs.extend(load(shard, &key_of(run_id)).await?.map(|run| *run));
            }
        }
        Ok(Self(runs))
    }

    /// Whether the cluster that wrote `run` went on to start one of these runs after it. Such a run is
    /// a zombie only because its events arrived out of order.
    pub(super) fn follow(&self, run: &MutableState) -> bool {
        let earlier = pointer::facts(run);
        let mut others = self
            .0
            .iter()
            .filter(|other| other.key != run.key && !other.execution_info.ended_by_conflict)
            .map(pointer::facts);
        !earlier.ended_by_conflict
            && others.any(|later| {
                later.first_version == earlier.last_version && earlier.precedes(&later)
            })
    }

    /// Whether a later failover version wrote one of these runs.
    pub(super) fn outrank(&self, run: &MutableState) -> bool {
        (self.0.iter()).any(|other| run.last_version() < other.last_version())
    }

    /// Returns the surviving events that the branch of `source` with the event `lost` may be missing.
    pub(super) async fn winners(
        &self,
        shard: &Shard,
        source: &MutableState,
        lost: VersionItem,
    ) -> Result<Vec<WinningRun>, Status> {
        let mut branches = source.versions.histories.iter();
        let losing = branches.find(|history| branch::contains(&history.items, lost));
        let mut winners = Vec::new();
        for run in &self.0 {
            if has_lost(run) {
                continue;
            }
            let history = run.versions.current();
            // A branch that wins again can have the request under an earlier version.
            let shared = losing
                .filter(|_| run.start.original_run_id == source.start.original_run_id)
                .and_then(|losing| branch::lowest_common_ancestor(&losing.items, &history.items));
            let first = shared.unwrap_or_default().event_id.next();
            let until = run.execution_info.next_event_id;
            let running = (run.activities.values()).filter(|a| a.started_time != Timestamp::ZERO);
            let (running, awaited): (Vec<_>, Vec<_>) =
                running.partition(|a| lost.version < a.version);
            let ids = |activities: Vec<&ActivityInfo>| {
                activities
                    .iter()
                    .map(|a| a.scheduled_event_id.get())
                    .collect()
            };
            let is_same_start = run.start.request_id == source.start.request_id
                || run.start.original_run_id == source.start.original_run_id;
            winners.push(WinningRun {
                has_same_start: is_same_start && run.key.run_id != source.key.run_id,
                awaited_activities: if run.is_running() {
                    ids(awaited)
                } else {
                    Vec::new()
                },
                run_id: run.key.run_id.clone(),
                events: read(shard, &run.key, &history.branch, first, until).await?,
                running_activities: ids(running),
            });
        }
        Ok(winners)
    }

    /// Returns the requests above `version` that are on a losing branch or in a displaced run.
    pub(super) async fn losing_requests(
        &self,
        shard: &Shard,
        version: FailoverVersion,
    ) -> Result<Vec<(&RunKey, HistoryEvent)>, Status> {
        let mut requests = Vec::new();
        for run in &self.0 {
            let surviving = match has_lost(run) {
                true => &[][..],
                false => &run.versions.current().items[..],
            };
            for history in &run.versions.histories {
                let Some((first, until)) = branch::losing_range(&history.items, surviving) else {
                    continue;
                };
                let first = first.max(first_above(history, version));
                let events = read(shard, &run.key, &history.branch, first, until).await?;
                let lost = events.into_iter().filter(is_reappliable);
                requests.extend(lost.map(|event| (&run.key, event)));
            }
        }
        Ok(requests)
    }
}

fn first_above(history: &VersionHistory, version: FailoverVersion) -> EventId {
    let last = history.items.iter().rfind(|item| item.version <= version);
    last.map_or(EventId::new(1), |item| item.event_id.next())
}

pub(super) async fn load(shard: &Shard, key: &RunKey) -> Result<Option<Box<MutableState>>, Status> {
    match shard.read(key, |run| Box::new(run.clone())).await {
        Ok(run) => Ok(Some(run)),
        Err(ReadError::NotFound) => Ok(None),
        Err(error) => Err(status::read(error)),
    }
}

pub(super) async fn read(
    shard: &Shard,
    key: &RunKey,
    branch: &BranchToken,
    first: EventId,
    until: EventId,
) -> Result<Vec<HistoryEvent>, Status> {
    let batches = rebuild::read_from(shard, key, branch, first, until).await;
    let batches = batches.map_err(status::shard)?;
    Ok(batches.into_iter().flat_map(|batch| batch.events).collect())
}
