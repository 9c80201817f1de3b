//! Replaces `cassandra` in a binary that was built without the feature.

use schema_sql::SchemaStatus;
use schema_store::{Store, StoreError, cluster::MemberRecord};

use super::SchemaAction;
use crate::config::CassandraConfig;

pub(super) async fn open(_: &CassandraConfig) -> Result<Store, StoreError> {
    Err(missing_feature())
}

pub(super) async fn schema(
    _: &CassandraConfig,
    _: SchemaAction,
) -> Result<SchemaStatus, StoreError> {
    Err(missing_feature())
}

pub(super) async fn members(_: &CassandraConfig) -> Result<Vec<MemberRecord>, StoreError> {
    Err(missing_feature())
}

pub(super) fn check(_: &CassandraConfig) -> Result<(), StoreError> {
    Err(missing_feature())
}

fn missing_feature() -> StoreError {
    StoreError::Invalid(
        "this binary was built without Cassandra support; use a released package, or build it \
         with `cargo build --release --features cassandra`"
            .to_owned(),
    )
}
