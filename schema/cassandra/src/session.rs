//! The driver's session, with a deadline on every request.

use std::{
    future::Future,
    sync::{Arc, Weak},
    time::Duration,
};

use schema_store::StoreError;
use scylla::{
    client::{PoolSize, execution_profile::ExecutionProfile, session_builder::SessionBuilder},
    cluster::{NodeAddr, metadata::Peer},
    deserialize::row::DeserializeRow,
    errors::ExecutionError,
    policies::{
        host_filter::HostFilter, load_balancing::DefaultPolicy,
        speculative_execution::SimpleSpeculativeExecutionPolicy,
    },
    response::query_result::QueryResult,
    serialize::row::SerializeRow,
    statement::{Consistency, SerialConsistency, Statement, prepared::PreparedStatement},
};

use crate::{
    driver_runtime::DriverRuntime,
    error,
    listed_hosts::ListedHosts,
    options::{Options, Quorum},
};

/// The deadline of operations that wait for every node: the first connection and schema changes.
pub(crate) const CLUSTER_TIMEOUT: Duration = Duration::from_secs(90);
/// How often each connection is probed. A frozen node remains the coordinator of its partitions
/// until a probe fails, and most commits write to several partitions. The driver logs a warning
/// for one second or less.
const KEEPALIVE_INTERVAL: Duration = Duration::from_millis(1_100);
/// A connection is closed if a probe takes this long.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(2);
/// A read that takes this long is also sent to a second coordinator.
const SPECULATE_AFTER: Duration = Duration::from_millis(500);
/// How often the hosts are resolved if requests go only to them.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(5);

type Driver = scylla::client::session::Session;

pub(crate) struct Session {
    pub(crate) driver: Arc<Driver>,
    pub(crate) options: Options,
    _runtime: DriverRuntime,
}

impl Session {
    pub(crate) async fn connect(options: Options) -> Result<Self, StoreError> {
        let hosts = options.hosts.join(", ");
        let unreachable = |cause: String| {
            StoreError::Unavailable(format!("cannot connect to Cassandra at {hosts}: {cause}"))
        };
        let mut builder = SessionBuilder::new()
            .known_nodes(&options.hosts)
            .default_execution_profile_handle(profile(&options).into_handle())
            .connection_timeout(options.connect_timeout)
            .pool_size(PoolSize::PerHost(options.connections))
            .keepalive_interval(KEEPALIVE_INTERVAL)
            .keepalive_timeout(KEEPALIVE_TIMEOUT)
            .keyspaces_to_fetch([&options.keyspace])
            .tls_context(options.tls.clone().map(|tls| tls.0));
        if let Some((user, password)) = &options.credentials {
            builder = builder.user(user, password);
        }
        let listed = (!options.discovers_nodes).then(|| Arc::new(ListedHosts::new(&options.hosts)));
        if let Some(listed) = &listed {
            let resolved = listed.resolve(tokio::net::lookup_host).await;
            resolved.map_err(|error| unreachable(error.to_string()))?;
            builder = builder.host_filter(listed.clone());
        }
        // The driver spawns its tasks on the runtime that builds it.
        let runtime = DriverRuntime::start().map_err(|error| unreachable(error.to_string()))?;
        // Boxed, because the driver's future is large.
        let build = async move { Box::pin(builder.build()).await };
        let built = tokio::time::timeout(CLUSTER_TIMEOUT, runtime.handle.spawn(build)).await;
        let built = built.map_err(|_| unreachable("no response".to_owned()))?;
        let built = built.map_err(|error| unreachable(error.to_string()))?;
        let driver = Arc::new(built.map_err(|error| error::of_connect(&hosts, &error))?);
        if let Some(listed) = listed {
            tokio::spawn(follow_addresses(listed, Arc::downgrade(&driver)));
        }
        Ok(Self {
            driver,
            options,
            _runtime: runtime,
        })
    }

    /// Prepares a statement that the driver may repeat on another node.
    pub(crate) async fn prepare(&self, cql: String) -> Result<PreparedStatement, StoreError> {
        let prepare = async { Ok(self.driver.prepare(cql).await?) };
        let mut prepared = within(self.options.read_timeout, prepare, error::of_repeatable).await?;
        prepared.set_is_idempotent(true);
        Ok(prepared)
    }

    /// Prepares a read that the driver also sends to a second node if the first is slow.
    ///
    /// Not for serial reads, whose copies would contend in Paxos, and not for writes, whose slower
    /// copy could be applied after the caller's next write.
    pub(crate) async fn prepare_speculative(
        &self,
        cql: String,
    ) -> Result<PreparedStatement, StoreError> {
        let policy = SimpleSpeculativeExecutionPolicy {
            max_retry_count: 1,
            retry_interval: SPECULATE_AFTER,
        };
        let speculative = profile(&self.options)
            .to_builder()
            .speculative_execution_policy(Some(Arc::new(policy)))
            .build();
        let mut prepared = self.prepare(cql).await?;
        prepared.set_execution_profile_handle(Some(speculative.into_handle()));
        Ok(prepared)
    }

    /// Runs a prepared query.
    pub(crate) async fn read<Row>(
        &self,
        statement: &PreparedStatement,
        values: impl SerializeRow,
    ) -> Result<Vec<Row>, StoreError>
    where
        Row: for<'a, 'b> DeserializeRow<'a, 'b>,
    {
        let request = self.driver.execute_unpaged(statement, values);
        rows_of(within(self.options.read_timeout, request, error::of_repeatable).await?)
    }

    /// Runs a query that is too rare to prepare.
    pub(crate) async fn query<Row>(&self, cql: impl Into<Statement>) -> Result<Vec<Row>, StoreError>
    where
        Row: for<'a, 'b> DeserializeRow<'a, 'b>,
    {
        let mut statement = cql.into();
        statement.set_is_idempotent(true);
        let request = self.driver.query_unpaged(statement, ());
        rows_of(within(self.options.read_timeout, request, error::of_repeatable).await?)
    }

    /// Runs a repeatable statement. After DDL, the driver waits until the live nodes agree.
    pub(crate) async fn execute(&self, cql: String) -> Result<(), StoreError> {
        let request = self.driver.query_unpaged(cql, ());
        within(CLUSTER_TIMEOUT, request, error::of_repeatable).await?;
        Ok(())
    }

    /// The level at which a read first completes any conditional write that is in flight.
    pub(crate) fn serial_read_level(&self) -> Consistency {
        match self.options.quorum {
            Quorum::Local => Consistency::LocalSerial,
            Quorum::Global => Consistency::Serial,
        }
    }
}

impl HostFilter for ListedHosts {
    fn accept(&self, peer: &Peer) -> bool {
        match peer.address {
            NodeAddr::Translatable(address) => self.contains(&address),
            // The node of the control connection, at the address that the driver has dialled.
            _ => true,
        }
    }
}

/// Makes the driver apply its filter again when a host's address changes. Ends with the session.
async fn follow_addresses(listed: Arc<ListedHosts>, driver: Weak<Driver>) {
    while 0 < driver.strong_count() {
        tokio::time::sleep(RESOLVE_INTERVAL).await;
        let has_changed = matches!(listed.resolve(tokio::net::lookup_host).await, Ok(true));
        if let Some(driver) = driver.upgrade().filter(|_| has_changed) {
            // After a failure, the driver refreshes when it reconnects, and every minute.
            let _ = tokio::time::timeout(CLUSTER_TIMEOUT, driver.refresh_metadata()).await;
        }
    }
}

/// Applies a deadline to a whole request. The driver's own timeout omits preparation.
pub(crate) async fn within<T>(
    timeout: Duration,
    request: impl Future<Output = Result<T, ExecutionError>>,
    classify: error::Classify,
) -> Result<T, StoreError> {
    match tokio::time::timeout(timeout, Box::pin(request)).await {
        Ok(result) => result.map_err(classify),
        Err(_) => Err(classify(ExecutionError::RequestTimeout(timeout))),
    }
}

pub(crate) fn rows_of<Row>(result: QueryResult) -> Result<Vec<Row>, StoreError>
where
    Row: for<'a, 'b> DeserializeRow<'a, 'b>,
{
    let result = result.into_rows_result().map_err(error::of_response)?;
    let rows = result.rows::<Row>().map_err(error::of_response)?;
    rows.map(|row| row.map_err(error::of_response)).collect()
}

fn profile(options: &Options) -> ExecutionProfile {
    // A fixed order of replicas gives each partition one coordinator, which avoids Paxos contention.
    let mut routing = DefaultPolicy::builder().enable_shuffling_replicas(false);
    if let Some(datacenter) = &options.datacenter {
        routing = routing.prefer_datacenter(datacenter.clone());
    }
    ExecutionProfile::builder()
        .load_balancing_policy(routing.permit_dc_failover(false).build())
        .consistency(match options.quorum {
            Quorum::Local => Consistency::LocalQuorum,
            Quorum::Global => Consistency::Quorum,
        })
        .serial_consistency(Some(match options.quorum {
            Quorum::Local => SerialConsistency::LocalSerial,
            Quorum::Global => SerialConsistency::Serial,
        }))
        .request_timeout(None)
        .build()
}
