//! Damages stored rows under a running cluster, and checks that the periodic verification finds
//! them and that they are repaired.

use std::time::Duration;

use anyhow::Context;
use futures::future::try_join_all;
use proto_replication::meridian::replication::v1::{
    GetVerificationRequest, RepairRunRequest, Verification, verification::State,
};
use proto_services::meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient;
use scenarios_load::{
    client::{CALL_TIMEOUT, Whose, execution},
    connect::timed,
    script::{Script, Step},
};
use scenarios_sim::{MemoryStore, RowDamage, RowKey, RunRow};
use tokio::time::Instant;
use tonic::Code;

use super::{Done, Hands, poison::sum_of};
use crate::{
    definition::{Damage, StoredRow},
    oracle::Op,
    timeline::Kind,
    world::{self, NAMESPACE, only_simulated},
};

/// Longer than any drill, so that only a repair writes to the workflows.
const TIMER_MILLIS: u64 = 24 * 3_600 * 1_000;
/// The events of a workflow that has started its timer.
const IDLE_EVENTS: usize = 5;
const SETUP_TIMEOUT: Duration = Duration::from_secs(30);
/// Longer than the lag of visibility rows.
const SETTLE: Duration = Duration::from_secs(2);
/// How long the repair of one run is retried while it returns `UNAVAILABLE`.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_EVERY: Duration = Duration::from_secs(1);

/// The counters of the scrub's findings: name and `kind` label.
const COUNTERS: [(&str, &str); 5] = [
    ("meridian_scrub_damaged_runs_total", "history"),
    ("meridian_scrub_damaged_runs_total", "state"),
    ("meridian_scrub_repairs_total", "pointer"),
    ("meridian_scrub_repairs_total", "timer"),
    ("meridian_scrub_repairs_total", "visibility"),
];

/// A workflow and the damage to it.
struct Target {
    workflow_id: String,
    run_id: String,
    row: StoredRow,
    damage: Damage,
}

/// The damage in one cluster.
struct Damaged<'a> {
    cluster: &'a str,
    is_active: bool,
    rows: MemoryStore,
    targets: Vec<Target>,
    /// The values of [`COUNTERS`] before the damage.
    counted_before: Vec<i64>,
}

impl Hands<'_> {
    pub(super) async fn damage_rows(
        &self,
        cluster: &str,
        rows: &[StoredRow],
        damage: &[Damage],
        within: Duration,
    ) -> anyhow::Result<Done> {
        let world = self.world.cluster(cluster)?;
        let disk = world
            .disk()
            .ok_or_else(|| only_simulated("damaging rows"))?;
        let described = world::describe(&world.client()).await?;
        let namespace_id = described.namespace_info.unwrap_or_default().id;
        let active = described.replication_config.unwrap_or_default();
        let active = active.active_cluster_name;
        let kinds = rows
            .iter()
            .flat_map(|row| damage.iter().map(|d| (*row, *d)));
        let starts = kinds.map(|(row, damage)| self.start_target(&active, row, damage));
        let targets = try_join_all(starts).await?;
        tokio::time::sleep(SETTLE).await;
        let damaged = Damaged {
            cluster,
            is_active: cluster == active,
            rows: disk.rows(),
            targets,
            counted_before: self.scrub_counters(cluster).await?,
        };
        for target in &damaged.targets {
            let is_damaged = target.apply(&damaged.rows, self.chance.number() as usize);
            anyhow::ensure!(is_damaged, "{} has no such row", target.workflow_id);
        }
        let text = format!("damaged {} rows", damaged.targets.len());
        self.timeline.mark(Kind::Note, Some(cluster), text);
        let done = self.expect_repair(&damaged, &namespace_id, within).await?;
        if matches!(done, Done::Expected(true, _)) {
            self.replay_task_dead_letters(cluster).await?;
            let ids = damaged.targets.into_iter().map(|target| target.workflow_id);
            self.end_all(&active, &ids.collect::<Vec<_>>()).await?;
        }
        Ok(done)
    }

    /// Starts a workflow, and waits until it waits for its timer in every cluster.
    async fn start_target(
        &self,
        active: &str,
        row: StoredRow,
        damage: Damage,
    ) -> anyhow::Result<Target> {
        let id = format!("damaged-{}-{row:?}-{damage:?}", self.step).to_lowercase();
        let script = Script {
            steps: vec![Step::Timers(vec![TIMER_MILLIS])],
            ..Default::default()
        };
        let (client, input, begun) = (&self.side(active)?.client, script.input(0), Instant::now());
        let run_id = client.start(&id, &id, &input).await;
        let run_id = run_id.with_context(|| format!("cannot start workflow {id}"))?;
        self.oracle
            .record(active, Op::Start, &id, &run_id, begun.elapsed(), Ok(()));
        for side in self.sides {
            loop {
                let history = side.client.history(&id, &run_id, Whose::Own).await;
                if history.is_ok_and(|events| events.len() >= IDLE_EVENTS) {
                    break;
                }
                let (is_in_time, cluster) = (begun.elapsed() < SETUP_TIMEOUT, &side.cluster);
                anyhow::ensure!(is_in_time, "workflow {id} has no timer in {cluster}");
                tokio::time::sleep(POLL_EVERY).await;
            }
        }
        Ok(Target {
            workflow_id: id,
            run_id,
            row,
            damage,
        })
    }

    async fn expect_repair(
        &self,
        damaged: &Damaged<'_>,
        namespace_id: &str,
        within: Duration,
    ) -> anyhow::Result<Done> {
        let begun = Instant::now();
        while let Some(problem) = self.not_found_yet(damaged).await? {
            if begun.elapsed() > within {
                return Ok(Done::Expected(false, problem));
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
        let found_after = begun.elapsed();
        if damaged.is_active {
            self.repair_active(damaged, namespace_id).await?;
        }
        let clock = self.timeline.clock();
        let found_at_ms = clock.begun_unix_ms() + clock.now_ms();
        while let Some(problem) = self.not_repaired_yet(damaged, found_at_ms).await? {
            if begun.elapsed() > found_after + within {
                return Ok(Done::Expected(false, problem));
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
        let (count, found, verified) = (
            damaged.targets.len(),
            found_after.as_secs(),
            begun.elapsed().as_secs(),
        );
        let text =
            format!("{count} damaged rows found after {found} s, verified after {verified} s");
        Ok(Done::Expected(true, text))
    }

    /// Describes damage that the cluster has not found yet.
    async fn not_found_yet(&self, damaged: &Damaged<'_>) -> anyhow::Result<Option<String>> {
        let counted = self.scrub_counters(damaged.cluster).await?;
        for (index, (name, kind)) in COUNTERS.iter().enumerate() {
            let targets = damaged.targets.iter();
            let expected = targets.filter(|t| t.counter() == Some(index)).count() as i64;
            let found = counted[index] - damaged.counted_before[index];
            if found < expected {
                return Ok(Some(format!(
                    "{name} of kind {kind} rose by {found}, expected {expected}"
                )));
            }
        }
        if !damaged.is_active {
            return Ok(damaged.missing_run());
        }
        let verifications = self.verifications(damaged.cluster).await?;
        let is_reported = |target: &Target| {
            let mut findings = verifications.iter().flat_map(|v| &v.findings);
            findings.any(|finding| {
                let run = finding.execution.as_ref();
                finding.cluster == damaged.cluster && run.is_some_and(|r| r.run_id == target.run_id)
            })
        };
        let mut targets = damaged.targets.iter();
        let unreported = targets.find(|t| !t.is_derived() && !is_reported(t));
        Ok(unreported.map(|t| format!("the verification does not report {}", t.workflow_id)))
    }

    /// Describes why the repairs are not confirmed by a full pass that began after `since_ms`.
    async fn not_repaired_yet(
        &self,
        damaged: &Damaged<'_>,
        since_ms: u64,
    ) -> anyhow::Result<Option<String>> {
        let verifications = self.verifications(damaged.cluster).await?;
        if verifications.is_empty() {
            return Ok(Some("there is no verification result".to_owned()));
        }
        let is_confirmed = |v: &Verification| {
            let pass = v.full_pass_time.unwrap_or_default();
            v.state() == State::Verified && pass.seconds.unsigned_abs() * 1_000 >= since_ms
        };
        let unconfirmed = verifications.iter().find(|v| !is_confirmed(v)).map(|v| {
            let (from, to, state) = (&v.from_cluster, &v.to_cluster, v.state());
            let findings = &v.findings;
            format!("no later full pass verified {from} to {to}: {state:?} {findings:?}")
        });
        Ok(unconfirmed.or_else(|| damaged.missing_run()))
    }

    /// Replaces the active cluster's damaged copies with a standby's, as the operator would.
    async fn repair_active(&self, damaged: &Damaged<'_>, namespace_id: &str) -> anyhow::Result<()> {
        let standby = self.sides.iter().find(|s| s.cluster != damaged.cluster);
        let standby = standby.context("there is no standby to repair from")?;
        let channel = self.world.cluster(damaged.cluster)?.connections().channel();
        let mut client = ReplicationExtensionServiceClient::new(channel);
        for target in damaged.targets.iter().filter(|t| !t.is_derived()) {
            let request = RepairRunRequest {
                namespace_id: namespace_id.to_owned(),
                execution: Some(execution(&target.workflow_id, &target.run_id)),
                from_cluster: standby.cluster.clone(),
                reason: "the drill damaged the run".to_owned(),
                replace_active: true,
                ..Default::default()
            };
            let begun = Instant::now();
            let repaired = loop {
                let result = client
                    .repair_run(timed(request.clone(), CALL_TIMEOUT))
                    .await;
                // The repair is unavailable while the run has buffered events.
                let is_unavailable = matches!(&result, Err(s) if s.code() == Code::Unavailable);
                if !is_unavailable || begun.elapsed() > REPAIR_TIMEOUT {
                    break result;
                }
                tokio::time::sleep(POLL_EVERY).await;
            };
            repaired.with_context(|| format!("cannot repair {}", target.workflow_id))?;
        }
        Ok(())
    }

    /// Replays the tasks that were dead-lettered while their runs could not be read, as the
    /// operator would. A task that still fails returns to its queue, where the final audit finds it.
    async fn replay_task_dead_letters(&self, cluster: &str) -> anyhow::Result<()> {
        for kind in ["transfer", "timer", "visibility"] {
            let replayed = self
                .run(cluster, &["dlq", "replay", "--kind", kind])
                .await?;
            anyhow::ensure!(replayed.is_done(), "{}", replayed.text);
        }
        Ok(())
    }

    async fn verifications(&self, cluster: &str) -> anyhow::Result<Vec<Verification>> {
        let request = GetVerificationRequest {
            namespace: NAMESPACE.to_owned(),
            local_only: false,
        };
        let channel = self.world.cluster(cluster)?.connections().channel();
        let mut client = ReplicationExtensionServiceClient::new(channel);
        let response = client.get_verification(timed(request, CALL_TIMEOUT)).await;
        let response = response.context("cannot read the verification results")?;
        Ok(response.into_inner().verifications)
    }

    async fn scrub_counters(&self, cluster: &str) -> anyhow::Result<Vec<i64>> {
        let metrics = self.world.cluster(cluster)?.metrics().await?;
        let value = |(name, kind): &(&str, &str)| {
            let label = format!("kind=\"{kind}\"");
            let line = metrics
                .lines()
                .find(|line| line.starts_with(name) && line.contains(&label));
            line.map_or(0, |line| sum_of(name, line))
        };
        Ok(COUNTERS.iter().map(value).collect())
    }
}

impl Damaged<'_> {
    /// Describes a workflow whose run has no row in the damaged cluster.
    fn missing_run(&self) -> Option<String> {
        let rows = self.rows.rows();
        let is_stored = |target: &Target| {
            let mut keys = rows.iter().map(|(key, _)| key);
            keys.any(
                |key| matches!(key, RowKey::Run(_, run) if run.run_id.as_str() == target.run_id),
            )
        };
        let missing = self.targets.iter().find(|target| !is_stored(target))?;
        Some(format!(
            "{} is missing {}",
            self.cluster, missing.workflow_id
        ))
    }
}

impl Target {
    fn apply(&self, rows: &MemoryStore, choice: usize) -> bool {
        let row = match self.row {
            StoredRow::History => RunRow::History,
            StoredRow::Run => RunRow::Run,
            StoredRow::Item => RunRow::Item,
            StoredRow::Pointer => RunRow::Pointer,
            StoredRow::Timer => RunRow::Timer,
            StoredRow::Visibility => RunRow::Visibility,
        };
        let damage = match self.damage {
            Damage::Flip => RowDamage::Flip,
            Damage::Drop => RowDamage::Drop,
            Damage::Duplicate => RowDamage::Duplicate,
        };
        rows.damage(&self.run_id, row, damage, choice)
    }

    /// Whether the cluster can rebuild the row from the run's state.
    fn is_derived(&self) -> bool {
        !matches!(
            self.row,
            StoredRow::History | StoredRow::Run | StoredRow::Item
        )
    }

    /// The index in [`COUNTERS`] that counts the damage. A dropped run is not scrubbed: the other
    /// cluster's comparison finds it missing.
    fn counter(&self) -> Option<usize> {
        match (self.row, self.damage) {
            (StoredRow::Run, Damage::Drop) => None,
            (StoredRow::History, _) => Some(0),
            (StoredRow::Run | StoredRow::Item, _) => Some(1),
            (StoredRow::Pointer, _) => Some(2),
            (StoredRow::Timer, _) => Some(3),
            (StoredRow::Visibility, _) => Some(4),
        }
    }
}
