//! The store on Apache Cassandra 4.1 and 5.0: every trait except visibility.
//!
//! All tables have one shape, an ordered map of bytes in each partition. `partition` reads such a
//! map and changes it atomically, and the module of each trait describes its rows. Three rules
//! keep the data safe:
//!
//! * A partition is written either only with conditions or only without. Cassandra orders the two
//!   kinds by different clocks, so mixing them can lose an acknowledged write.
//! * A conditional write is sent once. A timeout is an unknown outcome, which the caller resolves.
//! * A deleted row becomes a marker, not a tombstone, so that no scan fails; see `table`.

#![cfg(feature = "driver")]

mod audit;
mod cluster;
mod commit;
mod driver_runtime;
mod encoding;
mod error;
mod execution;
mod history;
mod listed_hosts;
mod locks;
mod mutation;
mod namespace;
mod no_visibility;
mod options;
mod partition;
mod queue;
mod record;
mod safety;
mod schema;
mod session;
mod shard;
mod table;
mod task_queue;
#[cfg(test)]
mod tests;
mod tls;

use std::sync::{Arc, atomic::AtomicBool};

use schema_store::{Store, StoreError, cluster::MemberRecord};

pub use options::{Options, Quorum};
pub use schema::{Keyspace, SchemaStatus};
pub use tls::{Tls, TlsOptions};

use crate::{no_visibility::NoVisibility, table::Table};

/// An open keyspace.
pub struct Cassandra {
    shards: Table,
    histories: Table,
    task_queues: Table,
    queues: Table,
    directory: Table,
    /// The durable queue whose partition also holds the namespaces.
    namespace_queue: String,
    /// Whether this process has seen that records may be spread over buckets.
    has_buckets: AtomicBool,
}

impl Cassandra {
    /// Connects, and checks the nodes' settings and the schema. Writes nothing.
    ///
    /// `namespace_queue` is the only queue to which a namespace write can add a message.
    pub async fn open(options: Options, namespace_queue: &str) -> Result<Self, StoreError> {
        let keyspace = Keyspace::connect(options).await?;
        keyspace.require_latest().await?;
        let session = keyspace.into_session();
        let table = |name| Table::prepare(&session, name);
        let (shards, histories, task_queues, queues, directory) = futures::try_join!(
            table("shard_rows"),
            table("history_rows"),
            table("task_queue_rows"),
            table("queue_rows"),
            table("directory_rows"),
        )?;
        Ok(Self {
            shards,
            histories,
            task_queues,
            queues,
            directory,
            namespace_queue: namespace_queue.to_owned(),
            has_buckets: AtomicBool::new(false),
        })
    }

    /// Returns a handle for each trait. The caller replaces `visibility`, which rejects every call.
    pub fn into_store(self) -> Store {
        let all = Arc::new(self);
        Store {
            execution: all.clone(),
            history: all.clone(),
            shard: all.clone(),
            task_queue: all.clone(),
            namespace: all.clone(),
            cluster: all.clone(),
            queue: all.clone(),
            record: all.clone(),
            audit: all,
            visibility: Arc::new(NoVisibility),
        }
    }
}

/// Lists the hosts that have announced themselves, at any schema version above 0.
pub async fn members(options: Options) -> Result<Vec<MemberRecord>, StoreError> {
    let session = Keyspace::connect(options).await?.into_session();
    cluster::read_members(&Table::prepare(&session, "directory_rows").await?).await
}
