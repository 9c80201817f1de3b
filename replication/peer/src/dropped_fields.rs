//! Reports the fields of received events that this release's API does not define.
//!
//! A cluster decodes the events that it receives and encodes them again, which drops such fields.
//! Digests cover known fields only, so no later comparison can find the loss. The receiver
//! therefore counts the fields, and stores their names for the preflight check.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_runtime::{Metrics, SharedClock};
use prometheus::IntCounter;
use prost::Message;
use proto_failover::meridian::failover::v1::DroppedEventFields;
use proto_ids::{RunKey, Timestamp};
use proto_messages::{temporal::api::common::v1::DataBlob, time};
use proto_replication::temporal::server::api::replication::v1::{
    ReplicationTask, replication_task::Attributes,
};
use schema_store::{StoreError, record::RecordStore};
use tonic::Status;

mod scan;

use scan::{NAMES_MAX, UnknownFields};

/// Keys are namespace ids.
const COLLECTION: &str = "dropped-event-fields";

/// How often a namespace's record and log line are repeated while the same fields arrive.
const REFRESH_INTERVAL: Duration = Duration::from_secs(3_600);

const PAGE: usize = 1_000;

/// Counts, logs and records dropped fields. Cheap to clone.
#[derive(Clone)]
pub struct DroppedFields {
    records: Arc<dyn RecordStore>,
    clock: SharedClock,
    dropped: IntCounter,
}

impl DroppedFields {
    /// Uses this cluster's record store.
    pub fn new(records: Arc<dyn RecordStore>, clock: SharedClock, metrics: &Metrics) -> Self {
        let dropped = metrics.counter(
            "meridian_replication_dropped_event_fields_total",
            "Fields of replicated or imported events that this release does not know and cannot store. A repeated delivery counts again.",
        );
        Self {
            records,
            clock,
            dropped,
        }
    }

    /// Reports the unknown fields in `batches`. Call this before storing their events.
    ///
    /// # Errors
    ///
    /// UNAVAILABLE if there are such fields and they cannot be recorded. The caller must retry
    /// instead of storing the events, or the loss would be silent.
    pub async fn report(&self, run: &RunKey, batches: &[DataBlob]) -> Result<(), Status> {
        let mut found = UnknownFields::default();
        for batch in batches {
            found.scan_batch(&batch.data);
        }
        if found.count == 0 {
            return Ok(());
        }
        Box::pin(self.record(run, &found)).await.map_err(|error| {
            Status::unavailable(format!("cannot record unknown event fields: {error}"))
        })?;
        self.dropped.inc_by(found.count);
        Ok(())
    }

    /// Calls [`Self::report`] for all events in a task.
    pub async fn report_task(&self, run: &RunKey, task: &ReplicationTask) -> Result<(), Status> {
        let (batches, new_run) = match &task.attributes {
            Some(Attributes::HistoryTaskAttributes(a)) => {
                self.report(run, a.events.as_slice()).await?;
                self.report(run, &a.events_batches).await?;
                return self.report(run, a.new_run_events.as_slice()).await;
            }
            Some(Attributes::BackfillHistoryTaskAttributes(a)) => {
                (&a.event_batches, &a.new_run_info)
            }
            Some(Attributes::SyncVersionedTransitionTaskAttributes(a)) => {
                match &a.versioned_transition_artifact {
                    Some(artifact) => (&artifact.event_batches, &artifact.new_run_info),
                    None => return Ok(()),
                }
            }
            _ => return Ok(()),
        };
        if let Some(new_run) = new_run {
            self.report(run, new_run.event_batch.as_slice()).await?;
        }
        self.report(run, batches).await
    }

    async fn record(&self, run: &RunKey, found: &UnknownFields) -> Result<(), StoreError> {
        let key = run.namespace_id.as_str();
        loop {
            let stored = self.records.record_get(COLLECTION, key).await?;
            let before = decode(stored.as_deref().unwrap_or_default());
            let mut fields = before.fields.clone();
            fields.extend(
                found
                    .names
                    .iter()
                    .filter(|name| !before.fields.contains(name))
                    .cloned(),
            );
            fields.truncate(NAMES_MAX);
            let now = Timestamp::from_nanos(self.clock.now_nanos());
            let age = now.since(time::from_proto(&before.drop_time.unwrap_or_default()));
            if fields == before.fields && age < REFRESH_INTERVAL {
                return Ok(());
            }
            let record = DroppedEventFields {
                fields,
                drop_time: Some(time::to_proto(now)),
            };
            let value = record.encode_to_vec().into();
            match self
                .records
                .record_set(COLLECTION, key, stored.as_deref(), value)
                .await
            {
                // Another shard has added a name or refreshed the time. Both happen only a
                // bounded number of times, so the loop ends.
                Err(StoreError::Conflict(_)) => continue,
                written => written?,
            }
            tracing::warn!(%run, fields = ?found.names, "dropping unknown fields of received events; upgrade Meridian");
            return Ok(());
        }
    }
}

/// Returns the records of all namespaces, by namespace id.
pub async fn list(
    records: &dyn RecordStore,
) -> Result<BTreeMap<String, DroppedEventFields>, StoreError> {
    let mut all = BTreeMap::new();
    loop {
        let after = all.keys().next_back().map(String::as_str);
        let page = records.record_list(COLLECTION, "", after, PAGE).await?;
        let is_last = page.len() < PAGE;
        all.extend(page.into_iter().map(|r| (r.key, decode(&r.value))));
        if is_last {
            return Ok(all);
        }
    }
}

/// A damaged record counts as empty, so that it is replaced and does not block replication.
fn decode(value: &[u8]) -> DroppedEventFields {
    DroppedEventFields::decode(value).unwrap_or_default()
}
