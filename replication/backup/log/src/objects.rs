//! Reads and writes the objects of a backup as messages. An object is input, so it has limits.

use std::collections::BTreeSet;

use bytes::Bytes;
use cluster_archive::{ArchiveError, BackupStore, Created};
use prost::{
    Message,
    encoding::{DecodeContext, decode_key, skip_field},
};
use proto_failover::meridian::backup::v1::{LogManifest, Segment, SegmentKey, SegmentKeys};
use proto_failover_service::stored::{self, MessageType};

use crate::{
    Result,
    chain::Chain,
    envelope,
    keys::{Key, KeyFile},
    names::{self, SegmentName},
};

/// A segment ends with the run that fills it, and no run exceeds the limit of an internal message.
const SEGMENT_BYTES_MAX: usize = 256 << 20;
/// For every other object.
const INDEX_BYTES_MAX: usize = 16 << 20;
/// What the elements of an object may allocate. A full segment of the smallest records takes half.
const DECODED_BYTES_MAX: usize = 192 << 20;
/// The same for the events of one record. The longest history that a server accepts takes a fifth.
const DECODED_EVENT_BYTES_MAX: usize = 512 << 20;

/// The objects below one URI. Cheap to clone.
#[derive(Clone)]
pub struct Objects {
    /// Their bytes.
    pub store: BackupStore,
    /// What encrypts them.
    pub keys: KeyFile,
}

/// An object that is ready to be stored. A retry must send these same bytes.
pub struct Sealed {
    name: String,
    bytes: Bytes,
    /// The key that has encrypted it.
    pub key_id: Option<String>,
}

/// A message that is the content of an object.
pub(crate) trait Content: Message + Default {
    const BYTES_MAX: usize = INDEX_BYTES_MAX;

    fn message_type() -> MessageType;
}

impl Content for LogManifest {
    fn message_type() -> MessageType {
        stored::LOG_MANIFEST
    }
}

impl Content for Chain {
    fn message_type() -> MessageType {
        stored::MANIFEST
    }
}

impl Content for SegmentKeys {
    fn message_type() -> MessageType {
        stored::SEGMENT_KEYS
    }
}

impl Content for Segment {
    const BYTES_MAX: usize = SEGMENT_BYTES_MAX;

    fn message_type() -> MessageType {
        stored::SEGMENT
    }
}

impl Sealed {
    /// Its size in the storage.
    pub fn stored_bytes(&self) -> u64 {
        self.bytes.len() as u64
    }
}

impl Objects {
    /// Prepares a manifest for [`Self::create`].
    pub async fn seal_manifest(&self, manifest: &LogManifest) -> Result<Sealed> {
        self.seal(names::manifest(manifest.number), manifest).await
    }

    /// Prepares the runs and the keys, which are to be stored in that order. An erasure that is
    /// interrupted then still finds its workflow in the keys.
    pub async fn seal_segment(&self, name: &SegmentName, segment: &Segment) -> Result<[Sealed; 2]> {
        let key = self.keys.current().await?;
        Ok([
            seal(name.runs(), segment, key.as_ref()).await?,
            seal(name.keys(), &keys_of(segment), key.as_ref()).await?,
        ])
    }

    /// Stores an object unless its name is taken. Repeat the call after an error.
    pub async fn create(&self, object: &Sealed) -> Result<Created> {
        self.store.create(&object.name, object.bytes.clone()).await
    }

    /// Stores a chain where release 0.6.0 finds it.
    pub async fn mirror(&self, chain: &Chain) -> Result<()> {
        let name = format!("{}{}.0", names::CHAINS, chain.chain_id);
        self.replace(self.seal(name, chain).await?).await
    }

    /// Makes release 0.6.0 refuse the backup, which it would otherwise continue from an old state.
    pub async fn create_barrier(&self) -> Result<()> {
        let barrier = envelope::barrier(names::BARRIER);
        self.store.create(names::BARRIER, barrier).await.map(drop)
    }

    /// Fails if the storage refuses to return a manifest.
    pub async fn check_manifest(&self, number: u64) -> Result<()> {
        self.fetch::<LogManifest>(&names::manifest(number))
            .await
            .map(drop)
    }

    /// Reads a segment. Fails with `Damaged` if it is missing.
    pub async fn segment(&self, name: &SegmentName) -> Result<Segment> {
        let segment = self.require::<Segment>(&name.runs()).await?;
        check_events(&name.runs(), &segment)?;
        Ok(segment)
    }

    /// Fails if [`Self::segment`] would, and otherwise counts the records. It decodes only a few of
    /// them at a time, so its memory does not grow with the segment.
    pub(crate) async fn check_segment(
        &self,
        name: &SegmentName,
        object: Option<Bytes>,
    ) -> Result<u64> {
        let name = &name.runs();
        let object = object.ok_or_else(|| missing(name))?;
        let (mut reader, _) = envelope::read(name, &object, &self.keys, SEGMENT_BYTES_MAX).await?;
        let mut content = Vec::new();
        let mut budget = DECODED_BYTES_MAX;
        let mut records = 0;
        while reader.append_chunk(&mut content).await? {
            // Any sequence of a message's fields is a message of the same type.
            let fields = &content[..whole_fields_bytes(&content)];
            let used = stored::SEGMENT.allocated_bytes(fields, budget);
            budget -= used.ok_or_else(|| undecodable(name))?;
            let part = Segment::decode(fields).map_err(|_| undecodable(name))?;
            check_events(name, &part)?;
            records += part.records.len() as u64;
            content.drain(..fields.len());
        }
        if content.is_empty() {
            Ok(records)
        } else {
            Err(undecodable(name))
        }
    }

    /// Returns the runs of a segment, from either of its objects.
    pub async fn keys(&self, name: &SegmentName) -> Result<Vec<SegmentKey>> {
        match self.require::<SegmentKeys>(&name.keys()).await {
            Err(ArchiveError::Damaged(_)) => Ok(keys_of(&self.segment(name).await?).runs),
            keys => Ok(keys?.runs),
        }
    }

    /// Like [`Self::keys`], but a segment whose objects have been deleted has no runs.
    pub async fn keys_unless_deleted(&self, name: &SegmentName) -> Result<Vec<SegmentKey>> {
        match self.keys(name).await {
            Err(ArchiveError::Damaged(_)) if !self.store.exists(&name.runs()).await? => {
                Ok(Vec::new())
            }
            keys => keys,
        }
    }

    /// Rewrites a segment without a workflow, and reads it back. Retention may have deleted either
    /// of its objects.
    pub async fn erase(&self, name: &SegmentName, workflow_id: &str) -> Result<()> {
        // Each object keeps its key, because the manifest says which keys the backup needs.
        let mut keys = self.open::<SegmentKeys>(&name.keys()).await;
        if let Some((mut segment, key)) = self.open::<Segment>(&name.runs()).await? {
            (segment.records).retain(|record| record.workflow_id != workflow_id);
            self.replace(seal(name.runs(), &segment, key.as_ref()).await?)
                .await?;
            keys = Ok(Some((keys_of(&segment), key)));
        }
        if let Some((mut keys, key)) = keys? {
            keys.runs.retain(|run| run.workflow_id != workflow_id);
            self.replace(seal(name.keys(), &keys, key.as_ref()).await?)
                .await?;
        }
        let segment = self.get::<Segment>(&name.runs()).await?;
        let keys = [segment.as_ref().map(keys_of), self.get(&name.keys()).await?];
        let mut runs = keys.iter().flatten().flat_map(|keys| &keys.runs);
        if runs.any(|run| run.workflow_id == workflow_id) {
            return Err(ArchiveError::Unavailable(format!(
                "the storage accepted a new {}, but still returns the workflow",
                name.runs()
            )));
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

    pub(crate) async fn get<T: Content>(&self, name: &str) -> Result<Option<T>> {
        Ok(self.open(name).await?.map(|(message, _)| message))
    }

    /// Returns the key that has encrypted the object too.
    pub(crate) async fn open<T: Content>(&self, name: &str) -> Result<Option<(T, Option<Key>)>> {
        match self.fetch::<T>(name).await? {
            Some(object) => self.decode(name, &object).await.map(Some),
            None => Ok(None),
        }
    }

    pub(crate) async fn fetch<T: Content>(&self, name: &str) -> Result<Option<Bytes>> {
        // Data that does not compress grows a little.
        self.store.get(name, T::BYTES_MAX + T::BYTES_MAX / 8).await
    }

    async fn decode<T: Content>(&self, name: &str, object: &[u8]) -> Result<(T, Option<Key>)> {
        let (content, key) = envelope::open(name, object, &self.keys, T::BYTES_MAX).await?;
        let fits = T::message_type().allocated_bytes(&content, DECODED_BYTES_MAX);
        let message = fits.and_then(|_| T::decode(content).ok());
        Ok((message.ok_or_else(|| undecodable(name))?, key))
    }

    async fn require<T: Content>(&self, name: &str) -> Result<T> {
        self.get(name).await?.ok_or_else(|| missing(name))
    }

    async fn seal(&self, name: String, message: &impl Message) -> Result<Sealed> {
        seal(name, message, self.keys.current().await?.as_ref()).await
    }

    async fn replace(&self, object: Sealed) -> Result<()> {
        self.store.replace(&object.name, object.bytes).await
    }
}

async fn seal(name: String, message: &impl Message, key: Option<&Key>) -> Result<Sealed> {
    Ok(Sealed {
        bytes: envelope::seal(&name, &message.encode_to_vec(), key).await?,
        key_id: key.map(Key::id),
        name,
    })
}

fn check_events(name: &str, segment: &Segment) -> Result<()> {
    for record in &segment.records {
        let mut budget = DECODED_EVENT_BYTES_MAX;
        for batch in &record.batches {
            let used = stored::HISTORY.allocated_bytes(batch, budget);
            budget -= used.ok_or_else(|| undecodable(name))?;
        }
    }
    Ok(())
}

/// Returns the length of the complete protobuf fields at the start of `encoded`.
fn whole_fields_bytes(encoded: &[u8]) -> usize {
    let mut rest = encoded;
    let mut length = 0;
    while let Ok((number, wire_type)) = decode_key(&mut rest)
        && skip_field(wire_type, number, &mut rest, DecodeContext::default()).is_ok()
    {
        length = encoded.len() - rest.len();
    }
    length
}

fn missing(name: &str) -> ArchiveError {
    ArchiveError::Damaged(format!("the object {name} is missing"))
}

fn undecodable(name: &str) -> ArchiveError {
    ArchiveError::Damaged(format!(
        "the object {name} is malformed, or has more elements than any that Meridian writes"
    ))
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
