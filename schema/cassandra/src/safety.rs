//! Rejects settings under which Cassandra can lose an acknowledged write or break fencing.
//!
//! The checks run when a process connects. They miss a node that is down at that time.

use std::{collections::BTreeSet, sync::Arc};

use futures::future::join_all;
use schema_store::StoreError;
use scylla::{
    cluster::Node,
    policies::load_balancing::{NodeIdentifier, SingleTargetLoadBalancingPolicy},
    statement::Statement,
};

use crate::session::Session;

const SETTINGS: &str = "SELECT name, value FROM system_views.settings
    WHERE name IN ('commitlog_sync', 'paxos_variant')";

/// Checks the datacenter and every node that responds.
pub(crate) async fn check_nodes(session: &Session) -> Result<(), StoreError> {
    let cluster = session.driver.get_cluster_state();
    let nodes = cluster.get_nodes_info();
    let datacenters = nodes.iter().filter_map(|node| node.datacenter.as_deref());
    check_datacenter(session.options.datacenter.as_deref(), datacenters.collect())?;
    let enabled = nodes.iter().filter(|node| node.is_enabled());
    let mut outcome = Err(StoreError::Invalid(
        "no node reports an address that is in hosts; remove disableInitialHostLookup".to_owned(),
    ));
    for checked in join_all(enabled.map(|node| check_node(session, node))).await {
        match checked {
            Err(StoreError::Unavailable(_)) if outcome.is_ok() => {}
            Ok(()) | Err(StoreError::Unavailable(_)) => outcome = checked,
            Err(error) => return Err(error),
        }
    }
    outcome
}

/// Checks a keyspace, and returns whether it exists.
pub(crate) async fn check_keyspace(session: &Session) -> Result<bool, StoreError> {
    let name = &session.options.keyspace;
    let cql = "SELECT durable_writes FROM system_schema.keyspaces";
    let found = session.query(format!("{cql} WHERE keyspace_name = '{name}'"));
    match found.await?.pop() {
        None => Ok(false),
        Some((true,)) => Ok(true),
        Some((false,)) => Err(StoreError::Invalid(format!(
            "keyspace {name} bypasses the commit log, so a crash loses acknowledged writes; run \
             `ALTER KEYSPACE {name} WITH durable_writes = true`"
        ))),
    }
}

/// Local quorums in two datacenters do not overlap, so all hosts must use the same one.
fn check_datacenter(configured: Option<&str>, found: BTreeSet<&str>) -> Result<(), StoreError> {
    let problem = match configured {
        Some(name) if !found.contains(name) => format!("has no datacenter {name}"),
        None if 1 < found.len() => "has several datacenters".to_owned(),
        _ => return Ok(()),
    };
    Err(StoreError::Invalid(format!(
        "the Cassandra cluster {problem}; set datacenter to one of: {}",
        Vec::from_iter(found).join(", ")
    )))
}

async fn check_node(session: &Session, node: &Arc<Node>) -> Result<(), StoreError> {
    let mut statement = Statement::new(SETTINGS);
    let target = SingleTargetLoadBalancingPolicy::new(NodeIdentifier::Node(node.clone()), None);
    statement.set_load_balancing_policy(Some(target));
    let address = node.address;
    let settings: Vec<(String, Option<String>)> = match session.query(statement).await {
        Err(StoreError::Invalid(cause)) => {
            return Err(StoreError::Invalid(format!(
                "cannot check the settings of Cassandra node {address}: {cause}; run \
                 `GRANT SELECT ON system_views.settings TO USER`"
            )));
        }
        other => other?,
    };
    for (name, value) in settings {
        let value = value.unwrap_or_default();
        let remedy = match (name.as_str(), value.as_str()) {
            ("commitlog_sync", "periodic") if session.options.allows_periodic_commit_log => {
                tracing::warn!(node = %address, "Cassandra acknowledges writes before they are on disk");
                continue;
            }
            ("commitlog_sync", "periodic") => {
                "acknowledges writes before they are on disk; set it to batch or group in \
                 cassandra.yaml, or accept the risk with allowPeriodicCommitLog"
            }
            ("paxos_variant", variant) if variant.contains("without_linearizable_reads") => {
                "allows stale reads; set it to v2 or v1 in cassandra.yaml"
            }
            _ => continue,
        };
        return Err(StoreError::Invalid(format!(
            "Cassandra node {address} has {name}: {value}, which {remedy}"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_datacenters_need_a_choice() {
        let check = |configured, found: &[&'static str]| {
            check_datacenter(configured, found.iter().copied().collect()).map_err(|e| e.to_string())
        };
        assert_eq!(check(None, &["a"]), Ok(()));
        assert_eq!(check(Some("b"), &["a", "b"]), Ok(()));
        let error = check(None, &["a", "b"]).expect_err("ambiguous");
        assert!(error.ends_with("one of: a, b"), "{error}");
    }
}
