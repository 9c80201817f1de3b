//! The state of automatic failover, from a new read of the witness. Any frontend can report it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::join_all;
use namespaces::{Namespace, Setting, SyncPhase};
use proto_failover::meridian::failover::v1::{
    AutomaticFailover, AutomaticState, GetAutomaticFailoverResponse,
};
use proto_ids::ClusterName;
use proto_messages::time;
use replication_witness_rules::{Evidence, Health, is_armed};
use tokio::time::timeout;

use super::{
    controller::call_peer,
    heartbeat::{Reading, ReadingError},
    member::Member,
};
use crate::context::FailoverDeps;

const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// The next attempt goes to another member of the witness, and follows a concurrent heartbeat.
const ATTEMPTS: usize = 3;

/// Reports on `only`, or else on every namespace that has automatic failover.
pub(crate) async fn report(
    deps: &FailoverDeps,
    only: Option<Arc<Namespace>>,
) -> GetAutomaticFailoverResponse {
    let mut namespaces = Vec::from_iter(only);
    if namespaces.is_empty() {
        namespaces = deps.services().registry.all();
        namespaces.retain(|n| !n.is_deleted() && n.automatic_setting() != Setting::Off);
        namespaces.sort_by(|a, b| a.name.cmp(&b.name));
    }
    let clusters = &deps.cluster().clusters;
    let members = Vec::from_iter(namespaces.iter().filter_map(|n| Member::of(clusters, n)));
    let standbys = BTreeMap::from_iter(members.iter().map(|member| (member.standby(), member)));
    let checks = standbys.into_iter().map(|(name, member)| async move {
        Some((name.clone(), standby_failure(deps, member).await?))
    });
    let (reading, failures) = tokio::join!(read(deps), join_all(Vec::from_iter(checks)));
    let failures = BTreeMap::from_iter(failures.into_iter().flatten());
    let describe = |namespace: &Arc<Namespace>| {
        let (state, detail) = state(deps, namespace, reading.as_ref(), &failures);
        let standby = namespace.synchronous().and_then(|sync| sync.standby);
        AutomaticFailover {
            namespace: namespace.name.to_string(),
            active_cluster: namespace.active_cluster.to_string(),
            standby_cluster: standby.map(ToString::to_string).unwrap_or_default(),
            policy: namespace.automatic_setting().to_string(),
            state: state.into(),
            detail,
        }
    };
    GetAutomaticFailoverResponse {
        cluster: deps.cluster().clusters.current_name().to_string(),
        witness_address: deps.witness.address(),
        namespaces: namespaces.iter().map(describe).collect(),
        witness_error: reading
            .err()
            .map(|error| error.to_string())
            .unwrap_or_default(),
    }
}

/// Returns why the standby could not take over now.
async fn standby_failure(deps: &FailoverDeps, member: &Member) -> Option<String> {
    let standby = member.standby();
    let cause = if member.is_active() {
        match call_peer(deps, member).await {
            None => return Some(format!("{standby} does not respond")),
            Some(Health::Serving) => return None,
            Some(Health::Outage(cause)) => cause,
        }
    } else {
        cluster_probe::failure(&deps.probe.report())?.cause.clone()
    };
    Some(format!("in {standby}, {cause}"))
}

async fn read(deps: &FailoverDeps) -> Result<Reading, ReadingError> {
    let mut attempts = 0;
    loop {
        attempts += 1;
        let attempt = timeout(READ_TIMEOUT, Reading::take(deps)).await;
        let reading = attempt.unwrap_or(Err(ReadingError::TimedOut));
        if attempts == ATTEMPTS || reading.as_ref().is_ok_and(|read| read.session().is_some()) {
            return reading;
        }
    }
}

fn state(
    deps: &FailoverDeps,
    namespace: &Arc<Namespace>,
    reading: Result<&Reading, &ReadingError>,
    failures: &BTreeMap<ClusterName, String>,
) -> (AutomaticState, String) {
    use AutomaticState::*;
    let Some(member) = Member::of(&deps.cluster().clusters, namespace) else {
        let (state, detail) = match (namespace.automatic_setting(), namespace.automatic_policy()) {
            (Setting::Off, _) if namespace.synchronous().is_none() => {
                (Off, "the namespace is not synchronous")
            }
            (Setting::Off, _) => (Off, "run `meridian auto enable`"),
            (Setting::Overridden, _) => (Off, "an operator has overridden the witness"),
            (_, None) => (NotArmed, "the namespace has no synchronous standby"),
            (_, Some(_)) => (NotArmed, "ask one of the two synchronous clusters"),
        };
        return (state, detail.to_owned());
    };
    let (row, now, peer) = (member.row(), deps.now(), &member.peer);
    let standby = member.standby();
    if let Some(until) = member.suspended_until(now) {
        return (Suspended, format!("until {}", time::to_proto(until)));
    }
    if row.phase == SyncPhase::CatchingUp {
        let detail = format!("writes do not wait for {standby} until it has caught up");
        return (Alone, detail);
    }
    let reading = match reading {
        Ok(reading) => reading,
        Err(cause) => return (NotArmed, cause.to_string()),
    };
    if let Some(failure) = failures.get(standby) {
        return (NotArmed, failure.clone());
    }
    let register = reading.snapshot.register(namespace.id.as_str()).value;
    let theirs = reading.snapshot.heartbeat(peer.as_str()).value;
    let evidence = Evidence {
        register: register.as_ref(),
        session: reading.session(),
        peer_session: theirs.as_ref().map(|heartbeat| heartbeat.session.as_str()),
        is_healthy: true,
        has_peer_failed: false,
    };
    let is_interrupted = (register.iter()).any(|register| {
        let known = register.sessions.get(row.here).map(String::as_str);
        known.is_some() && known != evidence.session
    });
    let detail = match (is_armed(&row, &evidence), member.cooldown(now)) {
        (true, None) if member.policy.observes => return (Observing, String::new()),
        (true, None) => return (Armed, String::new()),
        (true, Some(left)) => format!(
            "the minimum time between failovers ends in {} s",
            left.as_secs() + 1
        ),
        _ if theirs.is_none() => {
            format!("waiting for {peer}'s first heartbeat; it must use the same witness")
        }
        _ => match register.filter(|register| row.version < register.version) {
            Some(register) => format!("the witness shows {} as active", register.active),
            None if is_interrupted => "a heartbeat was interrupted, or the witness or a database was replaced; both clusters must run to arm it again".to_owned(),
            None => format!("waiting until {standby} has been compared and is in sync"),
        },
    };
    (NotArmed, detail)
}
