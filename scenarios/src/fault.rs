//! Carries out the steps of a drill on its world: the operator's commands as the operator types them,
//! and everything that goes wrong.

use std::time::Duration;

use anyhow::Context;
use cluster_runtime::Random;

mod overload;
mod store;

use switchover::Planned;

use crate::{
    definition::{Action, Ends, Span, Way},
    oracle::Oracle,
    timeline::{Kind, Timeline},
    workload::Side,
    world::{self, Mode, World, pause},
};

mod armed;
mod backup;
mod batch;
mod buffered;
mod changes;
mod command;
mod damage;
mod expect;
mod giant;
mod lists;
mod moving;
mod poison;
mod replay;
mod secrets;
mod streams;
mod switchover;
mod third;
pub(crate) mod troubles;

/// The result of a step that worked as a step; whether it is what the drill expects is in it.
pub(crate) enum Done {
    /// Nothing to judge.
    Plainly,
    /// An expectation that held or did not, with what was seen.
    Expected(bool, String),
}

/// The means by which steps act.
pub(crate) struct Hands<'a> {
    pub(crate) world: &'a mut World,
    pub(crate) sides: &'a [Side],
    pub(crate) oracle: &'a Oracle,
    pub(crate) timeline: &'a Timeline,
    /// What a seed lets go wrong, and the step that is being done.
    pub(crate) troubles: &'a [troubles::Trouble],
    pub(crate) step: usize,
    /// What a drill leaves to chance.
    pub(crate) chance: &'a Random,
}

impl Hands<'_> {
    /// Does one step.
    pub(crate) async fn act(&mut self, action: &Action) -> anyhow::Result<Done> {
        match action {
            Action::Run {
                length,
                meanwhile,
                calm,
            } => {
                let operators = self.operators(meanwhile, length.get())?;
                let (passed, typed) = tokio::join!(self.pass(length.get()), operators);
                passed.and(typed)?;
                if *calm {
                    self.until_replicated().await?;
                }
            }
            Action::Switchover {
                to,
                max_pause,
                ask,
                ends,
                meanwhile,
                at,
            } => {
                let planned = Planned {
                    to,
                    ask: ask.as_deref().unwrap_or(to),
                    max_pause: *max_pause,
                    ends: *ends,
                    meanwhile: at.zip(meanwhile.as_deref()),
                };
                return self.switchover(planned).await;
            }
            Action::InterruptSwitchover {
                to,
                max_pause,
                kill,
                at,
            } => return self.interrupt_switchover(to, *max_pause, kill, *at).await,
            Action::Move(step) => return self.move_namespace(step).await,
            Action::Command {
                cluster,
                line,
                ends,
                says,
                within,
            } => return self.operate(cluster, line, *ends, says, *within).await,
            Action::OneOf { actions } => {
                let nth = self.chance.number() as usize % actions.len().max(1);
                let chosen = actions.get(nth).context("`actions` must not be empty")?;
                let what = chosen.describe();
                self.timeline.mark(Kind::Note, None, what);
                return Box::pin(self.act(chosen)).await;
            }
            Action::BufferedSignals(step) => {
                return self
                    .buffered_signals(
                        (&step.to, &step.kill),
                        step.max_pause,
                        step.workflows,
                        step.signals,
                    )
                    .await;
            }
            Action::StartBatch {
                cluster,
                workflows,
                per_second,
            } => self.start_batch(cluster, *workflows, *per_second).await?,
            Action::ExpectBatch { cluster, within } => {
                return self.expect_batch(cluster, within.get()).await;
            }
            Action::Wipe { cluster } => self.wipe(cluster).await?,
            Action::AddAttribute { cluster, name } => self.add_attribute(cluster, name).await?,
            Action::ExpectAttribute { name, within } => {
                return Ok(self.expect_attribute(name, within.get()).await);
            }
            Action::DamageRows {
                cluster,
                rows,
                damage,
                within,
            } => return self.damage_rows(cluster, rows, damage, within.get()).await,
            Action::LoseLists { cluster } => self.lose_lists(cluster).await?,
            Action::CrashInReplay { cluster, from } => {
                return self.crash_in_replay(cluster, from).await;
            }
            Action::ExpectLogged { text, times } => {
                let found = self.world.logged(text).len();
                let holds = times.map_or(0 < found, |times| found == times);
                return Ok(Done::Expected(holds, format!("{found} times")));
            }
            Action::KillIfArmed { within } => {
                return self
                    .kill_if_armed(within.map_or(Duration::ZERO, Span::get))
                    .await;
            }
            Action::Poison { from, to, crowd } => self.poison(from, to, *crowd).await?,
            Action::ExpectSetAside { from, to } => return self.expect_set_aside(from, to).await,
            Action::Mend { from, to } => return self.mend(from, to).await,
            Action::ExpectActive { cluster, within } => {
                return Ok(self.expect_active(cluster.as_deref(), within.get()).await);
            }
            Action::Failover { to, by, ends } => return self.failover(to, *by, *ends).await,
            Action::PauseReplication { at_most } => {
                pause::set_end(self.sides, self.world.machine.wall() + at_most.get()).await?;
            }
            Action::ResumeReplication {} => {
                pause::set_end(self.sides, self.world.machine.wall()).await?;
            }
            Action::ExpectThird { to, third, within } => {
                return self.expect_third(to, third, within.get()).await;
            }
            Action::Kill {
                cluster,
                service,
                count,
            } => {
                let world = self.world.cluster_mut(cluster)?;
                let killed = world.kill(service.as_deref(), *count).await;
                world.is_struck = true;
                // After an injected crash, no process can start while the drill makes its store fail.
                anyhow::ensure!(
                    !killed.is_empty() || world.is_hurt,
                    "no running process of {cluster} to kill"
                );
                self.timeline.mark(
                    Kind::Note,
                    Some(cluster),
                    format!("killed: {}", killed.join(", ")),
                );
            }
            Action::Start { cluster } => {
                let world = self.world.cluster_mut(cluster)?;
                world.start()?;
                world.is_struck = false;
                world.wait_ready().await?;
            }
            Action::Freeze { cluster, service } => {
                self.pause(cluster, service.as_deref(), true).await?;
            }
            Action::Thaw { cluster } => self.pause(cluster, None, false).await?,
            Action::Restart { cluster } => self.world.cluster_mut(cluster)?.restart().await?,
            Action::Partition {
                from,
                to,
                both_ways,
            } => {
                self.world.cut(from.as_deref(), to.as_deref(), *both_ways);
            }
            Action::Delay {
                by,
                jitter,
                lost_per_mille,
                torn_per_mille,
            } => self.world.links(Mode::Delay {
                by: by.get(),
                jitter: jitter.map_or(Duration::ZERO, Span::get),
                lost_per_mille: *lost_per_mille,
                torn_per_mille: *torn_per_mille,
            }),
            Action::Heal {} => self.world.links(Mode::Pass),
            Action::Witness { fault, cluster } => {
                let witness = self.world.witness.as_mut();
                let witness = witness.context("this step requires world.witness")?;
                witness.hurt(*fault, cluster.as_deref()).await?;
            }
            Action::Reconnect {
                times,
                every,
                received_per_applied_max,
            } => {
                let every = every.map_or(Duration::ZERO, Span::get);
                return self
                    .reconnect(*times, every, *received_per_applied_max)
                    .await;
            }
            Action::SetClock {
                cluster,
                ahead,
                behind,
            } => self.set_clock(cluster, *ahead, *behind)?,
            Action::HurtStore {
                cluster,
                fails,
                slow,
                calls,
            } => self.hurt_store(cluster, *fails, *slow, calls)?,
            Action::FillStore { cluster } => self.fill_store(cluster)?,
            Action::CutStore { cluster, service } => self.cut_store(cluster, service)?,
            Action::MendStore { cluster } => self.mend_store(cluster).await?,
            Action::LoseConnections {} => self.lose_connections(),
            Action::Settings { to } => {
                let mut clusters = self.world.clusters.iter();
                clusters.try_for_each(|cluster| cluster.replace_settings(to))?;
            }
            Action::Backup { cluster, within } => self.back_up(cluster, *within).await?,
            Action::RunCopy { cluster } => return Box::pin(self.run_copy(cluster)).await,
            Action::LoseBackupObjects { share } => return self.lose_backup_objects(*share).await,
            Action::Restore { cluster } => self.restore(cluster).await?,
            Action::RestoreUntold { cluster } => self.restore_untold(cluster).await?,
            Action::ReplaceDatabase { cluster, with } => {
                self.replace_database(cluster, *with).await?
            }
            Action::DeclareRestored { cluster } => self.declare_restored(cluster).await?,
            Action::Rename { cluster, to } => return self.rename(cluster, to).await,
            Action::GrowGiant { cluster, tasks } => return self.grow_giant(cluster, *tasks).await,
            Action::WatchGiant {
                cluster,
                has,
                within,
            } => return self.watch_giant(cluster, *has, within.get()).await,
            Action::EndGiant { cluster } => self.end_giant(cluster).await?,
            Action::ExpectStreams { from, to, within } => {
                return self.expect_streams((from, to), within.get()).await;
            }
            Action::UpdateNamespace {
                cluster,
                clusters,
                promote,
                retention,
            } => {
                let connections = self.world.cluster(cluster)?.connections();
                let changed = world::update_namespace(&connections, clusters, *promote, *retention);
                changed.await.context("cannot update the namespace")?;
            }
            Action::RotateCertificates { cluster, with } => self.rotate(cluster, *with).await?,
            Action::RotateTokens {} => return self.rotate_tokens().await,
            Action::ChangeGossipKey { cluster } => {
                self.world.cluster(cluster)?.change_gossip_key().await?;
            }
            Action::ExpectRefused {
                cluster,
                certificate,
            } => return self.expect_refused(cluster, *certificate).await,
            Action::Overload(step) => {
                let plan = overload::Plan {
                    times: step.times,
                    activities: step.activities,
                    measure: step.measure.get(),
                    length: step.length.get(),
                    goodput_min_percent: step.goodput_min_percent,
                    memory_max_mb: step.memory_max_mb,
                };
                let side = self.side(&step.cluster)?;
                let world = self.world.cluster(&step.cluster)?;
                let clock = self.timeline.clock();
                return Ok(overload::run(side, world, self.oracle, clock, &plan).await);
            }
            Action::StartTimers {
                cluster,
                count,
                shortest,
                longest,
            } => {
                let lengths = store::spread(*count, shortest.get(), longest.get());
                return store::start_timers(self.side(cluster)?, self.oracle, lengths).await;
            }
            Action::StopStore {} => self.world.stop_store(true).await?,
            Action::StartStore {} => self.world.stop_store(false).await?,
            Action::WaitConverged { within } => return Ok(self.wait_converged(within.get()).await),
            Action::ExpectReplication {
                from,
                to,
                flow,
                within,
            } => return self.expect_replication(from, to, *flow, within.get()).await,
        }
        Ok(Done::Plainly)
    }

    async fn wipe(&mut self, cluster: &str) -> anyhow::Result<()> {
        let world = self.world.cluster_mut(cluster)?;
        world.kill(None, None).await;
        world.delete_data()?;
        world.start()?;
        world.wait_ready().await?;
        self.world.connect_again().await
    }

    async fn pause(
        &mut self,
        cluster: &str,
        service: Option<&str>,
        is_paused: bool,
    ) -> anyhow::Result<()> {
        let is_simulated = self.world.machine.simulation().is_some();
        let cluster = self.world.cluster_mut(cluster)?;
        cluster.is_struck = is_paused;
        cluster.pause(service, is_paused).await;
        // The supervisor was frozen too, and now starts the processes that had ended before.
        if is_simulated && !is_paused && service.is_none() {
            cluster.start()?;
        }
        Ok(())
    }

    fn side(&self, name: &str) -> anyhow::Result<&Side> {
        let found = self.sides.iter().find(|s| s.cluster == name);
        found.with_context(|| format!("there is no cluster {name:?}"))
    }

    async fn failover(&self, to: &str, by: Way, ends: Ends) -> anyhow::Result<Done> {
        match by {
            Way::Command => {
                let words = ["namespace", "failover", "--to", to];
                let said = self.run_on_namespace(to, &words).await?;
                Ok(Done::Expected(ends.is(said.code), said.text))
            }
            Way::Api => {
                let outcome = world::fail_over(self.side(to)?).await;
                let said = match &outcome {
                    Ok(()) => "UpdateNamespace was accepted".to_owned(),
                    Err(status) => {
                        format!("UpdateNamespace: {:?}: {}", status.code(), status.message())
                    }
                };
                let code = u8::from(outcome.is_err());
                Ok(Done::Expected(ends.is(code), said))
            }
        }
    }
}
