//! The state of automatic failover, from a new read of the witness. Any frontend can report it.

use std::{sync::Arc, time::Duration};

use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{
    AutomaticFailover, AutomaticState, GetAutomaticFailoverResponse,
};
use proto_messages::time;
use replication_witness_rules::{Evidence, Phase, Setting, is_armed};
use tokio::time::timeout;

use super::{heartbeat::Reading, member::Member};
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
    let reading = read(deps).await;
    let describe = |namespace: &Arc<Namespace>| {
        let (state, detail) = state(deps, namespace, reading.as_ref());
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
        witness_error: reading.err().unwrap_or_default(),
    }
}

async fn read(deps: &FailoverDeps) -> Result<Reading, String> {
    let mut reading = Err(String::new());
    for _ in 0..ATTEMPTS {
        let attempt = timeout(READ_TIMEOUT, Reading::take(deps)).await;
        reading = attempt.unwrap_or_else(|_| Err("the database did not respond".to_owned()));
        if reading.as_ref().is_ok_and(|read| read.session().is_some()) {
            break;
        }
    }
    reading
}

fn state(
    deps: &FailoverDeps,
    namespace: &Arc<Namespace>,
    reading: Result<&Reading, &String>,
) -> (AutomaticState, String) {
    use AutomaticState::*;
    let Some(member) = Member::of(&deps.cluster().clusters, namespace) else {
        let (state, detail) = match (namespace.automatic_setting(), namespace.automatic_policy()) {
            (Setting::Off, _) => (Off, "run `meridian auto enable`"),
            (Setting::Overridden, _) => (Off, "an operator has overridden the witness"),
            (_, None) => (NotArmed, "the namespace has no synchronous standby"),
            (_, Some(_)) => (NotArmed, "ask one of the two synchronous clusters"),
        };
        return (state, detail.to_owned());
    };
    let (row, now, peer) = (member.row(), deps.now(), &member.peer);
    let standby = if row.is_active { peer } else { &member.here };
    if let Some(until) = member.suspended_until(now) {
        return (Suspended, format!("until {}", time::to_proto(until)));
    }
    if row.phase == Phase::CatchingUp {
        let detail = format!("writes do not wait for {standby} until it has caught up");
        return (Alone, detail);
    }
    let reading = match reading {
        Ok(reading) => reading,
        Err(cause) => return (NotArmed, cause.clone()),
    };
    let register = reading.snapshot.register(namespace.id.as_str()).value;
    let theirs = reading.snapshot.heartbeat(peer.as_str()).value;
    let evidence = Evidence {
        register: register.as_ref(),
        session: reading.session(),
        peer_session: theirs.as_ref().map(|heartbeat| heartbeat.session.as_str()),
        is_healthy: true,
        has_peer_failed: false,
    };
    let detail = match (is_armed(&row, &evidence), member.cooldown(now)) {
        (true, None) if member.policy.observes => return (Observing, String::new()),
        (true, None) => return (Armed, String::new()),
        (true, Some(left)) => format!(
            "the minimum time between failovers ends in {} s",
            left.as_secs() + 1
        ),
        _ if theirs.is_none() => {
            format!("{peer} has no heartbeat in this witness; run `meridian auto status` there")
        }
        _ => match register.filter(|register| row.version < register.version) {
            Some(register) => format!("the witness shows {} as active", register.active),
            None => format!("waiting until {standby} has been compared and is in sync"),
        },
    };
    (NotArmed, detail)
}
