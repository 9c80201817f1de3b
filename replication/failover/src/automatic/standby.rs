//! The standby's verdict: how it derives one, and how the active cluster obtains it.
//!
//! Only the standby knows its own row, session and health, so the active cluster never reports
//! "armed" from the register alone.

use std::{collections::BTreeMap, time::Duration};

use proto_failover::meridian::failover::v1::{
    AutomaticState, ClusterSurvey, NamespaceSurvey, ServingReport, StandbyVerdict,
    SurveyClusterRequest,
};
use proto_ids::{ClusterName, NamespaceId};
use replication_peer::remotes;
use replication_witness_rules::{
    Evidence, Fitness, Obstacle, PeerCondition, Row, Verdict, decide, verdict,
};
use tonic::Status;

use super::{
    deps::AutomaticDeps,
    explain,
    heartbeat::{Reading, ReadingError},
    member::Member,
};
use crate::peer;

/// Long enough to skip one silent member of the witness.
const READ_TIMEOUT: Duration = Duration::from_millis(2_500);
/// Longer, so that a standby without its witness can still report that.
const CALL_TIMEOUT: Duration = Duration::from_millis(3_500);

/// Whether the standby would take over now.
pub(super) enum Protection {
    Armed,
    Observing,
    /// Only the suspension prevents it.
    Suspended,
    /// With the cause and the remedy.
    NotArmed(String),
}

/// The response of one standby, by namespace id.
pub(super) struct Verdicts(Result<BTreeMap<String, NamespaceSurvey>, Status>);

impl Protection {
    /// Returns this cluster's verdict on a namespace of which it is the standby.
    pub fn of_this_standby(
        member: &Member,
        reading: &Result<Reading, ReadingError>,
        serving: &ServingReport,
    ) -> Self {
        let reading = match usable(member, reading) {
            Ok(reading) => reading,
            Err(unprotected) => return unprotected,
        };
        let witnessed = reading.of(member);
        let mut evidence = witnessed.evidence(member.fitness(serving), PeerCondition::Unobserved);
        // The controller decides only after it has written a heartbeat.
        if !reading
            .heartbeat()
            .is_some_and(|own| reading.is_recent(own))
        {
            evidence.session = None;
        }
        Self::decided(member, &member.row(), &evidence, serving)
    }

    /// A standby of release 0.5.0 returns no verdict, so the active cluster applies the rules for it.
    fn of_older_standby(member: &Member, reading: &Reading, serving: &ServingReport) -> Self {
        let own = member.row();
        let row = Row {
            here: own.peer,
            peer: own.here,
            is_active: false,
            ..own
        };
        let register = reading.of(member).register.value;
        let theirs = reading.peer_heartbeat(member);
        let theirs = theirs.filter(|heartbeat| reading.is_advancing(heartbeat));
        let evidence = Evidence {
            register: register.as_ref(),
            session: theirs.as_ref().map(|heartbeat| heartbeat.session.as_str()),
            peer_session: reading.heartbeat().map(|own| own.session.as_str()),
            // That release does not take over while it is degraded.
            fitness: match cluster_probe::failure(serving) {
                Some(_) => Fitness::Down,
                None => Fitness::Healthy,
            },
            peer: PeerCondition::Unobserved,
        };
        Self::decided(member, &row, &evidence, serving)
    }

    fn decided(
        member: &Member,
        row: &Row<'_>,
        evidence: &Evidence<'_>,
        serving: &ServingReport,
    ) -> Self {
        match verdict(row, evidence) {
            Verdict::TakesOver => Self::Armed,
            Verdict::Observes => Self::Observing,
            Verdict::Waits(Obstacle::Suspended) => Self::Suspended,
            Verdict::Waits(obstacle) => Self::NotArmed(explain::obstacle(
                obstacle,
                member,
                row,
                evidence.register,
                serving,
            )),
        }
    }

    fn from_proto(verdict: &StandbyVerdict) -> Self {
        match verdict.state() {
            AutomaticState::Armed => Self::Armed,
            AutomaticState::Observing => Self::Observing,
            AutomaticState::Suspended => Self::Suspended,
            _ => Self::NotArmed(verdict.detail.clone()),
        }
    }

    /// Returns the state and its detail.
    pub fn into_proto(self) -> (AutomaticState, String) {
        match self {
            Self::Armed => (AutomaticState::Armed, String::new()),
            Self::Observing => (AutomaticState::Observing, String::new()),
            Self::Suspended => (
                AutomaticState::Suspended,
                "by the standby's clock".to_owned(),
            ),
            Self::NotArmed(cause) => (AutomaticState::NotArmed, cause),
        }
    }
}

impl Verdicts {
    /// Requests the verdicts on `only`, or else on every namespace of which `standby` is the standby.
    pub async fn request(
        deps: &AutomaticDeps,
        standby: &ClusterName,
        only: Option<&NamespaceId>,
        limit: Duration,
    ) -> Self {
        let request = remotes::request(SurveyClusterRequest {
            cluster_name: deps.cluster.clusters.current_name().to_string(),
            namespace_id: only.map(ToString::to_string).unwrap_or_default(),
            verdicts_only: true,
        });
        let call = async {
            let mut client = peer::client(&deps.cluster.remotes, standby)?;
            let surveys = client
                .survey_cluster(request)
                .await?
                .into_inner()
                .namespaces;
            let by_id = surveys
                .into_iter()
                .map(|one| (one.namespace_id.clone(), one));
            Ok(by_id.collect())
        };
        Self(peer::within(CALL_TIMEOUT.min(limit), standby, call).await)
    }

    /// Returns the verdict on a namespace that is active in this cluster.
    pub fn on(&self, member: &Member, reading: &Reading) -> Protection {
        let standby = &member.peer;
        let survey = match &self.0 {
            Ok(surveys) => surveys.get(member.namespace.id.as_str()),
            Err(error) => {
                let witnessed = reading.of(member);
                let supposed = witnessed.evidence(Fitness::Healthy, PeerCondition::Down);
                let step = decide(&member.row(), &supposed);
                return Protection::NotArmed(explain::silent_standby(member, error, &step));
            }
        };
        let row = member.row();
        let verdict = survey.and_then(|survey| survey.verdict.as_ref());
        let serving = survey.and_then(|survey| survey.facts.as_ref()?.serving.as_ref());
        match (verdict, serving) {
            (Some(verdict), _)
                if verdict.failover_version == row.version && verdict.policy == row.policy =>
            {
                Protection::from_proto(verdict)
            }
            (None, Some(serving)) => Protection::of_older_standby(member, reading, serving),
            _ => Protection::NotArmed(format!(
                "waiting until {standby} has the same policy and failover version; if this lasts, \
                 see `meridian replication status`"
            )),
        }
    }
}

/// Returns the reading, unless it or the controller's last round has failed.
pub(super) fn usable<'a>(
    member: &Member,
    reading: &'a Result<Reading, ReadingError>,
) -> Result<&'a Reading, Protection> {
    let cause = match reading {
        Ok(reading) => match reading.witness_error() {
            None => return Ok(reading),
            Some(error) => error.to_owned(),
        },
        Err(error) => error.to_string(),
    };
    Err(Protection::NotArmed(format!("in {}, {cause}", member.here)))
}

/// Serves [`Verdicts::request`]. An empty id selects all namespaces that are active in `caller`.
pub(crate) async fn survey(
    deps: &AutomaticDeps,
    caller: &ClusterName,
    namespace_id: &str,
) -> ClusterSurvey {
    let is_selected = |member: &Member| {
        !member.is_active()
            && member.peer == *caller
            && ["", member.namespace.id.as_str()].contains(&namespace_id)
    };
    if !deps.members().iter().any(is_selected) {
        return ClusterSurvey::default();
    }
    let reading = Reading::for_status(deps, READ_TIMEOUT).await;
    let serving = deps.probe.report();
    // The rows are read again, because the witness can take seconds.
    let surveys = deps
        .members()
        .into_iter()
        .filter(is_selected)
        .map(|member| {
            let (state, detail) =
                Protection::of_this_standby(&member, &reading, &serving).into_proto();
            let row = member.row();
            NamespaceSurvey {
                namespace_id: member.namespace.id.to_string(),
                verdict: Some(StandbyVerdict {
                    failover_version: row.version,
                    policy: row.policy.to_owned(),
                    state: state.into(),
                    detail,
                }),
                ..Default::default()
            }
        });
    ClusterSurvey {
        namespaces: surveys.collect(),
        hosts: Vec::new(),
    }
}
