//! Reads the witness, and writes this cluster's heartbeat to the database and then to the witness.

use std::time::Duration;

use bytes::Bytes;
use proto_ids::FormatLevel;
use replication_witness::{Read, Snapshot, WitnessError};
use replication_witness_rules::{
    Beat, Contact, Evidence, Fitness, Health, Heartbeat, PeerCondition, PeerSighting, Register,
    StoredHeartbeat, beat, database_of,
};
use schema_store::StoreError;
use tokio::time::{Instant, timeout_at};

use super::{deps::AutomaticDeps, member::Member};

/// The next attempt goes to another member of the witness, and follows a concurrent heartbeat.
const STATUS_ATTEMPTS: usize = 3;
const RECHECK_TIMEOUT: Duration = Duration::from_millis(500);

/// One read of the witness, and what it says about this cluster.
pub(super) struct Reading {
    snapshot: Snapshot,
    keys: HeartbeatKeys,
    own: OwnRecord,
    witnessed: Read<Heartbeat>,
    next: Beat,
    taken_at_seconds: i64,
}

/// The part of a reading that concerns one namespace.
pub(super) struct Witnessed<'a> {
    pub register: Read<Register>,
    session: Option<&'a str>,
    peer_heartbeat: Option<Heartbeat>,
}

/// Why this cluster has no current reading, and so takes no automatic step.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReadingError {
    #[error(transparent)]
    Witness(#[from] WitnessError),
    #[error("cannot access this cluster's heartbeat in the database: {0}")]
    Database(#[from] StoreError),
    /// Calls to the witness have shorter limits of their own.
    #[error("the database did not respond")]
    TimedOut,
}

/// Under which keys the clusters write their heartbeats.
#[derive(Clone, Copy)]
enum HeartbeatKeys {
    ByDatabase,
    /// A host of release 0.5.0 may be running, here or in a peer.
    ByName,
}

/// This cluster's heartbeat in its database.
struct OwnRecord {
    bytes: Option<Bytes>,
    /// `None` also if a restore has given the database another id.
    stored: Option<StoredHeartbeat>,
}

impl Reading {
    pub async fn take(
        deps: &AutomaticDeps,
        contact: Option<Contact>,
    ) -> Result<Self, ReadingError> {
        // The database first. A heartbeat between the two reads looks like a restore, but it also
        // fails the compare-and-set that would end the session.
        let own = OwnRecord::read(deps).await?;
        Self::complete(deps, own, contact).await
    }

    async fn complete(
        deps: &AutomaticDeps,
        own: OwnRecord,
        contact: Option<Contact>,
    ) -> Result<Self, ReadingError> {
        let snapshot = deps.witness.snapshot().await?;
        let here = deps.cluster.clusters.current();
        let keys = HeartbeatKeys::current(deps);
        let witnessed = keys.read(&snapshot, here.name.as_str(), &here.cluster_id);
        let taken_at_seconds = deps.now_seconds();
        let next = beat(
            own.stored.as_ref().map(|stored| &stored.heartbeat),
            witnessed.value.as_ref(),
            snapshot.lineage,
            contact,
            taken_at_seconds,
        );
        Ok(Self {
            snapshot,
            keys,
            own,
            witnessed,
            next,
            taken_at_seconds,
        })
    }

    /// Takes a reading beside the controller, which may run on another frontend.
    pub async fn for_status(deps: &AutomaticDeps, limit: Duration) -> Result<Self, ReadingError> {
        let deadline = Instant::now() + limit;
        let mut last = Err(ReadingError::TimedOut);
        for _ in 0..STATUS_ATTEMPTS {
            let own = match timeout_at(deadline, OwnRecord::read(deps)).await {
                Ok(Ok(own)) => own,
                Ok(Err(error)) => {
                    last = Err(error.into());
                    continue;
                }
                Err(_) => break,
            };
            // Waiting for a witness that the controller cannot use would only delay this response,
            // until the peer reports this cluster as silent.
            let is_failing = !deps.members().is_empty()
                && own
                    .stored
                    .as_ref()
                    .is_some_and(|stored| stored.witness_error.is_some());
            let until = if is_failing {
                deadline.min(Instant::now() + RECHECK_TIMEOUT)
            } else {
                deadline
            };
            match timeout_at(until, Self::complete(deps, own, None)).await {
                Ok(Ok(reading)) if reading.heartbeat().is_some() => return Ok(reading),
                Ok(result) => last = result,
                Err(_) if matches!(last, Err(ReadingError::TimedOut)) => {
                    return Err(ReadingError::Witness(WitnessError::Unavailable {
                        member: deps.witness.address(),
                        cause: "it does not respond".to_owned(),
                    }));
                }
                Err(_) => break,
            }
        }
        last
    }

    /// Returns why the controller's last round could not use the witness.
    pub fn witness_error(&self) -> Option<&str> {
        self.own.stored.as_ref()?.witness_error.as_deref()
    }

    /// Whether this cluster's heartbeat shows that its controller works.
    pub fn is_recent(&self, own: &Heartbeat) -> bool {
        own.time.abs_diff(self.taken_at_seconds) <= StoredHeartbeat::AGE_SECONDS_MAX
    }

    /// The same for a peer's heartbeat. Its time is of another clock, so only a change of it counts.
    pub fn is_advancing(&self, peer: &Heartbeat) -> bool {
        self.sighting(peer).time.abs_diff(self.taken_at_seconds) <= StoredHeartbeat::AGE_SECONDS_MAX
    }

    fn sighting(&self, peer: &Heartbeat) -> PeerSighting {
        let stored = self.own.stored.as_ref();
        match stored.and_then(|stored| stored.peers.get(&peer.session)) {
            Some(sighting) if sighting.count == peer.count => *sighting,
            _ => PeerSighting {
                count: peer.count,
                time: self.taken_at_seconds,
            },
        }
    }

    /// Returns this cluster's heartbeat, unless its session has ended.
    pub fn heartbeat(&self) -> Option<&Heartbeat> {
        match self.next {
            Beat::Advance | Beat::Publish => Some(&self.own.stored.as_ref()?.heartbeat),
            Beat::Restart => None,
        }
    }

    pub fn peer_heartbeat(&self, member: &Member) -> Option<Heartbeat> {
        let peer = member.peer.as_str();
        let database = member.peer_database.as_deref()?;
        self.keys.read(&self.snapshot, peer, database).value
    }

    pub fn of(&self, member: &Member) -> Witnessed<'_> {
        let register = self.snapshot.register(member.namespace.id.as_str());
        let peer = member.peer.as_str();
        // An active cluster that has returned on an empty database has no heartbeat under its new id.
        // The standby must still replace the database that armed the register.
        let of_lost_database = || {
            if member.is_active() {
                return None;
            }
            let session = register.value.as_ref()?.sessions.get(peer)?;
            self.snapshot.heartbeat(peer, database_of(session)).value
        };
        Witnessed {
            peer_heartbeat: self.peer_heartbeat(member).or_else(of_lost_database),
            session: self.heartbeat().map(|own| own.session.as_str()),
            register,
        }
    }

    /// Fails if another frontend has written a heartbeat since the read.
    pub async fn write_heartbeat(
        &self,
        deps: &AutomaticDeps,
        health: Health,
    ) -> Result<(), ReadingError> {
        let here = deps.cluster.clusters.current();
        let mut next = self.heartbeat().cloned().unwrap_or_else(|| Heartbeat {
            session: format!("{}:{}", here.cluster_id, deps.cluster.env.random.uuid()),
            ..Default::default()
        });
        next.health = health;
        if self.next != Beat::Publish {
            next.count += 1;
            next.time = self.taken_at_seconds;
            next.lineage = self.snapshot.lineage;
            // Only a heartbeat that advances shows that the witness has accepted the previous one.
            let witness_error = match self.next {
                Beat::Advance => None,
                Beat::Publish | Beat::Restart => self.witness_error().map(str::to_owned),
            };
            let members = deps.members();
            let peers = members.iter().filter_map(|one| self.peer_heartbeat(one));
            let peers = peers.map(|peer| (peer.session.clone(), self.sighting(&peer)));
            let stored = StoredHeartbeat {
                heartbeat: next.clone(),
                witness_error,
                peers: peers.collect(),
            };
            self.own.replace(deps, &stored).await?;
        }
        deps.witness.replace(&self.witnessed, next).await?;
        if self.next == Beat::Restart && self.own.bytes.is_some() {
            tracing::warn!(
                "this cluster's heartbeat was interrupted, or the witness or the database has changed; automatic failover must be armed again"
            );
        }
        Ok(())
    }
}

impl Witnessed<'_> {
    pub fn evidence(&self, fitness: Fitness, peer: PeerCondition) -> Evidence<'_> {
        Evidence {
            register: self.register.value.as_ref(),
            session: self.session,
            peer_session: self.peer_heartbeat.as_ref().map(|h| h.session.as_str()),
            fitness,
            peer,
        }
    }
}

impl HeartbeatKeys {
    fn current(deps: &AutomaticDeps) -> Self {
        let clusters = &deps.cluster.clusters;
        let synchronous = deps.registry.synchronous();
        let mut automatic = synchronous
            .values()
            .filter(|n| n.automatic_policy().is_some());
        if automatic.all(|namespace| clusters.all_reached(namespace, FormatLevel::V6)) {
            Self::ByDatabase
        } else {
            Self::ByName
        }
    }

    fn read(self, snapshot: &Snapshot, cluster: &str, database: &str) -> Read<Heartbeat> {
        match self {
            Self::ByDatabase => snapshot.heartbeat(cluster, database),
            Self::ByName => snapshot.heartbeat_by_name(cluster),
        }
    }
}

impl OwnRecord {
    async fn read(deps: &AutomaticDeps) -> Result<Self, StoreError> {
        let bytes = deps
            .records
            .record_get(StoredHeartbeat::COLLECTION, StoredHeartbeat::KEY)
            .await?;
        let here = deps.cluster.clusters.current();
        let stored = bytes
            .as_ref()
            .and_then(|bytes| serde_json::from_slice::<StoredHeartbeat>(bytes).ok())
            .filter(|stored| database_of(&stored.heartbeat.session) == here.cluster_id);
        Ok(Self { bytes, stored })
    }

    async fn replace(
        &self,
        deps: &AutomaticDeps,
        next: &StoredHeartbeat,
    ) -> Result<(), ReadingError> {
        let value = serde_json::to_vec(next).map_err(WitnessError::from)?;
        let set = (deps.records).record_set(
            StoredHeartbeat::COLLECTION,
            StoredHeartbeat::KEY,
            self.bytes.as_deref(),
            value.into(),
        );
        Ok(set.await?)
    }
}

/// Stores the controller's error for the status, which only reads the witness and so cannot notice
/// that writes fail.
pub(super) async fn store_error(
    deps: &AutomaticDeps,
    error: &WitnessError,
) -> Result<(), ReadingError> {
    let own = OwnRecord::read(deps).await?;
    let witness_error = Some(error.to_string());
    match &own.stored {
        Some(stored) if stored.witness_error != witness_error => {
            let next = StoredHeartbeat {
                heartbeat: stored.heartbeat.clone(),
                witness_error,
                peers: Default::default(),
            };
            own.replace(deps, &next).await
        }
        _ => Ok(()),
    }
}
