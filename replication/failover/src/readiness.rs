//! The readiness of all namespaces.
//!
//! Each cluster is called once, for its [`survey`]. The preflight checks then run on the same
//! evidence as for one namespace, with stored verification results in place of a comparison.

use std::{collections::BTreeMap, sync::Arc};

use futures::future::join_all;
use namespaces::{Namespace, SYSTEM_NAMESPACE};
use proto_failover::meridian::failover::v1::{
    GetReadinessResponse, LossForecast, NamespaceSurvey, Readiness, ReadinessState,
    SurveyClusterRequest, Verdict,
};
use proto_ids::ClusterName;
use proto_messages::time;
use replication_peer::remotes;
use tonic::Status;

use crate::{
    context::FailoverDeps,
    monitor::Reached,
    peer,
    preflight::{
        checks,
        evidence::{Evidence, Side, StoredResults, Streams},
        gather::CALL_TIMEOUT,
    },
};

pub(crate) mod metrics;
pub(crate) mod survey;

/// One cluster's response.
struct Surveyed {
    name: ClusterName,
    probe: Result<Reached, Status>,
    /// By namespace id.
    namespaces: Result<BTreeMap<String, NamespaceSurvey>, Status>,
    /// When the call began and ended, in milliseconds.
    call: (i64, i64),
}

/// Judges `only`, or else every namespace that this cluster has.
pub(crate) async fn assess(
    deps: &FailoverDeps,
    only: Option<Arc<Namespace>>,
) -> GetReadinessResponse {
    let here = deps.cluster().clusters.current_name();
    let id = only.as_ref().map(|n| n.id.to_string()).unwrap_or_default();
    let mut namespaces = only.map_or_else(|| deps.services().registry.all(), |one| vec![one]);
    namespaces.retain(|n| !n.is_deleted() && n.name.as_str() != SYSTEM_NAMESPACE);
    namespaces.retain(|n| !n.is_replicated() || n.lives_in(&here));
    namespaces.sort_by(|a, b| a.name.cmp(&b.name));
    let replicated = namespaces.iter().filter(|n| n.is_replicated());
    let mut clusters = Vec::from_iter(replicated.flat_map(|n| &n.clusters));
    clusters.sort_unstable();
    clusters.dedup();
    let calls = clusters.into_iter().map(|cluster| call(deps, cluster, &id));
    let surveyed = join_all(Vec::from_iter(calls)).await;
    let mut all = Vec::new();
    for namespace in &namespaces {
        let is_own =
            |cluster: &&Surveyed| namespace.is_replicated() && namespace.lives_in(&cluster.name);
        let (active, standbys): (Vec<_>, Vec<_>) = (surveyed.iter().filter(is_own))
            .partition(|cluster| cluster.name == namespace.active_cluster);
        let Some(active) = active.first() else {
            all.push(not_replicated(namespace));
            continue;
        };
        for standby in standbys {
            let evidence = evidence(deps, namespace, active, standby);
            all.extend(checks::report(&evidence, false).readiness);
        }
    }
    GetReadinessResponse {
        cluster: here.to_string(),
        namespaces: all,
    }
}

async fn call(deps: &FailoverDeps, cluster: &ClusterName, namespace_id: &str) -> Surveyed {
    let probe = deps.cluster().monitor.reach(cluster).await;
    let before = deps.now().millis();
    let survey = async {
        let release = &probe.as_ref().map_err(Status::clone)?.release;
        let here = deps.cluster().clusters.current_name();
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
        let mut client = peer::client(&deps.cluster().remotes, cluster)?;
        let response = peer::within(CALL_TIMEOUT, cluster, client.survey_cluster(request)).await?;
        Ok(response.into_inner())
    };
    let namespaces = survey.await.map(|survey| {
        let all = survey.namespaces.into_iter();
        all.map(|one| (one.namespace_id.clone(), one)).collect()
    });
    Surveyed {
        name: cluster.clone(),
        probe,
        namespaces,
        call: (before, deps.now().millis()),
    }
}

impl Surveyed {
    fn of(&self, namespace: &Namespace) -> Result<&NamespaceSurvey, Status> {
        let all = self.namespaces.as_ref().map_err(Status::clone)?;
        let missing =
            || Status::not_found(format!("{} does not have the namespace yet", self.name));
        all.get(namespace.id.as_str()).ok_or_else(missing)
    }

    fn side(&self, namespace: &Namespace) -> Side {
        let facts = self
            .of(namespace)
            .map(|found| found.facts.clone().unwrap_or_default());
        Side::new(self.name.clone(), self.probe.clone(), facts, self.call)
    }
}

fn evidence(
    deps: &FailoverDeps,
    namespace: &Namespace,
    active: &Surveyed,
    standby: &Surveyed,
) -> Evidence {
    let (source, target) = (active.side(namespace), standby.side(namespace));
    let unreported = |what| Status::unavailable(format!("{} did not report {what}", active.name));
    let streams = active.of(namespace).and_then(|survey| {
        let progress = survey
            .standbys
            .iter()
            .find(|s| s.cluster == standby.name.as_str());
        let progress = progress.ok_or_else(|| unreported("its replication streams"))?;
        let connected = usize::try_from(progress.connected_shards).unwrap_or(0);
        let known = deps.cluster().clusters.get(&active.name);
        Ok(Streams {
            shards: known.map_or(connected, |known| known.shard_count as usize),
            connected,
            lag: time::duration_from_proto(progress.lag.as_ref()),
        })
    });
    let result = |from: &Surveyed, to: &Surveyed| {
        let mut results = from.of(namespace).ok()?.verifications.iter();
        results
            .find(|result| result.to_cluster == to.name.as_str())
            .cloned()
    };
    // A stored result outlives the streams that it rests on.
    let forward = (streams.as_ref().map_err(Status::clone))
        .and_then(|_| result(active, standby).ok_or_else(|| unreported("a verification result")));
    let facts = target.facts.as_ref().ok();
    Evidence {
        namespace: namespace.name.clone(),
        namespace_id: namespace.id.clone(),
        failover_version: namespace.failover_version.get(),
        time: deps.now(),
        forecast: LossForecast {
            window: facts.and_then(|facts| facts.window),
            target_is_partial: standby.of(namespace).ok().map(|survey| survey.is_partial),
            guarantee: facts.map(|f| f.guarantee.clone()).unwrap_or_default(),
            ..Default::default()
        },
        stored: Some(StoredResults {
            forward,
            reverse: result(standby, active),
        }),
        source,
        target,
        streams,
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
