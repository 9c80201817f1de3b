//! The last key set of each source on the web, in this cluster's database.
//!
//! After a failover, the lost region's issuer is down. A frontend that starts then needs its keys.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cluster_rpc::web::WebError;
use schema_store::record::RecordStore;
use tokio::time::timeout;

use crate::fetch::Source;

const COLLECTION: &str = "token-keys";
const STORE_TIMEOUT: Duration = Duration::from_secs(2);

/// The record of one source.
pub(crate) struct StoredKeys {
    store: Arc<dyn RecordStore>,
    key: String,
}

impl StoredKeys {
    /// Returns `None` for a file, which outlasts a restart by itself.
    pub fn of(store: &Arc<dyn RecordStore>, issuer: &str, source: &Source) -> Option<Self> {
        matches!(source, Source::Web(_)).then(|| Self {
            store: store.clone(),
            key: format!("{issuer} {source:?}"),
        })
    }

    pub async fn load(&self) -> Result<Option<Bytes>, WebError> {
        Ok(timeout(STORE_TIMEOUT, self.store.record_get(COLLECTION, &self.key)).await??)
    }

    /// Stores a document that the source has just returned. Every refresh calls this, so an older
    /// document from a slower frontend or a restored database lasts until the next one.
    pub async fn save(&self, document: Bytes) -> Result<(), WebError> {
        let stored = self.load().await?;
        if stored.as_ref() != Some(&document) {
            let write = (self.store).record_set(COLLECTION, &self.key, stored.as_deref(), document);
            timeout(STORE_TIMEOUT, write).await??;
        }
        Ok(())
    }
}
