//! Writes whose only copy a drill destroys.
//!
//! - The active cluster is killed and another is forced active. The first is wiped before it starts
//!   again, or never returns.
//! - A cluster is restored from a backup before its peers have its last changes of settings.

use super::{Course, RPO_DEFAULT, measure, millis};
use crate::{
    check,
    definition::{Action, Loss, Step},
    oracle::Op,
    reading,
};

/// Returns whether `cluster` is killed and then removed from the namespace, and no step starts it.
pub(super) fn never_returns(steps: &[Step], cluster: &str) -> bool {
    let mut is_removed = false;
    for step in steps.iter().rev() {
        match &step.action {
            Action::UpdateNamespace { clusters, .. } if !clusters.is_empty() => {
                is_removed |= !clusters.iter().any(|name| name == cluster);
            }
            Action::Kill {
                cluster: named,
                service: None,
                count: None,
                ..
            } if named == cluster => return is_removed,
            action if action.clusters().contains(&cluster) => return false,
            _ => {}
        }
    }
    false
}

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
    /// Excuses the writes since `from_ms` that all other clusters are missing, if the failover at
    /// step `nth` leaves a cluster `old` whose disk is destroyed. Every other write must survive.
    pub(super) async fn excuse_destroyed_tail(&mut self, nth: usize, old: &str, from_ms: u64) {
        let drill = self.drill;
        let after = &drill.steps[nth..];
        let is_gone = never_returns(&drill.steps, old)
            && !after
                .iter()
                .any(|step| step.action.clusters().contains(&old));
        let is_lost = is_gone || is_destroyed(&drill.steps, nth, old);
        if drill.limits.loss != Loss::AccountedFor || !is_lost {
            return;
        }
        let calls = self.oracle.calls();
        let mut missing = calls.clone();
        for side in self.sides.iter().filter(|side| side.cluster != old) {
            let of_side = measure::missing(side, &calls, from_ms, u64::MAX).await;
            missing.retain(|call| of_side.contains(call));
        }
        // A write that lost an earlier failover is reapplied after later ones.
        let since = self.faults.earlier_failover_ms();
        let own = Vec::from_iter(missing.iter().filter(|call| since <= call.at_ms).cloned());
        self.judgements
            .push(check::lost_only_tail(&calls, &own, from_ms.max(since)));
        self.oracle.mark_lost(&missing);
        self.faults.lost_disk = true;
        if is_gone {
            self.faults.abandon_old_cluster();
        }
    }

    /// Excuses the changes of settings that only the database of `restored` had when it was restored
    /// at `at_ms`. Changes that are in the backup, or older than `limits.rpo`, must survive.
    pub(super) async fn excuse_unreplicated_settings(&self, restored: &str, at_ms: u64) {
        let rpo = self.drill.limits.rpo.unwrap_or(RPO_DEFAULT);
        let backup_ms = self.faults.backup_ms.get(restored).copied().unwrap_or(0);
        let from_ms = backup_ms.max(at_ms.saturating_sub(millis(rpo.get())));
        let calls = self.oracle.calls();
        let mut recent = calls.iter().filter(|call| from_ms <= call.at_ms);
        if !recent.any(|call| matches!(&call.op, Op::Request { setting, .. } if setting.is_some()))
        {
            return;
        }
        let task_queues = self.configured_task_queues();
        let peers = self.sides.iter().filter(|side| side.cluster != restored);
        let reads = peers.map(|side| reading::cluster_settings(side, &task_queues));
        // A peer that cannot be read may have the changes.
        let Ok(peers) = futures::future::try_join_all(reads).await else {
            return;
        };
        let mut lost = check::unreplicated_settings(&calls, restored, &peers, from_ms);
        lost.retain(|call| call.sent_ms() <= at_ms);
        for call in &lost {
            (self.progress).say(&format!("  lost with the database: {}", call.describe()));
        }
        self.oracle.mark_lost(&lost);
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
