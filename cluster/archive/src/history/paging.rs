//! Pages of an archived history. A token pins the version, so pages never mix branches. It names no
//! run, so it grants no access.

use bytes::Bytes;
use proto_ids::RunKey;
use proto_messages::{Wire, temporal::api::history::v1::HistoryEvent};
use serde::{Deserialize, Serialize};

use super::reader::{ArchivedHistory, PART_BYTES, close_status, missing_event};
use crate::{
    error::{ArchiveError, Result},
    location::Location,
};

/// Tokens of live histories are protobuf messages, which cannot start with a zero byte.
const TOKEN_PREFIX: &[u8] = b"\0archive";

/// The order of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Oldest first.
    Forward,
    /// Newest first.
    Reverse,
}

/// Some events of a history.
#[derive(Debug, Default)]
pub struct HistoryPage {
    /// The events.
    pub events: Vec<HistoryEvent>,
    /// Empty on the last page.
    pub next_page_token: Bytes,
}

#[derive(Serialize, Deserialize)]
struct Cursor {
    version: i64,
    next_event_id: i64,
    /// A stack of the positions of the parts to read.
    positions: Vec<u64>,
}

/// Whether the token continues a read of an archive.
pub fn is_page_token(token: &[u8]) -> bool {
    token.starts_with(TOKEN_PREFIX)
}

impl HistoryPage {
    /// Reads up to `size` events. Returns `None` if the run is not in the archive.
    pub async fn read(
        location: &Location,
        run: &RunKey,
        order: Order,
        size: usize,
        token: &[u8],
    ) -> Result<Option<Self>> {
        match Self::read_unchecked(location, run, order, size, token).await {
            // Only an intact history shows that the token points to the wrong place.
            Err(ArchiveError::Damaged(_)) if is_page_token(token) => {
                let Some(history) = ArchivedHistory::find(location, run).await? else {
                    return Ok(None);
                };
                history.close_event().await?;
                Err(ArchiveError::page_token())
            }
            result => result,
        }
    }

    async fn read_unchecked(
        location: &Location,
        run: &RunKey,
        order: Order,
        size: usize,
        token: &[u8],
    ) -> Result<Option<Self>> {
        let mut cursor: Cursor = match token.strip_prefix(TOKEN_PREFIX) {
            Some(json) => serde_json::from_slice(json).map_err(|_| ArchiveError::page_token())?,
            None => match ArchivedHistory::find(location, run).await? {
                Some(history) => Cursor::first(history, order).await?,
                None => return Ok(None),
            },
        };
        let history = ArchivedHistory {
            location,
            run,
            version: cursor.version.into(),
        };
        let position = cursor
            .positions
            .pop()
            .ok_or_else(ArchiveError::page_token)?;
        let mut part = history.part(position).await?;
        if order == Order::Reverse {
            part.events.reverse();
        }
        let first = cursor.next_event_id;
        let mut unread = part
            .events
            .into_iter()
            .skip_while(|event| event.event_id != first)
            .peekable();
        let (mut page, mut bytes) = (Self::default(), 0);
        while let Some(event) = unread.next_if(|event| {
            bytes += event.wire_len();
            page.events.is_empty() || (page.events.len() < size && bytes <= PART_BYTES)
        }) {
            page.events.push(event);
        }
        let last = page.events.last().ok_or_else(|| missing_event(first))?;
        if unread.peek().is_some() {
            cursor.positions.push(position);
        } else if order == Order::Forward && close_status(last).is_none() {
            cursor.positions.push(part.next_position);
        }
        cursor.next_event_id = match order {
            Order::Forward => last.event_id.saturating_add(1),
            Order::Reverse => last.event_id.saturating_sub(1),
        };
        if !cursor.positions.is_empty() {
            let json = serde_json::to_vec(&cursor).map_err(ArchiveError::invalid)?;
            page.next_page_token = [TOKEN_PREFIX, &json].concat().into();
        }
        Ok(Some(page))
    }
}

impl Cursor {
    async fn first(history: ArchivedHistory<'_>, order: Order) -> Result<Self> {
        let mut cursor = Self {
            version: history.version.get(),
            next_event_id: 1,
            positions: Vec::new(),
        };
        match order {
            Order::Forward => cursor.positions.push(0),
            Order::Reverse => {
                let close = history
                    .scan(|position, _| cursor.positions.push(position))
                    .await?;
                cursor.next_event_id = close.event_id;
            }
        }
        Ok(cursor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{FileModes, Providers};

    const HISTORY: &str = r#"[{"events":[{"eventId":"1","eventType":"EVENT_TYPE_WORKFLOW_EXECUTION_STARTED"},
        {"eventId":"2","eventType":"EVENT_TYPE_WORKFLOW_EXECUTION_COMPLETED"}]}]"#;

    #[tokio::test]
    async fn a_wrong_token_is_invalid_and_a_damaged_archive_is_not_blamed_on_the_token() {
        let folder = tempfile::tempdir().unwrap();
        let providers = Providers {
            file: Some(Ok(FileModes {
                file: 0o600,
                directory: 0o700,
            })),
            ..Providers::default()
        };
        let uri = format!("file://{}", folder.path().display());
        let (location, run) = (providers.open(&uri).unwrap(), RunKey::new("n", "w", "r"));
        let file = folder
            .path()
            .join(location.layout.history(&run, 1.into(), 0));
        std::fs::write(&file, HISTORY).unwrap();
        let read = async |version: i64, next_event_id: i64, position: u64| {
            let cursor = Cursor {
                version,
                next_event_id,
                positions: vec![position],
            };
            let token = [TOKEN_PREFIX, &serde_json::to_vec(&cursor).unwrap()].concat();
            HistoryPage::read(&location, &run, Order::Forward, 1, &token).await
        };
        assert_eq!(read(1, 2, 0).await.unwrap().unwrap().events[0].event_id, 2);
        for (version, event, position) in [(7, 2, 0), (1, 9, 0), (1, 2, 3), (1, 2, u64::MAX)] {
            let error = read(version, event, position).await.unwrap_err();
            assert!(matches!(error, ArchiveError::Invalid(_)), "{error}");
        }
        std::fs::write(&file, &HISTORY[..40]).unwrap();
        let error = read(1, 2, 0).await.unwrap_err();
        assert!(matches!(error, ArchiveError::Damaged(_)), "{error}");
    }
}
