//! Finds a history and reads its parts. A history is complete if its event ids count from 1 to a
//! close event.

use std::{
    fs::File,
    io::{self, BufReader, Read, Seek, SeekFrom},
    path::Path,
};

use proto_ids::{EventId, FailoverVersion, RunKey, Timestamp};
use proto_messages::{
    temporal::api::{
        enums::v1::{EventType, WorkflowExecutionStatus as Status},
        history::v1::{History, HistoryEvent},
    },
    time,
};
use serde::Deserialize;
use serde_json::Value;

use crate::{
    error::{ArchiveError, Result},
    json,
    location::Location,
};

/// A part ends with the batch that takes its JSON to this size. Clusters that share an archive
/// write the same parts only while they agree on it.
pub(super) const PART_BYTES: usize = 2 << 20;

const REPLACED: &str = ".meridian-replaced";

/// One version of a run's history, which need not exist yet.
#[derive(Clone, Copy)]
pub struct ArchivedHistory<'a> {
    /// The archive.
    pub location: &'a Location,
    /// The run.
    pub run: &'a RunKey,
    /// The failover version of the close event.
    pub version: FailoverVersion,
}

/// Consecutive events; at least one. A part's position is its number, or its offset in a file.
pub(super) struct Part {
    pub(super) events: Vec<HistoryEvent>,
    pub(super) next_position: u64,
}

impl<'a> ArchivedHistory<'a> {
    /// Returns the highest version, even if it is incomplete: a lower one is a losing branch.
    pub async fn find(location: &'a Location, run: &'a RunKey) -> Result<Option<Self>> {
        let prefix = location.layout.history_prefix(run);
        let (mut highest, mut after) = (None, None::<String>);
        loop {
            let mut listing = location.list(&prefix, after.as_deref()).await?;
            let versions = listing
                .names
                .iter()
                .filter_map(|name| location.layout.version_in(run, name));
            highest = highest.max(versions.max());
            after = listing.names.pop().filter(|_| listing.is_truncated);
            if after.is_none() {
                return Ok(highest.map(|version| Self {
                    location,
                    run,
                    version,
                }));
            }
        }
    }

    /// Reads the whole history. If it is complete and durable, returns its close event's id and time.
    ///
    /// A history in cold storage cannot be verified, so it is treated like a missing one.
    pub async fn verify(&self) -> Result<Option<(EventId, Timestamp)>> {
        let close = match self.close_event().await {
            Err(ArchiveError::Damaged(_) | ArchiveError::Cold(_)) => return Ok(None),
            result => result?,
        };
        if let Some(directory) = self.location.directory() {
            directory.sync(&self.name(0)).await?;
        }
        Ok(Some((
            EventId::new(close.event_id),
            time::from_proto(&close.event_time.unwrap_or_default()),
        )))
    }

    /// Copies its objects to a folder that no reader searches, and returns that folder. A copy of
    /// the database archives under the same names, so a history that is replaced may be the real one.
    pub async fn set_aside(&self, close_time: Timestamp) -> Result<String> {
        let folder = format!("{REPLACED}/{}", close_time.millis());
        // A file has the whole history, whatever the position.
        let positions = 0..self.location.directory().map_or(u64::MAX, |_| 1);
        for name in positions.map(|position| self.name(position)) {
            let Some(part) = self.location.get(&name).await? else {
                break;
            };
            self.location.put(&format!("{folder}/{name}"), part).await?;
        }
        Ok(folder)
    }

    /// Reads the first part of the history and returns its first event.
    pub async fn start_event(&self) -> Result<HistoryEvent> {
        let first = self.part(0).await?.events.into_iter().next();
        first.ok_or_else(|| missing_event(1))
    }

    /// Reads the whole history and returns its last event.
    pub async fn close_event(&self) -> Result<HistoryEvent> {
        self.scan(|_, _| {}).await
    }

    /// Visits each part with its position, and returns the close event.
    pub(super) async fn scan(
        &self,
        mut visit: impl FnMut(u64, &[HistoryEvent]),
    ) -> Result<HistoryEvent> {
        let (mut position, mut next_id) = (0, 1);
        loop {
            let mut part = self.part(position).await?;
            if part.events[0].event_id != next_id {
                return Err(missing_event(next_id));
            }
            visit(position, &part.events);
            (position, next_id) = (part.next_position, next_id + part.events.len() as i64);
            if let Some(close) = part
                .events
                .pop()
                .filter(|event| close_status(event).is_some())
            {
                return Ok(close);
            }
        }
    }

    pub(super) fn name(&self, position: u64) -> String {
        self.location
            .layout
            .history(self.run, self.version, position)
    }

    pub(super) async fn part(&self, position: u64) -> Result<Part> {
        let name = self.name(position);
        let found = match self.location.directory() {
            Some(directory) => {
                directory
                    .if_exists(&name, move |path| file_batches(path, position))
                    .await?
            }
            None => match self.location.get(&name).await? {
                Some(data) => Some((object_batches(&data)?, position.saturating_add(1))),
                None => None,
            },
        };
        let (batches, next_position) = found.unwrap_or_default();
        let mut events = Vec::new();
        for batch in batches {
            events.extend(json::parse::<History>(batch)?.events);
            tokio::task::coop::consume_budget().await;
        }
        let is_consecutive =
            events.is_sorted_by(|a, b| a.event_id.checked_add(1) == Some(b.event_id));
        if events.is_empty() || !is_consecutive {
            return Err(ArchiveError::Damaged(format!(
                "events are missing from {name}"
            )));
        }
        Ok(Part {
            events,
            next_position,
        })
    }
}

pub(super) fn missing_event(id: i64) -> ArchiveError {
    ArchiveError::Damaged(format!("event {id} is missing or out of order"))
}

/// The status in which the event closes its run, if it does.
pub(super) fn close_status(event: &HistoryEvent) -> Option<Status> {
    Some(match event.event_type() {
        EventType::WorkflowExecutionCompleted => Status::Completed,
        EventType::WorkflowExecutionFailed => Status::Failed,
        EventType::WorkflowExecutionCanceled => Status::Canceled,
        EventType::WorkflowExecutionTerminated => Status::Terminated,
        EventType::WorkflowExecutionContinuedAsNew => Status::ContinuedAsNew,
        EventType::WorkflowExecutionTimedOut => Status::TimedOut,
        _ => return None,
    })
}

/// An object is an array of batches on GCS, and has that array as its `body` on S3.
fn object_batches(data: &[u8]) -> Result<Vec<Value>> {
    let mut json: Value = serde_json::from_slice(data).map_err(ArchiveError::damaged)?;
    match json.get_mut("body").map(Value::take).unwrap_or(json) {
        Value::Array(batches) => Ok(batches),
        _ => Err(ArchiveError::damaged("an object contains no history")),
    }
}

/// Reads one part's elements of the JSON array in a file. Returns them and the next offset.
fn file_batches(path: &Path, offset: u64) -> io::Result<(Vec<Value>, u64)> {
    let mut file = BufReader::new(File::open(path)?);
    if file.get_ref().metadata()?.len() < offset {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    file.seek(SeekFrom::Start(offset))?;
    let mut batches = Vec::new();
    while file.stream_position()? - offset < PART_BYTES as u64 {
        let mut separator = [0];
        file.read_exact(&mut separator)?;
        match separator[0] {
            b'[' | b',' => batches.push(Value::deserialize(
                &mut serde_json::Deserializer::from_reader(&mut file),
            )?),
            b']' => break,
            byte if byte.is_ascii_whitespace() => {}
            _ => return Err(io::ErrorKind::InvalidData.into()),
        }
    }
    Ok((batches, file.stream_position()?))
}
