//! Changes that the server makes by itself, in the audit log.

use std::sync::Arc;

use cluster_audit::{Action, Actor, Begun};

use super::Manager;
use crate::{Namespace, Refusal};

/// What the server does, and why.
pub(super) struct Acting {
    what: &'static str,
    actor: Actor,
}

impl Manager {
    /// The same manager, whose changes the audit log tells as done by the server: what it does, and why.
    pub fn acting(&self, what: &'static str, why: impl Into<String>) -> Self {
        let actor = Actor::server(why);
        Self(self.0.clone(), Some(Arc::new(Acting { what, actor })), None)
    }

    /// Begins an entry in the audit log, if this manager acts for the server.
    pub(super) async fn begin(
        &self,
        wanted: &Namespace,
        before: Option<&Namespace>,
    ) -> Result<Option<Begun>, Refusal> {
        let Some(acting) = &self.1 else {
            return Ok(None);
        };
        let action = Action {
            what: acting.what.to_owned(),
            namespace: wanted.name.to_string(),
            target: wanted.name.to_string(),
            before: before.map(Namespace::brief).unwrap_or_default(),
        };
        Ok(Some(self.0.audit.begin(&acting.actor, action).await?))
    }

    pub(super) async fn end<T>(
        &self,
        begun: Option<Begun>,
        ended: &Result<T, Refusal>,
        after: impl FnOnce(&T) -> String,
    ) {
        let Some(begun) = begun else { return };
        let (failed, after) = match ended {
            Ok(done) => (None, after(done)),
            Err(refusal) => (Some(refusal.to_string()), String::new()),
        };
        self.0.audit.end(begun, failed.as_deref(), after).await;
    }
}
