//! Planned failover: compare, hold writes back, wait until the target has everything, flip, let go. Run by the
//! active cluster, so that it goes on when the operator's terminal dies.
//!
//! That the target has everything is not concluded from acknowledgements but found by comparing runs
//! ([`replication_verify::completeness`]): before anything is held back, all runs that the standing verification has not
//! compared; then those that changed meanwhile.
//!
//! Safety does not rest on this task: the hold is a stored state of the namespace with a deadline. Whoever
//! ends it, by flipping or by undoing, does so with a compare-and-set on the row's version, so exactly one
//! of them happens, and a process that dies at any step leaves a hold that the reconciler of the worker role
//! undoes. Writes are accepted again only after that write.

use std::{sync::Arc, time::Duration};

use cluster_audit::Actor;
use cluster_rpc::{ReplicationClient, status};
use cluster_runtime::{Env, Settings, terminal::shell_option};
use namespaces::{
    Clusters, Manager, Namespace,
    rules::{Expected, HANDOVER_MAX, Transition, Update},
};
use proto_ids::{ClusterName, NamespaceName, Timestamp};
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    SwitchoverProgress, SwitchoverRequest, SwitchoverResult, UnfreezeNamespaceRequest,
    switchover_progress::Step,
};
use replication_peer::remotes::Remotes;
use replication_verify::{completeness::Check, results::VerificationStore};
use tokio::{sync::mpsc, time::Instant};
use tonic::Status;
use tracing::Instrument;

use crate::peer_serving;

pub(crate) mod announce;
mod drain;
mod flip;
pub(crate) mod forecast;
mod undo;

/// Most of the hold that is kept back for the flip itself.
const FLIP_RESERVE_MAX: Duration = Duration::from_millis(250);
/// How much longer the stored deadline is than the promised pause, so that the flip's own write fits.
const DEADLINE_SLACK: Duration = Duration::from_secs(1);

/// The longest write pause that can be requested.
pub(crate) const PAUSE_MAX: Duration = HANDOVER_MAX.saturating_sub(DEADLINE_SLACK);

/// The dependencies of a switchover.
#[derive(Clone)]
pub struct Switchovers {
    /// Changes the namespace here.
    pub manager: Manager,
    /// Where clusters are.
    pub clusters: Clusters,
    /// The shards of this cluster.
    pub shards: ReplicationClient,
    /// The target.
    pub remotes: Remotes,
    /// The results of the standing verification.
    pub verifications: VerificationStore,
    /// Live settings.
    pub settings: Settings,
    /// The wall clock and ids.
    pub env: Env,
}

/// One switchover under way.
struct Run {
    deps: Switchovers,
    /// Who asked for it.
    actor: Actor,
    progress: mpsc::Sender<SwitchoverProgress>,
    namespace: Arc<Namespace>,
    to: ClusterName,
    max_pause: Duration,
    accept_unknown: bool,
}

/// Why a switchover did not happen.
enum Stop {
    /// Before anything was changed.
    Refused(Box<SwitchoverResult>),
    /// After writes were held back, for so long.
    Undo(String, Duration),
}

fn refused(reason: String) -> Stop {
    Stop::Refused(Box::new(SwitchoverResult {
        reason,
        ..Default::default()
    }))
}

/// How long after the hold began the target may take to catch up. The rest is kept back for the flip, for which the store
/// will take as long as it took for the hold; a short promise leaves most of its time to the drain, too.
fn drain_within(max_pause: Duration, hold_took: Duration) -> Duration {
    let reserve = (max_pause / 5).min(FLIP_RESERVE_MAX).max(hold_took * 2);
    max_pause.saturating_sub(reserve)
}

impl Switchovers {
    /// Checks the request and returns the work, to be spawned; messages go to `progress`, the last one with
    /// the result, which the work ends with, too. A receiver that went away does not stop it.
    pub(crate) async fn prepare(
        &self,
        request: SwitchoverRequest,
        actor: Actor,
        progress: mpsc::Sender<SwitchoverProgress>,
    ) -> Result<impl Future<Output = SwitchoverResult> + Send + 'static, Status> {
        let name = NamespaceName::new(&request.namespace);
        let namespace = self
            .manager
            .get(&name)
            .await
            .map_err(|refusal| match refusal {
                namespaces::Refusal::NamespaceNotFound(_) => {
                    status::namespace_not_found(&request.namespace)
                }
                other => status::unavailable(other.to_string()),
            })?;
        let to = ClusterName::new(&request.to_cluster);
        self.check(&namespace, &to)?;
        let max_pause = time::duration_from_proto(request.max_pause.as_ref());
        let max_pause = if max_pause.is_zero() {
            Duration::from_secs(5)
        } else {
            max_pause
        };
        if max_pause > PAUSE_MAX {
            return Err(status::invalid_argument(format!(
                "max_pause is {max_pause:?}; the limit is {PAUSE_MAX:?}"
            )));
        }
        let run = Run {
            deps: self.clone(),
            actor,
            progress,
            namespace,
            to,
            max_pause,
            accept_unknown: request.accept_unknown,
        };
        tracing::info!(namespace = %run.namespace.name, to = %run.to, ?max_pause, dry_run = request.dry_run, reason = %request.reason, "switchover requested");
        let span = tracing::info_span!("switchover", namespace = %run.namespace.name, to = %run.to);
        Ok(run.go(request.dry_run).instrument(span))
    }

    fn check(&self, namespace: &Namespace, to: &ClusterName) -> Result<(), Status> {
        let here = self.clusters.current_name();
        if !namespace.is_replicated() {
            return Err(status::failed_precondition(format!(
                "namespace {} has only one cluster; add another cluster to it first",
                namespace.name
            )));
        }
        if !namespace.is_active_in(&here) {
            return Err(status::namespace_not_active(
                namespace.name.as_str(),
                here.as_str(),
                namespace.active_cluster.as_str(),
            ));
        }
        if *to == here {
            return Err(status::failed_precondition(format!(
                "namespace {} is already active in {to}",
                namespace.name
            )));
        }
        if !namespace.lives_in(to) {
            return Err(status::invalid_argument(format!(
                "namespace {} is not replicated to cluster {to}",
                namespace.name
            )));
        }
        if let Some(standby) = namespace
            .confirming_standby()
            .filter(|standby| *standby != to)
        {
            return Err(status::failed_precondition(format!(
                "namespace {} replicates synchronously to {standby}; make {to} its standby first, \
                 with `meridian namespace update {} --durability sync {}`",
                namespace.name,
                shell_option("--namespace", namespace.name.as_str()),
                shell_option("--standby", to.as_str())
            )));
        }
        if let Some(recovery) = self.clusters.current().recovery([namespace]) {
            return Err(status::failed_precondition(recovery.description));
        }
        if namespace.pause.is_on() {
            return Err(status::failed_precondition(format!(
                "namespace {} is already in handover; wait for the running switchover to end",
                namespace.name
            )));
        }
        Ok(())
    }
}

impl Run {
    fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.deps.env.clock.now_nanos())
    }

    async fn report(&self, step: Step, detail: String, result: Option<SwitchoverResult>) {
        tracing::info!(step = step.as_str_name(), detail, "switchover");
        let message = SwitchoverProgress {
            time: Some(time::to_proto(self.now())),
            step: step as i32,
            detail,
            result,
        };
        // Nobody may be listening any more.
        let _ = self.progress.send(message).await;
    }

    async fn go(self, dry_run: bool) -> SwitchoverResult {
        let mut check = Check::new(
            self.deps.shards.clone(),
            self.deps.remotes.clone(),
            &self.namespace,
            self.to.clone(),
            &self.deps.env.random,
        );
        let ended = self.go_on(&mut check, dry_run).await;
        check.end().await;
        let (told, result) = match ended {
            Ok(result) if result.unconfirmed => ("the switchover is unconfirmed".into(), result),
            Ok(result) if result.switched => (format!("{} is active", self.to), result),
            Ok(result) => ("nothing was changed".into(), result),
            Err(Stop::Refused(result)) => (format!("refused: {}", result.reason), *result),
            Err(Stop::Undo(reason, pause)) => {
                let result = SwitchoverResult {
                    pause: Some(time::duration_to_proto(pause)),
                    reason: reason.clone(),
                    ..Default::default()
                };
                (reason, result)
            }
        };
        self.report(Step::Done, told, Some(result.clone())).await;
        result
    }

    async fn go_on(&self, check: &mut Check, dry_run: bool) -> Result<SwitchoverResult, Stop> {
        let forecast = self.forecast(check).await?;
        let failure = peer_serving::failure(&self.deps.remotes, &self.to, &self.namespace);
        if let Some(cause) = failure.await {
            return Err(refused(format!("the target cannot run workflows: {cause}")));
        }
        if dry_run {
            return Ok(SwitchoverResult {
                completeness: forecast.completeness,
                ..Default::default()
            });
        }
        let known = forecast.completeness.is_some();
        if known {
            // What is left for the hold is what changes from now on.
            check
                .catch_up()
                .await
                .map_err(|fault| refused(fault.to_string()))?;
        }
        let done = self.hold_and_flip(known.then_some(check)).await?;
        Ok(SwitchoverResult {
            completeness: forecast.completeness,
            ..done
        })
    }

    async fn hold_and_flip(&self, check: Option<&mut Check>) -> Result<SwitchoverResult, Stop> {
        let turn = self.deps.manager.handover_turn().await;
        let clock = Instant::now();
        let held = self.hold().await?;
        drop(turn);
        let deadline = clock + drain_within(self.max_pause, clock.elapsed());
        self.report(Step::Hold, "writes are paused".into(), None)
            .await;
        let drained = match self.drain(check, deadline).await {
            Ok(drained) => drained,
            Err(reason) => return Err(self.undo(&held, clock, reason).await),
        };
        let waited_for = drained.waited_for();
        let flipped = match self.flip(&held, drained).await {
            Ok(flipped) => flipped,
            Err(reason) => return Err(self.undo(&held, clock, reason).await),
        };
        self.report(
            Step::Flip,
            format!(
                "failover version {}: the active cluster is now {}",
                flipped.failover_version, self.to
            ),
            None,
        )
        .await;
        let announced = announce::announce(&self.deps.remotes, &self.actor, &flipped).await;
        let pause = clock.elapsed();
        self.unfreeze().await;
        let (to, mut reason) = (&self.to, String::new());
        let detail = match &announced {
            Ok(()) => format!("both clusters confirmed the change; calls are forwarded to {to}"),
            Err(error) => {
                reason = announce::unconfirmed(&flipped, to, error.message());
                format!("{to} has not confirmed the change")
            }
        };
        self.report(Step::Announce, detail, None).await;
        Ok(SwitchoverResult {
            unconfirmed: announced.is_err(),
            reason,
            switched: true,
            pause: Some(time::duration_to_proto(pause)),
            drained_tasks: waited_for,
            failover_version: flipped.failover_version.get(),
            ..Default::default()
        })
    }

    /// The row may have been written since the forecast, by late news of the failover before, for one. That matters only if
    /// the namespace has moved, or could not be handed over any more.
    async fn hold(&self) -> Result<Arc<Namespace>, Stop> {
        let manager = &self.deps.manager;
        let mut known = self.namespace.clone();
        loop {
            let wanted = Update::of(
                Transition::BeginHandover(self.max_pause + DEADLINE_SLACK),
                Expected::Version(known.notification_version),
            );
            let refusal = match manager.update(&known.name, wanted).await {
                Ok(held) => return Ok(held),
                Err(refusal) => refusal,
            };
            known = match manager.get_by_id(&known.id).await {
                Ok(now)
                    if now.notification_version != known.notification_version
                        && now.failover_version == known.failover_version
                        && self.deps.check(&now, &self.to).is_ok() =>
                {
                    now
                }
                _ => return Err(refused(refusal.to_string())),
            };
        }
    }

    /// Lifts the barrier on every host. A host that is missed lifts it by itself.
    async fn unfreeze(&self) {
        let lifts = self.deps.shards.shards_by_host().into_iter().map(|shards| {
            let request = UnfreezeNamespaceRequest {
                shard_id: shards[0],
                namespace_id: self.namespace.id.to_string(),
            };
            self.deps.shards.unfreeze_namespace(request)
        });
        for lifted in futures::future::join_all(lifts).await {
            if let Err(status) = lifted {
                tracing::info!(namespace = %self.namespace.name, reason = status.message(), "cannot resume writes on a shard; the shard resumes them automatically");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_promise_leaves_most_of_its_time_to_the_drain() {
        let ms = Duration::from_millis;
        for (promised, hold_took, left) in [
            (200, 3, 160),
            (50, 1, 40),
            (5_000, 3, 4_750),
            // A slow store will be slow again.
            (1_000, 200, 600),
            (200, 150, 0),
        ] {
            assert_eq!(drain_within(ms(promised), ms(hold_took)), ms(left));
        }
    }
}
