//! The records of operations, and the index of their idempotency keys.

use std::{sync::Arc, time::Duration};

use cluster_runtime::SharedClock;
use proto_failover::meridian::failover::v1::{Operation, Outcome};
use proto_ids::Timestamp;
use proto_messages::time;
use schema_store::record::RecordStore;

use crate::{
    error::FailoverError,
    records::{Records, fingerprint},
};

/// The coordinator of a running operation is considered dead after this time without a write.
const SILENCE_MAX: Duration = Duration::from_secs(30);
const ID_LENGTH: usize = 19;
const UNREPLICATED_RUNS_MAX: usize = 1_000;

#[derive(Clone)]
pub(crate) struct OperationStore {
    operations: Records<Operation>,
    ids_by_key: Records<String>,
    clock: SharedClock,
}

impl OperationStore {
    pub fn new(store: Arc<dyn RecordStore>, clock: SharedClock) -> Self {
        Self {
            operations: Records::new(store.clone(), "failover-operations"),
            ids_by_key: Records::new(store, "failover-idempotency-keys"),
            clock,
        }
    }

    /// Stores an operation unless it exists. Returns the id that owns its idempotency key.
    pub async fn insert(&self, operation: &Operation) -> Result<String, FailoverError> {
        let Operation {
            namespace_id, id, ..
        } = operation;
        // The record comes first, so that a key never names a missing record.
        let key = record_key(namespace_id, id)?;
        self.operations
            .get_or_insert(&key, self.to_record(operation))
            .await?;
        match operation
            .request
            .as_ref()
            .map_or("", |r| &r.idempotency_key)
        {
            "" => Ok(id.clone()),
            key => Ok(self
                .ids_by_key
                .get_or_insert(&index_key(namespace_id, key), id.clone())
                .await?),
        }
    }

    pub async fn update(&self, operation: &Operation) -> Result<(), FailoverError> {
        let key = record_key(&operation.namespace_id, &operation.id)?;
        Ok(self
            .operations
            .put(&key, &self.to_record(operation))
            .await?)
    }

    pub async fn delete(&self, operation: &Operation) -> Result<(), FailoverError> {
        let key = record_key(&operation.namespace_id, &operation.id)?;
        Ok(self.operations.delete(&key).await?)
    }

    /// Deletes an operation together with its idempotency key.
    pub async fn expire(&self, operation: &Operation) -> Result<(), FailoverError> {
        let keys = operation
            .request
            .iter()
            .map(|request| &request.idempotency_key);
        for key in keys.filter(|key| !key.is_empty()) {
            let key = index_key(&operation.namespace_id, key);
            self.ids_by_key.delete_if(&key, &operation.id).await?;
        }
        self.delete(operation).await
    }

    /// Returns the next namespace id that has operations.
    pub async fn namespace_after(&self, id: Option<&str>) -> Result<Option<String>, FailoverError> {
        // Keys continue with hexadecimal digits.
        let after = id.map(|id| format!("{id}/g"));
        let mut page = self.operations.list("", after.as_deref(), 1).await?;
        Ok(page.pop().map(|(_, operation)| operation.namespace_id))
    }

    pub async fn id_of_key(
        &self,
        namespace_id: &str,
        key: &str,
    ) -> Result<Option<String>, FailoverError> {
        Ok(self.ids_by_key.get(&index_key(namespace_id, key)).await?)
    }

    pub async fn get(&self, namespace_id: &str, id: &str) -> Result<Operation, FailoverError> {
        let stored = self.operations.get(&record_key(namespace_id, id)?).await?;
        let stored = stored.ok_or_else(|| FailoverError::OperationNotFound(id.to_owned()))?;
        Ok(self.mark_if_interrupted(stored))
    }

    /// Lists the operations that started before `after_id`, newest first.
    pub async fn list(
        &self,
        namespace_id: &str,
        after_id: Option<&str>,
        limit: usize,
    ) -> Result<Vec<Operation>, FailoverError> {
        let after = after_id
            .map(|id| record_key(namespace_id, id))
            .transpose()?;
        let prefix = format!("{namespace_id}/");
        let page = self
            .operations
            .list(&prefix, after.as_deref(), limit)
            .await?;
        Ok(page
            .into_iter()
            .map(|(_, stored)| self.mark_if_interrupted(stored))
            .collect())
    }

    fn to_record(&self, operation: &Operation) -> Operation {
        let mut record = operation.clone();
        record.update_time = Some(time::to_proto(self.now()));
        if let Some(forecast) = record.preflight.as_mut().and_then(|p| p.forecast.as_mut()) {
            forecast.unreplicated_runs.truncate(UNREPLICATED_RUNS_MAX);
        }
        record
    }

    fn mark_if_interrupted(&self, mut operation: Operation) -> Operation {
        let updated = time::from_proto(&operation.update_time.unwrap_or_default());
        if operation.outcome() == Outcome::Running && SILENCE_MAX < self.now().since(updated) {
            operation.set_outcome(Outcome::Interrupted);
            operation.detail = "the coordinating frontend stopped; run `meridian namespace \
                                describe` to see which cluster is active"
                .into();
        }
        operation
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.clock.now_nanos())
    }
}

/// Returns an id that sorts by time.
pub(crate) fn new_id(now: Timestamp, random: u64) -> String {
    format!("{:011x}{:08x}", now.millis().max(0), random as u32)
}

/// Inverts the id, so that the store's ascending order lists the newest operation first.
fn record_key(namespace_id: &str, id: &str) -> Result<String, FailoverError> {
    match u128::from_str_radix(id, 16) {
        Ok(number) if id.len() == ID_LENGTH => Ok(format!("{namespace_id}/{:032x}", !number)),
        _ => Err(FailoverError::Invalid(format!(
            "an operation id has {ID_LENGTH} hexadecimal digits; see `meridian failover list`"
        ))),
    }
}

fn index_key(namespace_id: &str, idempotency_key: &str) -> String {
    format!("{namespace_id}/{}", fingerprint(idempotency_key))
}

#[cfg(test)]
mod tests {
    use cluster_runtime::ManualClock;
    use schema_store::memory::MemoryStore;

    use super::*;

    #[tokio::test]
    async fn operations_are_paged_newest_first_and_a_silent_one_is_interrupted() {
        let clock = ManualClock::new(0);
        let store = OperationStore::new(MemoryStore::new().store().record, clock.clone());
        for outcome in [Outcome::Done, Outcome::Running, Outcome::Running] {
            let operation = Operation {
                id: new_id(store.now(), 7),
                namespace_id: "orders".into(),
                outcome: outcome.into(),
                ..Default::default()
            };
            store.insert(&operation).await.unwrap();
            clock.advance(SILENCE_MAX);
        }
        let first = store.list("orders", None, 2).await.unwrap();
        let second = store.list("orders", Some(&first[1].id), 2).await.unwrap();
        let outcomes: Vec<_> = first
            .iter()
            .chain(&second)
            .map(Operation::outcome)
            .collect();
        assert_eq!(
            outcomes,
            [Outcome::Running, Outcome::Interrupted, Outcome::Done]
        );
        assert_eq!(store.list("order", None, 2).await.unwrap(), []);
    }
}
