//! Brings the registry up to date by reading only the rows that changed.

use std::sync::Arc;

use schema_store::{StoreError, namespace::NamespaceChanges};

use super::Registry;

impl Registry {
    /// Everything that was written before this call is known here when it returns.
    pub async fn catch_up(&self) -> Result<(), StoreError> {
        let Some(store) = &self.0.store else {
            return Ok(());
        };
        let before = *self.0.refreshing.lock().await;
        let stored = store.namespace_version().await?;
        if stored == before {
            return Ok(());
        }
        let mut seen = self.0.refreshing.lock().await;
        // A counter that fell is evidence of a rollback, after which any row may differ.
        if before < stored {
            // Concurrent callers share one read.
            if stored <= *seen {
                return Ok(());
            }
            if self.merge(store.namespace_changes(*seen).await?).await? {
                *seen = stored;
                return Ok(());
            }
        }
        self.read_all(&mut seen).await
    }

    /// Publishes the changes together. Returns false instead if a row was deleted or is unreadable.
    /// The caller holds `refreshing`.
    async fn merge(&self, changes: NamespaceChanges) -> Result<bool, StoreError> {
        let (mut changed, mut added) = (Vec::new(), 0);
        for record in changes.written {
            let namespace = match self.load(record).await {
                Err(StoreError::Corrupt(_)) => return Ok(false),
                loaded => loaded?,
            };
            let known = self.by_id(&namespace.id);
            added += usize::from(known.is_none());
            if known.as_deref() != Some(&namespace) {
                changed.push(Arc::new(namespace));
            }
        }
        if self.count() + added != changes.total {
            return Ok(false);
        }
        if !changed.is_empty() {
            let is_update = added < changed.len();
            let mut current = self.0.current.write();
            for namespace in changed {
                current.put(namespace);
            }
            drop(current);
            self.notify(is_update);
        }
        Ok(true)
    }
}
