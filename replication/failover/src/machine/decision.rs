//! The actions of an automatic decision, and its record as an operation.

use cluster_audit::Actor;
use proto_failover::meridian::failover::v1::{OperationKind, Outcome, StartOperationRequest};
use replication_failover_rules::{self as rules, DecisionAction};

use super::{
    executor::{self, Actions},
    row::{Change, NamespaceRow},
};
use crate::{
    automatic::{deps::AutomaticDeps, member::Member},
    operation::{conclusion::Conclusion, coordinator, journal::Journal},
    settings::WEBHOOK_URL,
    webhook::decisions,
};

/// The active cluster continues alone, or the standby takes over.
pub(crate) struct Decision<'a> {
    deps: &'a AutomaticDeps,
    member: &'a Member,
    evidence: &'a str,
    actor: Actor,
    journal: Journal,
}

impl<'a> Decision<'a> {
    pub fn new(deps: &'a AutomaticDeps, member: &'a Member, evidence: &'a str) -> Self {
        let kind = if member.is_active() {
            OperationKind::ContinueAlone
        } else {
            OperationKind::Automatic
        };
        let request = StartOperationRequest {
            namespace: member.namespace.name.to_string(),
            target_cluster: member.here.to_string(),
            kind: kind.into(),
            reason: evidence.to_owned(),
            dry_run: member.policy.observes,
            ..Default::default()
        };
        let actor = Actor::server(format!("automatic failover: {evidence}"));
        let journal = deps.operations.journal(&actor, &member.namespace, request);
        journal.step("evidence", evidence.to_owned());
        Self {
            deps,
            member,
            evidence,
            actor,
            journal,
        }
    }

    /// Returns when the namespace has changed. The operation concludes in the background, so that
    /// other namespaces do not wait for that.
    pub async fn store(mut self) -> Result<(), Conclusion> {
        let namespace = self.member.namespace.clone();
        let here = self.member.here.clone();
        let mut row = NamespaceRow::new(&self.deps.cluster, namespace.clone(), here.clone());
        let conclusion = executor::run(rules::Decision, &mut self, &mut row).await;
        if !conclusion.may_have_effect() {
            // The controller decides again in each round, which would leave a record each time.
            self.deps.operations.discard(&self.journal).await;
        }
        conclusion.into_result()?;
        tracing::warn!(namespace = %namespace.name, evidence = self.evidence, "{}", self.describe());
        if self.member.is_active() {
            self.journal.step("alone", self.describe());
            self.conclude_without_move(Conclusion::done());
            return Ok(());
        }
        self.journal
            .changed_active(here.as_str(), row.current().failover_version.get());
        let monitor = self.deps.cluster.monitor.clone();
        let clusters = namespace.clusters.clone();
        let conclude =
            async move { coordinator::conclude_by_work(&monitor, &here, &namespace).await };
        self.deps.operations.spawn(self.journal, clusters, conclude);
        Ok(())
    }

    /// Only records what the cluster would have done.
    pub fn observe(self) {
        let detail = format!("only observing; otherwise {}", self.describe());
        tracing::warn!(namespace = %self.member.namespace.name, evidence = self.evidence, "{detail}");
        self.conclude_without_move(Conclusion::new(Outcome::Ready, detail));
    }

    /// Also queues the operation for the webhook, which notices only moves by itself.
    fn conclude_without_move(self, conclusion: Conclusion) {
        let namespace = &self.member.namespace;
        let operation = self.journal.snapshot();
        let url = self
            .deps
            .cluster
            .settings
            .get_for_namespace(&WEBHOOK_URL, namespace.name.as_str());
        let outbox = decisions::outbox(self.deps.records.clone());
        let queue = async move {
            if !url.is_empty()
                && let Err(error) = outbox.put(&operation.id, &operation).await
            {
                tracing::warn!(operation = operation.id, %error, "cannot queue the failover webhook");
            }
            conclusion
        };
        self.deps
            .operations
            .spawn(self.journal, namespace.clusters.clone(), queue);
    }

    fn describe(&self) -> String {
        let Member { here, peer, .. } = self.member;
        if self.member.is_active() {
            format!("{here} continues without {peer}")
        } else {
            format!("{here} takes over from {peer}")
        }
    }
}

impl Actions<DecisionAction> for Decision<'_> {
    async fn perform(
        &mut self,
        action: DecisionAction,
        row: &mut NamespaceRow,
    ) -> Result<(), Conclusion> {
        let reason = &self.actor.why;
        match action {
            DecisionAction::CheckRow => row.check_protection().await?,
            DecisionAction::Record => self.deps.operations.begin(&self.journal).await,
            DecisionAction::Store if self.member.is_active() => {
                row.write(Change::ContinueAlone { reason }).await?
            }
            DecisionAction::Store => row.write(Change::TakeOver { reason }).await?,
        }
        Ok(())
    }
}
