//! Declares that the database was restored from a backup, while no process uses it.
//!
//! One write records a rollback and a new cluster id. The first host that starts then pauses
//! writes, as after any [rollback](super::rollback).

use cluster_runtime::Random;
use proto_ids::NamespaceName;
use schema_store::Store;

use super::{adopt::decode, read, record, rollback::Rollback};
use crate::{error::Refusal, rules::OwnCluster};

/// Namespaces of a page.
const PAGE: usize = 100;

/// The steps that were taken.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restored {
    /// The id the store has from now on; empty where no cluster has started on it.
    pub cluster_id: String,
    /// The replicated namespaces that are active here, according to the backup.
    pub held: Vec<NamespaceName>,
}

/// Declares the restore if the store says that it is a copy.
pub async fn settle_if_copy(
    own: &OwnCluster,
    store: &Store,
    random: &Random,
) -> Result<Option<Restored>, Refusal> {
    if !store.cluster.cluster_restored().await? {
        return Ok(None);
    }
    settle(own, store, random).await.map(Some)
}

/// Declares the restore. Can be repeated.
pub async fn settle(own: &OwnCluster, store: &Store, random: &Random) -> Result<Restored, Refusal> {
    let mut restored = Restored::default();
    let mut after = None;
    loop {
        let page = store.namespace.namespace_list(after.take(), PAGE).await?;
        let is_last = page.len() < PAGE;
        for stored in &page {
            let namespace = decode(stored)?;
            after = Some(namespace.name.clone());
            if namespace.is_shared_by(&own.name) && namespace.is_active_in(&own.name) {
                restored.held.push(namespace.name);
            }
        }
        if is_last {
            break;
        }
    }
    let directory = read(own.name.clone(), store.cluster.as_ref()).await?;
    if let Some(known) = directory.topology.clusters.get(&own.name) {
        let mut info = (**known).clone();
        info.cluster_id = random.uuid().to_string();
        info.rollback = Some(Rollback::declared(info.rollback.as_ref()));
        restored.cluster_id.clone_from(&info.cluster_id);
        let keys = directory.keys_of(&own.name).map(|keys| keys.to_stored());
        let row = record::encode(&info, keys.unwrap_or_default());
        store.cluster.cluster_put(row).await?;
    }
    store.cluster.cluster_restored_settle().await?;
    Ok(restored)
}
