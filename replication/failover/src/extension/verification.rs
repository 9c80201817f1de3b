//! Returns the stored verification results of this cluster and of the other clusters.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_rpc::{guard::check_speaks_for, status};
use futures::future::join_all;
use namespaces::Namespace;
use proto_ids::{ClusterName, FormatLevel, Timestamp};
use proto_replication::meridian::replication::v1::{
    CompareRunsRequest, CompareRunsResponse, GetVerificationRequest, GetVerificationResponse,
    Verification, verification::State,
};
use replication_peer::{dlq::unavailable, remotes};
use replication_verify::{lacking::damaged_copies, progress};
use tonic::{Code, Request, Status};

use super::Extension;

/// How long another cluster may take to return its results.
const REMOTE_TIMEOUT: Duration = Duration::from_secs(1);

impl Extension {
    pub(super) async fn verifications(
        &self,
        request: &Request<GetVerificationRequest>,
    ) -> Result<GetVerificationResponse, Status> {
        let name = request.get_ref().namespace.as_str();
        let mut namespaces = match name {
            "" => self.0.registry.all(),
            _ => {
                let found = self.access().named(request, name).await?;
                vec![found.ok_or_else(|| status::namespace_not_found(name))?]
            }
        };
        namespaces.retain(|namespace| self.access().check_peer(request, Some(namespace)).is_ok());
        let mut shared: BTreeMap<ClusterName, Vec<Arc<Namespace>>> = Default::default();
        for namespace in namespaces {
            for cluster in self.verified_against(&namespace) {
                shared.entry(cluster).or_default().push(namespace.clone());
            }
        }
        // A cluster must not make this one call further clusters.
        let is_local = request.get_ref().local_only || self.access().is_from_other_cluster(request);
        let (mut local, mut remote) = (Vec::new(), Vec::new());
        for (cluster, namespaces) in &shared {
            local.push(self.local_results(cluster, namespaces));
            if !is_local {
                remote.push(self.remote_results(cluster, name, namespaces));
            }
        }
        let (local, remote) = tokio::join!(join_all(local), join_all(remote));
        let mut verifications: Vec<_> = local.into_iter().chain(remote).flatten().collect();
        verifications.sort_by(|a, b| a.namespace.cmp(&b.namespace));
        Ok(GetVerificationResponse { verifications })
    }

    /// The clusters against which this cluster verifies the namespace.
    pub(super) fn verified_against(&self, namespace: &Namespace) -> Vec<ClusterName> {
        let here = self.0.cluster.clusters.current_name();
        let is_verified =
            namespace.is_replicated() && !namespace.is_deleted() && namespace.lives_in(&here);
        let others = namespace
            .clusters
            .iter()
            .filter(|cluster| is_verified && **cluster != here);
        others.cloned().collect()
    }

    /// Returns the parts of a response to `CompareRuns` that serve the caller's verification.
    pub(super) async fn verification_state(
        &self,
        request: &Request<CompareRunsRequest>,
        namespace: &Namespace,
    ) -> Result<CompareRunsResponse, Status> {
        let deps = &self.0.cluster;
        let recovery = deps.clusters.current().recovery([namespace]);
        let mut response = CompareRunsResponse {
            rollback: recovery.unwrap_or_default().description,
            ..Default::default()
        };
        let caller = ClusterName::new(&request.get_ref().progress_of);
        if !caller.is_empty() {
            check_speaks_for(request.extensions(), caller.as_str())?;
            response.shards = progress::of_shards(&deps.shards, &caller).await;
        }
        let caller = ClusterName::new(&request.get_ref().dead_letters_of);
        if namespace.lives_in(&caller) {
            let (shards, store) = (&deps.shards, &deps.verifications);
            response.damaged_copies =
                damaged_copies(shards, store, &deps.clusters, namespace, &caller).await?;
        }
        Ok(response)
    }

    /// The error for a comparison of a namespace that this cluster does not have.
    pub(super) fn namespace_missing(&self, request: &Request<CompareRunsRequest>) -> Status {
        let here = self.0.cluster.clusters.current_name();
        let (name, id) = (
            &request.get_ref().namespace,
            &request.get_ref().namespace_id,
        );
        let other = self.0.registry.by_name(&name.as_str().into());
        let is_conflict = other.is_some_and(|other| {
            other.id.as_str() != id.as_str()
                && self.access().check_peer(request, Some(&*other)).is_ok()
        });
        Status::not_found(match is_conflict {
            true => format!(
                "cluster {here} has a different namespace named {name}, with another id. One of \
                 the two must be deleted, which deletes its workflows; see \
                 docs/reference/compatibility.md"
            ),
            false => format!(
                "the namespace has not been replicated to cluster {here} yet, or is left over from \
                 a deletion there under release 0.2.0. To remove a leftover, fail it over to the \
                 cluster that has it, and delete it there"
            ),
        })
    }

    pub(super) fn wall_time(&self) -> Timestamp {
        Timestamp::from_nanos(self.0.cluster.env.clock.now_nanos())
    }

    /// Fails if the cluster is known to run a release without verification. A call would only be
    /// logged there as unauthorized.
    pub(super) fn check_verifies(&self, cluster: &ClusterName) -> Result<(), Status> {
        let known = self.0.cluster.clusters.get(cluster);
        match known.as_ref().and_then(|known| known.release.as_ref()) {
            Some(release) if release.format_level < FormatLevel::V3 => {
                Err(Status::unimplemented(""))
            }
            _ => Ok(()),
        }
    }

    async fn local_results(
        &self,
        cluster: &ClusterName,
        namespaces: &[Arc<Namespace>],
    ) -> Vec<Verification> {
        let deps = &self.0.cluster;
        let here = deps.clusters.current_name();
        let loaded = match deps.clusters.get(cluster) {
            Some(_) => deps
                .verifications
                .load(&deps.clusters, cluster)
                .await
                .map_err(unavailable),
            None => Err(Status::not_found(format!(
                "cluster {cluster} is unknown; add it with `meridian cluster upsert`"
            ))),
        };
        // One read usually saves a read for each namespace.
        let has_no_copies = matches!(self.0.replaced.is_empty().await, Ok(true));
        let mut all = Vec::new();
        for namespace in namespaces {
            let copies = match has_no_copies || loaded.is_err() {
                true => Ok(0),
                false => self.count_replaced(namespace).await,
            };
            all.push(match (&loaded, &copies) {
                (Ok(results), Ok(copies)) => Verification {
                    replaced_copies: *copies,
                    ..results.of(namespace, self.wall_time())
                },
                (Err(status), _) | (_, Err(status)) => {
                    unknown(namespace, &here, cluster, status.message().to_owned())
                }
            });
        }
        all
    }

    /// Returns the results of `cluster` against each other cluster of the namespaces.
    async fn remote_results(
        &self,
        cluster: &ClusterName,
        name: &str,
        namespaces: &[Arc<Namespace>],
    ) -> Vec<Verification> {
        let call = async {
            self.check_verifies(cluster)?;
            let request = remotes::request(GetVerificationRequest {
                namespace: name.to_owned(),
                local_only: true,
            });
            let mut client = self.0.cluster.remotes.extension(cluster)?;
            client.get_verification(request).await
        };
        let mut received = BTreeMap::new();
        let reason = match tokio::time::timeout(REMOTE_TIMEOUT, call).await {
            Ok(Ok(response)) => {
                for result in response.into_inner().verifications {
                    if result.from_cluster == cluster.as_str() {
                        received.insert(
                            (result.namespace_id.clone(), result.to_cluster.clone()),
                            result,
                        );
                    }
                }
                format!("cluster {cluster} does not verify this namespace yet")
            }
            Ok(Err(status)) => failure_reason(cluster, &status),
            Err(_) => format!("cluster {cluster} did not respond within {REMOTE_TIMEOUT:?}"),
        };
        let mut results = Vec::new();
        for namespace in namespaces {
            for to in namespace.clusters.iter().filter(|to| *to != cluster) {
                let result = received.remove(&(namespace.id.to_string(), to.to_string()));
                results.push(
                    result.unwrap_or_else(|| unknown(namespace, cluster, to, reason.clone())),
                );
            }
        }
        results
    }
}

/// A direction without a result.
pub(super) fn unknown(
    namespace: &Namespace,
    from: &ClusterName,
    to: &ClusterName,
    detail: String,
) -> Verification {
    Verification {
        namespace: namespace.name.to_string(),
        namespace_id: namespace.id.to_string(),
        from_cluster: from.to_string(),
        to_cluster: to.to_string(),
        state: State::Unknown as i32,
        detail,
        ..Default::default()
    }
}

/// Why a call for another cluster's results failed.
pub(super) fn failure_reason(cluster: &ClusterName, status: &Status) -> String {
    match status.code() {
        Code::Unimplemented => {
            format!(
                "cluster {cluster} does not verify: it is a Temporal cluster or runs a release before 0.3.0"
            )
        }
        _ => format!(
            "cannot get the results of cluster {cluster}: {}",
            status::summary(status)
        ),
    }
}
