//! The state of automatic failover, from a new read of the witness and the standby's verdict. Any
//! frontend can report it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use namespaces::{Namespace, Setting, SyncPhase};
use proto_failover::meridian::failover::v1::{
    AutomaticFailover, AutomaticState, GetAutomaticFailoverResponse, Problem, ProblemKind,
    ServingReport, WitnessStatus,
};
use proto_ids::{
    ClusterName, NamespaceId,
    mutant::{self, Mutant},
};
use proto_messages::time;
use replication_witness_rules::{Obstacle, PeerCondition, State, armed_register};
use tokio::time::{Instant, timeout};

use super::{
    deps::AutomaticDeps,
    explain,
    heartbeat::{Reading, ReadingError},
    member::Member,
    standby::{self, Protection, Verdicts},
};
use crate::status::problems;

/// Long enough to skip two silent members of the witness.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(4);

/// The evidence of a status.
pub(super) struct Assessment {
    members: BTreeMap<NamespaceId, Member>,
    reading: Result<Reading, ReadingError>,
    serving: ServingReport,
    verdicts: BTreeMap<ClusterName, Verdicts>,
}

/// The two causes of a report's `witness_error`, separately, and what the witness holds.
pub(crate) struct WitnessObservation {
    pub status: WitnessStatus,
    pub database_problem: Option<Problem>,
    /// The clusters that have taken namespaces over, without this cluster having applied that.
    pub successors: BTreeMap<NamespaceId, ClusterName>,
}

/// Reports on `only`, or else on every namespace that has automatic failover. Waits up to `limit` for
/// the witness and the standbys.
pub(crate) async fn report(
    deps: &AutomaticDeps,
    only: Option<Arc<Namespace>>,
    limit: Duration,
) -> GetAutomaticFailoverResponse {
    let id = only.as_ref().map(|namespace| &namespace.id);
    let assessment = Box::pin(Assessment::take(deps, id, limit)).await;
    response(deps, only, &assessment)
}

/// Like [`report`], but observes the witness also while this cluster's database fails.
pub(crate) async fn report_with_witness(
    deps: &AutomaticDeps,
    only: Option<Arc<Namespace>>,
    limit: Duration,
) -> (GetAutomaticFailoverResponse, WitnessObservation) {
    let id = only.as_ref().map(|namespace| &namespace.id);
    // A reading begins with the database, which can use up the limit. So the snapshot cannot follow it.
    let (assessment, snapshot) = tokio::join!(
        Box::pin(Assessment::take(deps, id, limit)),
        timeout(limit, deps.witness.snapshot())
    );
    let report = response(deps, only, &assessment);
    let mut status = WitnessStatus {
        address: report.witness_address.clone(),
        error: report.witness_error.clone(),
    };
    let mut database_problem = None;
    if let Err(cause @ (ReadingError::Database(_) | ReadingError::TimedOut)) = &assessment.reading {
        database_problem = Some(Problem {
            kind: ProblemKind::Service.into(),
            cluster: report.cluster.clone(),
            detail: format!("in {}, {cause}", report.cluster),
        });
        status.error = match &snapshot {
            Ok(Ok(_)) => String::new(),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("the witness at {} does not respond", status.address),
        };
    }
    let snapshot = snapshot.ok().and_then(Result::ok);
    let successors = assessment.members.iter().filter_map(|(id, member)| {
        let register = snapshot.as_ref()?.register(id.as_str()).value?;
        // A revoked register precedes a forced failover that may never have happened.
        let is_later = member.namespace.failover_version.get() < register.version
            && register.state != State::Revoked
            && register.active != member.namespace.active_cluster.as_str();
        is_later.then(|| (id.clone(), ClusterName::new(&register.active)))
    });
    (
        report,
        WitnessObservation {
            successors: successors.collect(),
            status,
            database_problem,
        },
    )
}

fn response(
    deps: &AutomaticDeps,
    only: Option<Arc<Namespace>>,
    assessment: &Assessment,
) -> GetAutomaticFailoverResponse {
    let mut namespaces = Vec::from_iter(only);
    if namespaces.is_empty() {
        namespaces = deps.registry.all();
        namespaces.retain(|n| !n.is_deleted() && n.automatic_setting() != Setting::Off);
        namespaces.sort_by(|a, b| a.name.cmp(&b.name));
    }
    let describe = |namespace: &Arc<Namespace>| match assessment.members.get(&namespace.id) {
        Some(member) => assessment.describe(member),
        None => describe_other(namespace),
    };
    let peers = assessment.members.values().map(|member| &member.peer);
    GetAutomaticFailoverResponse {
        problems: [
            observed_problems(deps, &peers.collect()),
            assessment.stopped_heartbeats(),
        ]
        .concat(),
        cluster: deps.cluster.clusters.current_name().to_string(),
        witness_address: deps.witness.address(),
        witness_error: assessment.witness_error().unwrap_or_default(),
        namespaces: namespaces.iter().map(describe).collect(),
    }
}

/// Every frontend already observes both clusters, so this makes no call.
fn observed_problems(deps: &AutomaticDeps, peers: &BTreeSet<&ClusterName>) -> Vec<Problem> {
    if peers.is_empty() {
        return Vec::new();
    }
    let here = deps.cluster.clusters.current_name();
    let monitor = &deps.cluster.monitor;
    let mut all = problems::of_cluster(&here, &deps.probe.report());
    for peer in peers {
        if let Some(report) = monitor.observed_services(peer) {
            all.extend(problems::of_cluster(peer, &report));
        }
        all.extend(
            monitor
                .link_fault(peer)
                .map(|fault| problems::of_link(&here, peer, &fault)),
        );
    }
    all
}

impl Assessment {
    pub async fn take(deps: &AutomaticDeps, only: Option<&NamespaceId>, limit: Duration) -> Self {
        let began = Instant::now();
        let first = Self::gather(deps, only, limit).await;
        // A switchover during the calls leaves evidence from both sides of it, which would look
        // like a loss of protection.
        let has_moved = |member: &Member| {
            let now = deps.registry.by_id(&member.namespace.id);
            now.is_some_and(|now| now.failover_version != member.namespace.failover_version)
        };
        if first.members.values().any(has_moved) && began.elapsed() < limit / 2 {
            return Self::gather(deps, only, limit / 2).await;
        }
        first
    }

    /// Counts the namespaces that are neither armed, observing nor suspended.
    pub fn count_unarmed(&self) -> usize {
        let states = self.members.values().map(|m| self.describe(m).state());
        states
            .filter(|state| matches!(state, AutomaticState::Alone | AutomaticState::NotArmed))
            .count()
    }

    async fn gather(deps: &AutomaticDeps, only: Option<&NamespaceId>, limit: Duration) -> Self {
        let mut members = deps.members();
        members.retain(|member| only.is_none_or(|id| *id == member.namespace.id));
        // The standby of a cluster that is alone is probably down, and its verdict is not needed.
        let standbys: BTreeSet<ClusterName> = members
            .iter()
            .filter(|member| member.is_active() && member.phase != SyncPhase::CatchingUp)
            .map(|member| member.peer.clone())
            .collect();
        let requests = Vec::from_iter(
            standbys
                .iter()
                .map(|name| Verdicts::request(deps, name, only, limit)),
        );
        let (reading, verdicts) =
            tokio::join!(Reading::for_status(deps, limit), join_all(requests));
        Self {
            members: members
                .into_iter()
                .map(|m| (m.namespace.id.clone(), m))
                .collect(),
            reading,
            serving: deps.probe.report(),
            verdicts: standbys.into_iter().zip(verdicts).collect(),
        }
    }

    fn witness_error(&self) -> Option<String> {
        match &self.reading {
            Err(error) => Some(error.to_string()),
            // The controller may have stopped, and its last error would then block `auto enable`.
            Ok(_) if self.members.is_empty() => None,
            Ok(reading) => reading.witness_error().map(str::to_owned),
        }
    }

    fn stopped_heartbeats(&self) -> Vec<Problem> {
        let silent = self
            .members
            .values()
            .filter(|member| self.has_silent_active_cluster(member));
        let pairs = BTreeSet::from_iter(silent.map(|member| (&member.here, &member.peer)));
        pairs
            .into_iter()
            .map(|(here, active)| problems::of_stopped_heartbeat(here, active))
            .collect()
    }

    fn has_silent_active_cluster(&self, member: &Member) -> bool {
        let Ok(reading) = &self.reading else {
            return false;
        };
        !member.is_active()
            && reading
                .peer_heartbeat(member)
                .is_some_and(|heartbeat| !reading.is_advancing(&heartbeat))
    }

    fn describe(&self, member: &Member) -> AutomaticFailover {
        let mut entry = self.describe_protection(member);
        // These states otherwise read as if the active cluster were serving.
        let waits = matches!(
            entry.state(),
            AutomaticState::Alone | AutomaticState::Suspended
        );
        if waits && self.has_silent_active_cluster(member) {
            entry.detail = format!(
                "{}. {}",
                entry.detail,
                explain::silent_active_cluster(member)
            );
        }
        entry
    }

    fn describe_protection(&self, member: &Member) -> AutomaticFailover {
        let (state, detail) = if member.phase == SyncPhase::CatchingUp {
            let standby = member.standby();
            let detail = format!("writes do not wait for {standby} until it has caught up");
            (AutomaticState::Alone, detail)
        } else if member.is_active() {
            self.at_active_cluster(member).into_proto()
        } else {
            Protection::of_this_standby(member, &self.reading, &self.serving).into_proto()
        };
        let Some(end) = member.suspended_until().map(time::to_proto) else {
            return entry(&member.namespace, state, detail);
        };
        let is_armed_afterwards =
            !matches!(state, AutomaticState::Alone | AutomaticState::NotArmed);
        let detail = if is_armed_afterwards {
            format!("until {end}")
        } else {
            format!("until {end}; also not armed: {detail}")
        };
        AutomaticFailover {
            is_armed_afterwards: Some(is_armed_afterwards),
            ..entry(&member.namespace, AutomaticState::Suspended, detail)
        }
    }

    /// Returns the standby's verdict, unless this cluster knows that the register must be armed again.
    fn at_active_cluster(&self, member: &Member) -> Protection {
        let reading = match standby::usable(member, &self.reading) {
            Ok(reading) => reading,
            Err(unprotected) => return unprotected,
        };
        let row = member.row();
        let witnessed = reading.of(member);
        let evidence = witnessed.evidence(member.fitness(&self.serving), PeerCondition::Unobserved);
        let not_armed = |obstacle| {
            let cause = explain::obstacle(obstacle, member, &row, evidence.register, &self.serving);
            Protection::NotArmed(cause)
        };
        let theirs = self.verdicts[&member.peer].on(member, reading);
        match (armed_register(&row, &evidence), theirs) {
            // This cluster has been deposed, whether or not it can reach its successor.
            (Err(obstacle @ Obstacle::Superseded), _) => not_armed(obstacle),
            (Ok(_), _) if mutant::is(Mutant::StatusIgnoresStandby) => Protection::Armed,
            (Ok(_), theirs) | (Err(_), theirs @ Protection::NotArmed(_)) => theirs,
            (Err(obstacle), _) => not_armed(obstacle),
        }
    }
}

/// Describes a namespace that does not fail over automatically to or from this cluster.
fn describe_other(namespace: &Namespace) -> AutomaticFailover {
    use AutomaticState::{NotArmed, Off};
    let (state, detail) = match (namespace.automatic_setting(), namespace.automatic_policy()) {
        (Setting::Off, _) if namespace.synchronous().is_none() => {
            (Off, "the namespace is not synchronous")
        }
        (Setting::Off, _) => (Off, "run `meridian auto enable`"),
        (Setting::Overridden, _) => (Off, "an operator has overridden the witness"),
        (_, None) => (NotArmed, "the namespace has no synchronous standby"),
        (_, Some(_)) => (NotArmed, "ask one of the two synchronous clusters"),
    };
    entry(namespace, state, detail.to_owned())
}

fn entry(namespace: &Namespace, state: AutomaticState, detail: String) -> AutomaticFailover {
    let standby = namespace.synchronous().and_then(|sync| sync.standby);
    AutomaticFailover {
        namespace: namespace.name.to_string(),
        active_cluster: namespace.active_cluster.to_string(),
        standby_cluster: standby.map(ToString::to_string).unwrap_or_default(),
        policy: namespace.automatic_setting().to_string(),
        state: state.into(),
        detail,
        is_armed_afterwards: None,
    }
}
