//! Merges another cluster's deployments into this cluster's, in any order with the same result.
//!
//! A deployment's state, a version's state and a version's metadata are each a last-writer-wins
//! register, ordered by failover version first. A version's task queues are a grow-only set within a generation.

use std::{
    cmp::{Ordering, Reverse},
    collections::BTreeMap,
};

use prost::Message;
use proto_ids::mutant::{self, Mutant};
use proto_messages::meridian::record::v1::{
    Deployment, DeploymentStamp, DeploymentVersion, DeploymentVersionState,
};

use crate::{deployments::Deployments, records::Records, view::DeploymentView};

/// Tombstones kept for the versions of a deployment, and for the deployments of a namespace. A
/// cluster that has missed more deletions than this can bring the oldest deleted entries back.
pub(crate) const TOMBSTONES_MAX: usize = 20;

impl Deployments {
    /// Returns the merge with another cluster's records, or with any part of them.
    pub fn merged(&self, remote: &BTreeMap<String, Deployment>) -> Self {
        let mut records = self.records().clone();
        for (name, remote) in remote {
            let local = records.entry(name.clone()).or_default().edit();
            // NaN differs from itself, so every later merge would count as a change.
            let state = remote
                .state
                .as_ref()
                .filter(|state| !state.ramp_percentage.is_nan());
            keep_later(&mut local.state, state, |state| state.stamp);
            for (build_id, remote) in &remote.versions {
                let version = local.versions.entry(build_id.clone()).or_default();
                merge_version(version.edit(), remote);
            }
        }
        prune(&mut records);
        self.with_records(records)
    }
}

fn merge_version(local: &mut DeploymentVersion, remote: &DeploymentVersion) {
    match local.generation.cmp(&remote.generation) {
        Ordering::Less => *local = remote.clone(),
        Ordering::Greater => {}
        Ordering::Equal => {
            merge_version_state(&mut local.state, remote.state.clone());
            for (name, bits) in &remote.task_queues {
                *local.task_queues.entry(name.clone()).or_default() |= bits;
            }
        }
    }
}

/// Merges the metadata separately, so that a change of status does not override it.
fn merge_version_state(
    local: &mut Option<DeploymentVersionState>,
    mut remote: Option<DeploymentVersionState>,
) {
    let take_metadata = |state: &mut DeploymentVersionState| {
        let stamp = state.metadata_stamp.take().or(state.stamp);
        (
            stamp.unwrap_or_default(),
            std::mem::take(&mut state.metadata),
        )
    };
    let both = local.iter_mut().chain(&mut remote).map(take_metadata);
    let latest = both.max_by_key(|(stamp, entries)| {
        let content = entries
            .iter()
            .map(|(key, value)| (key.clone(), value.data.clone()));
        (order(Some(*stamp)), Vec::from_iter(content))
    });
    keep_later(local, remote.as_ref(), |state| state.stamp);
    if let (Some(state), Some((stamp, entries))) = (local, latest) {
        state.metadata = entries;
        state.metadata_stamp = (stamp != state.stamp.unwrap_or_default()).then_some(stamp);
    }
}

/// The encoded value breaks a tie, which a restored database can cause.
fn keep_later<T: Message + Clone>(
    local: &mut Option<T>,
    remote: Option<&T>,
    stamp: fn(&T) -> Option<DeploymentStamp>,
) {
    let key = |state: &T| (order(stamp(state)), state.encode_to_vec());
    let is_later = local.as_ref().map(key) < remote.map(key);
    if is_later || (remote.is_some() && mutant::is(Mutant::DeploymentStampsIgnored)) {
        *local = remote.cloned();
    }
}

pub(crate) fn order(stamp: Option<DeploymentStamp>) -> Option<(i64, i64)> {
    stamp.map(|stamp| (stamp.failover_version, stamp.time))
}

/// Raises a stamp to at least `now`, and in any case above its old value.
pub(crate) fn advance(stamp: &mut Option<DeploymentStamp>, now: DeploymentStamp) {
    let stamp = stamp.get_or_insert_default();
    stamp.failover_version = now.failover_version.max(stamp.failover_version);
    stamp.time = now.time.max(stamp.time.saturating_add(1));
}

/// Drops the oldest tombstones.
pub(crate) fn prune(records: &mut Records) {
    for (name, record) in records.iter_mut() {
        let deployment = DeploymentView::new((name, record)).into_iter();
        let versions = deployment.flat_map(DeploymentView::versions_and_tombstones);
        let tombstones = versions.filter(|version| !version.exists());
        for build_id in surplus(tombstones.map(|v| (v.build_id, v.state.stamp))) {
            record.edit().versions.remove(&build_id);
        }
    }
    let deployments = records.iter().filter_map(DeploymentView::new);
    let tombstones = deployments.filter(|deployment| !deployment.exists());
    for name in surplus(tombstones.map(|d| (d.name, d.state.stamp))) {
        records.remove(&name);
    }
}

fn surplus<'a>(
    tombstones: impl Iterator<Item = (&'a str, Option<DeploymentStamp>)>,
) -> Vec<String> {
    let mut tombstones: Vec<_> = tombstones.collect();
    tombstones.sort_by_key(|(_, stamp)| Reverse(order(*stamp)));
    let oldest = tombstones.into_iter().skip(TOMBSTONES_MAX);
    oldest.map(|(key, _)| key.to_owned()).collect()
}
