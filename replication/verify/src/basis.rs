//! The states of a remote cluster's shards on which a verification result rests.
//!
//! A shard that is restored from a backup keeps the instance ids in that backup, but not their later
//! positions. A result therefore names each instance with the last position that it may have seen.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use parking_lot::Mutex;
use proto_ids::ShardId;
use proto_messages::meridian::record::v1::VerificationRecord;
use proto_replication::meridian::replication::v1::{ChangeLogPosition, ShardProgress};
use replication_peer::route;

/// The instances of the remote shards, and their positions. Clones share the positions.
#[derive(Clone, Default)]
pub struct Basis {
    /// In the order of the remote shards. Empty if the remote cluster does not report them.
    ids: Arc<[u64]>,
    positions: Arc<Mutex<BTreeMap<u64, u64>>>,
}

impl Basis {
    fn new(instances: impl Iterator<Item = (u64, u64)>) -> Self {
        let instances = Vec::from_iter(instances);
        let positions = instances.iter().map(|&(id, at)| (id, upper_bound(at)));
        Self {
            ids: instances.iter().map(|(id, _)| *id).collect(),
            positions: Arc::new(Mutex::new(positions.collect())),
        }
    }

    pub(crate) fn of_record(record: &VerificationRecord) -> Self {
        let positions = record.remote_positions.iter().copied();
        let positions = positions.chain(std::iter::repeat(0));
        Self::new(record.remote_instance_ids.iter().copied().zip(positions))
    }

    /// Returns the basis for the remote shards as they are now. A shard that did not respond keeps
    /// its instance.
    #[must_use]
    pub fn advanced_to(&self, now: &[ShardProgress]) -> Self {
        let before = self.instances().filter(|_| self.ids.len() == now.len());
        let pairs = now.iter().zip(before.chain(std::iter::repeat((0, 0))));
        Self::new(pairs.map(|(shard, before)| match shard.instance_id {
            0 => before,
            id => (id, shard.position),
        }))
    }

    pub(crate) fn store_in(&self, record: &mut VerificationRecord) {
        (record.remote_instance_ids, record.remote_positions) = self.instances().unzip();
    }

    /// The instance ids, in the order of the remote shards.
    pub(crate) fn ids(&self) -> &[u64] {
        &self.ids
    }

    /// Extends the basis to the states in which runs were compared. Returns false if one of them is
    /// of an unknown instance, which a restore could remove without a trace. An empty basis accepts all.
    pub(crate) fn accept(&self, compared: &[ChangeLogPosition]) -> bool {
        let mut positions = self.positions.lock();
        positions.is_empty()
            || compared.iter().all(|at| {
                let known = positions.get_mut(&at.log_id);
                known
                    .map(|known| *known = upper_bound(at.position).max(*known))
                    .is_some()
            })
    }

    /// Whether a remote shard responds under another instance id.
    pub(crate) fn has_new_instance(&self, now: &[ShardProgress]) -> bool {
        let mut pairs = now.iter().zip(self.ids());
        pairs.any(|(shard, known)| shard.instance_id != 0 && shard.instance_id != *known)
    }

    /// Returns the local shards whose runs the remote cluster may have lost. Ignores remote shards
    /// that did not respond.
    pub(crate) fn invalid_shards(&self, now: &[ShardProgress], shard_count: i32) -> BTreeSet<i32> {
        if self.ids.len() != now.len() {
            return (1..=shard_count).collect();
        }
        let has_lost = |(shard, (id, position)): (&ShardProgress, (u64, u64))| {
            let has_kept = |end: &ChangeLogPosition| end.log_id == id && position <= end.position;
            ![0, id].contains(&shard.instance_id)
                && !shard.earlier_instance_ids.contains(&id)
                && !shard.earlier_instances.iter().any(has_kept)
        };
        let lost = now.iter().zip(self.instances()).map(has_lost);
        local_shards(&Vec::from_iter(lost), shard_count)
    }

    fn instances(&self) -> impl Iterator<Item = (u64, u64)> + '_ {
        let position = |id: &u64| self.positions.lock().get(id).copied().unwrap_or(u64::MAX);
        self.ids.iter().map(move |id| (*id, position(id)))
    }
}

/// Returns the local shards that share runs with a remote shard that did not respond.
pub(crate) fn unavailable_shards(remote: &[ShardProgress], shard_count: i32) -> BTreeSet<i32> {
    let is_silent = remote.iter().map(|shard| shard.instance_id == 0);
    local_shards(&Vec::from_iter(is_silent), shard_count)
}

/// Returns the local shards that share runs with the selected remote shards.
fn local_shards(selected: &[bool], shard_count: i32) -> BTreeSet<i32> {
    let remote_count = i32::try_from(selected.len()).unwrap_or(i32::MAX);
    if selected.contains(&true) && !route::counts_fit(remote_count, shard_count) {
        return (1..=shard_count).collect();
    }
    let remote = (1..).zip(selected).filter(|(_, is_selected)| **is_selected);
    remote
        .flat_map(|(id, _)| ShardId::new(id).mapped(remote_count, shard_count))
        .map(ShardId::get)
        .collect()
}

/// An earlier release reports no position, which stands for any position.
fn upper_bound(position: u64) -> u64 {
    match position {
        0 => u64::MAX,
        position => position,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(log_id: u64, position: u64) -> ChangeLogPosition {
        ChangeLogPosition { log_id, position }
    }

    fn shards(ids: &[u64]) -> Vec<ShardProgress> {
        let progress = |id: &u64| ShardProgress {
            instance_id: *id,
            position: 10,
            ..Default::default()
        };
        ids.iter().map(progress).collect()
    }

    #[test]
    fn a_reloaded_remote_shard_invalidates_only_the_shards_that_share_its_runs() {
        let invalid = |before: &[u64], now: &[u64]| {
            let basis = Basis::default().advanced_to(&shards(before));
            Vec::from_iter(basis.invalid_shards(&shards(now), 4))
        };
        assert_eq!(invalid(&[7, 8], &[7, 8]), [0; 0]);
        assert_eq!(invalid(&[], &[]), [0; 0]);
        assert_eq!(invalid(&[7, 8], &[7, 9]), [2, 4]);
        assert_eq!(invalid(&[0, 8], &[7, 8]), [1, 3]);
        assert_eq!(invalid(&[7, 8], &[]), [1, 2, 3, 4]);
        assert_eq!(invalid(&[], &[7, 8]), [1, 2, 3, 4]);
    }

    #[test]
    fn a_shard_that_does_not_respond_keeps_its_instance() {
        let silent = shards(&[0, 8]);
        let basis = Basis::default().advanced_to(&shards(&[7, 8]));
        assert_eq!(Vec::from_iter(unavailable_shards(&silent, 4)), [1, 3]);
        assert!(basis.invalid_shards(&silent, 4).is_empty());
        assert_eq!(basis.advanced_to(&silent).ids(), [7, 8]);
    }

    #[test]
    fn a_new_owner_must_have_every_position_at_which_runs_were_compared() {
        let basis = Basis::default().advanced_to(&shards(&[7]));
        let survives = |basis: &Basis, end| {
            let mut record = VerificationRecord::default();
            basis.store_in(&mut record);
            let mut now = shards(&[8]);
            now[0].earlier_instances = vec![at(7, end)];
            Basis::of_record(&record).invalid_shards(&now, 1).is_empty()
        };
        assert_eq!((survives(&basis, 9), survives(&basis, 10)), (false, true));
        assert!(basis.clone().accept(&[at(7, 12)]));
        assert_eq!((survives(&basis, 11), survives(&basis, 12)), (false, true));
        assert!(!basis.accept(&[at(8, 20)]));
        // A frontend of an earlier release drops the position.
        assert!(basis.accept(&[at(7, 0)]));
        assert!(!survives(&basis, 1_000));
    }
}
