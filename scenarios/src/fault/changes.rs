//! Clocks, stores and their backups.

use std::time::Duration;

use scenarios_sim::{StoreCall, StoreFaults};

use super::{Done, Hands};
use crate::{
    definition::{Replacement, Span, StoreCalls},
    world::only_simulated,
};

fn call_of(calls: StoreCalls) -> StoreCall {
    match calls {
        StoreCalls::Read => StoreCall::Read,
        StoreCalls::Commit => StoreCall::Commit,
        StoreCalls::Acquire => StoreCall::Acquire,
        StoreCalls::TaskQueue => StoreCall::TaskQueue,
        StoreCalls::Visibility => StoreCall::Visibility,
        StoreCalls::Other => StoreCall::Other,
    }
}

impl Hands<'_> {
    /// Sets the wall clocks of all processes of a cluster.
    pub(super) fn set_clock(
        &mut self,
        cluster: &str,
        ahead: Option<Span>,
        behind: Option<Span>,
    ) -> anyhow::Result<()> {
        let nanos = |span: Option<Span>| {
            let span = span.map_or(Duration::ZERO, Span::get);
            i64::try_from(span.as_nanos()).unwrap_or(i64::MAX)
        };
        let by = nanos(ahead) - nanos(behind);
        for process in &self.world.cluster(cluster)?.processes {
            let server = process.simulated();
            let server = server.ok_or_else(|| only_simulated("clock skew"))?;
            server.clock().set_ahead(by);
        }
        Ok(())
    }

    /// Lets calls of a cluster's store fail, half of them after they were done, or take longer.
    pub(super) fn hurt_store(
        &mut self,
        cluster: &str,
        fails: f64,
        slow: Option<Span>,
        calls: &[StoreCalls],
    ) -> anyhow::Result<()> {
        let world = self.world.cluster_mut(cluster)?;
        world.is_hurt = fails > 0.0 || slow.is_some();
        let disk = world.disk();
        let disk = disk.ok_or_else(|| only_simulated("injecting store failures"))?;
        let faults = StoreFaults {
            refused: fails / 2.0,
            lost_after: fails / 4.0,
            lost_before: fails / 4.0,
            stalled: f64::from(u8::from(slow.is_some())),
            stall: slow.map_or(Duration::ZERO, Span::get),
        };
        let meant: Vec<StoreCall> = calls.iter().map(|calls| call_of(*calls)).collect();
        for call in StoreCall::ALL {
            if meant.is_empty() || meant.contains(&call) {
                disk.set_faults(call, faults);
            }
        }
        Ok(())
    }

    pub(super) fn fill_store(&mut self, cluster: &str) -> anyhow::Result<()> {
        let disk = self.world.cluster(cluster)?.disk();
        disk.ok_or_else(|| only_simulated("filling a store"))?
            .rows()
            .set_full(true);
        Ok(())
    }

    pub(super) fn cut_store(&mut self, cluster: &str, service: &str) -> anyhow::Result<()> {
        let world = self.world.cluster_mut(cluster)?;
        world.is_hurt = true;
        let Some(process) = world
            .processes
            .iter()
            .rfind(|process| process.serves(service))
        else {
            anyhow::bail!("no process of {cluster} runs the service {service:?}");
        };
        process
            .simulated()
            .ok_or_else(|| only_simulated("cutting off a store"))?
            .cut_store();
        Ok(())
    }

    pub(super) async fn mend_store(&mut self, cluster: &str) -> anyhow::Result<()> {
        if let Some(disk) = self.world.cluster(cluster)?.disk() {
            disk.rows().set_full(false);
            disk.reconnect();
        }
        self.hurt_store(cluster, 0.0, None, &[])?;
        // A supervisor keeps starting the processes that could not start while the store failed.
        let cluster = self.world.cluster_mut(cluster)?;
        if cluster.is_struck {
            return Ok(());
        }
        // A start that began during the outage can still fail, and no step of load may follow.
        cluster.wait_started().await?;
        cluster.start()
    }

    pub(super) fn lose_connections(&self) {
        for link in self
            .world
            .all_links()
            .filter_map(|link| link.simulated_if_whole())
        {
            link.lose_connections();
        }
    }

    /// Returns at a moment at which the loss of one simulated disk would lose no write.
    pub(super) async fn until_replicated(&self) -> anyhow::Result<()> {
        let disks: Vec<_> = self
            .world
            .clusters
            .iter()
            .filter_map(|c| c.disk())
            .collect();
        let until = tokio::time::Instant::now() + Duration::from_secs(60);
        while !scenarios_sim::is_replicated(&disks)? {
            anyhow::ensure!(
                tokio::time::Instant::now() < until,
                "replication did not catch up within a minute"
            );
            // Not a divisor of the workload's periods, which would hit a write every time.
            tokio::time::sleep(Duration::from_millis(37)).await;
        }
        Ok(())
    }

    /// Backs up a cluster now, and again at a random moment `within` that time.
    pub(super) async fn back_up(
        &mut self,
        cluster: &str,
        within: Option<Span>,
    ) -> anyhow::Result<()> {
        let world = self.world.cluster_mut(cluster)?;
        if let Some(within) = within {
            let disk = world.disk().cloned();
            let disk = disk.ok_or_else(|| only_simulated("a backup at a random moment"))?;
            let delay = within.get().mul_f64(self.chance.part());
            tokio::spawn(async move {
                tokio::time::sleep(delay).await;
                disk.back_up();
            });
        }
        world.back_up().await
    }

    /// Ends a cluster and starts it with what it had stored when it was backed up.
    pub(super) async fn restore(&mut self, cluster: &str) -> anyhow::Result<()> {
        let world = self.world.cluster_mut(cluster)?;
        world.kill(None, None).await;
        world.restore()?;
        // Files of SQLite tell by themselves.
        if world.disk().is_some() {
            world.declare_restored().await?;
        }
        world.start()?;
        world.wait_ready().await
    }

    /// The same with a store that looks like any other.
    pub(super) async fn restore_untold(&mut self, cluster: &str) -> anyhow::Result<()> {
        let world = self.world.cluster_mut(cluster)?;
        if world.disk().is_none() {
            return Err(only_simulated(
                "restoring a stale database without marking it",
            ));
        }
        world.kill(None, None).await;
        world.restore()?;
        world.start()?;
        world.wait_ready().await
    }

    /// Fails the database over under the running processes.
    pub(super) async fn replace_database(
        &mut self,
        cluster: &str,
        with: Replacement,
    ) -> anyhow::Result<()> {
        let disk = self.world.cluster(cluster)?.disk().cloned();
        let disk = disk.ok_or_else(|| only_simulated("replacing a running database"))?;
        let refused = StoreFaults {
            refused: 1.0,
            ..StoreFaults::default()
        };
        disk.set_faults(StoreCall::Commit, refused);
        tokio::time::sleep(Duration::from_secs(1)).await;
        if with != Replacement::SynchronousReplica {
            anyhow::ensure!(disk.roll_back(), "no earlier step has backed up {cluster}");
        }
        if with != Replacement::Snapshot {
            disk.rows().start_timeline();
        }
        disk.set_faults(StoreCall::Commit, StoreFaults::default());
        Ok(())
    }

    /// Ends a cluster, says that its store was put back, and starts it.
    pub(super) async fn declare_restored(&mut self, cluster: &str) -> anyhow::Result<()> {
        let world = self.world.cluster_mut(cluster)?;
        world.kill(None, None).await;
        world.declare_restored().await?;
        world.start()?;
        world.wait_ready().await
    }

    /// Starts a cluster under another name, which it has to refuse, and then under its own.
    pub(super) async fn rename(&mut self, cluster: &str, to: &str) -> anyhow::Result<Done> {
        let world = self.world.cluster_mut(cluster)?;
        world.kill(None, None).await;
        world.configure_name(cluster, to)?;
        world.start()?;
        let renamed = world.wait_ready().await;
        world.kill(None, None).await;
        world.configure_name(to, cluster)?;
        world.start()?;
        world.wait_ready().await?;
        Ok(match renamed.map_err(|error| format!("{error:#}")) {
            Ok(()) => Done::Expected(false, format!("{cluster} unexpectedly started as {to}")),
            Err(said) => {
                let names_owner = said.contains(&format!("belongs to cluster `{cluster}`"));
                Done::Expected(names_owner, said)
            }
        })
    }
}
