//! The visibility lane: collects runs whose row has to be written, builds the rows from state in memory, and
//! writes many at once. What is written may be newer than what asked for it; the row's version is the task's
//! id, so an older write changes nothing. A row that cannot be written stops no other: a batch that is refused
//! is split until the row at fault is alone, and that one is set aside.

use std::{collections::VecDeque, panic::AssertUnwindSafe, sync::Arc, time::Duration};

use cluster_runtime::{CancellationToken, retry};
use cluster_shard_state::{Attempts, FailedBatch, RowBatch, SpillKind, SpilledTask};
use futures::{FutureExt, future::join_all};
use proto_ids::{RunKey, maps::HashMap};
use schema_store::{
    StoreError,
    visibility::{VisibilityRecord, VisibilityWrite},
};
use tokio::time::Instant;

use super::{
    attribute_backfill::index_by_field,
    closed_workflows::ClosedWorkflows,
    visibility_row::{hide_external_payloads, record_of},
    young_runs::{self, YoungRuns},
};
use crate::{
    dispatcher::{Dispatcher, WantedRow},
    error::{ReadError, ShardError},
    host::{Host, UnwrittenRows},
    record::DlqEntry,
    shard::{Executable, Shard, TimerAction},
};

const PAUSES: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(50), Duration::from_secs(5));

/// Pause before a run that could not be read for its row is read again.
const READ_AGAIN: Duration = Duration::from_secs(1);

/// After a write, rows are collected for this many times as long as it took, but for this many usual lags at most, or until a
/// batch is full. Under load a run's changes so become one row more often, and rows share more pages.
const REST: u32 = 10;

/// While more batches than this wait for a retry, the oldest rows are spilled, and new rows are written slowly.
const UNWRITTEN_BATCHES_MAX: usize = 8;
const PAUSE_WHEN_FULL: Duration = Duration::from_secs(1);

/// The most runs of one workflow that a round follows.
const CHAIN_MAX: usize = 8;

/// Writes until it is stopped; what is collected by then is left to the next owner.
pub(crate) async fn run(
    host: Arc<Host>,
    dispatcher: Arc<Dispatcher<Shard>>,
    writer: usize,
    stop: CancellationToken,
) {
    let (inbox, options) = (&dispatcher.visibility.0[writer], &host.options);
    let mut work = Work {
        host: host.clone(),
        dispatcher: dispatcher.clone(),
        writer,
        taken: Vec::new(),
        young: YoungRuns::default(),
        pieces: VecDeque::new(),
        written: 0,
    };
    let mut rests_until = Instant::now();
    loop {
        let due = work.due();
        if inbox.len() == 0 && due.is_none_or(|at| at > Instant::now()) {
            let piece_is_due = async {
                match due {
                    Some(at) => tokio::time::sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                () = inbox.ready.notified() => {}
                () = piece_is_due => {}
            }
            continue;
        }
        while inbox.len() < options.visibility_batch {
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                () = tokio::time::sleep(options.visibility_lag) => {}
            }
            if Instant::now() >= rests_until {
                break;
            }
        }
        let began = Instant::now();
        work.taken = inbox.take(options.visibility_batch, |_| true);
        work.young
            .release(&mut work.taken, options.visibility_batch);
        let round = async {
            work.build().await;
            work.write().await;
            if work.spill_oldest() {
                tokio::time::sleep(PAUSE_WHEN_FULL).await;
            }
        };
        tokio::select! {
            biased;
            () = round => {}
            () = stop.cancelled() => return,
        }
        rests_until = Instant::now() + began.elapsed().min(options.visibility_lag) * REST;
    }
}

/// The tasks that ask for a run's row.
type Wanted = WantedRow<Shard>;

/// A row to be written, and who asked for it.
struct Row<S = Shard> {
    key: RunKey,
    wanted: WantedRow<S>,
    write: VisibilityWrite,
}

/// Rows that are written together, and when.
struct Piece<S = Shard> {
    batch: RowBatch<Row<S>>,
    not_before: Instant,
    pauses: retry::Pauses,
}

/// The writes under way. Those left when it is dropped go back to the queue.
struct Work {
    host: Arc<Host>,
    dispatcher: Arc<Dispatcher<Shard>>,
    writer: usize,
    taken: Vec<(RunKey, Wanted)>,
    young: YoungRuns,
    pieces: VecDeque<Piece>,
    /// Rows written so far: others are written while one fails.
    written: u64,
}

impl<S> Piece<S> {
    fn new(batch: RowBatch<Row<S>>) -> Self {
        Self {
            batch,
            not_before: Instant::now(),
            pauses: PAUSES.pauses(),
        }
    }
}

impl Work {
    /// When the first piece is to be tried, or the first held row is to be written.
    fn due(&self) -> Option<Instant> {
        self.pieces
            .iter()
            .map(|p| p.not_before)
            .chain(self.young.due())
            .min()
    }

    /// Spills rows until few enough wait for a retry. Returns whether there were too many.
    fn spill_oldest(&mut self) -> bool {
        let rows: usize = self.pieces.iter().map(|p| p.batch.rows.len()).sum();
        let limit = UNWRITTEN_BATCHES_MAX * self.host.options.visibility_batch;
        let mut excess = rows.saturating_sub(limit);
        for piece in &mut self.pieces {
            let can_spill = |row: &mut Row| row.wanted.shard.can_spill(&row.wanted.tasks[0]);
            let spilled = Vec::from_iter(piece.batch.rows.extract_if(.., can_spill).take(excess));
            excess -= spilled.len();
            for Row { wanted, .. } in spilled {
                for task in wanted.tasks {
                    let attempts = Attempts::default();
                    (wanted.shard).spill(SpillKind::Visibility, SpilledTask { task, attempts });
                }
            }
        }
        self.pieces.retain(|piece| !piece.batch.rows.is_empty());
        limit < rows
    }

    /// Reads the taken runs from index `first` on.
    async fn read(&self, first: usize) -> Vec<Result<VisibilityRecord, ReadError>> {
        let reads = self.taken[first..].iter().map(|(key, wanted)| async {
            let version = wanted.version().get();
            // One row must not delay the rows of all namespaces.
            let shard = wanted.shard.unconfirmed();
            let read = shard.read(key, |run| {
                let mut record = record_of(run, version);
                if let Some(namespace) = self.host.deps.registry.by_id(&key.namespace_id) {
                    let aliases = &namespace.custom_search_attribute_aliases;
                    index_by_field(run, aliases, &mut record.search_attributes);
                }
                record
            });
            // A run that makes this panic is a run that cannot be read.
            let read = AssertUnwindSafe(read).catch_unwind().await;
            read.unwrap_or_else(|_| {
                let cause = "building the visibility row panicked; see the server log".to_owned();
                Err(ReadError::Shard(ShardError::Corrupt(cause)))
            })
        });
        join_all(reads).await
    }

    /// Reads the taken runs, and also takes and reads the successors of those that have closed.
    ///
    /// A close that was written before its successor's row would drop the workflow from the running
    /// ones. Both are in one commit, so the successor's task is queued once the close is read.
    async fn read_chains(&mut self) -> (Vec<Result<VisibilityRecord, ReadError>>, ClosedWorkflows) {
        let (mut reads, mut closed) = (Vec::new(), ClosedWorkflows::default());
        // Bounds the round, even if runs are replaced as fast as they are read.
        for remaining in (0..CHAIN_MAX).rev() {
            reads.extend(self.read(reads.len()).await);
            let runs = self.taken.iter().map(|(key, _)| key);
            closed = ClosedWorkflows::among(runs.zip(&reads));
            if closed.is_empty() || remaining == 0 {
                break;
            }
            let inbox = &self.dispatcher.visibility.0[self.writer];
            let is_taken = |key: &RunKey| self.taken.iter().any(|(taken, _)| taken == key);
            let mut successors =
                inbox.take(usize::MAX, |key| closed.contains(key) && !is_taken(key));
            if successors.is_empty() {
                break;
            }
            self.young.release(&mut successors, 0);
            self.taken.extend(successors);
        }
        (reads, closed)
    }

    /// Makes rows of the runs that were taken.
    async fn build(&mut self) {
        let (reads, closed) = self.read_chains().await;
        let mut rows = Vec::with_capacity(reads.len());
        let mut unreadable = Vec::new();
        for ((key, mut wanted), read) in std::mem::take(&mut self.taken).into_iter().zip(reads) {
            match read {
                Ok(mut record) => {
                    if !closed.contains(&key)
                        && young_runs::must_wait(&self.host, &record, &mut wanted)
                    {
                        self.young.hold(key, wanted);
                        continue;
                    }
                    hide_external_payloads(&self.host, &key, &mut record);
                    let write = VisibilityWrite::Put(Box::new(record));
                    rows.push(Row { key, wanted, write });
                }
                Err(ReadError::NotFound) => {
                    let write = removal(&key, &wanted);
                    rows.push(Row { key, wanted, write });
                }
                Err(ReadError::Shard(ShardError::Corrupt(cause))) => {
                    unreadable.push((key, wanted, cause));
                }
                Err(ReadError::Shard(error)) => self.read_again(&key, wanted, &error),
            }
        }
        supersede(&mut self.pieces, &mut rows);
        if !rows.is_empty() {
            self.pieces.push_front(Piece::new(RowBatch::new(rows)));
        }
        for (key, wanted, cause) in unreadable {
            if let Err(error) = send_to_dlq(&key, &wanted, cause, 1).await {
                self.read_again(&key, wanted, &error.into());
            }
        }
    }

    fn read_again(&self, key: &RunKey, wanted: Wanted, error: &ShardError) {
        if wanted.shard.is_lost() {
            return;
        }
        // Every clean stop hands its shards over with such tasks, which the next owner repeats.
        if !matches!(error, ShardError::NotOwner { .. }) {
            tracing::warn!(shard = %wanted.shard.id(), run = %key, %error,
                "cannot read a run to build its visibility row; retrying");
        }
        let at = self.host.now().plus(READ_AGAIN);
        for task in wanted.tasks {
            let executable = Executable::stored(wanted.shard.clone(), task);
            self.dispatcher
                .timers
                .arm(at, TimerAction::Retry(executable));
        }
    }

    /// Tries every piece that is due once, new rows first. Stops at a failure that no row caused.
    async fn write(&mut self) {
        let (since, error) = (Instant::now(), None);
        (self.host.unwritten_rows.lock().entry(self.writer))
            .or_insert(UnwrittenRows { since, error });
        for _ in 0..self.pieces.len() {
            let Some(piece) = self.pieces.front() else {
                break;
            };
            if piece.not_before > Instant::now() {
                self.pieces.rotate_left(1);
                continue;
            }
            let writes = piece
                .batch
                .rows
                .iter()
                .map(|row| row.write.clone())
                .collect();
            let ended = self.host.deps.store.visibility.visibility_write(writes);
            // It stays where it is while it is being written: a panic must not lose it.
            let ended = ended.await;
            let is_transient = ended.as_ref().is_err_and(|error| !is_refusal(error));
            if let Some(piece) = self.pieces.pop_front() {
                self.after(piece, ended).await;
            }
            if is_transient {
                break;
            }
        }
        if self.pieces.is_empty() {
            self.host.unwritten_rows.lock().remove(&self.writer);
        }
    }

    async fn after(&mut self, mut piece: Piece, ended: Result<(), StoreError>) {
        let error = match ended {
            Ok(()) => {
                let rows = &piece.batch.rows;
                self.written += rows.len() as u64;
                let written = &self.host.meters.visibility_writes;
                written.inc_by(rows.len() as u64);
                return rows.iter().for_each(|row| done(&row.wanted));
            }
            Err(error) => error,
        };
        for row in &piece.batch.rows {
            row.wanted.shard.0.late_rows.record_abandoned_write();
        }
        let is_refused = is_refusal(&error);
        if !is_refused
            && let Some(unwritten) = self.host.unwritten_rows.lock().get_mut(&self.writer)
        {
            unwritten.error = Some(error.to_string());
        }
        piece.batch = match piece.batch.failed(is_refused, self.written) {
            FailedBatch::Split(halves) => return self.pieces.extend(halves.map(Piece::new)),
            FailedBatch::AtFault(batch) => {
                let (row, attempts) = (&batch.rows[0], batch.attempts());
                let sent = send_to_dlq(&row.key, &row.wanted, error.to_string(), attempts);
                if sent.await.is_ok() {
                    return;
                }
                batch
            }
            FailedBatch::Again(batch) => batch,
        };
        let pause = piece.pauses.next_pause();
        let rows = &mut piece.batch.rows;
        tracing::warn!(%error, rows = rows.len(), ?pause, "cannot write visibility rows; retrying");
        piece.not_before = Instant::now() + pause;
        rows.retain(|row| !row.wanted.shard.is_lost());
        if rows.is_empty() {
            return;
        }
        let (written, rows_max) = (self.written, self.host.options.visibility_batch);
        let mut waiting = self.pieces.iter_mut();
        if is_refused
            || !waiting.any(|other| other.batch.merge(&mut piece.batch, written, rows_max))
        {
            self.pieces.push_back(piece);
        }
    }
}

impl Drop for Work {
    fn drop(&mut self) {
        self.taken.extend(self.young.drain());
        let rows = self.pieces.drain(..).flat_map(|piece| piece.batch.rows);
        let left = rows.map(|row| row.wanted);
        for wanted in self.taken.drain(..).map(|(_, wanted)| wanted).chain(left) {
            wanted.shard.0.late_rows.record_abandoned_write();
            for task in &wanted.tasks {
                self.dispatcher.visibility.0[self.writer].push(&wanted.shard, task, None);
            }
        }
    }
}

/// Whether the store rejected a row, rather than being unable to write.
fn is_refusal(error: &StoreError) -> bool {
    matches!(error, StoreError::Invalid(_) | StoreError::Conflict(_))
}

/// Replaces rows of the same runs that were made before and are not written yet. Theirs may be the newer tasks, when what
/// asks for a row had to wait: its version is that of the newest.
fn supersede<S>(pieces: &mut VecDeque<Piece<S>>, rows: &mut [Row<S>]) {
    if pieces.is_empty() {
        return;
    }
    let mut newer: HashMap<RunKey, &mut Row<S>> =
        rows.iter_mut().map(|row| (row.key.clone(), row)).collect();
    for piece in pieces.iter_mut() {
        piece.batch.rows.retain_mut(|row| {
            let Some(newer) = newer.get_mut(&row.key) else {
                return true;
            };
            newer.wanted.tasks.append(&mut row.wanted.tasks);
            let newest = newer.wanted.version().get();
            match &mut newer.write {
                VisibilityWrite::Put(record) => record.version = newest,
                VisibilityWrite::Delete { version, .. }
                | VisibilityWrite::Purge { version, .. } => *version = newest,
            }
            false
        });
    }
    pieces.retain(|piece| !piece.batch.rows.is_empty());
}

/// The row is written, or set aside: its tasks are done.
fn done(wanted: &Wanted) {
    for task in &wanted.tasks {
        wanted.shard.0.queues.done(task);
    }
    wanted.shard.mark_dirty();
}

fn removal(key: &RunKey, wanted: &Wanted) -> VisibilityWrite {
    let namespace_id = key.namespace_id.clone();
    let run_id = key.run_id.clone();
    let version = wanted.version().get();
    if wanted.shard.0.late_rows.may_arrive() {
        VisibilityWrite::Delete {
            namespace_id,
            run_id,
            version,
        }
    } else {
        VisibilityWrite::Purge {
            namespace_id,
            run_id,
            version,
        }
    }
}

/// Sets a run's visibility tasks aside; they count as done then.
async fn send_to_dlq(
    key: &RunKey,
    wanted: &Wanted,
    cause: String,
    attempts: u32,
) -> Result<(), StoreError> {
    let tasks: Vec<_> = wanted.tasks.iter().map(Arc::as_ref).collect();
    let entry = DlqEntry {
        attempts,
        ..DlqEntry::of_tasks(key, &tasks, cause)
    };
    wanted.shard.send_to_dlq(entry).await?;
    done(wanted);
    Ok(())
}

#[cfg(test)]
mod tests {
    use cluster_core::{Task, TaskKind};
    use cluster_shard_state::QueuedTask;
    use proto_ids::{FailoverVersion, TaskId, Timestamp};

    use super::*;

    fn row(task_id: i64) -> Row<()> {
        let key = RunKey::new("namespace", "workflow", "run");
        let task = QueuedTask {
            run: key.clone(),
            task_id: TaskId::new(task_id),
            task: Task {
                version: FailoverVersion::default(),
                fire_at: None,
                kind: TaskKind::Visibility,
            },
            at: Timestamp::ZERO,
        };
        Row {
            write: VisibilityWrite::Delete {
                namespace_id: key.namespace_id.clone(),
                run_id: key.run_id.clone(),
                version: task_id,
            },
            key,
            wanted: WantedRow {
                shard: (),
                tasks: vec![Arc::new(task)],
                rooms: Vec::new(),
                held_until: None,
            },
        }
    }

    #[test]
    fn a_row_that_takes_the_place_of_another_has_the_newest_version() {
        for (before, after) in [(7, 4), (4, 7)] {
            let mut pieces = VecDeque::from([Piece::new(RowBatch::new(vec![row(before)]))]);
            let mut rows = vec![row(after)];
            supersede(&mut pieces, &mut rows);
            assert!(pieces.is_empty());
            assert_eq!(rows[0].wanted.tasks.len(), 2);
            let VisibilityWrite::Delete { version, .. } = rows[0].write else {
                panic!("a removal stays one");
            };
            assert_eq!(version, 7);
        }
    }
}
