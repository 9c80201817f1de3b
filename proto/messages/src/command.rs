//! What commands of workflows say about where they act.

use crate::temporal::api::command::v1::{Command, command::Attributes};

impl Command {
    /// The namespace that it acts on, if that is not the run's `own`.
    #[expect(deprecated, reason = "SDKs still name the namespace")]
    pub fn other_namespace(&self, own: &str) -> Option<&str> {
        let named = match self.attributes.as_ref()? {
            Attributes::StartChildWorkflowExecutionCommandAttributes(a) => &a.namespace,
            Attributes::SignalExternalWorkflowExecutionCommandAttributes(a) => &a.namespace,
            Attributes::RequestCancelExternalWorkflowExecutionCommandAttributes(a) => &a.namespace,
            _ => return None,
        };
        (!named.is_empty() && named != own).then_some(named)
    }
}
