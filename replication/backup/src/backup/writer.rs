//! The one host that the log has admitted: it decides when to append, to begin a base, and to look
//! for lost and expired objects.
//!
//! A round stores its segments, then the manifest that names them, and then the positions in the
//! database. Only the next round lets the shards trim their logs.

use std::time::Duration;

use cluster_archive::StorageLimitation;
use namespaces::{Backup, Namespace};
use proto_failover::meridian::backup::v1::{BackupRequests, LogManifest};
use proto_ids::{FormatLevel, Timestamp};
use replication_backup_log::{Sweep, chain::Chain, times};
use tokio::time::Instant;

use super::{
    follower::CLOCK_MARGIN,
    garbage::Garbage,
    log::{Covers, Log},
    opening::{self, Opening},
    recorder::Recorder,
    retention,
    status::Observation,
    witness,
};
use crate::{error::Result, record::Record, scan, settings::BASE_INTERVAL};

/// Without changes, the first round after this time appends a manifest.
const IDLE_APPEND_AFTER: Duration = Duration::from_secs(52);
/// Manifests follow each round until the chain is this far past its last change, so that a standby
/// can advance too.
const BUSY_FOR: Duration = CLOCK_MARGIN.saturating_add(Duration::from_secs(10));
/// The pause between two sweeps if the backup has changed since the first.
const BUSY_SWEEP_PAUSE: Duration = Duration::from_secs(60);
/// Otherwise, for each listing that a sweep takes.
const IDLE_SWEEP_PAUSE: Duration = Duration::from_secs(240);
const SWEEP_PAUSE_MAX: Duration = Duration::from_secs(3_600);
/// An idle writer tests this often that it can still read the storage, and a busy one with each sweep.
const IDLE_READ_EVERY: Duration = Duration::from_secs(3_600);
const LISTINGS_PER_ROUND: usize = 2;

pub(super) struct Writer {
    /// The next manifest, without the recorder's chain.
    manifest: LogManifest,
    recorder: Recorder,
    /// Whether the log names this writer's chain. No segment is stored before it does.
    has_claimed: bool,
    has_barrier: bool,
    busy_until: Timestamp,
    sweep: Sweep,
    /// When the last sweep ended, and whether the backup has changed since.
    swept: Option<(Instant, bool)>,
    read_at: Instant,
    garbage: Garbage,
}

impl Writer {
    pub fn new(log: &Log, opening: Opening) -> Self {
        Self {
            sweep: Sweep::new(log.catalog.chains()),
            manifest: opening.manifest,
            recorder: Recorder::new(log, opening.chain, opening.positions, opening.overlaps),
            has_claimed: false,
            has_barrier: false,
            busy_until: log.deps.now().plus(BUSY_FOR),
            swept: None,
            read_at: Instant::now(),
            garbage: Garbage::default(),
        }
    }

    pub fn is_for(&self, namespace: &Namespace) -> bool {
        let chain = &self.recorder.chain;
        chain.failover_version == namespace.failover_version.get()
            && opening::is_equally_complete(chain, namespace)
    }

    pub async fn round(
        &mut self,
        log: &mut Log,
        namespace: &Namespace,
        backup: &Backup,
        mut requests: Record<BackupRequests>,
    ) -> Result<Observation> {
        log.finish_append().await?;
        let asked = requests.value.clone();
        let is_immediate = asked.immediate_retention_version == Some(namespace.config_version);
        let now = log.deps.now();
        let kept = retention::apply(&mut self.manifest, backup.retention, is_immediate, now);
        self.manifest.has_lost_witness =
            namespace.automatic_policy().is_some() && witness::is_lost(&log.deps).await?;
        self.choose_format(log, namespace).await?;
        if !self.has_claimed {
            log.append(self.draft(), Covers::Positions(&self.recorder.positions))
                .await?;
            self.has_claimed = true;
        }
        let interval =
            (log.deps.settings).get_for_namespace(&BASE_INTERVAL, namespace.name.as_str());
        let needs_base = retention::needs_base(&self.recorder.chain, interval.min(kept / 2), now);
        let stored = log.cursor().positions.clone();
        let record = async {
            if (needs_base || asked.wants_base) && !namespace.is_deleted() {
                self.recorder.begin_base().await?;
            }
            self.recorder.round(namespace, &stored).await
        };
        let round = log.keep_alive(record).await?;
        if round.has_lost_changes {
            return self.restart(log, namespace);
        }
        retention::trim(
            &mut self.manifest,
            &mut self.recorder.chain,
            now.minus(kept),
        );
        let mut warnings = Vec::new();
        if let Err(error) = self.sweep(log).await {
            warnings.push(format!(
                "cannot check that its objects exist and can be read: {error}"
            ));
        }
        let deleted = namespace.deletion.map(|deletion| deletion.since);
        let wanted = deleted.unwrap_or(times::from_wire(asked.wanted_time));
        self.append_if_due(log, wanted).await?;

        requests.value = BackupRequests {
            // This host may not know the setting yet.
            immediate_retention_version: (asked.immediate_retention_version)
                .filter(|version| namespace.config_version < *version),
            succeed_after: None,
            wants_base: false,
            ..asked
        };
        if requests.exists() && !namespace.is_deleted() {
            requests.save().await?;
        }
        warnings.extend(self.tidy(log).await);
        let mut observation = Observation::of(log);
        let (chain, status) = (&self.recorder.chain, &mut observation.status);
        status.warnings.extend(warnings);
        status.base_fraction = (chain.scan.as_ref()).map(|at| scan::fraction(&log.deps, at));
        observation.has_more = round.has_more && round.error.is_none();
        observation.error = round.error;
        Ok(observation)
    }

    /// A shard has lost changes that the chain has not read, and deletions may be among them. Only a
    /// new chain can tell which runs exist.
    fn restart(&mut self, log: &Log, namespace: &Namespace) -> Result<Observation> {
        tracing::info!(namespace = %namespace.name,
            "a shard's change log does not reach back to the backup; storing all runs again");
        let opening = opening::with_new_chain(&log.deps, namespace, self.draft())?;
        *self = Self::new(log, opening);
        Ok(Observation {
            has_more: true,
            ..Observation::of(log)
        })
    }

    async fn choose_format(&mut self, log: &Log, namespace: &Namespace) -> Result<()> {
        let is_encrypted = log.objects.keys.current_id().await?.is_some();
        let clusters = &log.deps.clusters;
        self.manifest.is_exclusive |=
            is_encrypted || clusters.all_meridian_at(namespace, FormatLevel::V7);
        Ok(())
    }

    fn draft(&self) -> LogManifest {
        let mut manifest = self.manifest.clone();
        manifest.chains.push(self.recorder.chain.clone());
        manifest.is_idle = false;
        manifest
    }

    /// `wanted` is a time that the backup should reach soon.
    async fn append_if_due(&mut self, log: &mut Log, wanted: Timestamp) -> Result<()> {
        let (mut draft, head) = (self.draft(), &log.catalog.manifest);
        let complete = times::from_wire(self.recorder.chain.complete_time);
        let has_news = !is_same_content(&draft, head);
        if has_news {
            self.busy_until = log.deps.now().plus(BUSY_FOR);
            self.swept = self.swept.map(|(at, _)| (at, true));
        }
        // Release 0.6.0 reports an idle backup as behind.
        draft.is_idle = draft.is_exclusive && self.busy_until.max(wanted) <= complete;
        let reached = times::from_wire(head.chains.last().and_then(|chain| chain.complete_time));
        let positions = &self.recorder.positions;
        if has_news || !head.is_idle || reached < wanted || IDLE_APPEND_AFTER <= log.age() {
            return log.append(draft, Covers::Positions(positions)).await;
        }
        // Other namespaces move the positions too, and their outbox rows must not wait.
        (log.update(|cursor| cursor.positions.clone_from(positions))).await
    }

    async fn sweep(&mut self, log: &Log) -> Result<()> {
        let idle_pause = (IDLE_SWEEP_PAUSE * self.sweep.pages.max(1)).min(SWEEP_PAUSE_MAX);
        let mut chains = self.draft().chains;
        match self.swept {
            Some((at, true)) if at.elapsed() < BUSY_SWEEP_PAUSE => return Ok(()),
            Some((at, false)) if at.elapsed() < idle_pause => return Ok(()),
            Some((_, has_changed)) => {
                if has_changed || IDLE_READ_EVERY <= self.read_at.elapsed() {
                    log.objects
                        .check_manifest(log.catalog.manifest.number)
                        .await?;
                    self.read_at = Instant::now();
                }
                (self.sweep, self.swept) = (Sweep::new(&chains), None);
            }
            None => {}
        }
        for _ in 0..LISTINGS_PER_ROUND {
            self.sweep.step(&log.objects, &mut chains).await?;
            let own = (self.manifest.chains.iter_mut()).chain([&mut self.recorder.chain]);
            for (chain, checked) in own.zip(&chains) {
                if chain.lost.is_empty() && !checked.lost.is_empty() {
                    tracing::warn!(
                        namespace = chain.namespace,
                        chain = chain.chain_id,
                        "objects of the namespace's backup are missing from its storage"
                    );
                }
                chain.lost.clone_from(&checked.lost);
            }
        }
        self.swept = self.sweep.is_done().then(|| (Instant::now(), false));
        Ok(())
    }

    /// Does the work that no restore by this release needs, and returns what has failed.
    async fn tidy(&mut self, log: &mut Log) -> Vec<String> {
        let mut warnings = Vec::new();
        if let Err(error) = self.inform_older_release(log).await {
            warnings.push(format!("cannot update it for release 0.6.0: {error}"));
        }
        match self.garbage.delete_some(log).await {
            Ok(gone) => self
                .manifest
                .expired_chain_ids
                .retain(|id| Some(id) != gone.as_ref()),
            Err(error) => warnings.push(format!("cannot delete its expired objects: {error}")),
        }
        if self.garbage.is_retained() {
            warnings.push(StorageLimitation::ForbidsDeleting.to_string());
        }
        warnings
    }

    /// A host of release 0.6.0 either continues from the current chain, or must leave the backup alone.
    async fn inform_older_release(&mut self, log: &Log) -> Result<()> {
        if !log.catalog.manifest.is_exclusive {
            let chain = Chain {
                positions: self.recorder.positions.clone(),
                ..self.recorder.chain.clone()
            };
            log.objects.mirror(&chain).await?;
        } else if !self.has_barrier {
            log.objects.create_barrier().await?;
            self.has_barrier = true;
        }
        Ok(())
    }
}

/// Whether the draft would only advance the time of the head.
fn is_same_content(draft: &LogManifest, head: &LogManifest) -> bool {
    let mut draft = LogManifest {
        number: head.number,
        token: head.token,
        write_time: head.write_time,
        is_idle: head.is_idle,
        ..draft.clone()
    };
    if let Some((own, stored)) = draft.chains.last_mut().zip(head.chains.last()) {
        own.complete_time = stored.complete_time;
    }
    draft == *head
}
