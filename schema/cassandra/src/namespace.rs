//! Namespaces. They share the partition of the namespace replication queue, so that a change and its
//! message are one batch. Every write is conditional on the counter.

use async_trait::async_trait;
use bytes::Bytes;
use proto_ids::{NamespaceId, NamespaceName};
use schema_store::{
    StoreError,
    namespace::{
        FIRST_NOTIFICATION_VERSION, NamespaceRecord, NamespaceStore, QueueMessage, conflict,
    },
};

use crate::{
    Cassandra,
    encoding::{Fields, Tuple, int_of, int_value},
    mutation::Mutation,
    partition::Partition,
    queue::Head,
};

/// The notification version of the next write.
const COUNTER: u8 = 16;
/// By id: the record.
const BY_ID: u8 = 17;
/// By name: the same record.
const BY_NAME: u8 = 18;

#[derive(Clone, Copy)]
enum Change {
    Create,
    Update,
}

#[async_trait]
impl NamespaceStore for Cassandra {
    async fn namespace_version(&self) -> Result<i64, StoreError> {
        let stored = self.namespaces().get(&Tuple::of(COUNTER)).await?;
        Ok(int_of(stored.as_ref())?.unwrap_or(FIRST_NOTIFICATION_VERSION))
    }

    async fn namespace_create(
        &self,
        record: NamespaceRecord,
        version: i64,
        message: Option<QueueMessage>,
    ) -> Result<(), StoreError> {
        let plan = || self.plan_change(Change::Create, &record, version, message.as_ref());
        self.namespaces().update(plan).await
    }

    async fn namespace_update(
        &self,
        record: NamespaceRecord,
        version: i64,
        message: Option<QueueMessage>,
    ) -> Result<(), StoreError> {
        let plan = || self.plan_change(Change::Update, &record, version, message.as_ref());
        self.namespaces().update(plan).await
    }

    async fn namespace_get(&self, id: &NamespaceId) -> Result<Option<NamespaceRecord>, StoreError> {
        let stored = self.namespaces().get(&id_key(id)).await?;
        stored.map(decode).transpose()
    }

    async fn namespace_get_by_name(
        &self,
        name: &NamespaceName,
    ) -> Result<Option<NamespaceRecord>, StoreError> {
        let stored = self.namespaces().get(&name_key(name)).await?;
        stored.map(decode).transpose()
    }

    async fn namespace_list(
        &self,
        after: Option<NamespaceName>,
        limit: usize,
    ) -> Result<Vec<NamespaceRecord>, StoreError> {
        let mut range = Tuple::of(BY_NAME).prefix_range();
        if let Some(after) = &after {
            range.start = name_key(after).successor();
        }
        let rows = self.namespaces().rows(range, limit).await?;
        rows.into_iter().map(|row| decode(row.value)).collect()
    }

    async fn namespace_delete(&self, id: &NamespaceId) -> Result<(), StoreError> {
        let delete = || async {
            let (mut mutation, _) = self.raise_counter().await?;
            let Some(stored) = self.namespace_get(id).await? else {
                return Ok((Mutation::default(), ()));
            };
            mutation.delete(id_key(id));
            mutation.delete(name_key(&stored.name));
            Ok((mutation, ()))
        };
        self.namespaces().update(delete).await
    }
}

impl Cassandra {
    fn namespaces(&self) -> Partition<'_> {
        self.queue_partition(&self.namespace_queue)
    }

    /// Starts a mutation that raises the counter, and returns the counter's present value. The
    /// mutation fails if any namespace changes after this call.
    async fn raise_counter(&self) -> Result<(Mutation, i64), StoreError> {
        let stored = self.namespaces().get(&Tuple::of(COUNTER)).await?;
        let version = int_of(stored.as_ref())?.unwrap_or(FIRST_NOTIFICATION_VERSION);
        let mut mutation = Mutation::default();
        mutation.expect(Tuple::of(COUNTER), stored);
        mutation.put(Tuple::of(COUNTER), int_value(version + 1));
        Ok((mutation, version))
    }

    async fn plan_change(
        &self,
        change: Change,
        record: &NamespaceRecord,
        version: i64,
        message: Option<&QueueMessage>,
    ) -> Result<(Mutation, ()), StoreError> {
        let (mut mutation, counter) = self.raise_counter().await?;
        let (same_id, same_name) = futures::try_join!(
            self.namespace_get(&record.id),
            self.namespace_get_by_name(&record.name)
        )?;
        match (change, same_id) {
            (Change::Create, Some(_)) => return Err(conflict::id_taken(&record.id)),
            (Change::Create, None) => {}
            (Change::Update, Some(stored)) => mutation.delete(name_key(&stored.name)),
            (Change::Update, None) => return Err(conflict::not_found(&record.id)),
        }
        if same_name.is_some_and(|other| other.id != record.id) {
            return Err(conflict::name_taken(&record.name));
        }
        if counter != version {
            return Err(conflict::counter_moved(version));
        }
        let value = Tuple::new()
            .text(record.id.as_str())
            .text(record.name.as_str())
            .int(version)
            .tail(&record.data);
        mutation.put(id_key(&record.id), value.clone());
        mutation.put(name_key(&record.name), value);
        if let Some(QueueMessage { queue, data }) = message {
            if *queue != self.namespace_queue {
                return Err(StoreError::Invalid(format!(
                    "a namespace write cannot add a message to queue {queue}"
                )));
            }
            let head = Head::read(&self.namespaces()).await?;
            head.push(&mut mutation, data.clone());
        }
        Ok((mutation, ()))
    }
}

fn id_key(id: &NamespaceId) -> Tuple {
    Tuple::of(BY_ID).text(id.as_str())
}

fn name_key(name: &NamespaceName) -> Tuple {
    Tuple::of(BY_NAME).text(name.as_str())
}

fn decode(value: Bytes) -> Result<NamespaceRecord, StoreError> {
    let mut fields = Fields::of(value);
    Ok(NamespaceRecord {
        id: fields.text()?.into(),
        name: fields.text()?.into(),
        notification_version: fields.int()?,
        data: fields.tail(),
    })
}
