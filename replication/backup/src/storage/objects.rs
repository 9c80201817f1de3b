//! Reads and writes the objects of a backup as messages.

use std::collections::BTreeSet;

use cluster_archive::BackupStore;
use prost::Message;
use proto_failover::meridian::backup::v1::{Manifest, Segment, SegmentKey, SegmentKeys};

use super::{
    envelope,
    names::{self, SegmentName},
};
use crate::{
    deps::BackupDeps,
    error::{Error, Result},
};

/// The objects below one URI. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Objects {
    pub store: BackupStore,
}

impl Objects {
    pub fn open(deps: &BackupDeps, uri: &str) -> Result<Self> {
        let store = deps.archives.open_backup(uri)?;
        Ok(Self { store })
    }

    pub async fn put_manifest(&self, manifest: &Manifest, writer_id: &str) -> Result<()> {
        self.put(&names::manifest(&manifest.chain_id, writer_id), manifest)
            .await
    }

    /// Writes the runs before the keys. An erasure that is interrupted then still finds its workflow
    /// in the keys.
    pub async fn put_segment(&self, name: &SegmentName, segment: &Segment) -> Result<()> {
        self.put(&name.runs(), segment).await?;
        self.put(&name.keys(), &keys_of(segment)).await
    }

    pub async fn segment(&self, name: &SegmentName) -> Result<Segment> {
        self.require(&name.runs()).await
    }

    /// Returns the runs of a segment, from either of its objects.
    pub async fn keys(&self, name: &SegmentName) -> Result<Vec<SegmentKey>> {
        match self.require::<SegmentKeys>(&name.keys()).await {
            Err(Error::Damaged(_)) => Ok(keys_of(&self.segment(name).await?).runs),
            keys => Ok(keys?.runs),
        }
    }

    /// Like [`Self::keys`], but a segment whose objects have been deleted has no runs.
    pub async fn keys_unless_deleted(&self, name: &SegmentName) -> Result<Vec<SegmentKey>> {
        match self.keys(name).await {
            Err(Error::Damaged(_)) if self.store.get(&name.runs()).await?.is_none() => {
                Ok(Vec::new())
            }
            keys => keys,
        }
    }

    /// Rewrites a segment without a workflow. Retention may have deleted either of its objects.
    pub async fn erase(&self, name: &SegmentName, workflow_id: &str) -> Result<()> {
        if let Some(mut segment) = self.get::<Segment>(&name.runs()).await? {
            segment
                .records
                .retain(|record| record.workflow_id != workflow_id);
            return self.put_segment(name, &segment).await;
        }
        if let Some(mut keys) = self.get::<SegmentKeys>(&name.keys()).await? {
            keys.runs.retain(|run| run.workflow_id != workflow_id);
            self.put(&name.keys(), &keys).await?;
        }
        Ok(())
    }

    /// Lists a chain's segments, including those that no manifest names.
    pub async fn list_segments(&self, chain_id: &str) -> Result<BTreeSet<SegmentName>> {
        let names = self.store.list(&format!("{chain_id}/")).await?;
        Ok(names
            .iter()
            .filter_map(|name| SegmentName::parse(name))
            .collect())
    }

    pub(super) async fn get<T: Message + Default>(&self, name: &str) -> Result<Option<T>> {
        let Some(object) = self.store.get(name).await? else {
            return Ok(None);
        };
        let message = T::decode(envelope::open(name, &object).await?);
        let damaged = |error| Error::Damaged(format!("cannot decode the object {name}: {error}"));
        message.map(Some).map_err(damaged)
    }

    async fn require<T: Message + Default>(&self, name: &str) -> Result<T> {
        let message = self.get(name).await?;
        message.ok_or_else(|| Error::Damaged(format!("the object {name} is missing")))
    }

    async fn put(&self, name: &str, message: &impl Message) -> Result<()> {
        let object = envelope::seal(name, &message.encode_to_vec()).await?;
        Ok(self.store.put(name, object).await?)
    }
}

fn keys_of(segment: &Segment) -> SegmentKeys {
    let runs = segment.records.iter().map(|record| SegmentKey {
        workflow_id: record.workflow_id.clone(),
        run_id: record.run_id.clone(),
    });
    SegmentKeys {
        runs: runs.collect(),
    }
}
