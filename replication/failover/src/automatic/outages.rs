//! Records the outages of the witness in the audit log, from which the console builds its timeline.

use std::time::Duration;

use cluster_audit::{Action, Actor};
use cluster_runtime::{TaskKind, Tasks};
use replication_witness::WitnessError;
use tokio::time::Instant;

use super::deps::AutomaticDeps;

/// A change of member or an election in etcd ends sooner, and must not fill the log.
const RECORDED_AFTER: Duration = Duration::from_secs(5);

/// Follows the rounds of one controller.
pub(super) struct Outages {
    tasks: Tasks,
    state: State,
}

#[derive(Clone, Copy)]
enum State {
    Available,
    Failing { since: Instant },
    Recorded { since: Instant },
}

impl Outages {
    pub fn new(tasks: &Tasks) -> Self {
        Self {
            tasks: tasks.clone(),
            state: State::Available,
        }
    }

    /// Call this when the rounds stop, because the end of an outage is then not observed.
    pub fn forget(&mut self) {
        self.state = State::Available;
    }

    pub fn observe_failure(&mut self, deps: &AutomaticDeps, error: &WitnessError) {
        match self.state {
            State::Available => {
                self.state = State::Failing {
                    since: Instant::now(),
                }
            }
            State::Failing { since } if RECORDED_AFTER <= since.elapsed() => {
                self.state = State::Recorded { since };
                let reason = format!("automatic failover is unavailable: {error}");
                self.record(deps, "WitnessLost", reason);
            }
            State::Failing { .. } | State::Recorded { .. } => {}
        }
    }

    pub fn observe_success(&mut self, deps: &AutomaticDeps) {
        if let State::Recorded { since } = self.state {
            let seconds = since.elapsed().as_secs();
            let reason = format!("the witness is back: it accepted a heartbeat after {seconds} s");
            self.record(deps, "WitnessReturned", reason);
        }
        self.state = State::Available;
    }

    /// Writes in the background, so that a slow database does not delay the next heartbeat.
    fn record(&self, deps: &AutomaticDeps, what: &str, reason: String) {
        let audit = deps.audit.clone();
        let action = Action {
            what: what.to_owned(),
            target: deps.witness.address(),
            ..Default::default()
        };
        let write = async move {
            match audit.begin(&Actor::server(reason), action).await {
                Ok(begun) => audit.end(begun, None, String::new()).await,
                Err(error) => tracing::warn!(%error, "cannot record an outage of the witness"),
            }
        };
        self.tasks
            .spawn(TaskKind::Background, "witness-outage", write);
    }
}
