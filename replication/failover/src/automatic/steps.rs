//! The steps that change a namespace. Each is conditional on the row that the rules saw.

use std::time::Duration;

use cluster_audit::Actor;
use namespaces::{
    Namespace, PhaseRecord, Refusal, SyncPhase,
    rules::{Activation, Expected, Transition, Update},
};
use proto_failover::meridian::failover::v1::{OperationKind, Outcome, StartOperationRequest};
use proto_ids::mutant::{self, Mutant};
use proto_replication::temporal::server::api::adminservice::v1::{
    GetNamespaceRequest, get_namespace_request::Attributes,
};
use replication_peer::remotes;
use replication_witness::{Read, WitnessError};
use replication_witness_rules::Register;
use tokio::time::{sleep, timeout};

use super::{deps::AutomaticDeps, member::Member};
use crate::{
    durability::{self, PhaseError},
    operation::{
        coordinator,
        journal::{Conclusion, Journal},
    },
    serving,
    settings::WEBHOOK_URL,
    webhook::decisions,
};

/// The standby pulls namespace changes every 300 ms.
const MERGE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Why a step did not complete. The next round decides again.
#[derive(Debug, thiserror::Error)]
pub(super) enum StepError {
    #[error("the register has changed")]
    RegisterChanged,
    #[error("the standby has not stored the new epoch")]
    EpochNotMerged,
    #[error(transparent)]
    Witness(#[from] WitnessError),
    #[error(transparent)]
    Phase(#[from] PhaseError),
    #[error(transparent)]
    Refused(#[from] Refusal),
}

/// Carries out [`replication_witness_rules::Step::Arm`].
pub(super) async fn arm(
    deps: &AutomaticDeps,
    member: &Member,
    mut read: Read<Register>,
    claim: Register,
    mut armed: Register,
) -> Result<(), StepError> {
    let cluster = &deps.cluster;
    let name = &member.namespace.name;
    let compared = durability::compare_again(cluster, &member.namespace).await?;
    // Up to here the step has changed nothing, so a stale reading ends it without harm.
    if !mutant::is(Mutant::ArmedOnStaleReading) {
        let claimed = deps.witness.replace(&read, claim).await?;
        read = claimed.ok_or(StepError::RegisterChanged)?;
    }
    armed.epoch = cluster.env.random.uuid().simple().to_string();
    let stored =
        durability::store_epoch(cluster, &member.namespace, &compared, &armed.epoch).await?;
    tracing::info!(namespace = %name, epoch = armed.epoch, "arming automatic failover");
    let merged = timeout(MERGE_TIMEOUT, until_merged(deps, member, &stored)).await;
    merged.map_err(|_| StepError::EpochNotMerged)?;
    let written = deps.witness.replace(&read, armed).await?;
    written.ok_or(StepError::RegisterChanged)?;
    tracing::info!(namespace = %name, standby = %member.peer, "automatic failover is armed");
    Ok(())
}

/// Returns when the standby has the failover version and the epoch of `stored`.
async fn until_merged(deps: &AutomaticDeps, member: &Member, stored: &Namespace) {
    loop {
        sleep(POLL_INTERVAL).await;
        let Ok(mut standby) = deps.cluster.remotes.admin(&member.peer) else {
            continue;
        };
        let attributes = Some(Attributes::Id(stored.id.to_string()));
        let request = remotes::request(GetNamespaceRequest { attributes });
        let Ok(response) = standby.get_namespace(request).await else {
            continue;
        };
        let theirs = response.into_inner();
        let data = theirs.info.unwrap_or_default().data;
        if theirs.failover_version == stored.failover_version.get()
            && PhaseRecord::read(&data) == PhaseRecord::read(&stored.data)
        {
            return;
        }
    }
}

/// Continues alone or takes over, once the register allows it, and records that as an operation.
pub(super) async fn store(
    deps: &AutomaticDeps,
    member: &Member,
    evidence: String,
) -> Result<(), StepError> {
    let cluster = &deps.cluster;
    let known = &member.namespace;
    let stored = durability::unchanged(cluster, known).await?;
    let mut update = Update {
        expected: Expected::Version(stored.notification_version),
        has_witness_consent: true,
        ..Default::default()
    };
    let action = if member.is_active() {
        update.data = PhaseRecord::new(SyncPhase::CatchingUp, known.failover_version).to_data();
        "ContinueAlone"
    } else {
        update.transition = Transition::Activate(member.here.clone(), Activation::InSync);
        // Audit queries find every forced failover under this name.
        "UpdateNamespace"
    };
    let (actor, journal) = begin(deps, member, &evidence);
    let manager = cluster.manager.acting(action, actor.why.clone());
    let changed = manager.update(&known.name, update).await?;
    tracing::warn!(namespace = %known.name, evidence, "{}", decision(member));
    if member.is_active() {
        journal.step("alone", decision(member));
        record(
            deps,
            member,
            journal,
            Conclusion(Outcome::Done, String::new()),
        );
        return Ok(());
    }
    journal.changed_active(member.here.as_str(), changed.failover_version.get());
    let probe = deps.probe.clone();
    let here = member.here.clone();
    deps.operations
        .spawn(journal, known.clusters.clone(), async move {
            coordinator::conclude_by_work(&here, serving::wait_for_own_work(&probe).await)
        });
    Ok(())
}

/// Records what the cluster would have done.
pub(super) fn observe(deps: &AutomaticDeps, member: &Member, evidence: &str) {
    let (_, journal) = begin(deps, member, evidence);
    let detail = format!("only observing; otherwise {}", decision(member));
    tracing::warn!(namespace = %member.namespace.name, evidence, "{detail}");
    record(deps, member, journal, Conclusion(Outcome::Ready, detail));
}

/// Stores a decision that changes no active cluster, and queues it for the webhook.
fn record(deps: &AutomaticDeps, member: &Member, journal: Journal, conclusion: Conclusion) {
    let (namespace, operation) = (&member.namespace, journal.snapshot());
    let url = (deps.cluster.settings).get_for_namespace(&WEBHOOK_URL, namespace.name.as_str());
    let outbox = decisions::outbox(deps.records.clone());
    let log = &deps.operations;
    log.spawn(journal, namespace.clusters.clone(), async move {
        if !url.is_empty()
            && let Err(error) = outbox.put(&operation.id, &operation).await
        {
            tracing::warn!(operation = operation.id, %error, "cannot queue the failover webhook");
        }
        conclusion
    });
}

fn decision(member: &Member) -> String {
    match member.is_active() {
        true => format!("{} continues without {}", member.here, member.peer),
        false => format!("{} takes over from {}", member.here, member.peer),
    }
}

fn begin(deps: &AutomaticDeps, member: &Member, evidence: &str) -> (Actor, Journal) {
    let kind = match member.is_active() {
        true => OperationKind::ContinueAlone,
        false => OperationKind::Automatic,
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
    (actor, journal)
}
