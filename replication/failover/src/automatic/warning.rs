//! Adds automatic failover to the verdicts that an operator requests.
//!
//! It is not one of the checks that a move runs: a move must not wait for the witness, and a failback
//! is due exactly when failover is not armed.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{
    AutomaticFailover, AutomaticState, PreflightReport, Readiness, ReadinessState, Severity,
};

use super::{deps::AutomaticDeps, status};
use crate::preflight::finding::Finding;

const CHECK: &str = "automatic-failover";
const REMEDY: &str = "Until it is armed, only an operator can fail over";
const TIMEOUT: Duration = Duration::from_secs(2);

/// The states of the namespaces that fail over automatically to or from this cluster, by name.
pub(crate) struct Warnings(BTreeMap<String, AutomaticFailover>);

impl Warnings {
    pub async fn read(deps: &AutomaticDeps, only: Option<Arc<Namespace>>) -> Self {
        let members = deps.member_names(only.as_deref());
        if members.is_empty() {
            return Self(BTreeMap::new());
        }
        let mut states = status::report(deps, only, TIMEOUT).await.namespaces;
        states.retain(|state| members.contains(&state.namespace));
        Self(
            states
                .into_iter()
                .map(|state| (state.namespace.clone(), state))
                .collect(),
        )
    }

    /// Replaces only a lesser warning, and never changes the verdict.
    pub fn add_to(&self, readiness: &mut Readiness) {
        if let Some(cause) = self.0.get(&readiness.namespace).and_then(cause)
            && matches!(
                readiness.state(),
                ReadinessState::Ready | ReadinessState::Warning
            )
        {
            readiness.set_state(ReadinessState::Warning);
            readiness.cause = cause;
            REMEDY.clone_into(&mut readiness.remedy);
        }
    }

    pub fn add_to_report(&self, report: &mut PreflightReport) {
        if let Some(cause) = self.0.get(&report.namespace).and_then(cause) {
            report
                .checks
                .push(Finding::fail(cause, REMEDY).into_result(CHECK, Severity::Warning));
        }
        if let Some(readiness) = &mut report.readiness {
            self.add_to(readiness);
        }
    }
}

/// Returns why the standby would not do what the policy asks for.
pub(crate) fn cause(automatic: &AutomaticFailover) -> Option<String> {
    let detail = &automatic.detail;
    match automatic.state() {
        AutomaticState::Armed | AutomaticState::Observing | AutomaticState::Off => None,
        AutomaticState::Suspended => Some(format!("automatic failover is suspended {detail}")),
        AutomaticState::Alone | AutomaticState::NotArmed | AutomaticState::Unspecified => {
            Some(format!("automatic failover is not armed: {detail}"))
        }
    }
}
