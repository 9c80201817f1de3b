//! Reads whether the user's own namespaces could fail over. It changes nothing.

use std::{collections::BTreeMap, time::Duration};

use anyhow::Context;
use proto_failover::meridian::failover::v1::{GetReadinessRequest, Readiness, Verdict};
use proto_messages::temporal::api::{
    enums::v1::NamespaceState,
    workflowservice::v1::{DescribeNamespaceResponse, ListNamespacesRequest},
};
use scenarios_load::{client::CALL_TIMEOUT, connect::timed};
use tonic::Code;

use super::canary::message;
use crate::{report::NamespaceVerdict, workload::Side};

const SYSTEM_NAMESPACE: &str = "temporal-system";
const PAGE_SIZE: i32 = 100;
const READINESS_TIMEOUT: Duration = Duration::from_secs(30);

/// A namespace and one of its standby clusters.
struct Replica<'a> {
    namespace: String,
    active_cluster: String,
    target_cluster: String,
    /// The cluster to call: the active one if the drill has a connection to it.
    side: &'a Side,
}

/// Returns a row for each standby of each namespace, and for each namespace without a standby.
/// Rows that are not ready come first.
pub(super) async fn read(sides: &[Side]) -> anyhow::Result<Vec<NamespaceVerdict>> {
    // By id, because local namespaces of two clusters can share a name.
    let mut namespaces = BTreeMap::new();
    for side in sides {
        let listed = list(side).await;
        let context = || format!("cannot list the namespaces of {}", side.cluster);
        for described in listed.with_context(context)? {
            let info = described.namespace_info.unwrap_or_default();
            let config = described.replication_config.unwrap_or_default();
            let is_real = info.name != SYSTEM_NAMESPACE && info.state() != NamespaceState::Deleted;
            let is_active = config.active_cluster_name == side.cluster;
            if is_real && (is_active || !namespaces.contains_key(&info.id)) {
                namespaces.insert(info.id, (info.name, config, side));
            }
        }
    }
    let (mut rows, mut replicas) = (Vec::new(), Vec::new());
    for (namespace, config, side) in namespaces.into_values() {
        let active_cluster = config.active_cluster_name;
        let mut standbys = Vec::from_iter(config.clusters.into_iter().map(|c| c.cluster_name));
        standbys.retain(|cluster| *cluster != active_cluster);
        if standbys.is_empty() {
            rows.push(without_replica(&namespace, &active_cluster));
        }
        replicas.extend(standbys.into_iter().map(|target_cluster| Replica {
            namespace: namespace.clone(),
            active_cluster: active_cluster.clone(),
            target_cluster,
            side,
        }));
    }
    rows.extend(verdicts(sides, &replicas).await);
    rows.sort_by_cached_key(|row| {
        let clusters = (row.active_cluster.clone(), row.target_cluster.clone());
        (row.is_ready, row.namespace.clone(), clusters)
    });
    Ok(rows)
}

/// Returns the servers' verdict on each replica. A failed call gives an unknown verdict.
async fn verdicts(sides: &[Side], replicas: &[Replica<'_>]) -> Vec<NamespaceVerdict> {
    let mut rows = Vec::new();
    for side in sides {
        let request = timed(GetReadinessRequest::default(), READINESS_TIMEOUT);
        let response = side.failover().get_readiness(request).await;
        let all = response.map(|response| response.into_inner().namespaces);
        let own = replicas
            .iter()
            .filter(|replica| replica.side.cluster == side.cluster);
        rows.extend(own.map(|replica| {
            let is_own = |found: &&Readiness| {
                found.namespace == replica.namespace
                    && found.standby_cluster == replica.target_cluster
            };
            let (verdict, cause) = match all.as_ref().map(|all| all.iter().find(is_own)) {
                Ok(Some(found)) => (found.verdict(), found.cause.clone()),
                Ok(None) => (
                    Verdict::Unspecified,
                    "the namespace has just changed".to_owned(),
                ),
                Err(status) if status.code() == Code::Unimplemented => (
                    Verdict::Unspecified,
                    "this needs Meridian 0.5.0 or later".to_owned(),
                ),
                Err(status) => (Verdict::Unspecified, status.message().to_owned()),
            };
            NamespaceVerdict {
                namespace: replica.namespace.clone(),
                active_cluster: replica.active_cluster.clone(),
                target_cluster: Some(replica.target_cluster.clone()),
                is_ready: verdict == Verdict::Go,
                verdict: words(verdict).to_owned(),
                cause,
            }
        }));
    }
    rows
}

fn words(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Go => "GO",
        Verdict::GoWithLoss => "GO WITH LOSS",
        Verdict::NoGo => "NO GO",
        Verdict::Unspecified => "UNKNOWN",
    }
}

fn without_replica(namespace: &str, cluster: &str) -> NamespaceVerdict {
    NamespaceVerdict {
        namespace: namespace.to_owned(),
        active_cluster: cluster.to_owned(),
        target_cluster: None,
        is_ready: false,
        verdict: "NO REPLICA".to_owned(),
        cause: format!("losing {cluster} loses all its workflows"),
    }
}

pub(super) async fn list(side: &Side) -> anyhow::Result<Vec<DescribeNamespaceResponse>> {
    let mut request = ListNamespacesRequest {
        page_size: PAGE_SIZE,
        ..Default::default()
    };
    let (mut api, mut namespaces) = (side.api(), Vec::new());
    loop {
        let page = api.list_namespaces(timed(request.clone(), CALL_TIMEOUT));
        let page = page.await.map_err(message)?.into_inner();
        namespaces.extend(page.namespaces);
        if page.next_page_token.is_empty() {
            return Ok(namespaces);
        }
        request.next_page_token = page.next_page_token;
    }
}
