//! One host's access to a backup's log: it reads the head, asks for admission, and appends.

use std::{pin::pin, sync::Arc, time::Duration};

use cluster_archive::{Archives, Created, canonical_uri};
use namespaces::Namespace;
use proto_failover::meridian::backup::v1::{AppendedManifest, BackupCursor, LogManifest, Sighting};
use proto_ids::{FailoverVersion, NamespaceId, Timestamp};
use proto_replication::meridian::replication::v1::ChangeLogPosition;
use replication_backup_log::{
    Catalog, Objects, Sealed,
    admission::{Admission, Candidate, Head, Relation, Token, admit},
    times,
};
use tokio::time::{Instant, timeout};

use super::changes;
use crate::{
    cursor,
    deps::BackupDeps,
    error::{Error, Result},
    record::Record,
};

/// A running writer appends within this time after a manifest that is not idle.
const BUSY_WRITER_WITHIN: Duration = Duration::from_secs(15);
/// The same after an idle one.
const IDLE_WRITER_WITHIN: Duration = Duration::from_secs(60);
/// While a round is delayed, the head is repeated this long before it would be overdue.
const REPEAT_MARGIN: Duration = Duration::from_secs(7);
/// A shorter round is not delayed.
const DELAYED_AFTER: Duration = Duration::from_secs(2);
/// After a move that was not forced, the previous writer has this long to finish its round.
const HANDED_OVER_WITHIN: Duration = Duration::from_secs(30);
/// Old manifests are deleted, which frees their numbers. A host that has not seen the head for this
/// long therefore lists the log before it appends.
const HEAD_TRUSTED_FOR: Duration = Duration::from_secs(120);
/// The shards by which a cluster recognises that it has kept running.
const LOG_IDS_MAX: usize = 32;
const INTENTS_MAX: usize = 64;

pub(super) struct Log {
    pub deps: BackupDeps,
    pub objects: Objects,
    /// What this host has last read or appended.
    pub catalog: Catalog,
    id: NamespaceId,
    cursor: Record<BackupCursor>,
    /// When `catalog` was known to be the head.
    checked_at: Option<Instant>,
    /// The head's token, and when this host first read it.
    head_since: Option<(Option<Token>, Instant)>,
    unsent: Option<Unsent>,
    is_outdated: bool,
    /// Those that `objects` was opened from.
    archives: Arc<Archives>,
}

/// A manifest whose token the database has, and which the storage may have.
struct Unsent {
    manifest: LogManifest,
    object: Sealed,
    /// The cursor once the storage has it.
    cursor: BackupCursor,
}

/// The positions in the change logs up to which a manifest has all changes.
pub(super) enum Covers<'a> {
    Positions(&'a [ChangeLogPosition]),
    NoNewChanges,
}

impl Log {
    pub async fn open(deps: &BackupDeps, id: &NamespaceId, uri: &str) -> Result<Self> {
        Ok(Self {
            // First, so that a reload between these two lines opens the log again.
            archives: deps.archives.current(),
            objects: deps.objects(uri)?,
            cursor: cursor::load(deps, id, &canonical_uri(uri)).await?,
            deps: deps.clone(),
            catalog: Catalog::default(),
            id: id.clone(),
            checked_at: None,
            head_since: None,
            unsent: None,
            is_outdated: false,
        })
    }

    /// In its canonical form.
    pub fn uri(&self) -> &str {
        &self.cursor.value.uri
    }

    pub fn cursor(&self) -> &BackupCursor {
        &self.cursor.value
    }

    /// Whether another host may have changed the cursor or the log, or a reload the storage, so that
    /// both must be read again.
    pub fn is_outdated(&self) -> bool {
        self.is_outdated || !Arc::ptr_eq(&self.archives, &self.deps.archives.current())
    }

    /// How long ago this host has read or appended the head.
    pub fn age(&self) -> Duration {
        self.checked_at.map_or(Duration::MAX, |at| at.elapsed())
    }

    pub fn head(&self) -> Option<Head> {
        cursor::head(&self.catalog, self.cursor())
    }

    pub async fn read(&mut self) -> Result<()> {
        self.checked_at = None;
        let catalog = Catalog::read(&self.objects).await?;
        catalog.check_owner(&self.id)?;
        self.catalog = catalog;
        self.checked_at = Some(Instant::now());
        let token = self.head().map(|head| head.token);
        self.head_since.take_if(|(seen, _)| *seen != token);
        self.head_since.get_or_insert((token, Instant::now()));
        Ok(())
    }

    /// Whether the head's writer, if it were running, would have appended before the last read.
    pub fn is_head_overdue(&self) -> bool {
        let (manifest, chain) = (&self.catalog.manifest, self.catalog.chains().last());
        let (written, within) = match chain {
            None => (Timestamp::MAX, IDLE_WRITER_WITHIN),
            Some(chain) if self.catalog.has_older_writer => {
                (cursor::latest_activity(chain), 2 * BUSY_WRITER_WITHIN)
            }
            Some(_) if manifest.is_idle => {
                (times::from_wire(manifest.write_time), IDLE_WRITER_WITHIN)
            }
            Some(_) => (times::from_wire(manifest.write_time), BUSY_WRITER_WITHIN),
        };
        // The wall clock shortens the wait after an outage, and this host's own limits it.
        let unchanged_for = self.head_since.map(|(_, since)| since.elapsed());
        let silence = unchanged_for.max(Some(self.deps.now().since(written)));
        within <= silence.unwrap_or_default().saturating_sub(self.age())
    }

    /// Decides whether this database may append under `version`, after [`Self::read`].
    pub async fn admission(
        &mut self,
        namespace: &Namespace,
        version: FailoverVersion,
        declared_after: Option<u64>,
    ) -> Result<Admission> {
        let (head, position) = (self.head(), cursor::position(self.cursor(), version));
        let mut candidate = Candidate {
            version,
            relation: self.relation(namespace),
            declared_after,
            is_uninterrupted: false,
            is_head_overdue: self.is_head_overdue(),
        };
        let mut admission = admit(head, &position, candidate);
        // A poll makes the shards keep their changes, so a database that is refused does not poll.
        if admission == Admission::Wait || self.catalog.has_older_writer {
            candidate.is_uninterrupted = self.is_uninterrupted().await;
            admission = admit(head, &position, candidate);
        }
        let is_admitted = matches!(admission, Admission::Admit(_));
        let is_handing_over = head.is_some_and(|head| {
            let moved = cursor::end_of_version(namespace, head.version.get());
            is_agreed_since(namespace, head.version)
                && moved.is_some_and(|moved| self.deps.now().since(moved) < HANDED_OVER_WITHIN)
        });
        if let (Some(head), None, false) =
            (head, position.first_seen, is_admitted || is_handing_over)
        {
            let sighting = Sighting {
                failover_version: version.get(),
                token: head.token.0,
            };
            (self.update(|cursor| cursor.first_sighting = Some(sighting))).await?;
        }
        Ok(admission)
    }

    /// The positions after which the backup's last chain may be missing changes of this database.
    pub fn positions(&self) -> &[ChangeLogPosition] {
        let here = self.deps.clusters.current_name();
        match self.catalog.chains().last() {
            Some(chain) if self.catalog.has_older_writer && chain.cluster == here.as_str() => {
                &chain.positions
            }
            _ => &self.cursor().positions,
        }
    }

    /// Changes the stored cursor.
    pub async fn update(&mut self, change: impl FnOnce(&mut BackupCursor)) -> Result<()> {
        change(&mut self.cursor.value);
        let saved = self.cursor.save().await;
        self.is_outdated |= saved.is_err();
        saved
    }

    /// Appends a manifest, whose number, token and time it sets. After an error, call
    /// [`Self::finish_append`] before anything else.
    pub async fn append(&mut self, mut manifest: LogManifest, covers: Covers<'_>) -> Result<()> {
        manifest.number = self.next_number();
        let mut after = self.cursor().clone();
        let own = after.appended.get_or_insert_default();
        manifest.token = self.deps.env.random.number();
        manifest.write_time = times::to_wire(self.deps.now());
        let chain = manifest.chains.last().cloned().unwrap_or_default();
        *own = AppendedManifest {
            number: manifest.number,
            token: manifest.token,
            failover_version: chain.failover_version,
            log_ids: std::mem::take(&mut own.log_ids),
        };
        if let Covers::Positions(positions) = covers {
            if positions.iter().any(changes::is_set) {
                own.log_ids = log_ids(positions);
            }
            after.positions = positions.to_vec();
            after.needed_time = chain.complete_time;
        }
        after.intents.clear();
        after.first_sighting = None;
        let object = self.objects.seal_manifest(&manifest).await?;
        // The database gets the token after the runs were read from it, and before the storage gets
        // the manifest. So any copy of it that has the token has those runs too.
        let intend = |cursor: &mut BackupCursor| {
            cursor.intents.insert(0, manifest.token);
            cursor.intents.truncate(INTENTS_MAX);
        };
        self.update(intend).await?;
        self.unsent = Some(Unsent {
            manifest,
            object,
            cursor: after,
        });
        self.finish_append().await
    }

    /// Runs `work`, and repeats the head if it takes long or fails. Another database would otherwise
    /// take a writer with a slow upload for one that has stopped.
    pub async fn keep_alive<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let mut work = pin!(work);
        loop {
            let wait = self.repeat_due_in().max(DELAYED_AFTER);
            match timeout(wait, &mut work).await {
                Ok(Err(error)) if self.repeat_due_in().is_zero() => {
                    return self.repeat_head().await.and(Err(error));
                }
                Ok(done) => return done,
                Err(_) => {
                    if let Err(error) = self.repeat_head().await {
                        // `work` can be repeated after an error, but not after it was dropped.
                        return work.await.and(Err(error));
                    }
                }
            }
        }
    }

    fn repeat_due_in(&self) -> Duration {
        let within = if self.catalog.manifest.is_idle {
            IDLE_WRITER_WITHIN
        } else {
            BUSY_WRITER_WITHIN
        };
        (within - REPEAT_MARGIN).saturating_sub(self.age())
    }

    async fn repeat_head(&mut self) -> Result<()> {
        let manifest = LogManifest {
            is_idle: false,
            ..self.catalog.manifest.clone()
        };
        self.append(manifest, Covers::NoNewChanges).await
    }

    /// Retries the manifest of a failed [`Self::append`], if there is one.
    pub async fn finish_append(&mut self) -> Result<()> {
        let Some(number) = self.unsent.as_ref().map(|it| it.manifest.number) else {
            return Ok(());
        };
        if HEAD_TRUSTED_FOR < self.age() {
            self.check_newest(number).await?;
        }
        if let Some(unsent) = &self.unsent
            && self.objects.create(&unsent.object).await? == Created::Other
        {
            return Err(self.lose_race());
        }
        let Some(unsent) = self.unsent.take() else {
            return Ok(());
        };
        self.catalog = Catalog::of(unsent.manifest);
        self.checked_at = Some(Instant::now());
        self.head_since = None;
        self.update(|cursor| *cursor = unsent.cursor).await
    }

    /// Fails if the log has a manifest after this number.
    pub async fn check_newest(&mut self, number: u64) -> Result<()> {
        let newest = Catalog::newest_numbers(&self.objects).await?.next();
        if Some(number) < newest {
            return Err(self.lose_race());
        }
        Ok(())
    }

    /// The numbers continue even if the log has lost its newest manifests.
    pub fn next_number(&self) -> u64 {
        let own = self.cursor().appended.as_ref().map_or(0, |own| own.number);
        self.catalog.newest_number.max(own) + 1
    }

    fn lose_race(&mut self) -> Error {
        self.is_outdated = true;
        Error::Unavailable("another writer has appended to the backup".to_owned())
    }

    fn relation(&self, namespace: &Namespace) -> Relation {
        match self.catalog.chains().last() {
            Some(chain) if chain.cluster == self.deps.clusters.current_name().as_str() => {
                Relation::SameCluster
            }
            Some(chain) if is_witnessed_since(namespace, chain.failover_version.into()) => {
                Relation::AutomaticFailover
            }
            _ => Relation::OtherCluster,
        }
    }

    /// Whether a shard still has the owner that it had when this database last appended.
    async fn is_uninterrupted(&self) -> bool {
        let mut positions = self.positions().to_vec();
        let known = match &self.cursor().appended {
            _ if self.catalog.has_older_writer => log_ids(&positions),
            Some(own) => own.log_ids.clone(),
            None => Vec::new(),
        };
        positions.resize(self.deps.shards.shard_count() as usize, Default::default());
        let polled = changes::poll(&self.deps, &self.id, &positions, &positions).await;
        let mut current = polled.values().filter_map(|found| found.position);
        current.any(|position| known.contains(&position.log_id))
    }
}

/// Whether no move since `version` was forced.
fn is_agreed_since(namespace: &Namespace, version: FailoverVersion) -> bool {
    namespace.rewind_version <= version || is_witnessed_since(namespace, version)
}

/// An operator can force a failover without loss too, but a namespace keeps its automatic failover
/// only if the witness agrees.
fn is_witnessed_since(namespace: &Namespace, version: FailoverVersion) -> bool {
    namespace.is_fenced(version) && namespace.automatic_policy().is_some()
}

fn log_ids(positions: &[ChangeLogPosition]) -> Vec<u64> {
    let set = positions.iter().filter(|it| changes::is_set(it));
    set.map(|it| it.log_id).take(LOG_IDS_MAX).collect()
}
