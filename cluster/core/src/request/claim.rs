//! Gives a run an event of the current failover version, so that it wins a conflict with the events
//! of an earlier version.

use proto_messages::temporal::api::history::v1::WorkflowExecutionOptionsUpdatedEventAttributes;

use super::Decide;
use crate::{Refusal, component::signal, decision::Decision, limits::SERVER};

/// Makes the current branch end with an event of the current failover version.
///
/// The event is an update of no option. It is valid in every state of a run, wakes no worker, and
/// is not reapplied. SDKs ignore it, and Temporal and earlier releases replicate it.
#[derive(Clone, Copy, Debug)]
pub struct ClaimRun;

impl Decide for ClaimRun {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        // Storing a speculative workflow task writes events, and so does failing an inherited one,
        // which precedes every request.
        decision.convert_speculative()?;
        if decision.ms.last_version() == decision.version() {
            return Ok(());
        }
        let attributes = WorkflowExecutionOptionsUpdatedEventAttributes {
            identity: SERVER.to_owned(),
            ..Default::default()
        };
        signal::record_updated(decision, attributes, Vec::new())
    }
}
