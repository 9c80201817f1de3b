//! The step of a switchover that makes the target active.

use std::sync::Arc;

use namespaces::{
    Namespace,
    rules::{ReplicationChange, Update},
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
        let wanted = Update {
            replication: ReplicationChange {
                active_cluster: self.to.clone(),
                expected_handover: Some(deadline),
                ..Default::default()
            },
            ..Default::default()
        };
        let flipped = self.deps.manager.update(&self.namespace.name, wanted).await;
        flipped.map_err(|refusal| format!("cannot change the active cluster: {refusal}"))
    }
}
