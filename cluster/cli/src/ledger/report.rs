//! The output of `meridian ledger show`.

use std::collections::{BTreeMap, BTreeSet};

use cluster_runtime::terminal::shell_option;
use proto_failover::meridian::failover::v1::{Disposition, SideEffect};
use proto_messages::temporal::api::enums::v1::EventType;
use serde::Serialize;

use super::read::{Coverage, Ledger, LedgerRow};
use crate::output;

#[derive(Debug, Serialize)]
pub(super) struct LedgerReport {
    pub namespace: String,
    cluster: String,
    /// True only if this cluster can confirm that every acknowledged write is accounted for.
    pub is_complete: bool,
    /// The target of the last forced failover, if it is another cluster.
    other_target: Option<String>,
    failovers: Vec<Coverage>,
    /// The number of writes, by disposition.
    pub counts: BTreeMap<String, usize>,
    repeated_activities: Vec<RepeatedActivity>,
    /// Signals to other workflows, starts of children and Nexus operations that may happen twice.
    repeated_calls: Vec<RepeatedCall>,
    reopened_workflows: Vec<String>,
    workers_to_restart: Vec<String>,
    entries: Vec<LedgerRow>,
}

#[derive(Debug, PartialEq, Serialize)]
struct RepeatedActivity {
    workflow_id: String,
    run_id: String,
    activity_id: String,
    /// False if the activity may have run twice, or may still do so.
    is_certain: bool,
}

#[derive(Debug, Serialize)]
struct RepeatedCall {
    workflow_id: String,
    run_id: String,
    event_type: String,
    name: String,
}

impl LedgerReport {
    pub(super) fn of(ledger: Ledger) -> Self {
        let (mut counts, mut activities) = (BTreeMap::new(), BTreeMap::new());
        let (mut reopened, mut workers) = (BTreeSet::new(), BTreeSet::new());
        let mut repeated_calls = Vec::new();
        for row in &ledger.entries {
            if row.is_write {
                *counts.entry(row.disposition.clone()).or_default() += 1;
            }
            match row.wire_side_effect {
                effect @ (SideEffect::ActivityRanTwice | SideEffect::ActivityMayRunTwice) => {
                    let key = (
                        row.workflow_id.clone(),
                        row.run_id.clone(),
                        row.name.clone(),
                    );
                    *activities.entry(key).or_default() |= effect == SideEffect::ActivityRanTwice;
                }
                SideEffect::WorkflowReopened => drop(reopened.insert(row.workflow_id.clone())),
                SideEffect::WorkerNeedsRestart => drop(workers.insert(row.identity.clone())),
                SideEffect::CallMayRepeat => repeated_calls.push(RepeatedCall {
                    workflow_id: row.workflow_id.clone(),
                    run_id: row.run_id.clone(),
                    event_type: row.event_type.clone(),
                    name: row.name.clone(),
                }),
                SideEffect::Unspecified => {}
            }
        }
        let activities =
            activities
                .into_iter()
                .map(
                    |((workflow_id, run_id, activity_id), is_certain)| RepeatedActivity {
                        workflow_id,
                        run_id,
                        activity_id,
                        is_certain,
                    },
                );
        let is_pending = |row: &LedgerRow| row.wire_disposition == Disposition::Pending;
        Self {
            namespace: ledger.namespace,
            cluster: ledger.cluster,
            is_complete: !ledger.failovers.is_empty()
                && ledger.other_target.is_none()
                && ledger.failovers.iter().all(Coverage::is_complete)
                && !ledger.entries.iter().any(is_pending),
            other_target: ledger.other_target,
            failovers: ledger.failovers,
            counts,
            repeated_activities: activities.collect(),
            repeated_calls,
            reopened_workflows: reopened.into_iter().collect(),
            workers_to_restart: workers.into_iter().collect(),
            entries: ledger.entries,
        }
    }

    /// The repeated activities, reopened workflows and stale workers.
    pub(super) fn side_effects(&self) -> usize {
        self.repeated_activities.len()
            + self.repeated_calls.len()
            + self.reopened_workflows.len()
            + self.workers_to_restart.len()
    }

    /// A lookup lists every matching write. Otherwise only the requests that no run has received.
    pub(super) fn lines(&self, is_lookup: bool, limit: usize) -> Vec<String> {
        let mut lines = self.coverage_lines();
        let counts: Vec<_> = self
            .counts
            .iter()
            .map(|(name, count)| format!("{count} {name}"))
            .collect();
        lines.push(match (counts.is_empty(), is_lookup) {
            (false, _) => format!(
                "writes that arrived after a failover: {}",
                counts.join(", ")
            ),
            (true, false) if self.is_lossless() => "the ledger lists no unacknowledged write".to_owned(),
            (true, false) if self.is_complete => "no write arrived after a failover".to_owned(),
            (true, false) => "the ledger lists no write, which does not rule out a loss".to_owned(),
            (true, true) => {
                "no entry matches; writes that were replicated before a failover have none, and some entries have no request ID"
                    .to_owned()
            }
        });
        lines.extend(self.other_failovers_line());
        let is_open = |row: &LedgerRow| {
            matches!(
                row.wire_disposition,
                Disposition::Discarded | Disposition::Pending
            )
        };
        let listed = self
            .entries
            .iter()
            .filter(|row| row.is_write && (is_lookup || is_open(row)));
        let title = if is_lookup {
            "writes"
        } else {
            "writes that no run has received"
        };
        let header = ["workflow id", "event", "type", "name or id", "disposition"];
        lines.extend(section(title, &header, listed.map(cells).collect(), limit));
        lines.extend(self.unconfirmed_lines(limit));
        lines.extend(self.activity_lines(limit));
        let calls = self.repeated_calls.iter();
        let calls = calls.map(|call| {
            vec![
                call.workflow_id.clone(),
                call.event_type.clone(),
                call.name.clone(),
            ]
        });
        lines.extend(section(
            "calls that may be repeated",
            &["workflow id", "type", "name"],
            calls.collect(),
            limit,
        ));
        for (title, column, names) in [
            (
                "workflows that closed on one side and then continued",
                "workflow id",
                &self.reopened_workflows,
            ),
            (
                "workers that ran tasks of a losing branch",
                "identity",
                &self.workers_to_restart,
            ),
        ] {
            let rows = names.iter().map(|name| vec![name.clone()]).collect();
            lines.extend(section(title, &[column], rows, limit));
        }
        lines
    }

    /// The entries cover all failovers, but the headlines only those whose target is this cluster.
    fn other_failovers_line(&self) -> Option<String> {
        let is_named = |id: &str| self.failovers.iter().any(|f| f.operation_id == id);
        let ids = self.entries.iter().map(|row| row.operation_id.as_str());
        let others = BTreeSet::from_iter(ids.filter(|id| !id.is_empty() && !is_named(id)));
        (!self.failovers.is_empty() && !others.is_empty()).then(|| {
            format!(
                "the counts and lists include other failovers ({}); --operation ID shows one",
                Vec::from_iter(others).join(", ")
            )
        })
    }

    fn is_lossless(&self) -> bool {
        !self.failovers.is_empty()
            && self.other_target.is_none()
            && self.failovers.iter().all(|coverage| coverage.is_lossless)
    }

    /// The discarded writes, with the copies that have their payloads.
    fn unconfirmed_lines(&self, limit: usize) -> Vec<String> {
        let rows = self.entries.iter().filter_map(|row| {
            let kept = row.contents.as_ref()?;
            Some(vec![
                row.workflow_id.clone(),
                row.event_id.to_string(),
                row.event_type.clone(),
                kept.cluster.clone(),
                kept.copy_id.clone(),
            ])
        });
        let title = "unconfirmed writes, which had no effect";
        let header = ["workflow id", "event", "type", "kept in", "copy"];
        let mut lines = section(title, &header, rows.collect(), limit);
        if !lines.is_empty() {
            lines.push(format!(
                " Most callers have repeated theirs. To read one, run `meridian replaced show {} --id COPY` \
                 at the cluster that keeps it",
                shell_option("-n", &self.namespace)
            ));
        }
        lines
    }

    /// The server cannot know whether an unfinished workflow task ran local activities, so those
    /// tasks are only counted.
    fn activity_lines(&self, limit: usize) -> Vec<String> {
        let tasks = self
            .entries
            .iter()
            .filter(|row| row.wire_event_type == EventType::WorkflowTaskScheduled);
        let tasks = BTreeSet::from_iter(tasks.map(|row| (&row.run_id, &row.name)));
        let (unfinished, activities): (Vec<_>, Vec<_>) = self
            .repeated_activities
            .iter()
            .partition(|a| tasks.contains(&(&a.run_id, &a.activity_id)));
        let rows = activities.iter().map(|a| {
            let certainty = if a.is_certain { "yes" } else { "possibly" };
            vec![
                a.workflow_id.clone(),
                a.activity_id.clone(),
                certainty.to_owned(),
            ]
        });
        let header = ["workflow id", "activity id", "ran twice"];
        let mut lines = section("repeated activities", &header, rows.collect(), limit);
        if !unfinished.is_empty() {
            lines.push(String::new());
            lines.push(format!(
                "unfinished workflow tasks: {}. If they have local activities, those may have run \
                 twice; `meridian ledger export` lists the tasks",
                unfinished.len()
            ));
        }
        lines
    }

    fn coverage_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(target) = &self.other_target {
            lines.push(format!(
                "UNKNOWN whether the ledger is complete: point --address at {target}, the target of the last forced failover"
            ));
        } else if self.failovers.is_empty() {
            lines.push(format!(
                "{} has no record of a forced failover of {} to it; only a failover's target knows \
                 whether the ledger is complete",
                self.cluster, self.namespace
            ));
        }
        for coverage in &self.failovers {
            lines.push(coverage.headline());
            if coverage.is_lossless {
                lines.extend(
                    coverage
                        .guarantee
                        .iter()
                        .map(|evidence| format!("  {evidence}")),
                );
                continue;
            }
            if let Some(guarantee) = coverage
                .guarantee
                .as_ref()
                .filter(|_| !coverage.is_complete())
            {
                lines.push(format!("  at the failover: {guarantee}. Otherwise:"));
            }
            match &coverage.loss_window {
                _ if coverage.is_complete() => {}
                Some(window) => {
                    let forecast = window.lines(&coverage.from, &self.cluster);
                    lines.extend(forecast.iter().map(|line| format!("  {line}")));
                }
                None => lines.push(
                    "  the failover had no loss window, so any write may be missing".to_owned(),
                ),
            }
        }
        lines
    }
}

fn cells(row: &LedgerRow) -> Vec<String> {
    let disposition = match (&row.reapplied_run_id, row.reapplied_event_id) {
        (Some(run), Some(event)) if *run == row.run_id => format!("reapplied as event {event}"),
        (Some(run), Some(event)) => format!("reapplied as event {event} of run {run}"),
        _ if row.detail.is_empty() => row.disposition.clone(),
        _ => format!("{}: {}", row.disposition, row.detail),
    };
    let name = [&row.name, &row.update_id, &row.request_id]
        .into_iter()
        .find(|name| !name.is_empty());
    vec![
        row.workflow_id.clone(),
        row.event_id.to_string(),
        row.event_type.clone(),
        name.cloned().unwrap_or_default(),
        disposition,
    ]
}

fn section(title: &str, header: &[&str], rows: Vec<Vec<String>>, limit: usize) -> Vec<String> {
    let count = rows.len();
    if count == 0 {
        return Vec::new();
    }
    let mut lines = vec![String::new(), format!("{title} ({count}):")];
    lines.extend(output::table(header, rows.into_iter().take(limit)));
    if limit < count {
        lines.push(format!(
            " and {} more; raise --limit, or run `meridian ledger export`",
            count - limit
        ));
    }
    lines
}

#[cfg(test)]
mod tests {
    use proto_failover::meridian::failover::v1::{CoverageState, LedgerCoverage, LedgerEntry};

    use super::*;

    fn report(
        state: CoverageState,
        entries: &[(EventType, Disposition, SideEffect)],
    ) -> LedgerReport {
        let row = |&(kind, disposition, effect): &(EventType, Disposition, SideEffect)| {
            LedgerRow::from(LedgerEntry {
                name: "charge".into(),
                event_type: kind.into(),
                disposition: disposition.into(),
                side_effect: effect.into(),
                ..Default::default()
            })
        };
        let coverage = LedgerCoverage {
            state: state.into(),
            ..Default::default()
        };
        LedgerReport::of(Ledger {
            namespace: "orders".into(),
            cluster: "east".into(),
            failovers: vec![coverage.into()],
            other_target: None,
            entries: entries.iter().map(row).collect(),
        })
    }

    #[test]
    fn entries_of_a_failover_without_a_headline_are_pointed_out() {
        let entry = (
            EventType::WorkflowExecutionSignaled,
            Disposition::Kept,
            SideEffect::Unspecified,
        );
        let mut report = report(CoverageState::Complete, &[entry]);
        report.failovers[0].operation_id = "second".into();
        for (operation, is_other) in [("second", false), ("first", true)] {
            report.entries[0].operation_id = operation.into();
            let text = report.lines(false, 1).concat();
            assert_eq!(text.contains("other failovers (first)"), is_other, "{text}");
        }
    }

    #[test]
    fn only_the_servers_verdict_makes_a_failover_lossless() {
        for (state, is_lossless, is_complete) in [
            (CoverageState::Waiting, true, true),
            (CoverageState::Waiting, false, false),
            (CoverageState::SourceLost, true, true),
            (CoverageState::SourceLost, false, false),
        ] {
            let coverage = Coverage::from(LedgerCoverage {
                state: state.into(),
                guarantee: "east had every write".into(),
                is_lossless,
                ..Default::default()
            });
            assert_eq!(coverage.is_complete(), is_complete);
            let mut report = report(state, &[]);
            report.failovers = vec![coverage];
            let text = report.lines(false, 1).concat();
            assert_eq!(text.contains("no acknowledged write was lost"), is_lossless);
            for doubt in ["INCOMPLETE", "may be missing", "does not rule out"] {
                assert_eq!(text.contains(doubt), !is_lossless, "{text}");
            }
        }
    }

    #[test]
    fn an_unfinished_workflow_task_is_not_shown_as_a_repeated_activity() {
        let task = (
            EventType::WorkflowTaskScheduled,
            Disposition::Kept,
            SideEffect::ActivityMayRunTwice,
        );
        let text = report(CoverageState::Complete, &[task])
            .lines(false, 1)
            .concat();
        assert!(text.contains("unfinished workflow tasks: 1"), "{text}");
        assert!(!text.contains("repeated activities"), "{text}");
    }

    #[test]
    fn an_activity_is_listed_once_and_counts_as_one_write() {
        let report = report(
            CoverageState::Complete,
            &[
                (
                    EventType::ActivityTaskScheduled,
                    Disposition::Superseded,
                    SideEffect::ActivityMayRunTwice,
                ),
                (
                    EventType::ActivityTaskCompleted,
                    Disposition::Superseded,
                    SideEffect::ActivityRanTwice,
                ),
            ],
        );
        assert!(matches!(&report.repeated_activities[..], [one] if one.is_certain));
        assert_eq!(report.counts, [("superseded".to_owned(), 1)].into());
        assert!(report.is_complete);
    }

    #[test]
    fn only_the_target_of_the_last_forced_failover_confirms_completeness() {
        let earlier = || report(CoverageState::Complete, &[]).failovers;
        for (failovers, other_target) in [(Vec::new(), None), (earlier(), Some("west".into()))] {
            let report = LedgerReport::of(Ledger {
                namespace: "orders".into(),
                cluster: "east".into(),
                failovers,
                other_target,
                entries: Vec::new(),
            });
            assert!(!report.is_complete, "{report:?}");
        }
    }

    #[test]
    fn a_missing_source_or_a_pending_entry_is_not_complete() {
        let pending = (
            EventType::WorkflowExecutionSignaled,
            Disposition::Pending,
            SideEffect::Unspecified,
        );
        let denies_writes = |state| {
            let text = report(state, &[]).lines(false, 1).concat();
            text.contains("no write arrived")
        };
        assert!(denies_writes(CoverageState::Complete) && !denies_writes(CoverageState::Waiting));
        assert!(!report(CoverageState::Waiting, &[]).is_complete);
        assert!(!report(CoverageState::SourceLost, &[]).is_complete);
        assert!(!report(CoverageState::Complete, &[pending]).is_complete);
    }
}
