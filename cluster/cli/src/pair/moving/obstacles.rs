//! Finds what a move would break for applications. The operator can accept each check by its name.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use proto_failover::meridian::failover::v1::{
    CheckStatus, GetClusterFactsRequest, ListHostFilesRequest, PreflightRequest, ProblemKind,
    Severity,
};
use proto_messages::temporal::api::{
    nexus::v1::endpoint_target::Variant, operatorservice::v1::ListNexusEndpointsRequest,
};
use serde::Serialize;

use super::{reading::ClusterView, route::Route};
use crate::grpc_error;

const NEXUS: &str = "nexus-endpoints";

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Obstacle {
    /// The value for `--accept`.
    pub check: String,
    pub detail: String,
}

impl Obstacle {
    pub fn new(check: &str, detail: String) -> Self {
        Self {
            check: check.to_owned(),
            detail,
        }
    }
}

/// A gateway that calls a source, but not every target, would strand its clients.
pub(super) async fn of_gateways(route: &Route) -> anyhow::Result<Vec<Obstacle>> {
    let mut serving = BTreeSet::new();
    for source in responding_sources(route) {
        serving.extend(gateways(source).await?);
    }
    let mut obstacles = Vec::new();
    for target in route.wanted.targets() {
        let reaching = gateways(route.reading.require(target)?).await?;
        obstacles.extend(serving.difference(&reaching).map(|gateway| {
            let detail = format!(
                "the gateway {gateway} does not reach {target}. Restart it with that cluster in its \
                 list, and check its route and certificates"
            );
            Obstacle::new("gateways", detail)
        }));
    }
    Ok(obstacles)
}

/// An endpoint moves with the namespace that it targets, and any other stays in its clusters.
pub(super) async fn of_nexus(route: &Route) -> anyhow::Result<Vec<Obstacle>> {
    let name = &route.namespace.name;
    let target = route.reading.require(&route.wanted.targets()[0])?;
    let (source, theirs) = (route.active(), endpoints(target).await?);
    let mut obstacles = Vec::new();
    for (endpoint, variant) in endpoints(source).await? {
        let moves = matches!(&variant, Some(Variant::Worker(worker)) if worker.namespace == *name);
        let detail = match theirs.get(&endpoint) {
            None if moves => format!(
                "the Nexus endpoint {endpoint} moves with {name}, so workflows that stay in {} can no \
                 longer call it",
                source.name
            ),
            None => format!(
                "{} has no Nexus endpoint {endpoint}. Create it there if workflows of {name} call it",
                target.name
            ),
            Some(other) if *other != variant => format!(
                "{} has another Nexus endpoint named {endpoint}",
                target.name
            ),
            Some(_) => continue,
        };
        obstacles.push(Obstacle::new(NEXUS, detail));
    }
    Ok(obstacles)
}

/// Returns the warnings of the preflight, and of the targets' access to the backup. Both need the copy.
pub(super) async fn of_switchover(route: &Route) -> anyhow::Result<Vec<Obstacle>> {
    let (server, targets) = (&route.active().server, route.wanted.targets());
    let request = PreflightRequest {
        namespace: route.namespace.name.clone(),
        target_cluster: targets[0].clone(),
        ..Default::default()
    };
    let response = server.failover().preflight(request).await;
    let report = response.context(server.cannot("run the preflight"))?;
    let checks = report.into_inner().report.unwrap_or_default().checks;
    // The switchover itself refuses for the other severities.
    let warnings = (checks.into_iter())
        .filter(|it| it.status() == CheckStatus::Fail && it.severity() == Severity::Warning)
        .filter(|it| it.name != "durability");
    let mut obstacles = Vec::from_iter(warnings.map(|check| {
        let detail = grpc_error::reword(&format!("{}. {}", check.detail, check.remedy));
        Obstacle::new(&check.name, detail)
    }));
    for target in targets.iter().filter(|_| route.namespace.backup.is_some()) {
        let status = route.reading.require(target)?.status(&route.namespace.name);
        let problems = status.await?.problems.into_iter();
        let of_backup = problems.filter(|it| it.kind() == ProblemKind::Backup);
        obstacles.extend(of_backup.map(|it| Obstacle::new("backup", it.detail)));
    }
    Ok(obstacles)
}

/// A source forwards calls only while it is a replica.
pub(super) async fn of_direct_workers(route: &Route) -> anyhow::Result<Vec<Obstacle>> {
    let mut obstacles = Vec::new();
    for source in responding_sources(route).filter(|it| it.copy_of(&route.namespace).is_some()) {
        let request = GetClusterFactsRequest {
            namespace: route.namespace.name.clone(),
            ..Default::default()
        };
        let facts = source.server.failover().get_cluster_facts(request).await;
        let facts = facts.context(source.server.cannot("list the polled task queues"))?;
        let direct = (facts.get_ref().task_queues.iter()).filter(|it| it.gateway.is_empty());
        let queues = Vec::from_iter(BTreeSet::from_iter(direct.map(|it| it.name.as_str())));
        if !queues.is_empty() {
            let detail = format!(
                "workers of {} still connect to {}. Point them, and all other clients, at a gateway \
                 or at the new clusters",
                queues.join(", "),
                source.name
            );
            obstacles.push(Obstacle::new("workers", detail));
        }
    }
    Ok(obstacles)
}

fn responding_sources(route: &Route) -> impl Iterator<Item = &ClusterView> {
    let sources = route.wanted.sources().iter();
    sources.filter_map(|name| route.reading.get(name))
}

async fn gateways(cluster: &ClusterView) -> anyhow::Result<BTreeSet<String>> {
    let server = &cluster.server;
    let listed = server
        .failover()
        .list_host_files(ListHostFilesRequest {})
        .await;
    let listed = listed.context(server.cannot("list the gateways"))?;
    let all = listed.into_inner().gateways.into_iter();
    Ok(all.filter(|it| it.is_connected).map(|it| it.name).collect())
}

/// Returns the target of each endpoint by its name.
async fn endpoints(cluster: &ClusterView) -> anyhow::Result<BTreeMap<String, Option<Variant>>> {
    let mut all = BTreeMap::new();
    let mut request = ListNexusEndpointsRequest::default();
    loop {
        let page = (cluster
            .server
            .operator()
            .list_nexus_endpoints(request.clone()))
        .await;
        let page = page.context(cluster.server.cannot("list the Nexus endpoints"))?;
        let page = page.into_inner();
        let specs = page.endpoints.into_iter().filter_map(|it| it.spec);
        all.extend(specs.map(|spec| (spec.name, spec.target.and_then(|it| it.variant))));
        if page.next_page_token.is_empty() {
            return Ok(all);
        }
        request.next_page_token = page.next_page_token;
    }
}
