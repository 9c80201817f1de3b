//! The serialization context that a Nexus handler passes to a workflow, update or activity.

use proto_messages::temporal::api::nexus::v1::PropagatedSerializationContext;

use super::{Checked, length};
use crate::limits::Limits;

/// Limits the names in a context, which the run stores.
pub(crate) fn nexus_context(
    context: Option<&PropagatedSerializationContext>,
    limits: Limits<'_>,
) -> Checked {
    let Some(context) = context else {
        return Ok(());
    };
    for (what, name) in [
        ("Nexus serialization context endpoint", &context.endpoint),
        ("Nexus serialization context service", &context.service),
        ("Nexus serialization context operation", &context.operation),
    ] {
        length(what, name, limits)?;
    }
    Ok(())
}
