//! Registers copies of namespaces, and stores their stages.

use std::sync::Arc;

use proto_ids::NamespaceId;

use super::{Manager, Request, Write};
use crate::{
    CopyStage, Namespace,
    error::Refusal,
    rules::{self, NewCopy, Stamp},
};

impl Manager {
    /// Registers an empty copy. Fails if its name is taken.
    pub async fn register_copy(&self, wanted: &NewCopy) -> Result<Arc<Namespace>, Refusal> {
        let created = self.write(&Request::CreateCopy(wanted)).await?;
        created.namespace(&wanted.name)
    }

    /// Moves a copy to a later stage. Repeating the call changes nothing.
    pub async fn advance_copy(
        &self,
        id: &NamespaceId,
        stage: CopyStage,
    ) -> Result<Arc<Namespace>, Refusal> {
        let advanced = self.write(&Request::AdvanceCopy(id, stage)).await?;
        advanced.namespace(&id.as_str().into())
    }

    pub(super) async fn decide_copy(
        &self,
        wanted: &NewCopy,
        stamp: Stamp,
    ) -> Result<Write, Refusal> {
        if self.find_by_name(&wanted.name).await?.is_some() {
            return Err(Refusal::NamespaceExists);
        }
        let change = rules::register_copy(&self.0.clusters.topology(), wanted.clone(), stamp)?;
        Ok(Write::Create(self.with_callback_key(change)))
    }

    pub(super) async fn decide_copy_stage(
        &self,
        id: &NamespaceId,
        stage: CopyStage,
        stamp: Stamp,
    ) -> Result<Write, Refusal> {
        let before = self.get_by_id(id).await?;
        let change = rules::advance_copy(&before, stage, stamp)?;
        Ok(Write::update(Arc::unwrap_or_clone(before), change))
    }
}
