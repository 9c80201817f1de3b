//! Sizes the connection pool of a history host whose `maxConns` is not set.
//!
//! Large history hosts share half of the database's connection limit. The other half is for the other
//! services, and for operators. Each host stores its claim, so hosts that start together cannot all
//! count on the same free connections.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use cluster_membership::{Contacts, Role, StoreContacts};
use cluster_runtime::Env;
use proto_ids::Timestamp;
use schema_sql::ServerOptions;
use schema_store::{StoreError, record::RecordStore};
use serde::{Deserialize, Serialize};

use super::{Backend, backend, open};
use crate::config::{DatastoreConfig, NodeConfig};

/// The collection and the key of the record with all claims.
const CLAIMS: (&str, &str) = ("connection-pools", "claims");
/// A younger claim is valid without a member row, because its host may not have joined yet.
const JOINS_WITHIN: Duration = Duration::from_secs(120);
const CLAIM_TIMEOUT: Duration = Duration::from_secs(20);

/// By the address of the host's history service.
type Claims = BTreeMap<SocketAddr, Claim>;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Claim {
    connections: u32,
    claimed_at_nanos: i64,
}

/// What a starting host knows.
struct Request {
    host: SocketAddr,
    wanted: u32,
    database_limit: u32,
    /// The history hosts that have a member row.
    running: BTreeSet<SocketAddr>,
    now: Timestamp,
}

/// Raises the pool's size as far as the cores can use it, and the database allows.
pub(crate) async fn follow_cores(config: &mut NodeConfig, env: &Env) {
    let (DatastoreConfig::Postgres(server) | DatastoreConfig::MySql(server)) = &config.datastore
    else {
        return;
    };
    let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get() as u32);
    // A host has a commit lane for every four cores, and commits get a fifth of the pool.
    let wanted = cores / 4 * 5;
    // A program that embeds the server can have set the size after it read the file.
    let is_default = server.is_pool_automatic && server.pool_size == default_size();
    if !is_default || wanted <= default_size() {
        return;
    }
    let claimed = tokio::time::timeout(CLAIM_TIMEOUT, claim_in_database(config, env, wanted));
    let (size, database_limit) = match async { claimed.await? }.await {
        Ok(claimed) => claimed,
        Err(error) => {
            tracing::warn!(%error, "cannot size the connection pool; using the default maxConns");
            return;
        }
    };
    tracing::info!(
        cores,
        database_limit,
        max_conns = size,
        "sized the connection pool"
    );
    if size < wanted {
        tracing::warn!(
            wanted_max_conns = wanted,
            database_limit,
            "the database's connection limit caps this host's commit lanes; raise \
             max_connections, or set maxConns"
        );
    }
    if let DatastoreConfig::Postgres(server) | DatastoreConfig::MySql(server) =
        &mut config.datastore
    {
        server.pool_size = size;
    }
}

fn default_size() -> u32 {
    ServerOptions::default().pool_size
}

/// Returns the pool's size and the database's limit.
async fn claim_in_database(
    config: &NodeConfig,
    env: &Env,
    wanted: u32,
) -> anyhow::Result<(u32, u32)> {
    let (Backend::Sql(options), Some(own)) =
        (backend(&config.datastore), config.roles.get(&Role::History))
    else {
        anyhow::bail!("the history service has no address");
    };
    let database_limit = schema_sql::connection_limit(&options).await?;
    let database_limit = database_limit.unwrap_or(u32::MAX);
    let (store, _) = open(&config.datastore, &Arc::default()).await?;
    let members = StoreContacts::new(store.cluster.clone(), env.clone());
    let members = members
        .recent()
        .await
        .map_err(anyhow::Error::from_boxed)?
        .into_iter();
    let services = members.flat_map(|contact| contact.member.roles);
    let request = Request {
        host: config.membership.announced(own.grpc),
        wanted,
        database_limit,
        running: services
            .filter_map(|(role, address)| (role == Role::History).then_some(address))
            .collect(),
        now: Timestamp::from_nanos(env.clock.now_nanos()),
    };
    Ok((claim(&*store.record, &request).await?, database_limit))
}

async fn claim(records: &dyn RecordStore, request: &Request) -> anyhow::Result<u32> {
    let (collection, key) = CLAIMS;
    loop {
        let stored = records.record_get(collection, key).await?;
        let claims = stored.as_deref().map(serde_json::from_slice).transpose()?;
        let mut claims: Claims = claims.unwrap_or_default();
        let size = request.add_to(&mut claims);
        let value = serde_json::to_vec(&claims)?.into();
        match (records.record_set(collection, key, stored.as_deref(), value)).await {
            // Another host has made its claim first.
            Err(StoreError::Conflict(_)) => {}
            written => return Ok(written.map(|()| size)?),
        }
    }
}

impl Request {
    /// Replaces this host's claim, removes those of former hosts, and returns the pool's size.
    fn add_to(&self, claims: &mut Claims) -> u32 {
        claims.retain(|host, claim| {
            let age = self
                .now
                .since(Timestamp::from_nanos(claim.claimed_at_nanos));
            *host != self.host && (self.running.contains(host) || age < JOINS_WITHIN)
        });
        let shared = self.database_limit / 2;
        let free = shared.saturating_sub(claims.values().map(|it| it.connections).sum());
        // The first host leaves as much for a second one.
        let connections = (self.wanted.min(free).min(shared / 2)).max(default_size());
        let claim = Claim {
            connections,
            claimed_at_nanos: self.now.nanos(),
        };
        claims.insert(self.host, claim);
        connections
    }
}

#[cfg(test)]
mod tests {
    use schema_store::memory::MemoryStore;

    use super::*;

    /// A host with 32 cores.
    fn request(port: u16, database_limit: u32) -> Request {
        Request {
            host: ([10, 0, 0, 1], port).into(),
            wanted: 40,
            database_limit,
            running: BTreeSet::new(),
            now: Timestamp::ZERO,
        }
    }

    #[tokio::test]
    async fn hosts_that_start_together_share_half_of_the_limit() {
        for (limit, expected) in [
            (100, [10, 10, 25, 25]),
            (200, [10, 20, 40, 40]),
            (1_000, [40; 4]),
        ] {
            let records = MemoryStore::new().store().record;
            let requests = [1, 2, 3, 4].map(|port| request(port, limit));
            let claims = requests.iter().map(|request| claim(&*records, request));
            let mut sizes = futures::future::try_join_all(claims).await.unwrap();
            sizes.sort_unstable();
            assert_eq!(sizes, expected);
        }
    }

    #[test]
    fn a_claim_ends_when_its_host_restarts_or_has_left() {
        let mut claims = Claims::new();
        for port in [1, 2, 1, 2] {
            assert_eq!(request(port, 160).add_to(&mut claims), 40);
        }
        let later = |port, running: &[u16]| Request {
            running: running.iter().map(|port| request(*port, 0).host).collect(),
            now: Timestamp::ZERO.plus(JOINS_WITHIN),
            ..request(port, 160)
        };
        assert_eq!(later(3, &[1, 2]).add_to(&mut claims), 10);
        assert_eq!(later(3, &[1]).add_to(&mut claims), 40);
    }
}
