//! What a plan would find if it ran now.

use std::{collections::BTreeSet, time::Duration};

use cluster_runtime::terminal::counted;
use proto_failover::meridian::failover::v1::{Plan, PlanStepState, ReadinessState};
use serde::Serialize;

use crate::{
    connect::Server,
    output,
    readiness::{self, Readiness},
};

#[derive(Debug, Serialize)]
pub(super) struct Forecast {
    /// The verdicts of the namespaces that have yet to move.
    namespaces: Vec<Readiness>,
    /// Those of them that only a forced failover can move, because their active cluster is down.
    stranded: usize,
    /// Those of the stranded that have no loss window, and that the next two fields leave out.
    without_window: usize,
    longest_window_ms: u64,
    estimated_writes: i64,
    #[serde(skip)]
    force_if_down: bool,
}

impl Forecast {
    /// Returns `None` if nothing is left to move, or the server gives no verdicts.
    pub(super) async fn of(server: &Server, plan: &Plan) -> Option<Self> {
        let steps = plan.steps.iter();
        let open = steps
            .filter(|step| !matches!(step.state(), PlanStepState::Moved | PlanStepState::Skipped));
        let moves =
            BTreeSet::from_iter(open.map(|step| (&step.namespace, Some(&step.target_cluster))));
        let mut namespaces = match readiness::read(server, String::new()).await {
            Ok(all) => all,
            Err(status) => {
                if status.code() != tonic::Code::Unimplemented {
                    tell!("warning: there is no forecast: {}", status.message());
                }
                return None;
            }
        };
        namespaces.retain(|one| moves.contains(&(&one.namespace, one.to.as_ref())));
        let is_stranded =
            |one: &&Readiness| one.wire_state == ReadinessState::ActiveDown && !one.is_ready;
        let stranded = || namespaces.iter().filter(is_stranded);
        let windows = || stranded().filter_map(|one| one.loss_window.as_ref());
        let forecast = Self {
            stranded: stranded().count(),
            without_window: stranded().count() - windows().count(),
            longest_window_ms: windows().map(|window| window.length_ms).max().unwrap_or(0),
            estimated_writes: windows().map(|window| window.estimated_writes).sum(),
            force_if_down: plan
                .options
                .as_ref()
                .is_some_and(|options| options.force_if_down),
            namespaces,
        };
        (!forecast.namespaces.is_empty()).then_some(forecast)
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = vec!["forecast:".to_owned()];
        lines.extend(readiness::lines(&self.namespaces));
        let stranded = counted(self.stranded, "namespace");
        if self.stranded != 0 && !self.force_if_down {
            lines.push(format!("{stranded} cannot move without --force-if-down"));
        } else if self.stranded != 0 {
            lines.push(format!("{stranded} would be forced, and may lose writes"));
        }
        if self.without_window < self.stranded {
            lines.push(format!(
                "the longest loss window is {}; about {} may be missing if the active cluster stopped when it fell silent",
                output::span(Duration::from_millis(self.longest_window_ms)),
                counted(self.estimated_writes, "write")
            ));
        }
        if self.without_window != 0 {
            let unknown = counted(self.without_window, "namespace");
            lines.push(format!(
                "the loss of {unknown} is unknown, because there is no valid watermark"
            ));
        }
        lines
    }
}
