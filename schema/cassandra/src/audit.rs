//! The audit log, in one partition. Every write is conditional on the number of the newest line.

use async_trait::async_trait;
use schema_store::{
    StoreError,
    audit::{AuditRecord, AuditStore, overtaken},
};

use crate::{
    Cassandra,
    encoding::{Tuple, int_of, int_value},
    mutation::Mutation,
    partition::{Partition, Row},
};

/// The number of the newest line.
const LAST_ID: u8 = 0;
/// By number: the line.
const LINE: u8 = 1;

#[async_trait]
impl AuditStore for Cassandra {
    async fn audit_append(&self, record: AuditRecord) -> Result<(), StoreError> {
        let previous = (record.id != 1).then(|| int_value(record.id - 1));
        let mut mutation = Mutation::default();
        mutation.expect(Tuple::of(LAST_ID), previous);
        mutation.put(Tuple::of(LAST_ID), int_value(record.id));
        mutation.put(Tuple::of(LINE).int(record.id), record.data);
        match self
            .audit_log()
            .compare_and_set(&mutation)
            .await?
            .is_empty()
        {
            true => Ok(()),
            false => Err(overtaken(record.id)),
        }
    }

    async fn audit_last(&self) -> Result<Option<AuditRecord>, StoreError> {
        let stored = self.audit_log().get(&Tuple::of(LAST_ID)).await?;
        match int_of(stored.as_ref())? {
            // If the line was trimmed meanwhile, this returns a newer one.
            Some(id) => Ok(self.audit_read(id - 1, 1).await?.pop()),
            None => Ok(None),
        }
    }

    async fn audit_read(&self, after: i64, limit: usize) -> Result<Vec<AuditRecord>, StoreError> {
        let range = Tuple::of(LINE).int(after).successor()..Tuple::of(LINE).prefix_end();
        let rows = self.audit_log().rows(range, limit).await?;
        let decode = |row: Row| {
            Ok(AuditRecord {
                id: row.key.fields_after(&Tuple::of(LINE)).int()?,
                data: row.value,
            })
        };
        rows.into_iter().map(decode).collect()
    }

    async fn audit_trim(&self, through: i64) -> Result<(), StoreError> {
        let log = self.audit_log();
        let trim = || async {
            let (stored, mut mutation) = (log.get(&Tuple::of(LAST_ID)).await?, Mutation::default());
            if let Some(newest) = int_of(stored.as_ref())? {
                let last = Tuple::of(LINE).int(through.min(newest - 1));
                mutation.expect(Tuple::of(LAST_ID), stored);
                mutation.delete_range(Tuple::of(LINE)..last.successor());
            }
            Ok((mutation, ()))
        };
        log.update(trim).await
    }
}

impl Cassandra {
    fn audit_log(&self) -> Partition<'_> {
        self.directory.partition(Tuple::new().text("audit"))
    }
}
