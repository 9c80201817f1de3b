//! The end of a drill: open workflows get what they wait for, and all sides are read until they hold the same.

use std::time::Duration;

use anyhow::Context;
use scenarios_load::client::Whose;

use super::{Course, WIND_DOWN, measure, millis};
use crate::{
    check::{self, Case, Judgement, is_open, within},
    fault::troubles::Trouble,
    oracle::Op,
    reading::{self, Convergence},
    workload::{FINISH, Side},
    world,
};

/// How long open workflows may take before they are given what they may lack.
const SETTLE: Duration = Duration::from_secs(15);

/// How often more workflows may come of those that have ended.
const GENERATIONS_MAX: usize = 10;

impl Course<'_> {
    /// Gives open workflows what they wait for, waits until all have ended and both sides are equal.
    pub(super) async fn settle(&mut self) -> anyhow::Result<Case> {
        self.progress.say("waiting for the clusters to converge");
        let (final_version, active) = self.active_side().await?;
        let mut read = reading::converge(&self.sides, &self.oracle.calls(), self.drill).await;
        let first_took = read.took;
        // Finishing the open workflows can remove the difference.
        let evidence = read.evidence();
        if self.drill.workload.all_rpcs {
            self.check_parked_workflows(&read.clusters, &active).await;
        }
        // A run that has ended may have led to others, which have to end, too.
        for _ in 0..GENERATIONS_MAX {
            let (open, stuck) = self.finish_open(&read, &active).await;
            if open == 0 {
                break;
            }
            read = reading::converge(&self.sides, &self.oracle.calls(), self.drill).await;
            if stuck > 0 {
                break;
            }
        }
        let in_time = within(
            "the clusters converge in time",
            first_took
                .and(read.took)
                .map(|_| millis(first_took.unwrap_or_default())),
            Some(self.drill.limits.converge),
        );
        self.judgements.extend(in_time.map(|judgement| Judgement {
            evidence,
            ..judgement
        }));
        if read.took.is_none() {
            self.progress
                .say(&format!("{} runs still differ", read.unequal.len()));
        }
        self.faults.converge_ms = first_took.map(millis);
        let mut case = Case {
            begun_unix_ms: self.timeline.clock().begun_unix_ms(),
            calls: self.oracle.calls(),
            clusters: read.clusters,
            active,
            loss: self.drill.limits.loss,
            may_vanish: self.drill.outlives_retention(),
            clocks_differ_ms: self.troubles.iter().map(Trouble::clock_error_ms).sum(),
            losing: Vec::new(),
            unread: Vec::new(),
            met_again_ms: self.faults.met_again_ms(&self.timeline.entries()),
            final_version,
            final_version_seen_ms: measure::version_seen_ms(
                &self.timeline.entries(),
                final_version,
            ),
            lost_disk: self.faults.lost_disk,
        };
        self.read_losing_branches(&mut case).await;
        for side in &self.sides {
            let read = case.clusters.iter_mut();
            for read in read.filter(|read| read.cluster == side.cluster) {
                reading::pending(side, read).await;
            }
        }
        Ok(case)
    }

    /// Reads, on every side, the losing branches of runs that lack an acknowledged write.
    async fn read_losing_branches(&self, case: &mut Case) {
        let Some(surviving) = case.surviving() else {
            return;
        };
        let runs = check::runs_of_lost(&case.calls, surviving, &case.clusters);
        for side in &self.sides {
            let (read, unread) = reading::losing_branches(side, &runs).await;
            case.losing.extend(read);
            case.unread.extend(unread);
        }
    }

    /// The active cluster by the newest record any cluster has. From here on only those count in which the namespace
    /// lives by its word. Returns the failover version and the cluster.
    async fn active_side(&mut self) -> anyhow::Result<(i64, String)> {
        let mut newest = None;
        for side in &self.sides {
            let described = match world::describe(&side.client).await {
                Err(status) if status.code() == tonic::Code::NotFound => continue,
                described => described,
            };
            let described = described
                .with_context(|| format!("cannot read the active cluster from {}", side.cluster))?;
            let named = described
                .replication_config
                .unwrap_or_default()
                .active_cluster_name;
            // A namespace of one cluster may name nobody.
            let named = match named.is_empty() {
                true => side.cluster.clone(),
                false => named,
            };
            newest = newest.max(Some((described.failover_version, named)));
        }
        let (version, active) = newest.context("the drill has no namespace")?;
        let side = self.sides.iter().find(|side| side.cluster == active);
        let side = side.with_context(|| format!("there is no cluster {active:?}"))?;
        let described = world::describe(&side.client).await?;
        let homes = described.replication_config.unwrap_or_default().clusters;
        self.sides.retain(|side| {
            side.cluster == active || homes.iter().any(|home| home.cluster_name == side.cluster)
        });
        Ok((version, active))
    }

    /// Signals what is still open: an order may have lost its signal with the side that took it, which
    /// is accounted for elsewhere and must not look like a stuck workflow. How many there were, and how many did not end.
    async fn finish_open(&self, read: &Convergence, active: &str) -> (usize, usize) {
        let Some(side) = self.sides.iter().find(|s| s.cluster == active) else {
            return (0, 0);
        };
        let Some(held) = read.clusters.iter().find(|c| c.cluster == active) else {
            return (0, 0);
        };
        let open: Vec<_> = held
            .runs
            .iter()
            .filter(|(_, events)| is_open(events))
            .collect();
        if open.is_empty() {
            return (0, 0);
        }
        self.progress.say(&format!(
            "{} workflows are still open; waiting for them",
            open.len()
        ));
        let ended_within = |patience: Duration| {
            let ends = open.iter().map(move |((id, run), _)| {
                let end = side.client.closing_event(id, run, Whose::Any);
                tokio::time::timeout(patience, end)
            });
            futures::future::join_all(ends)
        };
        let closed = |end: &Result<Result<_, _>, _>| end.as_ref().is_ok_and(Result::is_ok);
        // Most only need time; what is open after that may wait for a signal that is lost.
        let ended = ended_within(SETTLE).await;
        for ((key, events), _) in open.iter().zip(&ended).filter(|(_, end)| !closed(end)) {
            if !measure::has_signal(events, FINISH) {
                self.send_finish(side, &key.0).await;
            }
        }
        let ended = ended_within(WIND_DOWN).await;
        let stuck = ended.iter().filter(|end| !closed(end)).count();
        if stuck > 0 {
            self.progress
                .say(&format!("{stuck} workflows did not finish"));
        }
        (open.len(), stuck)
    }

    async fn send_finish(&self, side: &Side, id: &str) {
        let begun = tokio::time::Instant::now();
        let outcome = side
            .client
            .signal(id, FINISH, &format!("{id}/{FINISH}"))
            .await;
        let op = Op::Signal {
            name: FINISH.to_owned(),
        };
        let known = outcome.as_ref().copied();
        self.oracle
            .record(&side.cluster, op, id, "", begun.elapsed(), known);
    }
}
