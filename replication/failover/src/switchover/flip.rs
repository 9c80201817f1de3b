//! The step of a switchover that makes the target active.

use std::sync::Arc;

use namespaces::{
    Namespace,
    rules::{Expected, Transition, Update},
};

use super::{Run, drain::Drained};

impl Run {
    /// Makes the target active, unless the handover has ended. Settings that changed during the
    /// handover are announced with the new active cluster.
    pub(super) async fn flip(
        &self,
        held: &Namespace,
        _: Drained,
    ) -> Result<Arc<Namespace>, String> {
        let deadline = held.pause.deadline().ok_or("the handover has ended")?;
        let wanted = Update::of(
            Transition::activate(self.to.clone()),
            Expected::Handover(deadline),
        );
        let flipped = self.deps.manager.update(&self.namespace.name, wanted).await;
        flipped.map_err(|refusal| format!("cannot change the active cluster: {refusal}"))
    }
}
