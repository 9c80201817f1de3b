//! Decides what a plan does next. Pure.
//!
//! A wave starts when the one before has ended. All of its steps pass the preflight before the
//! first one moves.

use proto_failover::meridian::failover::v1::{
    Plan, PlanCounts, PlanState, PlanStep,
    PlanStepState::{self, Failed, Moved, Moving, Pending, Ready, Skipped},
};
use proto_ids::Timestamp;
use proto_messages::time;

/// Records the result of the work on step `index`, unless the step has changed since `before`.
pub(super) fn record(plan: &mut Plan, index: usize, before: &PlanStep, after: &PlanStep) {
    let Some(step) = plan.steps.get_mut(index).filter(|step| *step == before) else {
        return;
    };
    step.clone_from(after);
    // The source cannot make the target take over, so further moves could leave more namespaces
    // without an active cluster.
    let is_evacuation = plan.coordinator == after.source_cluster && plan.undoes.is_empty();
    if is_evacuation && after.is_unconfirmed() && plan.state() == PlanState::Running {
        plan.set_state(PlanState::Paused);
        plan.detail = format!("the move of {} is unconfirmed", after.namespace);
    }
}

/// Starts waves and moves, and pauses or ends the plan.
pub(super) fn advance(plan: &mut Plan, now: Timestamp) {
    if plan.state() != PlanState::Running {
        return;
    }
    let options = plan.options.clone().unwrap_or_default();
    let (failed, moving) = (number(plan, Failed), number(plan, Moving));
    let is_open = |step: &&PlanStep| matches!(step.state(), Pending | Ready | Moving);
    let open_wave = plan.steps.iter().find(is_open).map(|step| step.wave);
    let Some(wave) = open_wave.filter(|_| failed == 0 || options.continue_on_failure) else {
        if moving == 0 {
            end(plan, failed, now);
        }
        return;
    };
    if plan.wave < wave {
        let wait = time::duration_from_proto(options.wait_between_waves.as_ref());
        if plan.wave != 0 && !wait.is_zero() {
            let start = plan
                .next_wave_time
                .get_or_insert(time::to_proto(now.plus(wait)));
            if now < time::from_proto(start) {
                return;
            }
        }
    }
    (plan.wave, plan.next_wave_time) = (wave, None);
    if checks(plan).next().is_none() {
        let free = options.concurrency.saturating_sub(moving) as usize;
        let ready = plan
            .steps
            .iter_mut()
            .filter(|step| step.wave == wave && step.state() == Ready);
        ready.take(free).for_each(|step| step.set_state(Moving));
    }
}

fn end(plan: &mut Plan, failed: u32, now: Timestamp) {
    let Some(first) = plan.steps.iter().find(|step| step.state() == Failed) else {
        plan.set_state(PlanState::Done);
        plan.end_time = Some(time::to_proto(now));
        return;
    };
    plan.detail = match failed {
        1 => format!("{} failed", first.namespace),
        _ => format!("{} and {} more failed", first.namespace, failed - 1),
    };
    plan.set_state(PlanState::Paused);
}

/// Returns the indexes of the steps to work on. A stopped plan still learns how its moves ended.
pub(super) fn work(plan: &Plan) -> Vec<usize> {
    let steps = plan.steps.iter().enumerate();
    let moves = steps
        .filter(|(_, step)| step.state() == Moving)
        .map(|(index, _)| index);
    let options = plan.options.clone().unwrap_or_default();
    let may_check = plan.state() == PlanState::Running
        && (options.continue_on_failure || number(plan, Failed) == 0);
    let limit = if may_check {
        options.concurrency as usize
    } else {
        0
    };
    moves.chain(checks(plan).take(limit)).collect()
}

fn checks(plan: &Plan) -> impl Iterator<Item = usize> {
    let steps = plan.steps.iter().enumerate();
    steps
        .filter(|(_, step)| step.wave == plan.wave && step.state() == Pending)
        .map(|(index, _)| index)
}

pub(super) fn is_idle(plan: &Plan) -> bool {
    plan.state() != PlanState::Running && number(plan, Moving) == 0
}

pub(super) fn count(plan: &mut Plan) {
    plan.counts = Some(PlanCounts {
        waves: plan.steps.last().map_or(0, |step| step.wave),
        total: plan.steps.len() as u32,
        moved: number(plan, Moved),
        failed: number(plan, Failed),
        skipped: number(plan, Skipped),
        moving: number(plan, Moving),
    });
}

fn number(plan: &Plan, state: PlanStepState) -> u32 {
    plan.steps
        .iter()
        .filter(|step| step.state() == state)
        .count() as u32
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proto_failover::meridian::failover::v1::PlanOptions;

    use super::*;

    /// A running plan with three steps in wave 1 and one in wave 2, of which two run at a time.
    fn plan(options: PlanOptions) -> Plan {
        let step = |wave| PlanStep {
            wave,
            state: Pending.into(),
            ..Default::default()
        };
        Plan {
            state: PlanState::Running.into(),
            options: Some(PlanOptions {
                concurrency: 2,
                ..options
            }),
            steps: [1, 1, 1, 2].map(step).into(),
            ..Default::default()
        }
    }

    /// Applies the results at this second, and returns the work that follows.
    fn after(plan: &mut Plan, second: i64, results: &[(usize, PlanStepState)]) -> Vec<usize> {
        for (index, state) in results {
            plan.steps[*index].set_state(*state);
        }
        advance(plan, Timestamp::from_nanos(second * 1_000_000_000));
        work(plan)
    }

    #[test]
    fn a_wave_moves_after_all_its_checks_and_the_next_one_waits() {
        let wait_between_waves = Some(time::duration_to_proto(Duration::from_secs(10)));
        let plan = &mut plan(PlanOptions {
            wait_between_waves,
            ..Default::default()
        });
        assert_eq!(after(plan, 1, &[]), [0, 1]);
        assert_eq!(after(plan, 1, &[(0, Ready), (1, Ready)]), [2]);
        assert_eq!(number(plan, Moving), 0);
        assert_eq!(after(plan, 1, &[(2, Ready)]), [0, 1]);
        assert_eq!(after(plan, 1, &[(0, Moved)]), [1, 2]);
        assert!(after(plan, 2, &[(1, Moved), (2, Skipped)]).is_empty());
        assert!(after(plan, 11, &[]).is_empty());
        assert_eq!(after(plan, 12, &[]), [3]);
        assert_eq!(after(plan, 12, &[(3, Ready)]), [3]);
        after(plan, 13, &[(3, Moved)]);
        assert_eq!(plan.state(), PlanState::Done);
    }

    #[test]
    fn a_failure_pauses_the_plan_once_its_moves_have_ended() {
        let plan = &mut plan(PlanOptions::default());
        after(plan, 1, &[(0, Ready), (1, Ready), (2, Ready)]);
        assert_eq!(after(plan, 1, &[(0, Failed)]), [1]);
        assert_eq!(plan.state(), PlanState::Running);
        assert!(after(plan, 1, &[(1, Moved)]).is_empty());
        assert_eq!(
            (plan.state(), plan.steps[2].state()),
            (PlanState::Paused, Ready)
        );
    }

    #[test]
    fn with_continue_on_failure_the_plan_pauses_at_its_end() {
        let plan = &mut plan(PlanOptions {
            continue_on_failure: true,
            ..Default::default()
        });
        assert_eq!(
            after(plan, 1, &[(0, Failed), (1, Failed), (2, Failed)]),
            [3]
        );
        after(plan, 1, &[(3, Moved)]);
        assert_eq!(plan.state(), PlanState::Paused);
    }

    #[test]
    fn an_unconfirmed_move_pauses_a_plan_that_the_source_runs() {
        for (coordinator, detail, next) in [
            ("west", "", vec![1, 2]),
            ("west", "no response", vec![1]),
            ("east", "no response", vec![1, 2]),
        ] {
            let plan = &mut plan(PlanOptions::default());
            plan.coordinator = coordinator.into();
            after(plan, 1, &[(0, Ready), (1, Ready), (2, Ready)]);
            let moving = plan.steps[0].clone();
            let moved = PlanStep {
                state: Moved.into(),
                source_cluster: "west".into(),
                operation_id: "1".into(),
                detail: detail.into(),
                ..moving.clone()
            };
            record(plan, 0, &moving, &moved);
            assert_eq!(after(plan, 1, &[]), next);
        }
    }

    #[test]
    fn a_late_result_does_not_overwrite_a_newer_state() {
        let plan = &mut plan(PlanOptions::default());
        let checked = plan.steps[0].clone();
        plan.steps[0].set_state(Moved);
        record(
            plan,
            0,
            &checked,
            &PlanStep {
                state: Ready.into(),
                ..checked.clone()
            },
        );
        assert_eq!(plan.steps[0].state(), Moved);
    }
}
