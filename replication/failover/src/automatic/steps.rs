//! The steps that change a namespace. Each is conditional on the row that the rules saw.

use std::{sync::Arc, time::Duration};

use cluster_audit::Actor;
use namespaces::{
    PhaseRecord, SyncPhase,
    rules::{Activation, Expected, Transition, Update},
};
use proto_failover::meridian::failover::v1::{OperationKind, Outcome, StartOperationRequest};
use proto_replication::temporal::server::api::adminservice::v1::{
    GetNamespaceRequest, get_namespace_request::Attributes,
};
use replication_peer::remotes;
use replication_witness::Read;
use replication_witness_rules::Register;
use tokio::time::{sleep, timeout};

use super::member::Member;
use crate::{
    context::{FailoverDeps, MoveContext},
    durability,
    operation::{
        coordinator,
        journal::{Conclusion, Journal},
    },
    settings::WEBHOOK_URL,
    webhook::decisions,
};

/// The standby pulls namespace changes every 300 ms.
const MERGE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Carries out [`replication_witness_rules::Step::Arm`].
pub(super) async fn arm(
    deps: &FailoverDeps,
    member: &Member,
    read: &Read<Register>,
    mut register: Register,
) -> Result<(), String> {
    let cluster = deps.cluster();
    register.epoch = cluster.env.random.uuid().simple().to_string();
    let stored = durability::begin_epoch(cluster, &member.namespace, &register.epoch).await?;
    let mut standby = (cluster.remotes.admin(&member.peer)).map_err(|e| e.message().to_owned())?;
    let merged = async {
        loop {
            sleep(POLL_INTERVAL).await;
            let attributes = Some(Attributes::Id(stored.id.to_string()));
            let request = remotes::request(GetNamespaceRequest { attributes });
            let theirs = standby.get_namespace(request).await.ok();
            let theirs = theirs.map(tonic::Response::into_inner).unwrap_or_default();
            let data = theirs.info.unwrap_or_default().data;
            if theirs.failover_version == stored.failover_version.get()
                && PhaseRecord::read(&data) == PhaseRecord::read(&stored.data)
            {
                return;
            }
        }
    };
    let merged = timeout(MERGE_TIMEOUT, merged).await;
    merged.map_err(|_| format!("{} has not stored the new epoch", member.peer))?;
    let written = deps.witness.replace(read, &register).await;
    if !written.map_err(|error| error.to_string())? {
        return Err("the register has changed".to_owned());
    }
    tracing::info!(namespace = %stored.name, standby = %member.peer, "automatic failover is armed");
    Ok(())
}

/// Continues alone or takes over, once the register allows it, and records that as an operation.
pub(super) async fn store(
    deps: &Arc<FailoverDeps>,
    member: &Member,
    evidence: String,
) -> Result<(), String> {
    let (cluster, known) = (deps.cluster(), &member.namespace);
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
    let changed = manager.update(&known.name, update).await;
    let changed = changed.map_err(|refusal| refusal.to_string())?;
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
    let context = MoveContext::for_plan(deps.clone(), changed, member.here.as_str(), &actor);
    (deps.services().operations).spawn(journal, known.clusters.clone(), async move {
        match context {
            Ok(context) => coordinator::conclude_with_work(&context).await,
            Err(error) => Conclusion(Outcome::Open, error.to_string()),
        }
    });
    Ok(())
}

/// Records what the cluster would have done.
pub(super) fn observe(deps: &FailoverDeps, member: &Member, evidence: &str) {
    let (_, journal) = begin(deps, member, evidence);
    let detail = format!("only observing; otherwise {}", decision(member));
    tracing::warn!(namespace = %member.namespace.name, evidence, "{detail}");
    record(deps, member, journal, Conclusion(Outcome::Ready, detail));
}

/// Stores a decision that changes no active cluster, and queues it for the webhook.
fn record(deps: &FailoverDeps, member: &Member, journal: Journal, conclusion: Conclusion) {
    let (namespace, operation) = (&member.namespace, journal.snapshot());
    let url = (deps.cluster().settings).get_for_namespace(&WEBHOOK_URL, namespace.name.as_str());
    let outbox = decisions::outbox(deps.records.clone());
    let log = &deps.services().operations;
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

fn begin(deps: &FailoverDeps, member: &Member, evidence: &str) -> (Actor, Journal) {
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
    let journal = (deps.services().operations).journal(&actor, &member.namespace, request);
    journal.step("evidence", evidence.to_owned());
    (actor, journal)
}
