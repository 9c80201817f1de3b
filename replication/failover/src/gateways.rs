//! Remembers the gateways that have called, so that the status can report one that has vanished.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use proto_failover::meridian::failover::v1::{GatewayReport, GatewayStatus};
use proto_ids::Timestamp;
use proto_messages::time;
use schema_store::{StoreError, record::RecordStore};

use crate::records::Records;

/// A gateway's machine can be gone for good, and no operator has to confirm that.
const FORGET_AFTER: Duration = Duration::from_secs(3_600);
const REWRITE_AFTER: Duration = Duration::from_secs(60);
const GATEWAYS_MAX: usize = 10_000;

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct GatewayLog {
    records: Records<GatewayStatus>,
    /// Those that have called this frontend. A call must not wait for the database.
    seen: Arc<Mutex<BTreeMap<String, Seen>>>,
}

struct Seen {
    status: GatewayStatus,
    is_stored: bool,
}

fn age(status: &GatewayStatus, now: Timestamp) -> Duration {
    now.since(time::from_proto(&status.seen_time.unwrap_or_default()))
}

impl GatewayLog {
    pub fn new(store: Arc<dyn RecordStore>) -> Self {
        Self {
            records: Records::new(store, "gateways"),
            seen: Arc::default(),
        }
    }

    pub fn record_call(&self, name: &str, report: Option<GatewayReport>, now: Timestamp) {
        let mut seen = self.seen.lock();
        let is_due = match seen.get(name) {
            Some(known) => {
                known.status.report != report || REWRITE_AFTER <= age(&known.status, now)
            }
            None => seen.len() < GATEWAYS_MAX,
        };
        if is_due {
            let status = GatewayStatus {
                name: name.to_owned(),
                report,
                seen_time: Some(time::to_proto(now)),
                is_connected: false,
            };
            let is_stored = false;
            seen.insert(name.to_owned(), Seen { status, is_stored });
        }
    }

    /// Stores what has changed, and deletes the gateways that this frontend has stopped seeing.
    pub async fn store(&self, now: Timestamp) -> Result<(), StoreError> {
        let (unstored, forgotten) = {
            let mut seen = self.seen.lock();
            let is_old = |_: &String, it: &mut Seen| FORGET_AFTER <= age(&it.status, now);
            let forgotten = Vec::from_iter(seen.extract_if(.., is_old));
            let unstored = seen.values().filter(|it| !it.is_stored);
            (
                Vec::from_iter(unstored.map(|it| it.status.clone())),
                forgotten,
            )
        };
        for status in unstored {
            self.records.put(&status.name, &status).await?;
            if let Some(known) = self.seen.lock().get_mut(&status.name) {
                known.is_stored = known.status == status;
            }
        }
        if forgotten.is_empty() {
            return Ok(());
        }
        // This also covers those of frontends that have restarted.
        for (name, status) in self.records.list("", None, GATEWAYS_MAX).await? {
            if FORGET_AFTER <= age(&status, now) {
                self.records.delete_if(&name, &status).await?;
            }
        }
        Ok(())
    }

    /// `connected` names the gateways that poll any frontend of this cluster.
    pub async fn list(
        &self,
        connected: &[String],
        now: Timestamp,
    ) -> Result<Vec<GatewayStatus>, StoreError> {
        let mut all = BTreeMap::from_iter(self.records.list("", None, GATEWAYS_MAX).await?);
        for (name, own) in self.seen.lock().iter() {
            if (all.get(name)).is_none_or(|stored| age(&own.status, now) <= age(stored, now)) {
                all.insert(name.clone(), own.status.clone());
            }
        }
        let listed = all.into_values().filter_map(|status| {
            let is_connected = connected.contains(&status.name);
            let is_listed = match &status.report {
                Some(report) => !report.is_stopping && age(&status, now) < FORGET_AFTER,
                // Release 0.6.0 does not announce its stop.
                None => is_connected,
            };
            is_listed.then_some(GatewayStatus {
                is_connected,
                ..status
            })
        });
        Ok(listed.collect())
    }
}
