//! Decides when a chain gets a new base, and deletes the objects that no restore needs any more.
//!
//! Nothing is deleted before a newer base can restore the whole retention. A backup that has stopped,
//! such as that of a deleted namespace, therefore stays as it is.

use std::time::Duration;

use futures::future::try_join_all;
use proto_failover::meridian::backup::v1::Manifest;
use proto_ids::Timestamp;

use crate::{
    error::Result,
    storage::{Catalog, Objects},
    times,
};

/// A restore reads a base and the changes since, so this bounds its work.
const BASE_EVERY_MAX: Duration = Duration::from_secs(86_400);
/// The objects that a round deletes, so that it does not delay the next one.
const DELETIONS_MAX: usize = 64;

pub(super) fn needs_base(chain: &Manifest, retention: Duration, now: Timestamp) -> bool {
    let period = (retention / 2).min(BASE_EVERY_MAX);
    chain.bases.last().is_none_or(|base| {
        base.end_time.is_some() && period <= now.since(times::from_wire(base.end_time))
    })
}

/// Drops the bases before the last one that can restore `cutoff`. Returns that base's first segment.
pub(super) fn trim(chain: &mut Manifest, cutoff: Timestamp) -> Option<u64> {
    // If the backup is behind, a base may have ended without being restorable yet.
    let cutoff = cutoff.min(times::from_wire(chain.complete_time));
    let mut bases = chain.bases.iter();
    let kept =
        bases.rposition(|b| b.end_time.is_some() && times::from_wire(b.end_time) <= cutoff)?;
    chain.bases.drain(..kept);
    let first = chain.bases.first()?.first_segment;
    chain.parts.retain(|part| first < part.end_segment);
    chain.settings.retain(|settings| first <= settings.segment);
    Some(first)
}

/// The objects that are to be deleted, from the last to the first.
#[derive(Default)]
pub(super) struct Garbage {
    segments: Vec<String>,
    /// They go after all segments, because only a manifest leads to its chain's folder.
    manifests: Vec<String>,
}

impl Garbage {
    /// Lists the chain's segments before `first_segment`, and removes all earlier chains from the
    /// catalog. The chain's stored manifest must have been trimmed to that segment.
    ///
    /// A partial chain leaves the earlier ones, which may have the only copy of its missing runs.
    pub async fn collect(
        &mut self,
        objects: &Objects,
        catalog: &mut Catalog,
        chain: &Manifest,
        first_segment: u64,
    ) -> Result<()> {
        let mut segments = objects.list_segments(&chain.chain_id).await?;
        segments.retain(|segment| segment.number < first_segment);
        let own = (catalog.chains.iter()).position(|c| c.chain_id == chain.chain_id);
        let earlier = ..own.filter(|_| !chain.is_partial).unwrap_or(0);
        for chain in &catalog.chains[earlier] {
            segments.extend(objects.list_segments(&chain.chain_id).await?);
        }
        for chain in catalog.chains.drain(earlier) {
            let names = catalog.manifests.remove(&chain.chain_id);
            self.manifests.extend(names.unwrap_or_default());
        }
        let names = segments.iter().flat_map(|name| [name.keys(), name.runs()]);
        self.segments.extend(names);
        Ok(())
    }

    /// Deletes some of the objects. After an error, the next collection finds the rest again.
    pub async fn delete_some(&mut self, objects: &Objects) -> Result<()> {
        let names = if self.segments.is_empty() {
            &mut self.manifests
        } else {
            &mut self.segments
        };
        let names = names.split_off(names.len().saturating_sub(DELETIONS_MAX));
        let deleted = try_join_all(names.iter().map(|name| objects.store.delete(name))).await;
        deleted.inspect_err(|_| *self = Self::default())?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proto_failover::meridian::backup::v1::Base;

    use super::*;

    #[test]
    fn a_base_is_dropped_only_when_a_later_one_restores_the_whole_retention() {
        let at = Timestamp::from_millis;
        let base = |first_segment, end: Option<i64>| Base {
            first_segment,
            end_time: end.and_then(|end| times::to_wire(at(end))),
        };
        let chain = |complete| Manifest {
            bases: vec![base(0, Some(10)), base(4, Some(50)), base(9, None)],
            complete_time: times::to_wire(at(complete)),
            ..Manifest::default()
        };
        assert_eq!(trim(&mut chain(99), at(9)), None);
        assert_eq!(trim(&mut chain(99), at(49)), Some(0));
        assert_eq!(trim(&mut chain(99), at(500)), Some(4));
        assert_eq!(
            trim(&mut chain(49), at(500)),
            Some(0),
            "the second base is not restorable"
        );
    }
}
