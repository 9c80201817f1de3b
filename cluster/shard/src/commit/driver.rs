//! A commit lane's task: takes whatever is ready when the previous commit returned, and commits it as one store
//! transaction. No timer: under load a batch fills while the one before is written.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use cluster_runtime::{CancellationToken, retry};
use cluster_shard_state::merge;
use proto_ids::{
    FormatLevel,
    mutant::{self, Mutant},
};
use schema_store::{CommitError, execution::CommitBatch};
use tokio::time::Instant;
use tracing::Instrument;

use super::{
    batch::Prepared,
    lane::{Lane, LastCommit},
    port::{Followers, Owner, Workflow},
    resolve::{self, CommitOutcome},
    sequence::Unresolved,
    ticket::{Committed, Failure},
    write::{Progress, QueueWrite, Write},
};
use crate::{
    compressed_rows::RowCompressor,
    host::{Host, MISSING_COMMIT, ROLLED_BACK},
    large_batch, small_batches,
};

/// Pauses while the store cannot be reached.
const PAUSES: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(20), Duration::from_secs(2));

/// Longest pause while the store has no room: it is asked again with what comes next.
const FULL_PAUSE_MAX: Duration = Duration::from_millis(250);

/// The lane's task.
pub(crate) struct Driver<S: Owner> {
    lane: Arc<Lane<S>>,
    host: Arc<Host>,
    /// Number of the last batch.
    seq: i64,
    unresolved: Unresolved,
    pauses: retry::Pauses,
    /// How long the last round took: what a write has to wait even when the lane keeps up.
    round: Duration,
    compressor: RowCompressor,
}

impl<S: Owner + Followers> Driver<S> {
    pub(crate) fn new(lane: Arc<Lane<S>>, host: Arc<Host>) -> Self {
        Self {
            lane,
            host,
            seq: 0,
            unresolved: Unresolved::default(),
            pauses: PAUSES.pauses(),
            round: Duration::ZERO,
            compressor: RowCompressor::default(),
        }
    }

    /// Commits until it is stopped and nothing waits any more.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let waiting = self
            .host
            .meters
            .lane_waiting
            .with_label_values(&[self.lane.number()]);
        let lane = self.lane.clone();
        loop {
            let ready = lane.ready.notified();
            lane.gather().await;
            let taken = lane.take();
            let nothing =
                taken.writes.is_empty() && taken.progress.is_empty() && taken.barrier.is_none();
            if nothing {
                tokio::select! {
                    biased;
                    () = ready => {}
                    () = stop.cancelled() => {
                        if self.lane.waiting() == 0 {
                            return;
                        }
                    }
                }
                continue;
            }
            self.round(taken.writes, taken.progress).await;
            if let Some(done) = taken.barrier {
                let _ = done.send(());
            }
            waiting.set(i64::try_from(self.lane.waiting()).unwrap_or(i64::MAX));
        }
    }

    /// Commits what was taken, and tells admission control how long it had waited and that it is under way.
    async fn round(&mut self, writes: Vec<Write<S>>, progress: Vec<Progress<S>>) {
        let overload = self.host.deps.overload.clone();
        let begun = Instant::now();
        let waited = writes
            .first()
            .map_or(Duration::ZERO, |w| begun.saturating_duration_since(w.since));
        overload.commit_begins(waited.saturating_sub(self.round));
        *self.lane.busy_since.lock() = Some(begun);
        self.commit_all(writes, progress).await;
        *self.lane.busy_since.lock() = None;
        overload.commit_ended();
        self.round = begun.elapsed();
    }

    /// Turns event batches into rows. A host below the format level would replicate each row as a batch.
    fn arrange_history(&mut self, batch: &mut CommitBatch) {
        let level = self.host.deps.clusters.format_level();
        for update in &mut batch.updates {
            if 1 < update.history.len() && FormatLevel::V6 <= level {
                update.history = small_batches::pack(std::mem::take(&mut update.history));
            }
            if update.history.iter().any(large_batch::is_large) && FormatLevel::V5 <= level {
                let nodes = std::mem::take(&mut update.history).into_iter();
                update.history = nodes.flat_map(large_batch::split).collect();
            }
            if FormatLevel::V7 <= level {
                for row in &mut update.history {
                    self.compressor.compress(row);
                }
            }
        }
    }

    /// Brings every write to an end, in order. Parts that fail together are split, so that only those at
    /// fault fail.
    async fn commit_all(&mut self, writes: Vec<Write<S>>, mut progress: Vec<Progress<S>>) {
        let mut parts = VecDeque::from([writes]);
        while let Some(mut part) = parts.pop_front() {
            part = self.without_invalid(part, &mut progress);
            let writes = part.iter();
            let (merged, n) =
                merge(writes.map(|w| (w.shard.id(), w.workflow.key(), w.runs.as_slice())));
            if n < part.len() {
                parts.push_front(part.split_off(n));
            }
            let with = if parts.is_empty() {
                progress.as_slice()
            } else {
                &[]
            };
            if part.is_empty() && with.is_empty() {
                continue;
            }
            let (lane, near) = (
                self.lane.name(),
                self.host.now().plus(self.host.options.near_timer),
            );
            let mut prepared = match Prepared::new(lane, self.next_seq(), near, &part, merged, with)
            {
                Ok(prepared) => prepared,
                // A range was used up. The part goes again, without the shard if that was lost meanwhile.
                Err(shard) => {
                    let _ = resolve::renew(&self.host, &shard).await;
                    parts.push_front(part);
                    continue;
                }
            };
            self.seq = prepared.batch.seq;
            self.arrange_history(&mut prepared.batch);
            if mutant::is(Mutant::AnswerBeforeCommit) {
                let proof = Committed::by_store();
                part.iter().for_each(|write| write.ticket.end(Ok(&proof)));
            }
            match self.commit(prepared).await {
                CommitOutcome::Stored(proof) => {
                    self.host.rejections.lock().record_stored(part.len());
                    for write in part {
                        write.shard.write_committed(&proof, &write.runs);
                        write.ticket.end(Ok(&proof));
                    }
                    if parts.is_empty() {
                        return progress.into_iter().for_each(Progress::stored);
                    }
                }
                CommitOutcome::Again => parts.push_front(part),
                CommitOutcome::NotStored(why) => self.drop_writes(part, &mut progress, why),
                CommitOutcome::Conflict(keys) => {
                    let (failed, rest): (Vec<_>, Vec<_>) = part
                        .into_iter()
                        .partition(|w| w.runs.iter().any(|r| keys.contains(&r.key)));
                    if failed.is_empty() {
                        tracing::error!(
                            lane = self.lane.name(),
                            ?keys,
                            "the store reported failed write conditions that are not in the batch"
                        );
                        self.drop_writes(rest, &mut progress, "a write condition failed");
                    } else {
                        tracing::warn!(
                            lane = self.lane.name(),
                            ?keys,
                            "stored runs differ from what this shard owner wrote; reloading them"
                        );
                        self.drop_writes(failed, &mut progress, "a write condition failed");
                        parts.push_front(rest);
                    }
                }
                CommitOutcome::Full(text) => self.refuse_full(part, &mut progress, &text).await,
                CommitOutcome::Refused(text) => {
                    if part.len() > 1 {
                        let later = part.split_off(part.len() / 2);
                        parts.push_front(later);
                        parts.push_front(part);
                    } else {
                        self.reject(part, &mut progress, &text);
                    }
                }
            }
        }
        // The positions go with the last part, and that was not stored.
        give_up(&mut progress, |_| true);
    }

    /// Ends writes whose ground has gone, and forgets progress of shards that are lost or regenerate tasks: a
    /// task that counts as done may be one of those.
    fn without_invalid(
        &self,
        writes: Vec<Write<S>>,
        progress: &mut Vec<Progress<S>>,
    ) -> Vec<Write<S>> {
        give_up(progress, |p| {
            p.shard.is_lost() || !p.shard.may_write_positions()
        });
        let mut kept = Vec::with_capacity(writes.len());
        for write in writes {
            if write.is_invalid() {
                self.host.meters.dropped.with_label_values(&["void"]).inc();
                write.fail(Failure::Dropped("an earlier write of the workflow failed"));
            } else {
                kept.push(write);
            }
        }
        kept
    }

    fn drop_writes(
        &self,
        writes: Vec<Write<S>>,
        progress: &mut Vec<Progress<S>>,
        why: &'static str,
    ) {
        for write in writes {
            // What a trim relies on may just have failed to be stored.
            give_up(progress, |p| p.shard.id() == write.shard.id());
            self.host.meters.dropped.with_label_values(&[why]).inc();
            write.fail(Failure::Dropped(why));
        }
    }

    /// Fails writes at once when the store is full: waiting does not make room.
    async fn refuse_full(
        &mut self,
        writes: Vec<Write<S>>,
        progress: &mut Vec<Progress<S>>,
        why: &str,
    ) {
        tracing::error!(
            lane = self.lane.name(),
            why,
            writes = writes.len(),
            "the store is full; rejecting writes until space is freed"
        );
        give_up(progress, |_| true);
        self.host
            .rejections
            .lock()
            .record_full(writes.len(), why, Instant::now());
        let dropped = self.host.meters.dropped.with_label_values(&["full"]);
        for write in writes {
            dropped.inc();
            write.fail(Failure::Full(why.to_owned()));
        }
        tokio::time::sleep(self.pauses.next_pause().min(FULL_PAUSE_MAX)).await;
    }

    fn reject(&self, writes: Vec<Write<S>>, progress: &mut Vec<Progress<S>>, text: &str) {
        if writes.is_empty() {
            tracing::error!(
                lane = self.lane.name(),
                text,
                "the store rejected a write of queue positions"
            );
            give_up(progress, |_| true);
        }
        for write in writes {
            give_up(progress, |p| p.shard.id() == write.shard.id());
            tracing::error!(shard = %write.shard.id(), namespace = %write.workflow.key().namespace_id,
                workflow_id = %write.workflow.key().workflow_id, text, "the store rejected a write");
            self.host
                .meters
                .dropped
                .with_label_values(&["refused"])
                .inc();
            self.host
                .rejections
                .lock()
                .record_refused(write.workflow.key(), Instant::now());
            write.fail(Failure::Rejected(text.to_owned()));
        }
    }

    fn next_seq(&self) -> i64 {
        let last = *self.lane.last.lock();
        self.unresolved
            .next_seq(self.seq, last.map(|last| last.seq))
    }

    /// Resolves the unknown outcome of the last batch.
    async fn resolve(&mut self, shards: &[S]) -> CommitOutcome {
        let outcome = resolve::resolve(&self.host, self.lane.name(), self.seq, shards).await;
        if shards.iter().all(|shard| shard.is_lost()) {
            self.unresolved.add(self.seq);
        }
        outcome
    }

    /// Commits the batch, unless the database is missing something that this host has seen.
    async fn send(&self, mut batch: CommitBatch, epoch: i64) -> Result<(), CommitError> {
        let host = self.host.deps.registry.epoch();
        if host.evidence().is_some() {
            return Err(CommitError::RolledBack);
        }
        let last = self.lane.last_commit(epoch);
        batch.follows = last
            .map(|last| last.seq)
            .filter(|_| !mutant::is(Mutant::RollbackIgnored));
        let sent_at = Instant::now();
        let ended = self.host.deps.store.execution.commit(batch).await;
        if ended.is_ok() {
            self.host.commit_times.lock().record(sent_at.elapsed());
        }
        if matches!(ended, Err(CommitError::RolledBack)) {
            host.suspect(epoch, MISSING_COMMIT.to_owned());
        }
        ended
    }

    fn note_stored(&self, shards: &[S], epoch: i64) {
        *self.lane.last.lock() = shards.first().map(|shard| LastCommit {
            shard: shard.id(),
            seq: self.seq,
            epoch,
            at: Instant::now(),
        });
    }

    async fn commit(&mut self, mut prepared: Prepared<S>) -> CommitOutcome {
        let epoch = self.host.deps.registry.epoch().get();
        let meters = &self.host.meters;
        let count = prepared.count;
        let begun = Instant::now();
        let batch = std::mem::take(&mut prepared.batch);
        meters.count_rows(&batch);
        let span = tracing::debug_span!("commit", lane = self.lane.name(), runs = count);
        let ended = self.send(batch, epoch).instrument(span).await;
        meters.commit_seconds.observe(begun.elapsed().as_secs_f64());
        let outcome = match ended {
            Ok(()) => CommitOutcome::Stored(Committed::by_store()),
            Err(CommitError::Fenced(shards)) => {
                let mut any = false;
                for shard in prepared.shards.iter().filter(|s| shards.contains(&s.id())) {
                    shard.lose("another host acquired it");
                    any = true;
                }
                if any {
                    CommitOutcome::Again
                } else {
                    CommitOutcome::NotStored("the store reported a fencing failure without a shard")
                }
            }
            Err(CommitError::RolledBack) => {
                prepared.shards.iter().for_each(|s| s.lose(ROLLED_BACK));
                CommitOutcome::Again
            }
            Err(CommitError::Conflict(keys)) => CommitOutcome::Conflict(keys),
            Err(CommitError::Unavailable(text)) => {
                self.host.deps.overload.commit_failed();
                let pause = self.pauses.next_pause();
                tracing::warn!(
                    lane = self.lane.name(),
                    error = text,
                    ?pause,
                    waiting = count,
                    "the store is unavailable; retrying the batch"
                );
                prepared.abort();
                meters.batches.with_label_values(&["unavailable"]).inc();
                tokio::time::sleep(pause).await;
                return CommitOutcome::Again;
            }
            Err(CommitError::Unknown(text)) => {
                self.host.deps.overload.commit_failed();
                tracing::warn!(
                    lane = self.lane.name(),
                    seq = self.seq,
                    error = text,
                    "commit outcome unknown; reacquiring the affected shards"
                );
                meters.batches.with_label_values(&["unknown"]).inc();
                if mutant::is(Mutant::UnknownTakenForFailure) {
                    CommitOutcome::NotStored("the outcome is unknown")
                } else {
                    self.resolve(&prepared.shards).await
                }
            }
            Err(CommitError::Full(text)) => CommitOutcome::Full(text),
            Err(CommitError::Refused(text)) => CommitOutcome::Refused(text),
        };
        if let CommitOutcome::Stored(proof) = &outcome {
            self.pauses.reset();
            self.note_stored(&prepared.shards, epoch);
            self.host
                .meters
                .batches
                .with_label_values(&["stored"])
                .inc();
            self.host.meters.updates.inc_by(count as u64);
            self.host.meters.batch_size.observe(count as f64);
            prepared.follow(proof);
        } else {
            self.host
                .meters
                .batches
                .with_label_values(&["failed"])
                .inc();
            prepared.abort();
        }
        outcome
    }
}

/// Positions that will not be stored; the shard computes them anew.
fn give_up<S: Followers>(progress: &mut Vec<Progress<S>>, which: impl Fn(&Progress<S>) -> bool) {
    for p in progress.extract_if(.., |p| which(p)) {
        if let QueueWrite::Positions(advance) = p.write {
            p.shard.positions_not_written(advance.trim_spill);
        }
    }
}
