//! Reads the witness, and writes this cluster's heartbeat to the database and then to the witness.

use bytes::Bytes;
use replication_witness::{Snapshot, WitnessError};
use replication_witness_rules::{Beat, Health, Heartbeat, beat};
use schema_store::StoreError;

use crate::context::FailoverDeps;

const COLLECTION: &str = "witness-heartbeat";
const KEY: &str = "own";

/// One read of the witness, and what it says about this cluster.
pub(super) struct Reading {
    pub snapshot: Snapshot,
    stored: Option<Bytes>,
    /// This cluster's stored heartbeat, unless its session has ended.
    own: Option<Heartbeat>,
    next: Beat,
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

impl Reading {
    pub async fn take(deps: &FailoverDeps) -> Result<Self, ReadingError> {
        let stored = deps.records.record_get(COLLECTION, KEY).await?;
        let snapshot = deps.witness.snapshot().await?;
        let here = deps.cluster().clusters.current();
        let own = stored.as_ref().and_then(|b| serde_json::from_slice(b).ok());
        let own = own.filter(|own: &Heartbeat| own.session.starts_with(&here.cluster_id));
        let witnessed = snapshot.heartbeat(here.name.as_str()).value;
        let next = beat(
            own.as_ref(),
            witnessed.as_ref(),
            snapshot.lineage,
            seconds(deps),
        );
        let own = own.filter(|_| next != Beat::Restart);
        Ok(Self {
            snapshot,
            stored,
            own,
            next,
        })
    }

    pub fn session(&self) -> Option<&str> {
        Some(&self.own.as_ref()?.session)
    }

    /// Fails if another frontend has written a heartbeat since the read.
    pub async fn write_heartbeat(
        &self,
        deps: &FailoverDeps,
        health: Health,
    ) -> Result<(), ReadingError> {
        let here = deps.cluster().clusters.current();
        let mut next = self.own.clone().unwrap_or_else(|| Heartbeat {
            session: format!("{}:{}", here.cluster_id, deps.cluster().env.random.uuid()),
            ..Default::default()
        });
        next.health = health;
        if self.next != Beat::Publish {
            next.count += 1;
            (next.time, next.lineage) = (seconds(deps), self.snapshot.lineage);
            let value = serde_json::to_vec(&next).map_err(WitnessError::from)?;
            let set =
                (deps.records).record_set(COLLECTION, KEY, self.stored.as_deref(), value.into());
            set.await?;
        }
        if self.next == Beat::Restart && self.stored.is_some() {
            tracing::warn!(
                "this cluster's heartbeat was interrupted, or the witness or the database has changed; automatic failover must be armed again"
            );
        }
        let read = self.snapshot.heartbeat(here.name.as_str());
        deps.witness.replace(&read, &next).await?;
        Ok(())
    }
}

fn seconds(deps: &FailoverDeps) -> i64 {
    deps.now().millis() / 1_000
}
