//! The actions of a handover. The active cluster runs it, so that it continues without its caller.
//!
//! Acknowledgements do not show that the target has every write, so the runs are compared: before the
//! pause, those that the continuous verification has not covered, and during it, those that have
//! changed since.
//!
//! A synchronous namespace can get a new standby in the same pause. That cluster is compared like the
//! target, so the namespace has a confirmed second copy before and after, and no write in between.

use std::{sync::Arc, time::Duration};

use cluster_audit::Actor;
use futures::future::{try_join, try_join_all};
use namespaces::{
    Namespace,
    rules::{HANDOVER_MAX, NewPair},
};
use progress::Progress;
use proto_failover::meridian::failover::v1::Outcome;
use proto_ids::{
    ClusterName,
    mutant::{self, Mutant},
};
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    SwitchoverRequest, SwitchoverResult, switchover_progress::Step,
};
use receiver::Receiver;
use replication_failover_rules::{self as rules, Active, HandoverAction, Mode, Pause};
use replication_verify::completeness::{Check, is_complete};
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Status;

use super::{
    admission, announce, delivery,
    executor::{self, Actions},
    row::{Change, NamespaceRow},
};
use crate::{error::FailoverError, local::LocalCluster, operation::conclusion::Conclusion};

mod barrier;
mod drain;
mod forecast;
pub(crate) mod progress;
mod receiver;

/// The longest write pause that can be requested.
pub(crate) const PAUSE_MAX: Duration = HANDOVER_MAX.saturating_sub(DEADLINE_SLACK);
const PAUSE_DEFAULT: Duration = Duration::from_secs(5);
/// The part of the pause that is reserved for the activation, unless the store is slow.
const ACTIVATION_RESERVE_MAX: Duration = Duration::from_millis(250);
/// How much longer the stored handover lasts than the requested pause, so that the activation fits.
const DEADLINE_SLACK: Duration = Duration::from_secs(1);
const RESUME_BACKOFF: Duration = Duration::from_millis(20);

/// One admitted handover.
pub(crate) struct Handover {
    cluster: LocalCluster,
    actor: Actor,
    progress: Progress,
    namespace: Arc<Namespace>,
    target: Receiver,
    new_standby: Option<Receiver>,
    mode: Mode,
    max_pause: Duration,
    pause: Option<WritePause>,
}

struct WritePause {
    began: Instant,
    drain_deadline: Instant,
    /// When the target confirmed that it is active, or failed to.
    ended: Option<Instant>,
}

impl Handover {
    /// Fails if the request is invalid, or if this cluster may not hand the namespace over.
    pub async fn admit(
        cluster: &LocalCluster,
        request: &SwitchoverRequest,
        actor: Actor,
        progress: Progress,
    ) -> Result<Self, Status> {
        let namespace = cluster
            .manager
            .get(&request.namespace.as_str().into())
            .await;
        let namespace = namespace.map_err(FailoverError::from)?;
        let to = ClusterName::new(&request.to_cluster);
        let new_standby = proto_replication::stated(&request.new_standby).map(ClusterName::new);
        admission::check(&cluster.clusters, &namespace, &to, new_standby.as_ref())?;
        if new_standby.is_some() && request.accept_unknown {
            let problem = "a new standby needs a comparison, so accept_unknown cannot apply";
            return Err(FailoverError::Invalid(problem.to_owned()).into());
        }
        let max_pause = match time::duration_from_proto(request.max_pause.as_ref()) {
            Duration::ZERO => PAUSE_DEFAULT,
            requested => requested,
        };
        if PAUSE_MAX < max_pause {
            let problem = format!("max_pause is {max_pause:?}; the limit is {PAUSE_MAX:?}");
            return Err(FailoverError::Invalid(problem).into());
        }
        tracing::info!(namespace = %namespace.name, %to, ?max_pause, dry_run = request.dry_run,
            reason = %request.reason, "switchover requested");
        let receiver = |to: ClusterName| Receiver {
            check: Check::new(
                cluster.shards.clone(),
                cluster.remotes.clone(),
                &namespace,
                to.clone(),
                &cluster.env.random,
            ),
            cluster: cluster.clone(),
            progress: progress.clone(),
            namespace: namespace.clone(),
            to,
            max_pause,
            accept_unknown: request.accept_unknown,
            completeness: None,
            database_id: String::new(),
            drained_runs: 0,
        };
        Ok(Self {
            target: receiver(to),
            new_standby: new_standby.map(receiver),
            cluster: cluster.clone(),
            actor,
            progress,
            namespace,
            mode: if request.dry_run {
                Mode::DryRun
            } else {
                Mode::Apply
            },
            max_pause,
            pause: None,
        })
    }

    /// Runs to the end, even if nothing receives the progress.
    pub async fn run(mut self) -> Conclusion {
        let to = self.target.to.clone();
        let mut row = NamespaceRow::new(&self.cluster, self.namespace.clone(), to.clone())
            .with_new_standby(self.new_standby.as_ref().map(|it| it.to.clone()));
        let mut conclusion = executor::run(rules::Handover(self.mode), &mut self, &mut row).await;
        let pause = self
            .pause
            .as_ref()
            .map_or(Duration::ZERO, WritePause::length);
        let mut measured = SwitchoverResult::default();
        let target = &mut self.target;
        match conclusion.outcome {
            Outcome::Done | Outcome::Open => {
                measured.pause = Some(time::duration_to_proto(pause));
                measured.completeness = target.completeness.take();
                measured.drained_tasks = i64::try_from(target.drained_runs).unwrap_or(i64::MAX);
                measured.failover_version = row.current().failover_version.get();
            }
            Outcome::RolledBack => {
                measured.pause = Some(time::duration_to_proto(pause));
                self.report_rollback(&row, pause, &mut conclusion).await;
            }
            Outcome::Ready => measured.completeness = target.completeness.take(),
            // A refusal has the comparison only if that is its cause.
            _ => measured.completeness = target.completeness.take_if(|found| !is_complete(found)),
        }
        for receiver in self.receivers() {
            receiver.check.end().await;
        }
        self.progress.finish(&to, &conclusion, measured).await;
        conclusion
    }

    async fn report_rollback(
        &self,
        row: &NamespaceRow,
        pause: Duration,
        conclusion: &mut Conclusion,
    ) {
        let view = row.view();
        let detail = if view.active != Active::Unchanged {
            let detail = format!(
                "another failover has made {} active",
                row.current().active_cluster
            );
            conclusion.detail = format!("{}; {detail}", conclusion.detail);
            detail
        } else if view.pause == Pause::Own {
            "writes stay paused until the worker service can end the handover".to_owned()
        } else {
            format!(
                "writes resumed in the original cluster after {} ms",
                pause.as_millis()
            )
        };
        self.progress.report(Step::Rollback, detail).await;
    }

    /// The target is last, so that its checks are as close to the pause as possible.
    fn receivers(&mut self) -> Vec<&mut Receiver> {
        self.new_standby
            .iter_mut()
            .chain([&mut self.target])
            .collect()
    }

    fn write_pause(&mut self) -> &mut WritePause {
        self.pause.as_mut().expect("the rules pause writes first")
    }

    /// How long the stored handover and the shards' barrier last.
    fn lifetime(&self) -> Duration {
        self.max_pause + DEADLINE_SLACK
    }

    async fn forecast(&mut self, row: &NamespaceRow) -> Result<(), Conclusion> {
        for receiver in self.receivers() {
            receiver.forecast().await?;
            let Receiver { cluster, to, .. } = receiver;
            announce::require_same_version(&cluster.remotes, to, row.current()).await?;
            super::unconfirmed::await_discarded(cluster, row.current(), to).await?;
        }
        Ok(())
    }

    async fn dismiss_standby(&mut self, paused: &Namespace) -> Result<(), Conclusion> {
        let former = paused.confirming_standby();
        let former = former.filter(|_| !mutant::is(Mutant::StandbyNotDismissed));
        let Some(former) = former.filter(|_| self.new_standby.is_some()) else {
            return Ok(());
        };
        let until = self.write_pause().drain_deadline;
        let dismissed = delivery::dismiss(&self.cluster.remotes, former, paused);
        timeout_at(until, dismissed).await.map_err(|_| {
            Conclusion::refused(format!(
                "{former} did not confirm within {:?} that it is no longer the synchronous standby",
                self.max_pause
            ))
        })
    }

    async fn drain(&mut self, paused: &Namespace) -> Result<(), Conclusion> {
        let until = self.write_pause().drain_deadline;
        let (cluster, to) = (self.cluster.clone(), self.target.to.clone());
        let limits = async {
            let sent = timeout_at(until, delivery::send_limits(&cluster.remotes, &to, paused));
            sent.await.map_err(|_| {
                Conclusion::refused(format!(
                    "{to} did not confirm the concurrency limits during the write pause"
                ))
            })
        };
        let drains = self.receivers().into_iter().map(|it| it.drain(until));
        let (evidence, ()) = try_join(try_join_all(Vec::from_iter(drains)), limits).await?;
        self.progress.report(Step::Drain, evidence.join("; ")).await;
        Ok(())
    }

    async fn activate(&self, row: &mut NamespaceRow) -> Result<(), Conclusion> {
        let pair = self.new_standby.as_ref().map(|standby| NewPair {
            active: self.target.to.clone(),
            standby: standby.to.clone(),
            databases: [&self.target, standby].map(|it| it.database_id.clone()),
        });
        let change = pair
            .as_ref()
            .map_or(Change::HandOver, Change::HandOverToPair);
        row.write(change).await.map_err(|error| Conclusion {
            detail: format!("cannot change the active cluster: {error}"),
            ..error.into()
        })
    }

    async fn pause_writes(&mut self, row: &mut NamespaceRow) -> Result<(), Conclusion> {
        let turn = self.cluster.manager.handover_turn().await;
        let began = Instant::now();
        let written = row.write(Change::Pause(self.lifetime())).await;
        drop(turn);
        self.pause = Some(WritePause {
            began,
            drain_deadline: began + drain_within(self.max_pause, began.elapsed()),
            ended: None,
        });
        written?;
        self.progress
            .report(Step::Hold, "writes are paused".into())
            .await;
        Ok(())
    }

    async fn resume_writes(&mut self, row: &mut NamespaceRow) -> Result<(), Conclusion> {
        let expires = self.write_pause().began + self.lifetime();
        while let Err(error) = row.write(Change::Resume).await {
            if expires <= Instant::now() {
                tracing::warn!(namespace = %self.namespace.name, %error, "cannot clear the handover state while \
                    rolling back the switchover; it expires at its deadline");
                return Err(Conclusion::refused(format!(
                    "writes stay paused until the worker service can end the handover ({error})"
                )));
            }
            sleep(RESUME_BACKOFF).await;
        }
        Ok(())
    }

    async fn announce(&mut self, changed: &Namespace) -> Result<(), Conclusion> {
        let to = &changed.active_cluster;
        let version = changed.failover_version;
        let detail = format!("failover version {version}: the active cluster is now {to}");
        self.progress.report(Step::Flip, detail).await;
        let remotes = &self.cluster.remotes;
        let announcement = async {
            match &self.new_standby {
                Some(standby) => announce::announce_pair(remotes, changed, &standby.to).await,
                None => announce::announce(remotes, &self.actor, changed).await,
            }
        };
        let announced = tokio::select! {
            biased;
            result = announcement => {
                result.map_err(|error| announce::unconfirmed(changed, to, error.message()))
            }
            replaced = announce::until_replaced(&self.cluster.manager, changed) => Err(replaced),
        };
        self.write_pause().ended = Some(Instant::now());
        let detail = match &announced {
            Ok(()) => format!("both clusters confirmed the change; calls are forwarded to {to}"),
            Err(_) => format!("{to} has not confirmed the change"),
        };
        self.progress.report(Step::Announce, detail).await;
        announced
    }
}

impl Actions<HandoverAction> for Handover {
    async fn perform(
        &mut self,
        action: HandoverAction,
        row: &mut NamespaceRow,
    ) -> Result<(), Conclusion> {
        match action {
            HandoverAction::Forecast => self.forecast(row).await,
            HandoverAction::CatchUp => {
                let all = Vec::from_iter(self.receivers().into_iter().map(Receiver::catch_up));
                try_join_all(all).await.map(drop)
            }
            HandoverAction::PauseWrites => self.pause_writes(row).await,
            HandoverAction::Freeze => {
                let (hold, until) = (self.lifetime(), self.write_pause().drain_deadline);
                barrier::freeze(&self.cluster, &self.namespace, hold, until).await
            }
            HandoverAction::DismissStandby => self.dismiss_standby(row.current()).await,
            HandoverAction::Drain => self.drain(row.current()).await,
            HandoverAction::Activate => self.activate(row).await,
            HandoverAction::ResumeWrites => self.resume_writes(row).await,
            HandoverAction::Announce => self.announce(row.current()).await,
            HandoverAction::Unfreeze => {
                barrier::unfreeze(&self.cluster, &self.namespace).await;
                Ok(())
            }
        }
    }
}

impl WritePause {
    fn length(&self) -> Duration {
        self.ended.unwrap_or_else(Instant::now) - self.began
    }
}

/// How long after the start of the pause the target may take to catch up. The rest is reserved for
/// the activation, whose write takes about as long as that of the pause did.
fn drain_within(max_pause: Duration, write_took: Duration) -> Duration {
    let reserve = (max_pause / 5)
        .min(ACTIVATION_RESERVE_MAX)
        .max(write_took * 2);
    max_pause.saturating_sub(reserve)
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
