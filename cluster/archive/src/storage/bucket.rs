//! The objects below a URI's path in a bucket.
//!
//! Temporal appends a slash to the path even if it ends in one, so `s3://bucket/runs/` has keys
//! that start with `runs//`. Objects are written there. Releases up to 0.5 wrote below `runs/`, and
//! MinIO accepts only that, so reads and deletions cover both prefixes.

use std::sync::Arc;

use bytes::Bytes;

use super::object_store::{Listing, ObjectStore};
use crate::{
    error::{ArchiveError, Result},
    names::Layout,
};

#[derive(Clone)]
pub(crate) struct Bucket {
    store: Arc<dyn ObjectStore>,
    name: String,
    /// Temporal's prefix, if it differs from `prefix`.
    literal_prefix: Option<String>,
    /// Empty, or ends with one slash.
    prefix: String,
}

impl Bucket {
    /// `path` is the URI's decoded path: empty, or starting with a slash.
    pub(crate) fn new(store: Arc<dyn ObjectStore>, layout: Layout, name: &str, path: &str) -> Self {
        let prefix = format!("{}/", path.trim_end_matches('/'));
        let prefix = prefix.trim_start_matches('/').to_owned();
        let literal = format!("{path}/");
        let literal = match layout {
            Layout::Gcs => &literal[1..],
            Layout::S3 | Layout::File => literal.trim_start_matches('/'),
        };
        Self {
            store,
            name: name.to_owned(),
            literal_prefix: (literal != prefix).then(|| literal.to_owned()),
            prefix,
        }
    }

    pub(crate) async fn put(&self, name: &str, data: Bytes) -> Result<()> {
        if let Some(key) = self.literal_key(name)
            && if_accepted(self.store.put(&self.name, &key, data.clone()).await)?.is_some()
        {
            return Ok(());
        }
        self.store.put(&self.name, &self.key(name), data).await
    }

    pub(crate) async fn get(&self, name: &str) -> Result<Option<Bytes>> {
        if let Some(key) = self.literal_key(name)
            && let Some(Some(data)) = if_accepted(self.store.get(&self.name, &key).await)?
        {
            return Ok(Some(data));
        }
        self.store.get(&self.name, &self.key(name)).await
    }

    pub(crate) async fn delete(&self, name: &str) -> Result<()> {
        if let Some(key) = self.literal_key(name) {
            if_accepted(self.store.delete(&self.name, &key).await)?;
        }
        self.store.delete(&self.name, &self.key(name)).await
    }

    pub(crate) async fn list(&self, prefix: &str, after: Option<&str>) -> Result<Listing> {
        let listing = self.list_below(&self.prefix, prefix, after).await?;
        if let Some(root) = &self.literal_prefix
            && let Some(literal) = if_accepted(self.list_below(root, prefix, after).await)?
        {
            return Ok(merge([listing, literal]));
        }
        Ok(listing)
    }

    async fn list_below(&self, root: &str, prefix: &str, after: Option<&str>) -> Result<Listing> {
        let prefix = format!("{root}{prefix}");
        let after = after.map(|name| format!("{root}{name}"));
        let listing = self.store.list(&self.name, &prefix, after.as_deref());
        let mut listing = listing.await?;
        let names = listing
            .names
            .iter()
            .filter_map(|key| key.strip_prefix(root));
        listing.names = names.map(str::to_owned).collect();
        Ok(listing)
    }

    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    fn literal_key(&self, name: &str) -> Option<String> {
        Some(format!("{}{name}", self.literal_prefix.as_ref()?))
    }
}

/// Returns `None` if the server does not support the key.
fn if_accepted<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(ArchiveError::Invalid(_)) => Ok(None),
        result => result.map(Some),
    }
}

/// The result ends where the first truncated listing ends, because later names may be missing.
fn merge(listings: [Listing; 2]) -> Listing {
    let truncated = listings.iter().filter(|listing| listing.is_truncated);
    let end = truncated.filter_map(|listing| listing.names.last()).min();
    let end = end.cloned();
    let mut names = Vec::from_iter(listings.into_iter().flat_map(|listing| listing.names));
    names.retain(|name| end.as_ref().is_none_or(|end| name <= end));
    names.sort();
    names.dedup();
    Listing {
        names,
        is_truncated: end.is_some(),
    }
}
