//! A standby's part in a backup: it reads the log, and keeps its change logs a little behind it.
//!
//! A standby logs each change that it receives. It advances its stored positions past a change only
//! once the backup is complete up to the time of its arrival. After a move without loss, the changes
//! after those positions are therefore all that the chain can be missing.

use std::{collections::VecDeque, time::Duration};

use namespaces::Namespace;
use proto_failover::meridian::backup::v1::{BackupCursor, LogManifest};
use proto_ids::{
    Timestamp,
    mutant::{self, Mutant},
};
use proto_replication::meridian::replication::v1::ChangeLogPosition;
use replication_backup_log::{
    admission::{Admission, Ground},
    times,
};
use tokio::time::Instant;

use super::{
    changes,
    log::{Covers, Log},
    status::Observation,
};
use crate::{
    cursor,
    error::{Error, Result},
};

/// Covers the error in the measured difference between the two clusters' clocks.
pub(super) const CLOCK_MARGIN: Duration = Duration::from_secs(10);
/// How long a measured difference applies, unless a larger one is measured.
const CLOCK_LEAD_FOR: Duration = Duration::from_secs(300);
/// While neither the backup nor this cluster has a change.
const IDLE_READ_EVERY: Duration = Duration::from_secs(165);
/// A backup that is stuck must not keep this cluster's outbox rows for ever.
const KEEP_CHANGES_FOR: Duration = Duration::from_secs(1_800);

#[derive(Default)]
pub(super) struct Follower {
    /// The positions after each poll that found changes, oldest first.
    samples: VecDeque<Sample>,
    /// By how much the writer's clock is at least ahead of this host's, and when that was measured.
    clock_lead: Option<(Duration, Instant)>,
}

struct Sample {
    /// Every change up to the positions had arrived by then.
    time: Timestamp,
    positions: Vec<ChangeLogPosition>,
}

impl Follower {
    pub async fn round(&mut self, log: &mut Log, namespace: &Namespace) -> Result<Observation> {
        log.finish_append().await?;
        let is_quiet = log.catalog.manifest.is_idle && !log.is_head_overdue();
        if !is_quiet || !self.samples.is_empty() || IDLE_READ_EVERY <= log.age() {
            log.read().await?;
            self.measure_clock(log);
        }
        release(log, namespace).await?;
        let has_more = self.follow_changes(log, namespace).await?;
        let mut observation = Observation::of(log);
        observation.has_more = has_more;
        observation.status.can_continue = can_continue(log);
        if log.catalog.chains().is_empty() {
            let text = "this cluster finds no backup there; all clusters need the same storage";
            observation.error = Some(Error::Unavailable(text.to_owned()));
        }
        Ok(observation)
    }

    /// Returns whether more changes wait.
    async fn follow_changes(&mut self, log: &mut Log, namespace: &Namespace) -> Result<bool> {
        let stored = &log.cursor().positions;
        let mut positions = (self.samples.back().map_or(stored, |it| &it.positions)).clone();
        positions.resize(log.deps.shards.shard_count() as usize, Default::default());
        let polled = changes::poll(&log.deps, &namespace.id, &positions, stored).await;
        for (index, found) in &polled {
            positions[*index] = found.position.unwrap_or_default();
        }
        let now = log.deps.now();
        let sample = Sample {
            time: now,
            positions,
        };
        let mut found = polled.values();
        if found.clone().any(|it| it.is_lost) {
            // At first no shard has a position, and so each reports a loss.
            if stored.iter().any(changes::is_set) {
                tracing::info!(namespace = %namespace.name,
                    "a shard has lost changes that the backup may not have; a move now leaves a gap");
            }
            self.samples.clear();
            self.store(log, sample).await?;
        } else if (found.clone()).any(|it| !it.runs.is_empty() || !it.deleted_runs.is_empty()) {
            self.samples.push_back(sample);
        } else if let Some(last) = self.samples.back_mut() {
            last.positions = sample.positions;
        } else {
            (log.update(|cursor| cursor.positions = sample.positions)).await?;
        }

        let chain = log.catalog.chains().last();
        let complete = times::from_wire(chain.and_then(|chain| chain.complete_time));
        let due = self.samples.iter().take_while(|sample| {
            self.needed_time(sample) <= complete
                || KEEP_CHANGES_FOR <= now.since(sample.time)
                || mutant::is(Mutant::BackupStandbyAhead)
        });
        let due = due.count();
        let newest_due = self.samples.drain(..due).next_back();
        if let Some(sample) = newest_due {
            self.store(log, sample).await?;
        }
        Ok(found.any(|it| it.more))
    }

    async fn store(&self, log: &mut Log, sample: Sample) -> Result<()> {
        let mut needed = self.needed_time(&sample);
        if mutant::is(Mutant::BackupStandbyAhead) {
            needed = Timestamp::ZERO;
        }
        let advance = |cursor: &mut BackupCursor| {
            cursor.positions = sample.positions;
            cursor.needed_time = times::to_wire(needed);
        };
        log.update(advance).await
    }

    /// Returns the time, on the writer's clock, by which the sample's changes had been committed.
    fn needed_time(&self, sample: &Sample) -> Timestamp {
        let lead = self.clock_lead.map_or(Duration::ZERO, |(lead, _)| lead);
        sample.time.plus(lead + CLOCK_MARGIN)
    }

    fn measure_clock(&mut self, log: &Log) {
        let lead = times::from_wire(log.catalog.manifest.write_time).since(log.deps.now());
        (self.clock_lead).take_if(|(known, at)| *known <= lead || CLOCK_LEAD_FOR <= at.elapsed());
        self.clock_lead.get_or_insert((lead, Instant::now()));
    }
}

/// Whether the chain has every change before this cluster's positions. A new standby must wait for that.
fn can_continue(log: &Log) -> bool {
    let (cursor, chain) = (log.cursor(), log.catalog.chains().last());
    let complete = times::from_wire(chain.and_then(|chain| chain.complete_time));
    !cursor.positions.is_empty()
        && cursor.positions.iter().all(changes::is_set)
        && times::from_wire(cursor.needed_time) <= complete
}

/// After a move, records that this database has stopped writing. The new active cluster
/// cannot otherwise tell that it is the real successor.
async fn release(log: &mut Log, namespace: &Namespace) -> Result<()> {
    let version = namespace.failover_version;
    let Some(head) = log.head() else {
        return Ok(());
    };
    let is_due = head.version < version
        && head.released_to != Some(version)
        && (cursor::position(log.cursor(), head.version).tokens).contains(&head.token);
    if !is_due {
        return Ok(());
    }
    log.read().await?;
    let admission = log.admission(namespace, head.version, None).await?;
    if admission != Admission::Admit(Ground::Resume) || log.catalog.has_older_writer {
        return Ok(());
    }
    let manifest = LogManifest {
        released_to_version: Some(version.get()),
        is_idle: false,
        ..log.catalog.manifest.clone()
    };
    log.append(manifest, Covers::NoNewChanges).await
}
