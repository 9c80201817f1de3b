//! A plan as text and JSON, and the lines that show its progress.

use std::time::Duration;

use cluster_runtime::terminal::counted;
use proto_failover::meridian::failover::v1::{Plan, PlanState, PlanStep, PlanStepState};
use proto_messages::time;
use serde::Serialize;

use super::forecast::Forecast;
use crate::{
    grpc_error,
    output::{self, enum_name},
};

#[derive(Debug, Serialize)]
pub(super) struct PlanRecord {
    name: String,
    state: String,
    detail: String,
    coordinator: String,
    actor: String,
    reason: String,
    force_if_down: bool,
    /// The plan that this one reverses.
    undoes: Option<String>,
    create_time: Option<String>,
    start_time: Option<String>,
    end_time: Option<String>,
    elapsed_ms: Option<u64>,
    /// Set while the plan waits between two waves.
    next_wave_time: Option<String>,
    wave: u32,
    waves: u32,
    total: u32,
    moved: u32,
    failed: u32,
    skipped: u32,
    /// From before the plan was created, run or resumed by this command.
    pub forecast: Option<Forecast>,
    /// Set by `create` if a wave selects all namespaces: those that stay behind, as far as the
    /// addressed cluster knows them.
    pub not_replicated: Option<Vec<String>>,
    /// Empty in a list of plans.
    steps: Vec<PlanStepRecord>,
}

#[derive(Debug, Serialize)]
struct PlanStepRecord {
    namespace: String,
    wave: u32,
    from: String,
    to: String,
    state: String,
    detail: String,
    forced: bool,
    failover_version_before: i64,
    failover_version: Option<i64>,
    pause_ms: Option<u64>,
    operation_id: Option<String>,
}

impl From<Plan> for PlanRecord {
    fn from(plan: Plan) -> Self {
        let (counts, options) = (
            plan.counts.unwrap_or_default(),
            plan.options.clone().unwrap_or_default(),
        );
        let elapsed = plan
            .start_time
            .zip(plan.end_time)
            .map(|(start, end)| time::from_proto(&end).since(time::from_proto(&start)));
        Self {
            state: enum_name(plan.state().as_str_name(), "PLAN_STATE_"),
            name: plan.name,
            detail: plan.detail,
            coordinator: plan.coordinator,
            actor: plan.actor,
            reason: options.reason,
            force_if_down: options.force_if_down,
            undoes: Some(plan.undoes).filter(|name| !name.is_empty()),
            create_time: output::moment(plan.create_time.as_ref()),
            start_time: output::moment(plan.start_time.as_ref()),
            end_time: output::moment(plan.end_time.as_ref()),
            elapsed_ms: elapsed.map(|elapsed| elapsed.as_millis() as u64),
            next_wave_time: output::moment(plan.next_wave_time.as_ref()),
            wave: plan.wave,
            waves: counts.waves,
            total: counts.total,
            moved: counts.moved,
            failed: counts.failed,
            skipped: counts.skipped,
            forecast: None,
            not_replicated: None,
            steps: plan.steps.iter().map(PlanStepRecord::from).collect(),
        }
    }
}

impl From<&PlanStep> for PlanStepRecord {
    fn from(step: &PlanStep) -> Self {
        Self {
            namespace: step.namespace.clone(),
            wave: step.wave,
            from: step.source_cluster.clone(),
            to: step.target_cluster.clone(),
            state: enum_name(step.state().as_str_name(), "PLAN_STEP_STATE_"),
            detail: grpc_error::reword(&step.detail),
            forced: step.is_forced && step.state() == PlanStepState::Moved,
            failover_version_before: step.source_version,
            failover_version: Some(step.failover_version).filter(|version| *version != 0),
            pause_ms: output::wire_millis(step.pause.as_ref()),
            operation_id: Some(step.operation_id.clone()).filter(|id| !id.is_empty()),
        }
    }
}

impl PlanStepRecord {
    fn outcome(&self) -> String {
        match self.pause_ms {
            _ if self.forced => format!("{}, forced", self.state),
            Some(ms) if self.failover_version.is_some() => format!("{}, pause {ms} ms", self.state),
            _ => self.state.clone(),
        }
    }
}

impl PlanRecord {
    pub fn created_lines(&self, notes: &[String], is_dry_run: bool) -> Vec<String> {
        let (name, mut lines) = (&self.name, self.step_table());
        lines.extend(self.forecast.iter().flat_map(Forecast::lines));
        lines.extend_from_slice(notes);
        let size = format!(
            "{} in {}",
            counted(self.total as usize, "namespace"),
            counted(self.waves as usize, "wave")
        );
        lines.push(match is_dry_run {
            true => format!("VALID  {size}; nothing was stored"),
            false => {
                format!("CREATED  plan {name}: {size}; start it with `meridian plan run {name}`")
            }
        });
        lines
    }

    pub fn full_lines(&self) -> Vec<String> {
        [self.step_table(), self.summary_lines()].concat()
    }

    /// The namespaces that need attention, the totals, and the next step.
    pub fn summary_lines(&self) -> Vec<String> {
        let notable = self.steps.iter().filter(|step| !step.detail.is_empty());
        let mut lines: Vec<_> = notable
            .map(|step| format!("{}: {}: {}", step.namespace, step.state, step.detail))
            .collect();
        let forced = self.steps.iter().filter(|step| step.forced).count();
        let mut totals = format!(
            "{} of {} moved",
            self.moved,
            counted(self.total as usize, "namespace")
        );
        if let Some(ms) = self.elapsed_ms {
            totals += &format!(" in {}", output::span(Duration::from_millis(ms)));
        }
        for (count, label) in [
            (forced as u32, "forced"),
            (self.failed, "failed"),
            (self.skipped, "skipped"),
        ] {
            if count != 0 {
                totals += &format!(", {count} {label}");
            }
        }
        if let Some(ms) = self.steps.iter().filter_map(|step| step.pause_ms).max() {
            totals += &format!("; longest pause {ms} ms");
        }
        let name = &self.name;
        lines.push(format!(
            "{}  plan {name}: {totals}",
            self.state.to_uppercase()
        ));
        if let ("running", Some(time)) = (self.state.as_str(), &self.next_wave_time) {
            lines.push(format!("the next wave starts at {time}"));
        }
        match self.state.as_str() {
            "running" => lines.push(format!(
                "wave {} of {}; follow it with `meridian plan status {name} --wait`",
                self.wave.max(1),
                self.waves
            )),
            "paused" if self.failed != 0 => lines.push(format!(
                "{}. Fix the cause and run `meridian plan resume {name}`, or add --skip-failed",
                self.detail
            )),
            "paused" => lines.push(format!(
                "{}; continue with `meridian plan resume {name}`",
                self.detail
            )),
            _ => {}
        }
        if forced != 0 {
            lines.push(format!(
                "forced failovers can lose writes; see `meridian plan ledger {name}`"
            ));
        }
        lines
    }

    fn step_table(&self) -> Vec<String> {
        let rows = self.steps.iter().map(|step| {
            vec![
                step.wave.to_string(),
                step.namespace.clone(),
                step.from.clone(),
                step.to.clone(),
                step.outcome(),
            ]
        });
        output::table(&["wave", "namespace", "from", "to", "state"], rows)
    }
}

pub(super) fn table(plans: &[PlanRecord]) -> Vec<String> {
    if plans.is_empty() {
        return vec!["this cluster has no plans".into()];
    }
    let rows = plans.iter().map(|plan| {
        let (moved, created) = (
            format!("{} of {}", plan.moved, plan.total),
            plan.create_time.clone().unwrap_or_default(),
        );
        vec![
            plan.name.clone(),
            plan.state.clone(),
            moved,
            created,
            plan.actor.clone(),
        ]
    });
    output::table(&["name", "state", "moved", "created", "actor"], rows)
}

/// What a command that follows a plan has printed so far.
pub(super) struct Progress {
    wave: u32,
    is_waiting: bool,
    has_ended: Vec<bool>,
}

impl Progress {
    pub fn new(plan: &Plan) -> Self {
        Self {
            wave: 0,
            is_waiting: false,
            has_ended: plan.steps.iter().map(has_ended).collect(),
        }
    }

    /// Returns the lines for what has changed since the last call.
    pub fn lines(&mut self, plan: &Plan) -> Vec<String> {
        let (mut lines, total) = (Vec::new(), plan.steps.len());
        let waves = plan.counts.unwrap_or_default().waves;
        let mut ended = self
            .has_ended
            .iter()
            .filter(|has_ended| **has_ended)
            .count();
        for (step, was_shown) in plan.steps.iter().zip(&mut self.has_ended) {
            if has_ended(step) && !std::mem::replace(was_shown, true) {
                ended += 1;
                lines.push(format!(
                    "[{ended}/{total}] {}: {}",
                    step.namespace,
                    PlanStepRecord::from(step).outcome()
                ));
            }
        }
        if plan.state() != PlanState::Running {
            return lines;
        }
        if std::mem::replace(&mut self.wave, plan.wave) != plan.wave {
            let size = plan
                .steps
                .iter()
                .filter(|step| step.wave == plan.wave)
                .count();
            lines.push(format!(
                "wave {} of {waves}: checking and moving {}",
                plan.wave,
                counted(size, "namespace")
            ));
        }
        let was_waiting = std::mem::replace(&mut self.is_waiting, plan.next_wave_time.is_some());
        if self.is_waiting && !was_waiting {
            lines.push(format!(
                "the next wave starts at {} UTC",
                output::clock(plan.next_wave_time.as_ref())
            ));
        }
        lines
    }
}

fn has_ended(step: &PlanStep) -> bool {
    matches!(
        step.state(),
        PlanStepState::Moved | PlanStepState::Failed | PlanStepState::Skipped
    )
}
