//! Opens a Cassandra datastore and manages its schema.

use std::num::NonZeroUsize;

use schema_cassandra::{Cassandra, Keyspace, Options, Quorum, Tls, TlsOptions};
use schema_sql::SchemaStatus;
use schema_store::{Store, StoreError, cluster::MemberRecord};

use super::{SchemaAction, read_pem};
use crate::config::{CassandraConfig, CassandraTls};

pub(super) async fn open(config: &CassandraConfig) -> Result<Store, StoreError> {
    let opened = Cassandra::open(options(config)?, namespaces::QUEUE).await;
    opened.map(Cassandra::into_store)
}

pub(super) async fn schema(
    config: &CassandraConfig,
    action: SchemaAction,
) -> Result<SchemaStatus, StoreError> {
    let keyspace = Keyspace::connect(options(config)?).await?;
    let database = format!("keyspace {}", config.keyspace);
    let mut status = keyspace.status().await?;
    if action == SchemaAction::Setup && 0 < status.version {
        return Err(StoreError::Invalid(format!(
            "{database} already has a schema; no setup is needed. Run `meridian schema upgrade` to \
             upgrade it"
        )));
    }
    if action != SchemaAction::Status {
        keyspace.upgrade().await?;
        status = keyspace.status().await?;
    }
    Ok(SchemaStatus {
        database,
        version: status.version,
        latest: status.latest,
        min_format_level: status.min_format_level,
        latest_min_format_level: status.latest_min_format_level,
    })
}

pub(super) async fn members(config: &CassandraConfig) -> Result<Vec<MemberRecord>, StoreError> {
    schema_cassandra::members(options(config)?).await
}

pub(super) fn check(config: &CassandraConfig) -> Result<(), StoreError> {
    options(config).map(drop)
}

fn options(config: &CassandraConfig) -> Result<Options, StoreError> {
    let credentials = config.credentials.as_ref();
    Ok(Options {
        hosts: config.hosts.clone(),
        discovers_nodes: config.discovers_nodes,
        datacenter: config.datacenter.clone(),
        keyspace: config.keyspace.clone(),
        replication_factor: config.replication_factor,
        credentials: credentials.map(|(user, password)| (user.clone(), password.expose().into())),
        tls: config.tls.as_ref().map(tls).transpose()?,
        quorum: match config.has_local_quorum {
            true => Quorum::Local,
            false => Quorum::Global,
        },
        connections: NonZeroUsize::from(config.connections),
        connect_timeout: config.connect_timeout,
        read_timeout: config.read_timeout,
        write_timeout: config.write_timeout,
        allows_periodic_commit_log: config.allows_periodic_commit_log,
    })
}

fn tls(config: &CassandraTls) -> Result<Tls, StoreError> {
    let options = TlsOptions {
        authorities: config.authorities.as_ref().map(read_pem).transpose()?,
        identity: match &config.identity {
            Some((chain, key)) => Some((read_pem(chain)?, read_pem(key)?)),
            None => None,
        },
        verifies_host: config.verifies_host,
        server_name: config.server_name.clone(),
    };
    Tls::new(options).map_err(|error| StoreError::Invalid(format!("cassandra.tls: {error}")))
}
