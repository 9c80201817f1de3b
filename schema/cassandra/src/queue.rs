//! Durable queues: one partition for each queue. Every change is conditional on its head row.

use async_trait::async_trait;
use bytes::Bytes;
use schema_store::{
    StoreError,
    queue::{Message, QueueInfo, QueueStore},
};

use crate::{
    Cassandra,
    encoding::{Fields, Tuple, int_of, int_value},
    mutation::Mutation,
    partition::{Partition, Row},
};

/// The last id and the number of messages. It is the partition's first row.
const HEAD: u8 = 0;
/// By consumer: its position.
const ACK: u8 = 1;
/// By id: the message. `namespace` uses the kinds from 16.
const MESSAGE: u8 = 2;

/// The messages that one batch deletes.
const DELETE_ROWS_MAX: usize = 1_000;

/// The head row of a queue.
#[derive(Default)]
pub(crate) struct Head {
    last_id: i64,
    len: i64,
    stored: Option<Bytes>,
}

#[async_trait]
impl QueueStore for Cassandra {
    async fn queue_enqueue(&self, queue: &str, data: Bytes) -> Result<i64, StoreError> {
        let queue = self.queue_partition(queue);
        let enqueue = || async {
            let mut mutation = Mutation::default();
            let id = Head::read(&queue).await?.push(&mut mutation, data.clone());
            Ok((mutation, id))
        };
        queue.update(enqueue).await
    }

    async fn queue_read(
        &self,
        queue: &str,
        after: i64,
        limit: usize,
    ) -> Result<Vec<Message>, StoreError> {
        let range = message_key(after).successor()..Tuple::of(MESSAGE).prefix_end();
        let rows = self.queue_partition(queue).rows(range, limit).await?;
        let decode = |row: Row| {
            Ok(Message {
                id: row.key.fields_after(&Tuple::of(MESSAGE)).int()?,
                data: row.value,
            })
        };
        rows.into_iter().map(decode).collect()
    }

    async fn queue_delete(&self, queue: &str, first: i64, last: i64) -> Result<i64, StoreError> {
        let queue = self.queue_partition(queue);
        let mut total = 0;
        loop {
            let deleted = queue.update(|| plan_deletion(&queue, first, last)).await?;
            total += deleted as i64;
            if deleted < DELETE_ROWS_MAX {
                return Ok(total);
            }
        }
    }

    async fn queue_last_id(&self, queue: &str) -> Result<i64, StoreError> {
        Ok(Head::read(&self.queue_partition(queue)).await?.last_id)
    }

    async fn queue_list(&self, prefix: &str) -> Result<Vec<QueueInfo>, StoreError> {
        let mut found = Vec::new();
        for (id, row) in self.queues.first_rows().await? {
            let name = Fields::of(id.into()).text()?;
            if row.key == Tuple::of(HEAD) && name.starts_with(prefix) {
                let Head { last_id, len, .. } = Head::decode(row.value)?;
                found.push(QueueInfo { name, len, last_id });
            }
        }
        found.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(found)
    }

    async fn queue_ack_get(&self, queue: &str, consumer: &str) -> Result<Option<i64>, StoreError> {
        let key = Tuple::of(ACK).text(consumer);
        int_of(self.queue_partition(queue).get(&key).await?.as_ref())
    }

    async fn queue_ack_set(&self, queue: &str, consumer: &str, id: i64) -> Result<(), StoreError> {
        let (queue, key) = (self.queue_partition(queue), Tuple::of(ACK).text(consumer));
        let advance = || async {
            let (stored, mut mutation) = (queue.get(&key).await?, Mutation::default());
            if int_of(stored.as_ref())? < Some(id) {
                mutation.expect(key.clone(), stored);
                mutation.put(key.clone(), int_value(id));
            }
            Ok((mutation, ()))
        };
        queue.update(advance).await
    }
}

impl Cassandra {
    pub(crate) fn queue_partition(&self, queue: &str) -> Partition<'_> {
        self.queues.partition(Tuple::new().text(queue))
    }

    pub(crate) async fn skip_message_ids(&self, queue: &str, count: i64) -> Result<(), StoreError> {
        let queue = self.queue_partition(queue);
        let skip = || async {
            let (mut head, mut mutation) = (Head::read(&queue).await?, Mutation::default());
            head.last_id += count;
            head.write(&mut mutation);
            Ok((mutation, ()))
        };
        queue.update(skip).await
    }
}

impl Head {
    pub(crate) async fn read(queue: &Partition<'_>) -> Result<Self, StoreError> {
        let stored = queue.get(&Tuple::of(HEAD)).await?;
        stored.map_or(Ok(Self::default()), Self::decode)
    }

    /// Adds a message to the mutation, and returns its id.
    pub(crate) fn push(mut self, mutation: &mut Mutation, data: Bytes) -> i64 {
        self.last_id += 1;
        self.len += 1;
        self.write(mutation);
        mutation.put(message_key(self.last_id), data);
        self.last_id
    }

    fn decode(stored: Bytes) -> Result<Self, StoreError> {
        let mut fields = Fields::of(stored.clone());
        Ok(Self {
            last_id: fields.int()?,
            len: fields.int()?,
            stored: Some(stored),
        })
    }

    fn write(&self, mutation: &mut Mutation) {
        let value = Tuple::new().int(self.last_id).int(self.len);
        mutation.expect(Tuple::of(HEAD), self.stored.clone());
        mutation.put(Tuple::of(HEAD), value);
    }
}

/// Plans to delete the first messages from `first` to `last`, and returns their number.
async fn plan_deletion(
    queue: &Partition<'_>,
    first: i64,
    last: i64,
) -> Result<(Mutation, usize), StoreError> {
    let (mut head, mut mutation) = (Head::read(queue).await?, Mutation::default());
    let selected = message_key(first)..message_key(last).successor();
    let keys = queue.keys(selected, DELETE_ROWS_MAX).await?;
    let Some(highest) = keys.last() else {
        return Ok((mutation, 0));
    };
    let earlier = queue.keys(Tuple::of(MESSAGE)..message_key(first), 1);
    if earlier.await?.is_empty() {
        // One range tombstone is cheaper to read past than markers.
        mutation.delete_range(Tuple::of(MESSAGE)..highest.clone().successor());
    } else {
        keys.iter().for_each(|key| mutation.delete(key.clone()));
    }
    head.len -= keys.len() as i64;
    head.write(&mut mutation);
    Ok((mutation, keys.len()))
}

fn message_key(id: i64) -> Tuple {
    Tuple::of(MESSAGE).int(id)
}
