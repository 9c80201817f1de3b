//! Applies the change of a gateway's call only once, however often the gateway sends it.

use std::sync::Arc;

use bytes::Bytes;
use proto_ids::mutant::{self, Mutant};
use proto_messages::meridian::record::v1::NamespaceReceipt;

use super::{Manager, Write};
use crate::{Namespace, error::Refusal, rules::Stamp};

impl Manager {
    /// Returns the namespace that an earlier attempt of this manager's call has changed. A change
    /// checks that by itself. Call it before a rejection that such an attempt may have caused.
    pub async fn changed_by_call(&self) -> Result<Option<Arc<Namespace>>, Refusal> {
        let found = self.find_receipt().await?;
        if let Some(namespace) = &found {
            self.confirm(namespace).await?;
        }
        Ok(found)
    }

    /// Within a write, the counter that was read before makes this check atomic with the change.
    pub(super) async fn find_receipt(&self) -> Result<Option<Arc<Namespace>>, Refusal> {
        let Some(call_id) = self
            .call_id()
            .filter(|_| !mutant::is(Mutant::ReceiptIgnored))
        else {
            return Ok(None);
        };
        self.0.registry.catch_up().await?;
        let mut all = self.0.registry.all().into_iter();
        Ok(all.find(|namespace| namespace.receipts.response(call_id).is_some()))
    }

    pub(super) fn add_receipt(&self, write: &mut Write, response: Bytes, stamp: Stamp) {
        if let (Some(call_id), Write::Create(change) | Write::Update(change)) =
            (self.call_id(), write)
        {
            change.namespace.receipts.add(NamespaceReceipt {
                call_id,
                time: stamp.now.nanos(),
                response,
            });
        }
    }
}
