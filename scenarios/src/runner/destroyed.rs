//! The loss of the active cluster's disk: the cluster is killed, another is forced active, and the
//! first is wiped before it starts again. Its unreplicated writes then exist nowhere.

use super::{Course, measure};
use crate::{
    check,
    definition::{Action, Loss, Step},
    workload::Side,
};

/// Returns whether `cluster` is down at step `nth` and is wiped before it is started again.
fn is_destroyed(steps: &[Step], nth: usize, cluster: &str) -> bool {
    let changes_process = |step: &&Step| match &step.action {
        Action::Kill { cluster: named, .. }
        | Action::Start { cluster: named }
        | Action::Wipe { cluster: named } => named == cluster,
        _ => false,
    };
    let (before, after) = steps.split_at(nth);
    let previous = before.iter().rfind(changes_process).map(|s| &s.action);
    let next = after.iter().find(changes_process).map(|s| &s.action);
    matches!(
        (previous, next),
        (
            Some(Action::Kill {
                service: None,
                count: None,
                ..
            }),
            Some(Action::Wipe { .. })
        )
    )
}

impl Course<'_> {
    /// Excuses the writes since `from_ms` that `target` is missing, if the failover at step `nth`
    /// leaves a cluster `old` whose disk is destroyed. Every other write must survive.
    pub(super) async fn excuse_destroyed_tail(
        &mut self,
        nth: usize,
        (old, target): (&str, &Side),
        from_ms: u64,
    ) {
        let drill = self.drill;
        if drill.limits.loss != Loss::AccountedFor || !is_destroyed(&drill.steps, nth, old) {
            return;
        }
        let calls = self.oracle.calls();
        let missing = measure::missing(target, &calls, from_ms, u64::MAX).await;
        self.judgements
            .push(check::lost_only_tail(&calls, &missing, from_ms));
        self.oracle.mark_lost(&missing);
        self.faults.lost_disk = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definition::Drill;

    #[test]
    fn a_disk_is_destroyed_only_if_its_cluster_cannot_replicate_before_the_wipe() {
        let destroyed = |before: &str, after: &[&str]| {
            let step = |action: &str| format!("{{ do = {action:?}, cluster = \"west\" }},");
            let after: String = after.iter().copied().map(step).collect();
            let text = format!(
                "name = 'n'\ntitle = 't'\nsummary = 's'\nlimits = {{}}\n\
                 steps = [{} {{ do = 'failover', to = 'east' }}, {after}]",
                step(before)
            );
            is_destroyed(&Drill::parse(&text).expect("a drill").steps, 1, "west")
        };
        assert!(destroyed("kill", &["wipe"]));
        assert!(!destroyed("kill", &["start", "wipe"]));
        assert!(!destroyed("kill", &[]));
        assert!(!destroyed("restart", &["wipe"]));
    }
}
