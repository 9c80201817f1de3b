//! Calls of a comparison to the shards here and to the other cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use cluster_runtime::rate::{Pacer, Rate};
use futures::{StreamExt, TryStreamExt, future::try_join_all, stream};
use proto_ids::FormatLevel;
use proto_messages::{
    meridian::record::v1::VerificationPass, temporal::api::common::v1::WorkflowExecution,
};
use proto_replication::{
    meridian::replication::v1::{
        CompareRunsRequest, CompareRunsResponse, FlushBufferedEventsRequest,
        GetShardReplicationStatusRequest, ListChangedRunsRequest, ListChangedRunsResponse,
        RepeatDeletionsRequest, RunDifference, RunStanding, ShardProgress, ShardStatus,
        WatchPosition, run_difference::Kind,
    },
    temporal::server::api::adminservice::v1::GenerateLastHistoryReplicationTasksRequest,
};
use replication_peer::{
    remotes,
    tally::{self, Doubt},
};
use tokio::time::Instant;
use tonic::{Code, Status};

use super::{
    Check, ComparisonError, LOOK_EVERY, Look, PAGE, execution_of, here, is_complete, key_of,
};
use crate::{results::kind_name, scan};

/// Shards that are called concurrently.
const SHARDS_AT_ONCE: usize = 32;
/// Runs that are sent again at a time, for each history host.
const SENT_AT_ONCE: usize = 16;
/// How long the target may acknowledge nothing more of what is on its way.
const ACKNOWLEDGED_WITHIN: Duration = Duration::from_secs(60);

impl Check {
    /// Starts a watch on every shard, and then a scan, so that no change falls between its pages.
    pub(super) async fn watch_all_shards(&mut self) -> Result<VerificationPass, ComparisonError> {
        let shard_ids = 1..=self.shards.shard_count();
        let requests = shard_ids.clone().map(|id| self.watch_request(id)).collect();
        for (shard_id, response) in self.call_shards(requests).await? {
            self.check_watch_kept(shard_id, &response)?;
            self.seen.insert(shard_id, response.through);
            self.sent_again_per_second += response.sent_again_per_second;
        }
        Ok(scan::over(shard_ids))
    }

    /// Reads the changes of all watched shards. Shards without changes need only one call for each host.
    pub(super) async fn changed_shards(&self) -> Result<Vec<(i32, Look)>, ComparisonError> {
        let positions = self.seen.iter();
        let positions = positions.map(|(&shard_id, &after)| WatchPosition { shard_id, after });
        let hosts = (self.shards).group_by_host(positions.collect(), |at| at.shard_id);
        let looks = hosts.into_iter().map(|host| self.changed_on_host(host));
        Ok(try_join_all(looks).await?.into_iter().flatten().collect())
    }

    async fn changed_on_host(
        &self,
        mut positions: Vec<WatchPosition>,
    ) -> Result<Vec<(i32, Look)>, ComparisonError> {
        if let [first, others @ ..] = positions.as_slice()
            && !others.is_empty()
        {
            // Reading a page does not consume it, so the first shard is read again below.
            let response = self.list_changed(*first, others.to_vec()).await?;
            let unchanged = BTreeSet::from_iter(response.unchanged_shard_ids);
            positions.retain(|position| !unchanged.contains(&position.shard_id));
        }
        stream::iter(positions)
            .map(|at| async move { Ok((at.shard_id, self.changed(at.shard_id, at.after).await?)) })
            .buffer_unordered(SHARDS_AT_ONCE)
            .try_collect()
            .await
    }

    async fn changed(&self, shard_id: i32, after: i64) -> Result<Look, ComparisonError> {
        let (mut look, mut more) = self.changed_page(shard_id, after).await?;
        while more {
            let (page, is_more) = self.changed_page(shard_id, look.through).await?;
            look.through = page.through;
            look.runs.extend(page.runs);
            more = is_more;
        }
        Ok(look)
    }

    pub(super) async fn changed_page(
        &self,
        shard_id: i32,
        after: i64,
    ) -> Result<(Look, bool), ComparisonError> {
        let position = WatchPosition { shard_id, after };
        let changed = self.list_changed(position, Vec::new()).await?;
        let look = Look {
            through: changed.through,
            runs: changed.runs,
        };
        Ok((look, changed.more))
    }

    async fn list_changed(
        &self,
        WatchPosition { shard_id, after }: WatchPosition,
        other_shards: Vec<WatchPosition>,
    ) -> Result<ListChangedRunsResponse, ComparisonError> {
        let request = ListChangedRunsRequest {
            after,
            other_shards,
            ..self.watch_request(shard_id)
        };
        let changed = self.shards.list_changed_runs(request).await;
        let changed = changed.map_err(|s| here(shard_id, &s))?;
        self.check_watch_kept(shard_id, &changed)?;
        Ok(changed)
    }

    fn check_watch_kept(
        &self,
        shard_id: i32,
        response: &ListChangedRunsResponse,
    ) -> Result<(), ComparisonError> {
        if response.began && self.seen.contains_key(&shard_id) {
            let text =
                format!("shard {shard_id} changed owner during the comparison; retry the command");
            return Err(ComparisonError::Interrupted(text));
        }
        Ok(())
    }

    /// Reads the target's summary. Ignores its damaged copies of runs that this cluster does not
    /// have: the target does not need those runs, and no repair could replace them.
    pub(super) async fn begin(&mut self) -> Result<(), ComparisonError> {
        self.read_target().await?;
        let damaged = self.damaged_in_target.iter();
        let keys: Vec<_> = damaged.map(|d| key_of(d.execution.as_ref())).collect();
        let runs = self.read_runs(&keys, false).await?;
        for gone in runs.iter().filter(|run| run.gone) {
            self.damaged_in_target
                .retain(|damaged| damaged.execution != gone.execution);
        }
        Ok(())
    }

    /// Describes the database rollback from which the target was recovering when it was compared.
    pub fn target_recovery(&self) -> Option<&str> {
        Some(self.target_recovery.as_str()).filter(|text| !text.is_empty())
    }

    /// Checks that the target is no old copy, and reads its dead letters and its damaged runs.
    pub(crate) async fn read_target(&mut self) -> Result<CompareRunsResponse, ComparisonError> {
        let checked = tally::check(&self.peer.remotes, &self.peer.cluster).await;
        checked.map_err(|doubt| match doubt {
            Doubt::OldCopy(copy) => ComparisonError::OldCopy(copy.to_string()),
            Doubt::Unknown(status) => self.unknown(&status),
        })?;
        let answer = self.call(Vec::new(), true).await?;
        self.dead_letters = answer.dead_letters;
        self.dead_letter_runs = answer.dead_letter_runs.clone();
        self.is_partial = answer.is_partial;
        self.target_recovery.clone_from(&answer.rollback);
        let damaged = answer.damaged_copies.iter().filter(|finding| {
            finding.cluster == self.peer.cluster.as_str()
                && finding.kind == kind_name(Kind::Damaged)
        });
        self.damaged_in_target = damaged
            .map(|finding| RunDifference {
                execution: finding.execution.clone(),
                kind: Kind::Damaged as i32,
                detail: finding.detail.clone(),
                ..Default::default()
            })
            .collect();
        Ok(answer)
    }

    /// Returns the target's shards, with how far each has replicated to this cluster. Empty for a
    /// Temporal cluster and for releases before 0.3.0.
    pub(crate) async fn remote_progress(&self) -> Result<Vec<ShardProgress>, ComparisonError> {
        let request = CompareRunsRequest {
            progress_of: self.peer.remotes.clusters().current_name().to_string(),
            ..Default::default()
        };
        let response = self.peer.call(request).await;
        let mut shards = response.map_err(|status| self.unknown(&status))?.shards;
        // A level 3 host does not log the changes that it receives, so they cannot be rechecked.
        if self.peer.remotes.clusters().format_level() < FormatLevel::V4 {
            for shard in &mut shards {
                shard.earlier_instance_ids.clear();
                shard.earlier_instances.clear();
            }
        }
        Ok(shards)
    }

    /// Tells a target that is partial that none of the runs here is lacking.
    pub(super) async fn tell_filled(&self) -> Result<(), ComparisonError> {
        if !self.is_partial || self.is_partial_here {
            return Ok(());
        }
        let request = remotes::request(CompareRunsRequest {
            namespace_id: self.peer.namespace_id.to_string(),
            filled_by: self.peer.remotes.clusters().current_name().to_string(),
            ..Default::default()
        });
        let told = async {
            self.peer
                .remotes
                .extension(&self.peer.cluster)?
                .compare_runs(request)
                .await
        };
        told.await.map(drop).map_err(|status| self.unknown(&status))
    }

    pub(crate) async fn call(
        &self,
        runs: Vec<RunStanding>,
        dead_letters: bool,
    ) -> Result<CompareRunsResponse, ComparisonError> {
        let from = self.peer.remotes.clusters().current_name();
        let request = CompareRunsRequest {
            runs,
            dead_letters_of: if dead_letters {
                from.to_string()
            } else {
                String::new()
            },
            ..Default::default()
        };
        let response = self.peer.call(request).await;
        response.map_err(|status| self.unknown(&status))
    }

    pub(super) fn unknown(&self, status: &Status) -> ComparisonError {
        ComparisonError::Unknown(self.peer.describe_failure(status))
    }

    /// Waits until the target has acknowledged what was written before this moment.
    pub(super) async fn wait_until_acknowledged(&self) -> Result<(), ComparisonError> {
        let (mut until, mut acked) = (Instant::now() + ACKNOWLEDGED_WITHIN, 0);
        let mut written: Option<BTreeMap<i32, i64>> = None;
        loop {
            let request = GetShardReplicationStatusRequest {
                remote_clusters: vec![self.peer.cluster.to_string()],
                streams_only: true,
                ..Default::default()
            };
            let status = self.shards.get_shard_replication_status(request).await;
            let ends = status.shards.iter().map(|s| (s.shard_id, s.max_task_id));
            let written = written.get_or_insert_with(|| ends.collect());
            let is_behind = |shard: &ShardStatus| {
                let end = written.get(&shard.shard_id).copied().unwrap_or(0);
                let mut readers = shard.remotes.iter();
                shard.remotes.is_empty() || readers.any(|reader| reader.acked_task_id < end)
            };
            if !status.shards.is_empty() && !status.shards.iter().any(is_behind) {
                return Ok(());
            }
            let readers = status.shards.iter().flat_map(|shard| {
                let end = written.get(&shard.shard_id).copied().unwrap_or(0);
                let readers = shard.remotes.iter();
                readers.map(move |reader| i128::from(reader.acked_task_id.min(end)))
            });
            let by_now = readers.sum();
            if by_now > acked {
                (until, acked) = (Instant::now() + ACKNOWLEDGED_WITHIN, by_now);
            }
            if Instant::now() >= until {
                let text = format!(
                    "{} has not yet acknowledged the tasks sent to it; check `meridian replication status`",
                    self.peer.cluster
                );
                return Err(ComparisonError::Interrupted(text));
            }
            tokio::time::sleep(LOOK_EVERY * 20).await;
        }
    }

    /// Writes buffered events to history on shards that are held.
    pub(super) async fn flush(&mut self, until: Instant) -> Result<(), ComparisonError> {
        let mut by_shard: BTreeMap<i32, Vec<WorkflowExecution>> = BTreeMap::new();
        for (workflow_id, run_id) in self.buffered.keys() {
            let run = WorkflowExecution {
                workflow_id: workflow_id.clone(),
                run_id: run_id.clone(),
            };
            let shard = self.shard_of(workflow_id);
            by_shard.entry(shard).or_default().push(run);
        }
        for (shard_id, executions) in by_shard {
            for page in executions.chunks(PAGE) {
                let request = FlushBufferedEventsRequest {
                    shard_id,
                    namespace_id: self.peer.namespace_id.to_string(),
                    executions: page.to_vec(),
                };
                let flushed = self.shards.flush_buffered_events(request);
                match tokio::time::timeout_at(until, flushed).await {
                    Ok(Ok(_)) => {}
                    Ok(Err(status)) => return Err(here(shard_id, &status)),
                    Err(_) => {
                        let text = "timed out flushing buffered events";
                        return Err(ComparisonError::Interrupted(text.to_owned()));
                    }
                }
            }
        }
        Ok(())
    }

    /// Resends the missing runs and returns their number. Skips runs that are unreadable in this
    /// cluster or damaged in the target.
    pub async fn send_again(&mut self) -> Result<i64, ComparisonError> {
        self.send_again_at(0.0).await
    }

    /// The same evenly, so many runs a second; 0 means no limit.
    pub(super) async fn send_again_at(&mut self, per_second: f64) -> Result<i64, ComparisonError> {
        // First, since a switchover waits for deletions once they are on their way, and is refused while runs are lacking.
        if !std::mem::replace(&mut self.has_repeated_deletions, true) {
            self.repeat_deletions().await?;
        }
        // A resend cannot repair a copy that the target reports as damaged from its first event, and
        // the target would dead-letter it. Such a copy has to be replaced.
        let resendable = self.open.iter().filter(|(_, open)| {
            let found = &open.difference;
            let is_damaged = found.kind() == Kind::Damaged && found.first_event_id <= 1;
            !is_damaged || !open.standing.damaged.is_empty()
        });
        let runs = resendable.map(|(key, _)| execution_of(key)).collect();
        self.resend(runs, per_second).await
    }

    /// Resends runs at an even rate; 0 means no limit. Returns how many were readable and sent.
    pub(crate) async fn resend(
        &self,
        runs: Vec<WorkflowExecution>,
        per_second: f64,
    ) -> Result<i64, ComparisonError> {
        let pacer = &Pacer::default();
        let rate = Rate {
            per_second,
            burst: SENT_AT_ONCE as f64,
        };
        let sent: Vec<bool> = stream::iter(runs)
            .map(|run| async move {
                let turn = pacer.reserve(rate);
                if !turn.is_zero() {
                    tokio::time::sleep(turn).await;
                }
                self.send_one(Some(run)).await
            })
            .buffer_unordered(SENT_AT_ONCE * self.shards.shards_by_host().len())
            .try_collect()
            .await?;
        let sent = sent.into_iter().filter(|sent| *sent).count();
        Ok(i64::try_from(sent).unwrap_or(i64::MAX))
    }

    /// A cluster that has missed changes may have missed deletions, which no comparison finds.
    pub(crate) async fn repeat_deletions(&self) -> Result<(), ComparisonError> {
        for shard_id in 1..=self.shards.shard_count() {
            let namespace_id = self.peer.namespace_id.to_string();
            let request = RepeatDeletionsRequest {
                shard_id,
                namespace_id,
            };
            let repeated = self.shards.repeat_deletions(request).await;
            repeated.map_err(|status| here(shard_id, &status))?;
        }
        Ok(())
    }

    async fn send_one(&self, run: Option<WorkflowExecution>) -> Result<bool, ComparisonError> {
        let request = GenerateLastHistoryReplicationTasksRequest {
            namespace: self.peer.namespace.to_string(),
            execution: run,
            is_background: self.is_background,
            ..Default::default()
        };
        let (shards, id) = (&self.shards, self.peer.namespace_id.as_str());
        match shards
            .generate_last_history_replication_tasks(id, request)
            .await
        {
            Ok(_) => Ok(true),
            Err(status) if matches!(status.code(), Code::NotFound | Code::DataLoss) => Ok(false),
            Err(status) => {
                let text = format!("cannot resend a run: {}", status.message());
                Err(ComparisonError::Interrupted(text))
            }
        }
    }

    /// Nothing more is asked; shards forget what they kept for this comparison, and hear if nothing is lacking.
    pub async fn end(&self) {
        let is_complete = self.compared && is_complete(&self.findings());
        let complete_in = match is_complete {
            true => self.peer.cluster.to_string(),
            false => String::new(),
        };
        let requests = Vec::from_iter(self.seen.keys().map(|id| ListChangedRunsRequest {
            after: -1,
            complete_in: complete_in.clone(),
            ..self.watch_request(*id)
        }));
        // A shard that cannot be reached forgets by itself.
        let _ = self.call_shards(requests).await;
    }
}
