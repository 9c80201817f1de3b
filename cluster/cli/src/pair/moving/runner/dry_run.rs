//! Describes the steps that remain, by asking the rules as if each step had succeeded.

use replication_failover_rules::{RelocationStage, RelocationStep};

use super::{
    copies,
    steps::{note_keeping, summary},
};
use crate::pair::moving::{
    obstacles,
    options::MoveArgs,
    report::{MoveReport, MoveState},
    route::Route,
};

pub(super) async fn describe(
    route: &Route,
    args: &MoveArgs,
    report: &mut MoveReport,
) -> anyhow::Result<()> {
    report.active = Some(route.namespace.active.clone());
    report.clusters = Some(route.namespace.clusters.clone());
    let mut state = route.state();
    match state.next_step() {
        RelocationStep::End if state.stage == RelocationStage::Unrecorded => {
            copies::require_protection(route).await?;
            report.state = MoveState::Finished;
            return Ok(());
        }
        RelocationStep::Keep => {
            copies::require_protection(route).await?;
            note_keeping(route, report);
        }
        RelocationStep::SwitchOver => {
            report.add_obstacles(obstacles::of_switchover(route).await?, args)
        }
        RelocationStep::RemoveSources => {
            report.add_obstacles(obstacles::of_direct_workers(route).await?, args);
        }
        _ => {}
    }
    let gateways = obstacles::of_gateways(route).await?;
    if report.steps.is_empty() {
        report.add_obstacles(gateways, args);
    } else {
        // The steps restart the generated gateways.
        report
            .warnings
            .extend(gateways.into_iter().map(|it| it.detail));
    }
    loop {
        let step = state.next_step();
        report.remaining_actions.push(summary(step, route));
        match step {
            RelocationStep::Connect => state.is_connected = true,
            RelocationStep::Record => {
                (state.stage, state.lists_targets) = (RelocationStage::Copying, true)
            }
            RelocationStep::SwitchOver => (state.has_arrived, state.needs_standby) = (true, false),
            RelocationStep::ChooseStandby => state.needs_standby = false,
            RelocationStep::StartKeeping | RelocationStep::Keep => {
                state.stage = RelocationStage::Expired
            }
            RelocationStep::RemoveSources => {
                state.stage = RelocationStage::Freeing;
                (state.lists_sources, state.has_copy_to_drop) = (false, true);
            }
            RelocationStep::DropCopies => state.has_copy_to_drop = false,
            RelocationStep::End => return Ok(()),
        }
    }
}
