//! The output of `--dry-run`: what a live drill would do.

use cluster_runtime::terminal::join_lines;
use serde::Serialize;

use super::{canary, pair::Pair};
use crate::{definition::Drill, report::LiveCluster};

/// What a live drill would do.
#[derive(Serialize)]
pub(crate) struct LivePlan {
    /// The drill's name.
    drill: String,
    /// The clusters. The first would start as the active one.
    clusters: Vec<LiveCluster>,
    /// The actions, in order.
    actions: Vec<String>,
}

impl LivePlan {
    pub(super) fn new(drill: &Drill, pair: &Pair) -> Self {
        let (names, load) = (&drill.world.clusters, &drill.workload);
        let mut actions = vec![
            "read the readiness of every namespace".to_owned(),
            format!(
                "register namespace {} in {}, active in {}",
                canary::name(drill, "XXXXXXXX"),
                names.join(" and "),
                names[0]
            ),
            format!(
                "start workers and clients in it: {} orders and {} cart signals per second",
                load.orders_per_second, load.cart_signals_per_second
            ),
        ];
        // Not the step's `say`, which need not be what it does.
        actions.extend(drill.steps.iter().map(|step| step.action.describe()));
        actions.push("let the workflows finish, and run the checkers".to_owned());
        actions.push("delete the namespace and its dead letters in both clusters".to_owned());
        Self {
            drill: drill.name.clone(),
            clusters: pair.clusters(),
            actions,
        }
    }

    pub(crate) fn text(&self) -> String {
        let mut lines = vec![format!("{}: dry run; nothing was changed", self.drill)];
        lines.extend(self.clusters.iter().map(|c| format!("  cluster {c}")));
        let numbered = self.actions.iter().zip(1..);
        lines.extend(numbered.map(|(action, n)| format!("  {n:>2}. {action}")));
        join_lines(&lines)
    }
}
