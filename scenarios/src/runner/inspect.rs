//! Looks again and again at what simulated clusters have stored while a drill runs. Real ones are judged by what they
//! tell.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use proto_ids::Timestamp;
use scenarios_sim::{Audited, Branches, Disk, audit, stored_branches};
use tokio::{task::AbortHandle, time::Instant};

use super::destroyed::never_returns;
use crate::{
    check::{Case, Checker, EVIDENCE_MAX, IntactHistories, Judgement},
    definition::{Action, Drill},
    timeline::RunClock,
    workload::Side,
    world::{Cluster, NAMESPACE, VERSION_INCREMENT, World},
};

/// Between two looks.
const EVERY: Duration = Duration::from_secs(4);

/// How long queues may take to drain after the last workflow has ended, and how often that is looked at. A task that waits on a
/// standby leaves its queue after some minutes.
const DRAINED_WITHIN: Duration = Duration::from_secs(400);
const DRAINED_EVERY: Duration = Duration::from_secs(3);

/// The looks at the disks of a world.
pub(super) struct Inspection {
    disks: Arc<Disks>,
    looks: AbortHandle,
    /// Rows were spoilt on purpose. The last of them are gone when everything is at rest.
    is_spoilt: bool,
    intact: IntactHistories,
}

struct Looked {
    cluster: String,
    disk: Disk,
    shards: i32,
    initial_version: i64,
    /// Whether the cluster may lack something.
    is_incomplete: bool,
    leaps: bool,
}

struct Disks {
    clock: RunClock,
    disks: Vec<Looked>,
    /// What was wrong at the first look that found anything, and when.
    found: Mutex<Option<(u64, Vec<String>)>>,
}

impl Inspection {
    /// Begins to look; `None` for real clusters.
    pub(super) fn begin(world: &World, drill: &Drill, clock: RunClock) -> Option<Self> {
        let disk_of = |(cluster, initial_version): (&Cluster, i64)| {
            let loses = |action: &Action| loses_data(action) == Some(cluster.name.as_str());
            Some(Looked {
                cluster: cluster.name.clone(),
                disk: cluster.disk()?.clone(),
                shards: i32::try_from(drill.world.shards_of(&cluster.name)).unwrap_or(i32::MAX),
                initial_version,
                // What was written before it joined is sent by a repair.
                is_incomplete: drill.outlives_retention()
                    || !drill.world.homes().contains(&cluster.name)
                    || never_returns(&drill.steps, &cluster.name)
                    // A move deletes the copies that it leaves.
                    || drill.moves_namespace()
                    || drill.steps.iter().any(|step| loses(&step.action)),
                leaps: drill.outlives_retention(),
            })
        };
        world.machine.simulation()?;
        let disks: Option<Vec<_>> = world.clusters.iter().zip(1..).map(disk_of).collect();
        let disks = Arc::new(Disks {
            clock,
            disks: disks?,
            found: Mutex::default(),
        });
        let looking = disks.clone();
        let mut steps = drill.steps.iter();
        let is_spoilt = steps.any(|step| step.action.spoils_rows());
        let looks = tokio::spawn(async move {
            while !is_spoilt && looking.look() {
                tokio::time::sleep(EVERY).await;
            }
        });
        Some(Self {
            disks,
            looks: looks.abort_handle(),
            is_spoilt,
            intact: IntactHistories::default(),
        })
    }

    /// Records the histories that must survive `action`, if it rolls back or wipes a database.
    pub(super) fn before(&mut self, action: &Action) -> anyhow::Result<()> {
        if let Action::OneOf { actions } = action {
            return actions.iter().try_for_each(|action| self.before(action));
        }
        if let Some(cluster) = loses_data(action).filter(|_| !self.is_spoilt) {
            self.intact.record(cluster, self.disks.branches()?);
        }
        Ok(())
    }

    /// Checks the recorded histories, if there are any.
    pub(super) fn check_intact(&self, case: &Case) -> anyhow::Result<Option<Judgement>> {
        if self.intact.is_empty() {
            return Ok(None);
        }
        Ok(Some(self.intact.check(case, &self.disks.branches()?)))
    }

    /// Looks once more and ends. In the clusters named, all work is done by now.
    pub(super) async fn end(&self, world: &World, at_rest: &[Side]) -> Judgement {
        self.looks.abort();
        if self.is_spoilt || self.disks.look() {
            let left = self.disks.left_at_rest(world, at_rest).await;
            if !left.is_empty() {
                *self.disks.found.lock() = Some((self.disks.clock.now_ms(), left));
            } else if self.is_spoilt {
                self.disks.look();
            }
        }
        let found = self.disks.found.lock().take();
        let (finding, evidence) = match found {
            None => ("true at every inspection".to_owned(), Vec::new()),
            Some((at_ms, faults)) => {
                let count = faults.len();
                let evidence: Vec<_> = faults.into_iter().take(EVIDENCE_MAX).collect();
                let first = evidence.first().cloned().unwrap_or_default();
                let at = at_ms as f64 / 1_000.0;
                (
                    format!("{count} violations at {at:.3} s, the first: {first}"),
                    evidence,
                )
            }
        };
        Judgement {
            rule: "persisted state is sufficient to recover".to_owned(),
            passed: evidence.is_empty(),
            finding,
            evidence,
            checker: Checker::StoredState,
        }
    }
}

/// Returns the cluster whose database the action rolls back or wipes.
pub(super) fn loses_data(action: &Action) -> Option<&str> {
    match action {
        Action::Wipe { cluster }
        | Action::Restore { cluster, .. }
        | Action::ReplaceDatabase { cluster, .. }
        | Action::RestoreUntold { cluster, .. } => Some(cluster),
        _ => None,
    }
}

fn audited(looked: &Looked) -> Audited<'_> {
    Audited {
        name: &looked.cluster,
        disk: &looked.disk,
        shards: looked.shards,
        initial_version: looked.initial_version,
        version_increment: VERSION_INCREMENT,
        is_incomplete: looked.is_incomplete,
        leaps: looked.leaps,
    }
}

impl Disks {
    fn branches(&self) -> anyhow::Result<BTreeMap<String, Branches>> {
        let read = |disk: &Looked| {
            let branches = stored_branches(audited(disk), NAMESPACE)?;
            Ok((disk.cluster.clone(), branches))
        };
        self.disks.iter().map(read).collect()
    }

    /// Waits until nothing is left to do, or returns what is.
    async fn left_at_rest(&self, world: &World, sides: &[Side]) -> Vec<String> {
        let is_meant = |looked: &&Looked| sides.iter().any(|s| s.cluster == looked.cluster);
        let meant: Vec<_> = self.disks.iter().filter(is_meant).map(audited).collect();
        let until = Instant::now() + DRAINED_WITHIN;
        loop {
            tokio::time::sleep(DRAINED_EVERY).await;
            let now = Timestamp::ZERO.plus(Duration::from_millis(
                self.clock.begun_unix_ms() + self.clock.now_ms(),
            ));
            let mut left = scenarios_sim::at_rest(&meant, NAMESPACE, now);
            let processes = world.clusters.iter().flat_map(|cluster| &cluster.processes);
            let frozen = processes.filter(|p| p.simulated().is_some_and(|s| s.is_frozen()));
            left.extend(frozen.map(|p| {
                format!(
                    "{}: a write barrier remains after its handover ended",
                    p.name
                )
            }));
            if left.is_empty() || Instant::now() > until {
                return left;
            }
        }
    }

    /// Whether nothing was ever wrong.
    fn look(&self) -> bool {
        let mut found = self.found.lock();
        if found.is_none() {
            let clusters: Vec<_> = self.disks.iter().map(audited).collect();
            let faults = audit(&clusters, NAMESPACE);
            if !faults.is_empty() {
                *found = Some((self.clock.now_ms(), faults));
            }
        }
        found.is_none()
    }
}
