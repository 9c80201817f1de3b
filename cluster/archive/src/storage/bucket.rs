//! The objects below a URI's path in a bucket.
//!
//! Temporal appends a slash to the path even if it ends in one, so `s3://bucket/runs/` has keys
//! that start with `runs//`. Objects are written there. Releases up to 0.5 wrote below `runs/`, and
//! MinIO accepts only that, so reads and deletions cover both prefixes.
//!
//! An object whose name has a hashed workflow id is also stored under Temporal's name, if the
//! server accepts that name. Reads fall back to it.

use std::sync::Arc;

use bytes::Bytes;

use super::object_store::{Listing, ObjectStore};
use crate::{
    error::{ArchiveError, Result},
    names::{Exact, Layout, exact_name},
};

#[derive(Clone)]
pub(crate) struct Bucket {
    pub(crate) store: Arc<dyn ObjectStore>,
    pub(crate) name: String,
    /// Temporal's prefix, if it differs from `prefix`.
    pub(crate) literal_prefix: Option<String>,
    /// Empty, or ends with one slash.
    pub(crate) prefix: String,
    pub(crate) exact: Option<Exact>,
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
            exact: None,
        }
    }

    pub(crate) async fn put(&self, name: &str, data: Bytes) -> Result<()> {
        // This copy comes first, because a retry skips a history that is complete under its hash.
        if let Some(key) = self.exact_key(name) {
            if_usable(self.store.put(&self.name, &key, data.clone()).await)?;
        }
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
        let found = self.store.get(&self.name, &self.key(name)).await?;
        match self.exact_key(name).filter(|_| found.is_none()) {
            Some(key) => Ok(if_usable(self.store.get(&self.name, &key).await)?.flatten()),
            None => Ok(found),
        }
    }

    pub(crate) async fn delete(&self, name: &str) -> Result<()> {
        if let Some(key) = self.exact_key(name) {
            if_usable(self.store.delete(&self.name, &key).await)?;
        }
        if let Some(key) = self.literal_key(name) {
            if_accepted(self.store.delete(&self.name, &key).await)?;
        }
        self.store.delete(&self.name, &self.key(name)).await
    }

    pub(crate) async fn list(&self, prefix: &str, after: Option<&str>) -> Result<Listing> {
        let key = |name: &str| Some(self.key(name));
        let mut listing = self.list_as(key, prefix, after).await?;
        let literal = self.list_as(|name| self.literal_key(name), prefix, after);
        listing = listing.merge(if_accepted(literal.await)?.unwrap_or_default());
        let exact = self.list_as(|name| self.exact_key(name), prefix, after);
        Ok(listing.merge(if_usable(exact.await)?.unwrap_or_default()))
    }

    /// Lists the names whose keys have this form. The listing is empty if `prefix` has no such key.
    async fn list_as(
        &self,
        key_of: impl Fn(&str) -> Option<String>,
        prefix: &str,
        after: Option<&str>,
    ) -> Result<Listing> {
        let (Some(start), after) = (key_of(prefix), after.and_then(&key_of)) else {
            return Ok(Listing::default());
        };
        let listing = self.store.list(&self.name, &start, after.as_deref());
        let mut listing = listing.await?;
        let rests = listing
            .names
            .iter()
            .filter_map(|key| key.strip_prefix(&start));
        listing.names = rests.map(|rest| format!("{prefix}{rest}")).collect();
        Ok(listing)
    }

    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    fn literal_key(&self, name: &str) -> Option<String> {
        Some(format!("{}{name}", self.literal_prefix.as_ref()?))
    }

    fn exact_key(&self, name: &str) -> Option<String> {
        let name = exact_name(name, self.exact.as_ref()?)?;
        Some(self.literal_key(&name).unwrap_or_else(|| self.key(&name)))
    }
}

/// Returns `None` if the server does not support the key.
fn if_accepted<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(ArchiveError::Invalid(_)) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns `None` if a call for Temporal's form of a name was refused. Servers and proxies refuse
/// such names with many errors, and the call for the hashed name reports an outage.
fn if_usable<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(ArchiveError::Unavailable(_) | ArchiveError::Forbidden(_)) => Ok(None),
        result => if_accepted(result),
    }
}
