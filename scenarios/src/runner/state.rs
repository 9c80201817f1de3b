//! Reads the state that the clusters describe until its checkers pass or the time is over.

use std::{collections::BTreeSet, time::Duration};

use tokio::time::Instant;

use super::Course;
use crate::{
    check::{self, Case, Checker, ClusterState, Histories, Judgement, RunKey, is_open},
    oracle::{Op, SettingKind},
    reading,
    workload::PARKED,
};

/// How long state without events may lag behind equal histories.
const LAG_MAX: Duration = Duration::from_secs(30);

/// The delay before the second read. It doubles after each read.
const FIRST_BACKOFF: Duration = Duration::from_millis(250);

impl Course<'_> {
    /// Compares the clusters at the end of the drill.
    pub(super) async fn check_final_state(&mut self, case: &Case) {
        let check = |states: &[ClusterState]| {
            let active = states.iter().find(|state| state.cluster == case.active);
            let mut results = vec![check::equal_state(states, "at the end")];
            results.extend(active.and_then(|state| check::settings_kept(case, state)));
            results
        };
        self.check_state(&case.clusters, check).await;
    }

    /// Compares the clusters while the parked workflows have pending activities and children, and
    /// then terminates those workflows.
    pub(super) async fn check_parked_workflows(&mut self, read: &[Histories], active: &str) {
        let check = |states: &[ClusterState]| {
            let active = states.iter().find(|state| state.cluster == active);
            let mut results = vec![check::equal_state(states, "of open workflows")];
            results.extend(active.map(check::parents_notified));
            results
        };
        self.check_state(read, check).await;
        let Some(side) = self.sides.iter().find(|side| side.cluster == active) else {
            return;
        };
        let runs = read.iter().flat_map(|cluster| &cluster.runs);
        let open = runs.filter(|((id, _), events)| id.starts_with(PARKED) && is_open(events));
        for id in open.map(|((id, _), _)| id).collect::<BTreeSet<_>>() {
            let (reason, begun) = ("the drill is over".to_owned(), Instant::now());
            // If this fails, the checker for stuck workflows reports the run.
            let outcome = side.client.terminate(id, &reason).await;
            let (op, result) = (Op::Terminate { reason }, outcome.as_ref().copied());
            self.oracle
                .record(active, op, id, "", begun.elapsed(), result);
        }
    }

    async fn check_state(
        &mut self,
        read: &[Histories],
        check: impl Fn(&[ClusterState]) -> Vec<Judgement>,
    ) {
        let runs = read.iter().flat_map(|cluster| cluster.runs.keys());
        let runs: BTreeSet<RunKey> = runs.cloned().collect();
        let task_queues = self.configured_task_queues();
        let (deadline, mut backoff) = (Instant::now() + LAG_MAX, FIRST_BACKOFF);
        loop {
            let reads = self.sides.iter().map(async |side| {
                let state = reading::cluster_state(side, &runs, &task_queues).await;
                state.map_err(|status| format!("{}: {status}", side.cluster))
            });
            let results = match futures::future::try_join_all(reads).await {
                Ok(states) => check(&states),
                Err(error) => vec![Judgement::of(
                    Checker::EqualState,
                    "all clusters describe their state",
                    vec![error],
                    String::new(),
                    "request failed",
                )],
            };
            if results.iter().all(|result| result.passed) || Instant::now() >= deadline {
                self.judgements.extend(results);
                return;
            }
            tokio::time::sleep_until(deadline.min(Instant::now() + backoff)).await;
            backoff *= 2;
        }
    }

    pub(super) fn configured_task_queues(&self) -> BTreeSet<String> {
        let calls = self.oracle.calls().into_iter();
        let settings = calls.filter_map(|call| match call.op {
            Op::Request { setting, .. } => setting,
            _ => None,
        });
        let limits = settings.filter(|setting| setting.kind == SettingKind::TaskQueueLimit);
        limits.map(|setting| setting.name).collect()
    }
}
