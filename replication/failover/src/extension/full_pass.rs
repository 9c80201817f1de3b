//! Runs a full pass on an operator's request. The worker that owns the verification runs the pass,
//! so this file only stores the request and follows the stored record. The pass continues if the
//! caller disconnects or its deadline passes.

use std::{sync::Arc, time::Duration};

use cluster_rpc::{deadline, status};
use cluster_runtime::task::TaskKind;
use futures::future::join_all;
use namespaces::{Namespace, replication_pause};
use proto_ids::ClusterName;
use proto_replication::meridian::replication::v1::{
    Verification, VerifyProgress, VerifyRequest, verification::State,
};
use replication_peer::dlq::unavailable;
use replication_verify::results::RequestState;
use tokio::{sync::mpsc, time::Instant};
use tonic::{Request, Status, metadata::MetadataMap};

use super::{
    BEHIND, Extension,
    forwarded::is_last_hop,
    passed_on,
    verification::{failure_reason, unknown},
};

/// How often the stored record is read and progress is sent.
const POLL_EVERY: Duration = Duration::from_millis(500);
/// How long no worker may accept the request.
const QUEUED_MAX: Duration = Duration::from_secs(30);
/// How long the pass may be unable to continue.
const BLOCKED_MAX: Duration = Duration::from_secs(10);
/// How long the pass may read no run, or wait for the replication lag to drain.
const STALLED_MAX: Duration = Duration::from_secs(90);
/// How long another cluster may send no progress.
const SILENCE_MAX: Duration = Duration::from_secs(10);

type Sender = mpsc::Sender<Result<VerifyProgress, Status>>;

impl Extension {
    /// Starts the passes, and returns their progress.
    pub(super) async fn full_pass(
        &self,
        request: Request<VerifyRequest>,
    ) -> Result<mpsc::Receiver<Result<VerifyProgress, Status>>, Status> {
        let name = request.get_ref().namespace.as_str();
        let namespace = self.access().named(&request, name).await?;
        let namespace = namespace.ok_or_else(|| status::namespace_not_found(name))?;
        let clusters = self.verified_against(&namespace);
        if clusters.is_empty() {
            return Err(status::failed_precondition(format!(
                "namespace {name} is not replicated from this cluster, so there is nothing to verify"
            )));
        }
        let is_local = request.get_ref().local_only || is_last_hop(&request);
        let metadata = request.metadata().clone();
        let (sender, receiver) = mpsc::channel(BEHIND);
        let service = Self(self.0.clone());
        let work = async move {
            let (mut local, mut remote) = (Vec::new(), Vec::new());
            for cluster in &clusters {
                local.push(service.local_pass(&namespace, cluster, &sender));
                if !is_local {
                    remote.push(service.remote_pass(&namespace, cluster, &metadata, &sender));
                }
            }
            // The transport enforces a deadline only until the response's headers are sent.
            let limit = deadline::timeout_of(&metadata).unwrap_or(Duration::MAX);
            let passes = futures::future::join(join_all(local), join_all(remote));
            let ended = tokio::select! {
                biased;
                () = sender.closed() => return,
                ended = tokio::time::timeout(limit, passes) => ended,
            };
            if ended.is_err() {
                let text = "the pass continues; `meridian verify` shows its result";
                // Ignore the send error: the caller has disconnected.
                let _ = sender.send(Err(Status::deadline_exceeded(text))).await;
            }
        };
        self.0.tasks.spawn(TaskKind::Stream, "verify", work);
        Ok(receiver)
    }

    async fn local_pass(&self, namespace: &Arc<Namespace>, cluster: &ClusterName, sender: &Sender) {
        let result = self.follow_pass(namespace, cluster, sender).await;
        let result = result.unwrap_or_else(|status| {
            let here = self.0.cluster.clusters.current_name();
            unknown(namespace, &here, cluster, status.message().to_owned())
        });
        // Ignore the send error: the caller has disconnected.
        let _ = sender.send(Ok(last_message(result))).await;
    }

    async fn follow_pass(
        &self,
        namespace: &Namespace,
        cluster: &ClusterName,
        sender: &Sender,
    ) -> Result<Verification, Status> {
        let deps = &self.0.cluster;
        let (store, here) = (&deps.verifications, deps.clusters.current_name());
        if deps.clusters.get(cluster).is_none() {
            return Err(Status::not_found(format!(
                "cluster {cluster} is unknown; add it with `meridian cluster upsert`"
            )));
        }
        let request_id = store
            .request_pass(cluster, &namespace.id)
            .await
            .map_err(unavailable)?;
        let (mut previous, mut since) = (RequestState::Queued, Instant::now());
        let mut progress = VerifyProgress {
            from_cluster: here.to_string(),
            to_cluster: cluster.to_string(),
            ..Default::default()
        };
        loop {
            let _ = sender.try_send(Ok(progress.clone()));
            tokio::time::sleep(POLL_EVERY).await;
            let results = store
                .load(&deps.clusters, cluster)
                .await
                .map_err(unavailable)?;
            let state = results.request_state(&namespace.id, request_id, deps.shards.shard_count());
            if state != previous {
                (previous, since) = (state, Instant::now());
            }
            let result = results.of(namespace, self.wall_time());
            update(&mut progress, state, &result);
            let limit = match state {
                RequestState::Finished => {
                    return Ok(Verification {
                        replaced_copies: self.count_replaced(namespace).await?,
                        ..result
                    });
                }
                RequestState::Queued => QUEUED_MAX,
                RequestState::Blocked => BLOCKED_MAX,
                RequestState::Confirming
                    if replication_pause::is_paused(namespace, self.wall_time()) =>
                {
                    BLOCKED_MAX
                }
                RequestState::Confirming | RequestState::Running { .. } => STALLED_MAX,
            };
            if since.elapsed() >= limit {
                return Ok(unfinished(result, state));
            }
        }
    }

    /// Forwards the request with the operator's token, if any, and relays the cluster's progress.
    async fn remote_pass(
        &self,
        namespace: &Arc<Namespace>,
        cluster: &ClusterName,
        metadata: &MetadataMap,
        sender: &Sender,
    ) {
        let mut open: Vec<_> = namespace
            .clusters
            .iter()
            .filter(|to| *to != cluster)
            .collect();
        let mut request = Request::new(VerifyRequest {
            namespace: namespace.name.to_string(),
            local_only: true,
        });
        *request.metadata_mut() = metadata.clone();
        let silent = |_| Status::deadline_exceeded(format!("no response for {SILENCE_MAX:?}"));
        let relay = async {
            self.check_verifies(cluster)?;
            let mut client = self.0.cluster.forwarding_client(cluster)?;
            let call = tokio::time::timeout(SILENCE_MAX, client.verify(passed_on(request)));
            let mut stream = call.await.map_err(silent)??.into_inner();
            while let Some(message) = tokio::time::timeout(SILENCE_MAX, stream.message())
                .await
                .map_err(silent)??
            {
                let index = open.iter().position(|to| to.as_str() == message.to_cluster);
                let Some(index) = index.filter(|_| message.from_cluster == cluster.as_str()) else {
                    continue;
                };
                if message.result.is_some() {
                    open.remove(index);
                }
                let _ = sender.send(Ok(message)).await;
            }
            Ok::<(), Status>(())
        };
        let reason = match relay.await {
            Ok(()) => format!("cluster {cluster} ended the pass without a result"),
            Err(status) => failure_reason(cluster, &status),
        };
        for to in open {
            let result = unknown(namespace, cluster, to, reason.clone());
            let _ = sender.send(Ok(last_message(result))).await;
        }
    }
}

fn update(progress: &mut VerifyProgress, state: RequestState, result: &Verification) {
    (progress.checked_runs, progress.fraction) = match state {
        RequestState::Running {
            checked_runs,
            fraction,
        } => (checked_runs, fraction),
        RequestState::Confirming => (result.checked_runs, 0.99),
        _ => (progress.checked_runs, progress.fraction),
    };
    progress.detail = match state {
        RequestState::Queued => format!(
            "waiting for the worker service of cluster {}",
            result.from_cluster
        ),
        _ if !result.is_current => result.detail.clone(),
        RequestState::Confirming => {
            format!("waiting for replication to cluster {}", result.to_cluster)
        }
        _ => String::new(),
    };
}

/// The result of a pass that did not finish. An earlier result must not be taken for its outcome.
fn unfinished(mut result: Verification, state: RequestState) -> Verification {
    let reason = match state {
        RequestState::Queued => format!(
            "no worker host of cluster {} started the pass; check its worker service",
            result.from_cluster
        ),
        _ if result.detail.is_empty() => {
            "the pass is waiting for the replication lag to drain".to_owned()
        }
        _ => format!("the pass has not finished: {}", result.detail),
    };
    if result.state() != State::Different {
        result.set_state(State::Unknown);
    }
    Verification {
        detail: reason,
        is_current: false,
        ..result
    }
}

fn last_message(result: Verification) -> VerifyProgress {
    VerifyProgress {
        from_cluster: result.from_cluster.clone(),
        to_cluster: result.to_cluster.clone(),
        checked_runs: result.checked_runs,
        fraction: 1.0,
        result: Some(result),
        detail: String::new(),
    }
}
