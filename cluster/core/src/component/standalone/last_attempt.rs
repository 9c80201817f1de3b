//! Records the last attempt of a standalone activity whose run is terminated.

use super::events;
use crate::{Refusal, decision::Decision};

/// Writes the state of a standalone activity's attempt to history before its run is terminated.
/// Heartbeats of a closed run are not replicated, so other clusters learn the last one only from
/// this event. Does nothing for other runs, or if the event is already there.
pub(crate) fn record_last_attempt(decision: &mut Decision<'_>) -> Result<(), Refusal> {
    let own = decision.ms.standalone.as_deref();
    if own.is_some_and(|own| own.last_attempt.is_none())
        && let Some(attempt) = decision.ms.standalone_attempt()
    {
        decision.write(events::last_attempt(&attempt))?;
    }
    Ok(())
}
