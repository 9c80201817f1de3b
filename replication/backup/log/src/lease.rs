//! Excludes concurrent erasures, in any cluster. Two that rewrote one segment would each put the
//! other's workflow back.
//!
//! An erasure stores its lease and then lists all leases, so of two erasures at least one sees the
//! other. That needs consistent listings, but no conditional write.

use std::time::Duration;

use bytes::Bytes;
use cluster_archive::ArchiveError;
use proto_ids::Timestamp;

use crate::{Result, names, objects::Objects, times};

const LEASE_FOR: Duration = Duration::from_secs(330);
/// A lease with less time left is renewed. The storage calls for one segment end much sooner, which
/// leaves room for clocks that differ.
const LEFT_MIN: Duration = Duration::from_secs(300);

/// The lease of one erasure.
pub struct ErasureLease<'a> {
    objects: &'a Objects,
    holder_id: String,
    /// The end of the lease that may be stored.
    until: Option<Timestamp>,
}

impl<'a> ErasureLease<'a> {
    /// Acquires nothing yet.
    pub fn new(objects: &'a Objects, holder_id: String) -> Self {
        Self {
            objects,
            holder_id,
            until: None,
        }
    }

    /// Acquires or renews the lease, for long enough to rewrite one segment. After an error, it must
    /// be released.
    pub async fn hold(&mut self, now: Timestamp) -> Result<()> {
        if self.until.is_some_and(|until| LEFT_MIN <= until.since(now)) {
            return Ok(());
        }
        let store = &self.objects.store;
        let own = names::lease(*self.until.insert(now.plus(LEASE_FOR)), &self.holder_id);
        store.create(&own, Bytes::new()).await?;
        let mut contested_until = None;
        for name in store.list(names::LEASES).await? {
            match names::parse_lease(&name) {
                Some((until, holder_id)) if holder_id != self.holder_id && now < until => {
                    contested_until = contested_until.max(Some(until));
                }
                Some(_) if name != own => self.remove(&name).await?,
                _ => {}
            }
        }
        contested_until.map_or(Ok(()), |until| {
            Err(ArchiveError::Invalid(format!(
                "another erasure is rewriting this backup; retry when it has finished, or after {}",
                times::text(until)
            )))
        })
    }

    /// Lets the next erasure begin. Without the right to delete, that has to wait for the lease's end.
    pub async fn release(self) -> Result<()> {
        match self.until {
            Some(until) => self.remove(&names::lease(until, &self.holder_id)).await,
            None => Ok(()),
        }
    }

    async fn remove(&self, name: &str) -> Result<()> {
        match self.objects.store.delete(name).await {
            Err(ArchiveError::Forbidden(_)) => Ok(()),
            result => result,
        }
    }
}
