//! Writes a history batch by batch. The close event is written last, so an interrupted write never
//! looks complete.

use bytes::{BufMut, Bytes, BytesMut};
use proto_messages::{Wire, temporal::api::history::v1::History};
use serde_json::json;

use super::reader::{ArchivedHistory, PART_BYTES};
use crate::{
    error::{ArchiveError, Result},
    json,
    location::Location,
    names::Layout,
    storage::PartialFile,
};

/// Replaces one version of a run's history.
pub struct HistoryWriter<'a> {
    target: ArchivedHistory<'a>,
    namespace: &'a str,
    file: Option<PartialFile>,
    part: u64,
    /// The part's JSON so far. All parts share one allocation: the allocator keeps freed blocks of
    /// this size for a while, so a buffer for each part would multiply the memory that a run takes.
    buffer: BytesMut,
    /// The part's first event.
    first: EventMark,
    last: EventMark,
}

#[derive(Clone, Copy, Default)]
struct EventMark {
    id: i64,
    version: i64,
}

impl<'a> HistoryWriter<'a> {
    /// `namespace` is the namespace's name.
    pub fn new(target: ArchivedHistory<'a>, namespace: &'a str) -> Self {
        Self {
            target,
            namespace,
            file: None,
            part: 0,
            buffer: BytesMut::new(),
            first: EventMark::default(),
            last: EventMark::default(),
        }
    }

    /// Adds an encoded `History`, whose events must follow those added before.
    pub async fn push(&mut self, batch: Bytes) -> Result<()> {
        if PART_BYTES <= self.buffer.len() {
            self.write_part(Ending::More).await?;
        }
        let events = History::from_wire(batch.clone())
            .map_err(ArchiveError::invalid)?
            .events;
        for (index, event) in events.into_iter().enumerate() {
            let id = self.last.id + 1;
            if event.event_id != id {
                return Err(ArchiveError::Invalid(format!(
                    "event {id} is missing from the database"
                )));
            }
            self.last = EventMark {
                id,
                version: event.version,
            };
            if index == 0 && self.buffer.is_empty() {
                self.first = self.last;
            }
        }
        let separator = match self.target.location.layout {
            _ if !self.buffer.is_empty() || self.file.is_some() => ",",
            Layout::S3 => r#"{"body":["#,
            Layout::File | Layout::Gcs => "[",
        };
        self.buffer.extend_from_slice(separator.as_bytes());
        let batch = json::serializable::<History>(batch)?;
        serde_json::to_writer((&mut self.buffer).writer(), &batch).map_err(ArchiveError::invalid)
    }

    /// Returns when the whole history is durable.
    pub async fn finish(mut self) -> Result<()> {
        self.write_part(Ending::Last).await?;
        match self.target.location.directory().zip(self.file) {
            Some((directory, file)) => directory.publish(file, &self.target.name(0)).await,
            None => Ok(()),
        }
    }

    async fn write_part(&mut self, ending: Ending) -> Result<()> {
        let location = self.target.location;
        match (location.layout, ending) {
            (Layout::S3, _) => {
                let header = format!(r#"],"header":{}}}"#, self.header(ending));
                self.buffer.extend_from_slice(header.as_bytes());
            }
            (Layout::File, Ending::More) => {}
            (Layout::File | Layout::Gcs, _) => self.buffer.put_u8(b']'),
        }
        let data = self.buffer.split().freeze();
        match location.directory() {
            Some(directory) => self.file = Some(directory.append(self.file.take(), data).await?),
            None => {
                let location = location.for_workflow(self.target.run.workflow_id.as_str());
                put_part(&location, &self.target.name(self.part), data).await?;
            }
        }
        self.part += 1;
        // Moves to the start of the allocation, unless the store still holds the written part.
        let _ = self.buffer.try_reclaim(self.buffer.capacity() + 1);
        Ok(())
    }

    fn header(&self, ending: Ending) -> serde_json::Value {
        let (run, first, last) = (self.target.run, self.first, self.last);
        json!({
            "namespace": self.namespace,
            "namespaceId": run.namespace_id.as_str(),
            "workflowId": run.workflow_id.as_str(),
            "runId": run.run_id.as_str(),
            "isLast": ending == Ending::Last,
            "firstFailoverVersion": first.version.to_string(),
            "lastFailoverVersion": last.version.to_string(),
            "firstEventId": first.id.to_string(),
            "lastEventId": last.id.to_string(),
            "eventCount": (last.id - first.id + 1).to_string(),
        })
    }
}

/// An interrupted write leaves its first parts behind, and the bucket may refuse to replace them.
async fn put_part(location: &Location, name: &str, data: Bytes) -> Result<()> {
    let refusal = match location.put(name, data.clone()).await {
        Err(refusal @ ArchiveError::Forbidden(_)) => refusal,
        result => return result,
    };
    // Equal parts can differ in their bytes, because map entries have no fixed order.
    let parse = |part: &[u8]| serde_json::from_slice::<serde_json::Value>(part).ok();
    if let Ok(Some(stored)) = location.get(name).await
        && let Some(stored) = parse(&stored)
        && Some(stored) == parse(&data)
    {
        return Ok(());
    }
    Err(refusal)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    More,
    Last,
}
