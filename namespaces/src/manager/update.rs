//! Decides an update, and informs the witness of one that could end the guarantee.

use std::sync::Arc;

use proto_ids::NamespaceName;

use super::{Manager, Write};
use crate::{
    Revoker,
    error::Refusal,
    rules::{self, Stamp, Update},
};

impl Manager {
    pub(super) fn bounds(&self, request: &super::Request<'_>) -> rules::Bounds {
        // Only an update adds bad binaries, whose limit is the one that depends on the namespace.
        let name = match request {
            super::Request::Update(name, _) => name.as_str(),
            _ => "",
        };
        crate::limits::of_configuration(self.0.registry.settings(), name)
    }

    /// Sets the witness of all clones. Only the first call has an effect.
    pub fn set_witness(&self, witness: Arc<dyn Revoker>) {
        self.0.witness.get_or_init(|| witness);
    }

    pub(super) async fn decide_update(
        &self,
        name: &NamespaceName,
        wanted: &Update,
        stamp: Stamp,
    ) -> Result<Write, Refusal> {
        let before = self.stored(name).await?;
        let mut change =
            rules::update(&self.0.clusters.topology(), &before, wanted.clone(), stamp)?;
        self.check_new_clusters(&before, change.as_ref())?;
        if let Some(after) = change.as_mut().map(|change| &mut change.namespace) {
            // Before the witness, which a refused change must not reach.
            self.authority().check(Some(&before), after)?;
            self.check_synchronous(Some(&before), after)?;
            self.complete_key_request(&before, after)?;
            if before.needs_revocation(after) && !wanted.has_witness_consent {
                let witness = self.0.witness.get();
                let missing = || Refusal::Precondition("this process has no witness".to_owned());
                witness.ok_or_else(missing)?.revoke(&before, after).await?;
            }
        }
        Ok(Write::update(before, change))
    }
}
