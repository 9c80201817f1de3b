//! What a cluster may claim as the standby of a synchronous namespace. Pure.

use cluster_runtime::terminal::shell_option;
use namespaces::{Clusters, Namespace, Setting, SyncPhase};
use proto_failover::meridian::failover::v1::{CheckResult, CheckStatus, Severity};

use super::{evidence::Evidence, finding::Finding, names::DURABILITY};
use crate::durability::is_intact;

/// This cluster, as the target of a move.
pub(super) struct Standby<'a> {
    pub clusters: &'a Clusters,
    pub namespace: &'a Namespace,
    /// See [`crate::watermark::rules_out_rollback`].
    pub rules_out_rollback: bool,
}

impl Standby<'_> {
    /// Returns this cluster's claim that it has every acknowledged write, if it may make one. With
    /// automatic failover, only the witness knows whether the active cluster has continued alone.
    pub fn guarantee(&self) -> Option<String> {
        let is_manual = self.namespace.automatic_setting() == Setting::Off;
        (is_manual && self.is_guaranteed() && self.rules_out_rollback).then(|| {
            format!(
                "{} has every acknowledged write, unless an operator has turned synchronous \
                 replication off, or forced a failover, since it last heard from {}",
                self.clusters.current_name(),
                self.namespace.active_cluster
            )
        })
    }

    /// Returns the `durability` check. It applies to synchronous namespaces.
    pub fn check(&self) -> Option<CheckResult> {
        // Only a forced failover reaches a third cluster.
        let severity = match self.namespace.confirming_standby() {
            Some(standby) if *standby != self.clusters.current_name() => Severity::Loss,
            _ => Severity::Warning,
        };
        Some(self.finding()?.into_result(DURABILITY, severity))
    }

    fn is_guaranteed(&self) -> bool {
        let here = self.clusters.current_name();
        (self.namespace.synchronous())
            .is_some_and(|sync| sync.standby == Some(&here) && sync.phase == SyncPhase::Guaranteed)
            && is_intact(self.clusters, self.namespace)
    }

    fn finding(&self) -> Option<Finding> {
        let (sync, here) = (self.namespace.synchronous()?, self.clusters.current_name());
        if let Some(guarantee) = self.guarantee() {
            return Some(Finding::pass(guarantee));
        }
        if self.is_guaranteed() {
            let active = &self.namespace.active_cluster;
            return Some(match self.rules_out_rollback {
                // `with_active_cluster` completes this result.
                true => Finding::pass(format!("{here} confirms every write")),
                false => Finding::unknown(
                    format!(
                        "{active} has not checked the database of {here} since a history host \
                         started there. If it was restored, acknowledged writes are missing"
                    ),
                    format!("Repeat when {active} responds, or find out whether it was restored"),
                ),
            });
        }
        let name_standby = format!(
            "Run `meridian namespace update {} --durability sync {}`",
            shell_option("--namespace", self.namespace.name.as_str()),
            shell_option("--standby", here.as_str())
        );
        Some(match sync.standby {
            None => Finding::fail(
                "the namespace is synchronous, but has no standby",
                name_standby,
            ),
            Some(standby) if *standby != here => Finding::fail(
                format!(
                    "{standby} confirms writes, so a switchover to {here} is refused, \
                     and a forced failover can lose writes"
                ),
                name_standby,
            ),
            Some(_) => Finding::fail(
                format!(
                    "the namespace is synchronous, but {here} may be missing acknowledged writes"
                ),
                "Wait until the standby has caught up; see `meridian replication status`",
            ),
        })
    }
}

/// Whether both clusters report, under one failover version, that the target confirms every write.
pub(crate) fn is_guaranteed_by_both(evidence: &Evidence) -> bool {
    let (Ok(source), Ok(target)) = (&evidence.source.facts, &evidence.target.facts) else {
        return false;
    };
    // The check is unknown until a new standby has stored a watermark, which only shows whether its
    // database was restored. After a restore the verification compares the shards again.
    let is_standby =
        |check: &CheckResult| check.name == DURABILITY && check.status() != CheckStatus::Fail;
    source.is_guaranteed == Some(true)
        && source.failover_version == target.failover_version
        && target.checks.iter().any(is_standby)
}

/// Corrects a `durability` check of the target with what the active cluster reports.
///
/// With automatic failover, the active cluster can continue alone without the target's knowledge.
/// The target then claims no guarantee, and its pass stands only if the active cluster agrees.
pub(super) fn with_active_cluster(check: CheckResult, evidence: &Evidence) -> CheckResult {
    let has_guarantee =
        (evidence.target.facts.as_ref()).is_ok_and(|f| f.claimed_guarantee().is_some());
    if check.name != DURABILITY || check.status() != CheckStatus::Pass {
        return check;
    }
    let active = &evidence.source.name;
    let target = &evidence.target.name;
    let finding = match evidence
        .source
        .facts
        .as_ref()
        .map(|facts| facts.is_guaranteed)
    {
        Ok(Some(false)) => Finding::fail(
            format!("{active} has acknowledged writes without waiting for {target}"),
            "Wait until the standby has caught up; see `meridian replication status`",
        ),
        Err(_) if !has_guarantee => Finding::unknown(
            format!("{active} does not respond, and may have continued without {target}"),
            "Read the witness with `meridian auto status`",
        ),
        Ok(_) | Err(_) => return check,
    };
    finding.into_result(DURABILITY, check.severity())
}
