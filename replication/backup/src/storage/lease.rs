//! Excludes concurrent erasures, in any cluster. Two that rewrote one segment would each put the
//! other's workflow back.
//!
//! An erasure stores its lease and then lists all leases, so of two erasures at least one sees the
//! other. That needs consistent listings, but no conditional write.

use std::time::Duration;

use bytes::Bytes;
use proto_ids::Timestamp;

use super::{names, objects::Objects};
use crate::{
    error::{Error, Result},
    times,
};

const LEASE_FOR: Duration = Duration::from_secs(330);
/// A lease with less time left is renewed. The storage calls for one segment end much sooner, which
/// leaves room for clocks that differ.
const LEFT_MIN: Duration = Duration::from_secs(300);

pub(crate) struct ErasureLease<'a> {
    objects: &'a Objects,
    holder_id: String,
    /// The end of the lease that may be stored.
    until: Option<Timestamp>,
}

impl<'a> ErasureLease<'a> {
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
        store.put(&own, Bytes::new()).await?;
        let mut contested_until = None;
        for name in store.list(names::LEASES).await? {
            match names::parse_lease(&name) {
                Some((until, holder_id)) if holder_id != self.holder_id && now < until => {
                    contested_until = contested_until.max(Some(until));
                }
                Some(_) if name != own => store.delete(&name).await?,
                _ => {}
            }
        }
        contested_until.map_or(Ok(()), |until| {
            Err(Error::Refused(format!(
                "another erasure is rewriting this backup; retry when it has finished, or after {}",
                times::text(until)
            )))
        })
    }

    pub async fn release(self) -> Result<()> {
        if let Some(until) = self.until {
            let name = names::lease(until, &self.holder_id);
            self.objects.store.delete(&name).await?;
        }
        Ok(())
    }
}
