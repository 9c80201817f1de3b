//! The readiness of all namespaces.
//!
//! Each cluster is called once, for its [`survey`]. The preflight checks then run on the same
//! evidence as for one namespace, with stored verification results in place of a comparison.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::join_all;
use namespaces::{Namespace, SYSTEM_NAMESPACE};
use proto_failover::meridian::failover::v1::{
    AcceptedTokens, ClusterFacts, ClusterStatus, HostStatus, NamespaceSurvey, Readiness,
    ReadinessState, SurveyClusterRequest, TokenIssuer, Verdict,
};
use proto_ids::ClusterName;
use replication_peer::remotes;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

use crate::{
    context::FailoverDeps,
    monitor::Reached,
    peer,
    preflight::{
        checks,
        durability::is_guaranteed_by_both,
        evidence::{Evidence, Missing, Observation},
        gather::CALL_TIMEOUT,
    },
};

pub(crate) mod metrics;
pub(crate) mod survey;

/// How long an assessment waits for each cluster.
#[derive(Clone, Copy)]
pub(crate) enum TimeLimit {
    /// Only the timeouts of the individual calls apply.
    PerCall,
    /// A cluster that takes longer in total counts as not responding.
    Total(Duration),
}

/// The verdicts, and what the clusters have reported about themselves.
pub(crate) struct Assessment {
    pub namespaces: Vec<Judged>,
    pub clusters: Vec<ClusterStatus>,
}

/// A namespace as it was when the assessment began.
pub(crate) struct Judged {
    pub namespace: Arc<Namespace>,
    /// One for each standby, or one without a standby if it is not replicated.
    pub verdicts: Vec<Readiness>,
    /// Whether both of its synchronous clusters report the guarantee.
    pub is_guaranteed: bool,
    /// Whether the active cluster says that it waits for its synchronous standby.
    pub waits_for_standby: Option<bool>,
    /// The cluster that a peer knows to be active, if this cluster has missed that failover.
    pub successor: Option<ClusterName>,
}

/// One cluster's response.
struct Surveyed {
    name: ClusterName,
    probe: Result<Reached, Status>,
    /// By namespace id.
    namespaces: Result<BTreeMap<String, NamespaceSurvey>, Status>,
    hosts: Vec<HostStatus>,
    /// When the call began and ended, in milliseconds.
    call: (i64, i64),
}

/// Judges `only`, or else every namespace that this cluster has. The spare copies of a move are
/// neither judged nor asked.
pub(crate) async fn assess(
    deps: &FailoverDeps,
    only: Option<Arc<Namespace>>,
    limit: TimeLimit,
) -> Assessment {
    let here = deps.cluster.clusters.current_name();
    let id = only.as_ref().map(|n| n.id.to_string()).unwrap_or_default();
    let mut namespaces = only.map_or_else(|| deps.registry.all(), |one| vec![one]);
    namespaces.retain(|n| !n.is_deleted() && n.name.as_str() != SYSTEM_NAMESPACE);
    namespaces.retain(|n| !n.is_replicated() || is_protected_by(n, &here));
    namespaces.sort_by(|a, b| a.name.cmp(&b.name));
    let replicated = namespaces.iter().filter(|n| n.is_replicated());
    let mut clusters = Vec::from_iter(
        replicated.flat_map(|n| n.clusters.iter().filter(|cluster| !n.is_spare_in(cluster))),
    );
    clusters.sort_unstable();
    clusters.dedup();
    let calls = clusters
        .into_iter()
        .map(|cluster| call(deps, cluster, &id, limit));
    let surveyed = join_all(Vec::from_iter(calls)).await;
    Assessment {
        namespaces: namespaces
            .into_iter()
            .map(|namespace| judge(deps, namespace, &surveyed))
            .collect(),
        clusters: surveyed.iter().map(Surveyed::status).collect(),
    }
}

impl Assessment {
    pub fn into_verdicts(self) -> Vec<Readiness> {
        self.namespaces
            .into_iter()
            .flat_map(|judged| judged.verdicts)
            .collect()
    }
}

fn is_protected_by(namespace: &Namespace, cluster: &ClusterName) -> bool {
    namespace.lives_in(cluster) && !namespace.is_spare_in(cluster)
}

fn judge(deps: &FailoverDeps, namespace: Arc<Namespace>, surveyed: &[Surveyed]) -> Judged {
    let is_own = |cluster: &&Surveyed| {
        namespace.is_replicated() && is_protected_by(&namespace, &cluster.name)
    };
    let (active, standbys): (Vec<_>, Vec<_>) = (surveyed.iter().filter(is_own))
        .partition(|cluster| cluster.name == namespace.active_cluster);
    let mut verdicts = Vec::new();
    let mut is_guaranteed = false;
    if let Some(active) = active.first().filter(|_| !standbys.is_empty()) {
        for standby in standbys {
            let source = active.observation(&namespace, &standby.name);
            let target = standby.observation(&namespace, &active.name);
            let evidence = Evidence::new(&deps.cluster, &namespace, source, target);
            is_guaranteed |= is_guaranteed_by_both(&evidence);
            verdicts.extend(checks::report(&evidence, false).readiness);
        }
    } else {
        verdicts.push(not_replicated(&namespace));
    }
    let versions = surveyed
        .iter()
        .filter_map(|it| it.facts(&namespace)?.failover_version);
    let later = versions
        .max()
        .filter(|it| namespace.failover_version.get() < *it);
    let successor = later.map(|version| deps.cluster.clusters.cluster_of(version.into()));
    let waits_for_standby = active
        .first()
        .and_then(|it| it.facts(&namespace)?.is_guaranteed);
    Judged {
        successor: successor.filter(|it| *it != namespace.active_cluster),
        namespace,
        verdicts,
        is_guaranteed,
        waits_for_standby,
    }
}

async fn call(
    deps: &FailoverDeps,
    cluster: &ClusterName,
    namespace_id: &str,
    limit: TimeLimit,
) -> Surveyed {
    let began = Instant::now();
    let reach = deps.cluster.monitor.reach(cluster);
    let probe = match limit {
        TimeLimit::PerCall => reach.await,
        TimeLimit::Total(limit) => peer::within(limit, cluster, reach).await,
    };
    let before = deps.now().millis();
    let survey = async {
        let release = &probe.as_ref().map_err(Status::clone)?.release;
        let here = deps.cluster.clusters.current_name();
        if *cluster == here {
            return Ok(survey::take(deps, &here, namespace_id).await);
        }
        if !peer::has_probe(release.as_ref()) {
            let text = format!(
                "{cluster} needs Meridian 0.5.0 or later to report this; run `meridian preflight`"
            );
            return Err(Status::unimplemented(text));
        }
        let request = remotes::request(SurveyClusterRequest {
            cluster_name: here.to_string(),
            namespace_id: namespace_id.to_owned(),
            verdicts_only: false,
        });
        let mut client = peer::client(&deps.cluster.remotes, cluster)?;
        let response = peer::within(CALL_TIMEOUT, cluster, client.survey_cluster(request)).await?;
        Ok(response.into_inner())
    };
    let survey = match limit {
        TimeLimit::PerCall => survey.await,
        TimeLimit::Total(limit) => timeout_at(began + limit, survey)
            .await
            .unwrap_or_else(|_| Err(too_slow(cluster, limit))),
    };
    let hosts = survey
        .iter()
        .flat_map(|survey| survey.hosts.clone())
        .collect();
    let namespaces = survey.map(|survey| {
        let all = survey.namespaces.into_iter();
        all.map(|one| (one.namespace_id.clone(), one)).collect()
    });
    Surveyed {
        name: cluster.clone(),
        probe,
        namespaces,
        hosts,
        call: (before, deps.now().millis()),
    }
}

/// The rules differ by namespace, so a cluster's status has none.
pub(crate) fn without_rules(mut accepted: AcceptedTokens) -> Vec<TokenIssuer> {
    for issuer in &mut accepted.issuers {
        issuer.worker_rules.clear();
    }
    accepted.issuers
}

fn too_slow(cluster: &ClusterName, limit: Duration) -> Status {
    Status::unavailable(format!(
        "cluster {cluster} did not finish its checks within {} s; it or its database is slow",
        limit.as_secs_f64()
    ))
}

impl Surveyed {
    fn status(&self) -> ClusterStatus {
        let mut status = ClusterStatus {
            name: self.name.to_string(),
            hosts: self.hosts.clone(),
            ..Default::default()
        };
        // These facts are the same for every namespace.
        let facts = self
            .namespaces
            .as_ref()
            .map(|all| all.values().find_map(|one| one.facts.as_ref()));
        match facts {
            Ok(Some(facts)) => {
                status.serving.clone_from(&facts.serving);
                status.gateways.clone_from(&facts.gateways);
                status.certificates.clone_from(&facts.certificates);
                status.token_issuers =
                    without_rules(facts.accepted_tokens.clone().unwrap_or_default());
            }
            Ok(None) => status.error = format!("{} has none of the namespaces yet", self.name),
            Err(error) if error.code() == tonic::Code::PermissionDenied => {
                status.error = format!(
                    "{} rejects this cluster's calls ({}). If it was rebuilt, run `meridian pair \
                     apply`, or connect the clusters again",
                    self.name,
                    error.message().trim_end_matches('.')
                );
            }
            Err(error) => error.message().clone_into(&mut status.error),
        }
        status
    }

    fn of(&self, namespace: &Namespace) -> Result<&NamespaceSurvey, Status> {
        let all = self.namespaces.as_ref().map_err(Status::clone)?;
        let missing =
            || Status::not_found(format!("{} does not have the namespace yet", self.name));
        all.get(namespace.id.as_str()).ok_or_else(missing)
    }

    fn facts(&self, namespace: &Namespace) -> Option<&ClusterFacts> {
        self.of(namespace).ok()?.facts.as_ref()
    }

    /// What this cluster has reported about the namespace, and about its replication to `other`.
    fn observation(&self, namespace: &Namespace, other: &ClusterName) -> Observation {
        let survey = || self.of(namespace).map_err(Missing::from);
        let unreported = |what| {
            Missing::from(Status::unavailable(format!(
                "{} did not report {what}",
                self.name
            )))
        };
        Observation {
            name: self.name.clone(),
            probe: self.probe.clone(),
            facts: survey().and_then(|it| it.facts.clone().ok_or_else(|| unreported("its state"))),
            call: self.call,
            is_partial: survey().ok().map(|survey| survey.is_partial),
            streams: survey().and_then(|survey| {
                let mut all = survey.standbys.iter();
                let found = all.find(|it| it.cluster == other.as_str()).cloned();
                found.ok_or_else(|| unreported("its replication streams"))
            }),
            verification: survey().and_then(|survey| {
                let mut all = survey.verifications.iter();
                let found = all.find(|it| it.to_cluster == other.as_str()).cloned();
                found.ok_or_else(|| unreported("a verification result"))
            }),
        }
    }
}

fn not_replicated(namespace: &Namespace) -> Readiness {
    Readiness {
        namespace: namespace.name.to_string(),
        namespace_id: namespace.id.to_string(),
        active_cluster: namespace.active_cluster.to_string(),
        verdict: Verdict::NoGo.into(),
        state: ReadinessState::NotReplicated.into(),
        cause: format!("it exists only in {}", namespace.active_cluster),
        remedy: "Add a cluster with `meridian namespace update --clusters`".to_owned(),
        ..Default::default()
    }
}
