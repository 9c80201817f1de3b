//! Rows that nobody can work with, at the source and at the target of replication: a cut row of tasks, a cut timer,
//! a run that cannot be read, a row that lists refuse, and a copy of a run that cannot be read where it is to be
//! applied. All shards are one in such a drill, so that whatever flows has passed them.

use std::time::Duration;

use anyhow::Context;
use futures::future::try_join_all;
use proto_messages::temporal::api::workflowservice::v1::TerminateWorkflowExecutionRequest;
use scenarios_load::{
    client::{CALL_TIMEOUT, Client, Whose, execution},
    connect::timed,
    script::{Script, Step},
};
use serde::Deserialize;
use tokio::time::Instant;

use super::{Done, Hands, command::Said};
use crate::{
    oracle::Op,
    reading,
    timeline::Kind,
    world::{Mode, NAMESPACE, Place, Poisoned, Value},
};

mod verdict;

use verdict::judge;

/// No worker polls it: these workflows have their first workflow task only.
const QUEUE: &str = "poison";

/// The tasks of its start are cut.
const ROW: &str = "poison-row";
/// It cannot be read at the source.
const RUN: &str = "poison-run";
/// Its timer is cut.
const TIMER: &str = "poison-timer";
/// Lists refuse it.
const LIST: &str = "poison-list";
/// It cannot be read at the target.
const COPY: &str = "poison-copy";
/// How the ids of more such workflows begin.
const CROWD: &str = "poison-crowd-";

/// How many workflows the commands name at most.
const NAMED: std::ops::RangeInclusive<usize> = 5..=10;

/// The signal that the target cannot apply.
const SIGNAL: &str = "after-the-poison";

/// Far enough to lie in a row of its own, and due in the drill.
const TIMER_LENGTH: Duration = Duration::from_secs(30);

/// How long one thing may take that is waited for.
const PATIENCE: Duration = Duration::from_secs(30);

/// Pause between two looks.
const LOOK_EVERY: Duration = Duration::from_millis(300);

/// Letters that must be there: at which side, the flags that name the queue, and of which workflow.
const EXPECTED: [(At, &[&str], &str); 5] = [
    (At::Source, &["--kind", "transfer"], ROW),
    (At::Source, &["--kind", "timer"], TIMER),
    (At::Source, &["--kind", "visibility"], LIST),
    (At::Source, &["--source-cluster"], RUN),
    (At::Target, &["--source-cluster"], COPY),
];

/// All queues, by the flags that name them.
const QUEUES: [&[&str]; 4] = [
    &["--kind", "transfer"],
    &["--kind", "timer"],
    &["--kind", "visibility"],
    &["--source-cluster"],
];

/// A side of the drill.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum At {
    Source,
    Target,
}

/// A message as `dlq read` prints it.
#[derive(Clone, Debug, Default, Deserialize)]
struct Letter {
    workflow_id: String,
    cause: String,
}

/// A queue as `dlq list` prints it.
#[derive(Debug, Deserialize)]
struct Queue {
    messages: i64,
}

/// The output of a refused command, and its exit code.
#[derive(Clone, Debug, Default)]
struct Refused {
    success: bool,
    text: String,
}

/// The rows that were set aside, as far as they were seen.
#[derive(Clone, Debug, Default)]
struct Seen {
    /// The letter of each of [`EXPECTED`].
    letters: Vec<Option<Letter>>,
    /// How many of the crowd have a letter with a cause, and how many they are.
    crowd: (usize, usize),
    /// Messages by `dlq list`, of both sides.
    listed: (i64, i64),
    /// Messages by metrics, of both sides.
    counted: (i64, i64),
    /// Whether the source's queue has passed the cut row and dropped it.
    passed: bool,
    status: Refused,
    switchover: Refused,
    failover: Refused,
}

impl Hands<'_> {
    /// Has workflows begin, spoils their rows while both clusters are down and cut off from each other, and lets
    /// all go on.
    pub(super) async fn poison(&mut self, from: &str, to: &str, crowd: u32) -> anyhow::Result<()> {
        let client = Client::new(self.world.cluster(from)?.connections(), NAMESPACE, QUEUE);
        let waits = |step| Script {
            steps: vec![step],
            ..Default::default()
        };
        let until = waits(Step::Until(SIGNAL.to_owned())).input(0);
        let millis = u64::try_from(TIMER_LENGTH.as_millis()).unwrap_or(u64::MAX);
        let timer = waits(Step::Timers(vec![millis])).input(0);
        let worked = self.side(from)?.client.clone();
        let timer_run = self.begin(&worked, from, TIMER, &timer).await?;
        let crowd: Vec<_> = (0..crowd).map(|nth| format!("{CROWD}{nth}")).collect();
        let copies = [&[COPY.to_owned()], &*crowd].concat();
        let copy_runs = self.begin_copied(&client, (from, to), &copies).await?;
        let timer_rows = self.rows(from, Place::Timer, &timer_run).await?;
        // From here on nothing reaches the target: what is begun now waits in the source's queue.
        self.world.links(Mode::Cut);
        let mut lists = self.world.cluster(from)?.tables(true).await?;
        lists.refuse_lists(Some(LIST)).await?;
        let mut runs = Vec::new();
        for id in [ROW, RUN, LIST] {
            runs.push(self.begin(&client, from, id, &until).await?);
        }
        for cluster in [from, to] {
            self.world.cluster_mut(cluster)?.kill(None, None).await;
        }
        let task_rows = self.rows(from, Place::Outbox, &runs[0]).await?;
        let source_run = self.spoil_runs(from, &runs[1..2]).await?;
        let target_run = self.spoil_runs(to, &copy_runs).await?;
        let mut source = self.world.cluster(from)?.tables(false).await?;
        for row in task_rows.iter().chain(&timer_rows) {
            source.cut(row).await?;
        }
        drop((source, lists));
        for cluster in [from, to] {
            self.world.cluster_mut(cluster)?.start()?;
        }
        for cluster in [from, to] {
            self.world.cluster_mut(cluster)?.wait_ready().await?;
        }
        self.world.links(Mode::Pass);
        try_join_all(copies.iter().map(|id| self.signal_copy(&client, from, id))).await?;
        let text = format!("corrupted rows of {} workflows", 5 + crowd.len());
        self.timeline.mark(Kind::Note, Some(from), text);
        self.world.poisoned = Some(Poisoned {
            tasks: task_rows,
            source_runs: source_run,
            target_runs: target_run,
            crowd,
            ended: [&[ROW, RUN, LIST].map(str::to_owned), &*copies].concat(),
        });
        Ok(())
    }

    /// Has changes of so many workflows become dead letters, by copies that cannot be read until then; their ids.
    pub(super) async fn make_letters(
        &mut self,
        from: &str,
        to: &str,
        count: usize,
    ) -> anyhow::Result<Vec<String>> {
        let client = Client::new(self.world.cluster(from)?.connections(), NAMESPACE, QUEUE);
        let now = self.timeline.clock().now_ms();
        let ids: Vec<_> = (0..count)
            .map(|nth| format!("letter-{now}-{nth}"))
            .collect();
        let runs = self.begin_copied(&client, (from, to), &ids).await?;
        self.world.cluster_mut(to)?.kill(None, None).await;
        let rows = self.spoil_runs(to, &runs).await?;
        self.world.cluster_mut(to)?.start()?;
        self.world.cluster_mut(to)?.wait_ready().await?;
        try_join_all(ids.iter().map(|id| self.signal_copy(&client, from, id))).await?;
        let begun = Instant::now();
        loop {
            let found: Vec<Letter> = self
                .read_json(to, "read", &["--source-cluster", from])
                .await?;
            if ids
                .iter()
                .all(|id| found.iter().any(|l| l.workflow_id == *id))
            {
                break;
            }
            anyhow::ensure!(begun.elapsed() < PATIENCE * 2, "{to} has only {found:?}");
            tokio::time::sleep(LOOK_EVERY).await;
        }
        let mut tables = self.world.cluster(to)?.tables(false).await?;
        for row in &rows {
            tables.mend(row).await?;
        }
        Ok(ids)
    }

    /// Starts workflows that nobody works on, and waits for their copies; their runs.
    async fn begin_copied(
        &self,
        client: &Client,
        (from, to): (&str, &str),
        ids: &[String],
    ) -> anyhow::Result<Vec<String>> {
        let input = Script::default().input(0);
        try_join_all(ids.iter().map(async |id| {
            let run = self.begin(client, from, id, &input).await?;
            self.wait_for_copy(to, id, &run).await.map(|()| run)
        }))
        .await
    }

    /// Makes runs of a cluster that is down unreadable; the rows as they were.
    async fn spoil_runs(&self, cluster: &str, runs: &[String]) -> anyhow::Result<Vec<Value>> {
        let mut rows = Vec::new();
        for run in runs {
            rows.extend(self.rows(cluster, Place::Run, run).await?);
        }
        let mut tables = self.world.cluster(cluster)?.tables(false).await?;
        for row in &rows {
            tables.spoil(row).await?;
        }
        Ok(rows)
    }

    /// Starts a workflow and notes that it was acknowledged.
    async fn begin(
        &self,
        client: &Client,
        cluster: &str,
        id: &str,
        input: &proto_messages::temporal::api::common::v1::Payloads,
    ) -> anyhow::Result<String> {
        let begun = Instant::now();
        let run = client.start(id, id, input).await;
        let run = run.with_context(|| format!("cannot start workflow {id}"))?;
        self.oracle
            .record(cluster, Op::Start, id, &run, begun.elapsed(), Ok(()));
        Ok(run)
    }

    async fn wait_for_copy(&self, to: &str, id: &str, run: &str) -> anyhow::Result<()> {
        let side = self.side(to)?;
        let begun = Instant::now();
        while side.client.history(id, run, Whose::Own).await.is_err() {
            anyhow::ensure!(
                begun.elapsed() < PATIENCE,
                "workflow {id} did not replicate to {to}"
            );
            tokio::time::sleep(LOOK_EVERY).await;
        }
        Ok(())
    }

    /// The rows of a run, which are on their way.
    async fn rows(&self, cluster: &str, place: Place, run: &str) -> anyhow::Result<Vec<Value>> {
        let mut tables = self.world.cluster(cluster)?.tables(false).await?;
        let begun = Instant::now();
        loop {
            let found = tables.of_run(place, run).await?;
            if !found.is_empty() {
                return Ok(found);
            }
            anyhow::ensure!(begun.elapsed() < PATIENCE, "{run} has no {place:?} row");
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// The target has to apply it on a run it cannot read.
    async fn signal_copy(&self, client: &Client, from: &str, id: &str) -> anyhow::Result<()> {
        let begun = Instant::now();
        loop {
            let asked = Instant::now();
            match client.signal(id, SIGNAL, SIGNAL).await {
                Ok(()) => {
                    let op = Op::Signal {
                        name: SIGNAL.to_owned(),
                    };
                    self.oracle
                        .record(from, op, id, "", asked.elapsed(), Ok(()));
                    return Ok(());
                }
                Err(_) if begun.elapsed() < PATIENCE => tokio::time::sleep(LOOK_EVERY).await,
                Err(status) => {
                    return Err(status).with_context(|| format!("cannot signal workflow {id}"));
                }
            }
        }
    }

    /// Every spoilt row is listed and counted, with its workflow and the reason; the queue has passed it; and no
    /// command calls the target complete.
    pub(super) async fn expect_set_aside(&self, from: &str, to: &str) -> anyhow::Result<Done> {
        let begun = Instant::now();
        let mut seen = Seen::default();
        loop {
            self.look(from, to, &mut seen).await?;
            if seen.is_set_aside() || begun.elapsed() > PATIENCE {
                break;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        let asked = ["namespace", "switchover", "--to", to];
        let rehearsal = [
            "namespace",
            "failover",
            "--to",
            to,
            "--dry-run",
            "--accept-loss",
            "0",
        ];
        let (status, switchover, failover) = tokio::join!(
            self.run(from, &["replication", "status"]),
            self.run_on_namespace(from, &asked),
            self.run_on_namespace(from, &rehearsal),
        );
        let refused = |said: Said| Refused {
            success: said.is_done(),
            text: said.text,
        };
        seen.status = refused(status?);
        seen.switchover = refused(switchover?);
        seen.failover = refused(failover?);
        Ok(judge(&seen))
    }

    async fn look(&self, from: &str, to: &str, seen: &mut Seen) -> anyhow::Result<()> {
        let at = |side| if side == At::Source { from } else { to };
        let mut letters = Vec::new();
        for (side, flags, workflow) in EXPECTED {
            let flags = flags_of(flags, from);
            let found: Vec<Letter> = self.read_json(at(side), "read", &flags).await?;
            letters.push(found.into_iter().find(|l| l.workflow_id == workflow));
        }
        seen.letters = letters;
        seen.listed = (
            self.listed_letters(from).await?,
            self.listed_letters(to).await?,
        );
        seen.counted = (
            self.counted_letters(from).await?,
            self.counted_letters(to).await?,
        );
        let poisoned = self
            .world
            .poisoned
            .as_ref()
            .context("no earlier step has corrupted rows")?;
        let found: Vec<Letter> = self
            .read_json(to, "read", &["--source-cluster", from])
            .await?;
        let is_told = |id: &&String| {
            found
                .iter()
                .any(|l| l.workflow_id == **id && !l.cause.is_empty())
        };
        seen.crowd = (
            poisoned.crowd.iter().filter(is_told).count(),
            poisoned.crowd.len(),
        );
        let mut tables = self.world.cluster(from)?.tables(false).await?;
        seen.passed = true;
        for row in &poisoned.tasks {
            seen.passed &= !tables.has(row).await?;
        }
        Ok(())
    }

    async fn listed_letters(&self, at: &str) -> anyhow::Result<i64> {
        let queues: Vec<Queue> = self.read_json(at, "list", &[]).await?;
        Ok(queues.iter().map(|q| q.messages).sum())
    }

    async fn counted_letters(&self, at: &str) -> anyhow::Result<i64> {
        let text = self.world.cluster(at)?.metrics().await?;
        Ok(sum_of("meridian_dead_letters", &text))
    }

    pub(super) async fn read_json<T: serde::de::DeserializeOwned>(
        &self,
        at: &str,
        verb: &str,
        flags: &[&str],
    ) -> anyhow::Result<T> {
        let words = [&["dlq", verb, "--output", "json"], flags].concat();
        let (code, printed) = self.type_in(at, &words)?.ended("dlq").await?;
        let said = printed.join("\n");
        anyhow::ensure!(code == 0, "dlq {verb} at {at}: {said}");
        serde_json::from_str(&said)
            .with_context(|| format!("cannot parse the output of dlq {verb}: {said}"))
    }

    /// Repairs what is damaged, has all letters replayed and sent what was lost with the cut row, until nothing is
    /// lacking and no letter is left.
    pub(super) async fn mend(&mut self, from: &str, to: &str) -> anyhow::Result<Done> {
        let poisoned = self
            .world
            .poisoned
            .take()
            .context("no earlier step has corrupted rows")?;
        let mut lists = self.world.cluster(from)?.tables(true).await?;
        lists.refuse_lists(None).await?;
        for (cluster, rows) in [(from, &poisoned.source_runs), (to, &poisoned.target_runs)] {
            let mut tables = self.world.cluster(cluster)?.tables(false).await?;
            for row in rows {
                tables.mend(row).await?;
            }
        }
        let mut said = Vec::new();
        for at in [from, to] {
            for flags in QUEUES {
                let flags = flags_of(flags, from);
                let replayed = self
                    .run(at, &[&["dlq", "replay"], &*flags].concat())
                    .await?;
                said.push(replayed.text);
            }
        }
        let repair = ["replication", "repair", "--to", to];
        said.push(self.run_on_namespace(from, &repair).await?.text);
        let begun = Instant::now();
        let held = loop {
            let rehearsal = ["namespace", "switchover", "--to", to, "--dry-run"];
            let rehearsed = self.run_on_namespace(from, &rehearsal).await?;
            let left = self.listed_letters(from).await? + self.listed_letters(to).await?;
            let is_listed = reading::listed(self.side(from)?, "").await?;
            let is_listed = is_listed.iter().any(|(id, _)| id == LIST);
            let is_mended = rehearsed.is_done() && left == 0 && is_listed;
            if is_mended || begun.elapsed() > PATIENCE {
                said.push(rehearsed.text);
                said.push(format!(
                    "{left} dead letters remain, {LIST} is {}",
                    if is_listed { "listed" } else { "not listed" }
                ));
                break is_mended;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        };
        self.end_all(from, &poisoned.ended).await?;
        Ok(Done::Expected(held, said.join("\n")))
    }

    /// Ends workflows that nobody works on. That it can be done shows that their rows are good.
    pub(super) async fn end_all(&self, at: &str, ids: &[String]) -> anyhow::Result<()> {
        for id in ids {
            let request = TerminateWorkflowExecutionRequest {
                namespace: NAMESPACE.to_owned(),
                workflow_execution: Some(execution(id, "")),
                reason: "the drill has seen what it wanted".to_owned(),
                ..Default::default()
            };
            let mut api = self.world.cluster(at)?.connections().api();
            let ended = api.terminate_workflow_execution(timed(request, CALL_TIMEOUT));
            ended
                .await
                .with_context(|| format!("cannot terminate workflow {id}"))?;
        }
        Ok(())
    }
}

/// Letters of replication are named by the cluster they come from.
fn flags_of<'a>(flags: &[&'a str], from: &'a str) -> Vec<&'a str> {
    let mut flags = flags.to_vec();
    if flags == ["--source-cluster"] {
        flags.push(from);
    }
    flags
}

/// The sum of a metric over its labels.
pub(super) fn sum_of(metric: &str, text: &str) -> i64 {
    let lines = text.lines().filter_map(|line| line.strip_prefix(metric));
    let values = lines.filter(|rest| rest.starts_with('{'));
    let values = values.filter_map(|rest| rest.rsplit(' ').next()?.parse::<f64>().ok());
    values.sum::<f64>() as i64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_metric_is_summed_over_its_labels() {
        let text = "# HELP a x\na{queue=\"1\"} 2\na{queue=\"b c\"} 3\nab{queue=\"1\"} 7\nb 1\n";
        assert_eq!(sum_of("a", text), 5);
        assert_eq!(sum_of("none", text), 0);
    }
}
