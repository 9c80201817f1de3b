//! The pages of workflow task completions that are too large for one request. They wait in memory for the last one. Nothing is
//! promised about them: a worker that is told that they are lost sends all again.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message;
use proto_ids::{RunKey, maps::HashMap};
use proto_messages::temporal::api::{
    command::v1::Command, workflowservice::v1::RespondWorkflowTaskCompletedRequest,
};
use tokio::time::Instant;

/// Pages of one completion, as in Temporal.
pub const PAGES_MAX: i32 = 1_024;

/// No workflow task lives longer.
const KEPT: Duration = Duration::from_secs(120);

/// Bytes that pages may take.
#[derive(Clone, Copy, Debug)]
pub struct Room {
    /// Those of one completion.
    pub run: usize,
    /// Those of one namespace.
    pub namespace: usize,
    /// All.
    pub host: usize,
}

/// What became of a page.
#[derive(Debug, PartialEq, Eq)]
pub enum Paged {
    /// It waits for the last one.
    Kept,
    /// It was the last, and has the commands of all now.
    Whole,
    /// An earlier one is missing, or there is no room for now. None is kept.
    Lost,
    /// There will never be room.
    Oversized,
}

/// The unfinished completions of a host.
#[derive(Default)]
pub struct CompletionPages(Mutex<HashMap<RunKey, Unfinished>>);

struct Unfinished {
    task_token: Bytes,
    since: Instant,
    bytes: usize,
    pages: BTreeMap<i32, Vec<Command>>,
}

impl CompletionPages {
    /// Takes a page of the run's current task. Pages before the last come in any order, and may come again.
    pub fn add(
        &self,
        key: &RunKey,
        page: &mut RespondWorkflowTaskCompletedRequest,
        room: Room,
    ) -> Paged {
        let mut all = self.0.lock();
        all.retain(|_, other| other.since.elapsed() < KEPT);
        let earlier = all.remove(key).filter(|u| u.task_token == page.task_token);
        let mut own = earlier.unwrap_or_else(|| Unfinished {
            task_token: page.task_token.clone(),
            since: Instant::now(),
            bytes: 0,
            pages: BTreeMap::new(),
        });
        let size = |commands: &[Command]| commands.iter().map(Message::encoded_len).sum::<usize>();
        let commands = std::mem::take(&mut page.commands);
        own.bytes += size(&commands);
        let replaced = own.pages.insert(page.page_number, commands);
        own.bytes -= size(&replaced.unwrap_or_default());
        if own.bytes > room.run {
            return Paged::Oversized;
        }
        if !page.intermediate_page {
            if !own.pages.keys().copied().eq(0..=page.page_number) {
                return Paged::Lost;
            }
            page.commands = own.pages.into_values().flatten().collect();
            return Paged::Whole;
        }
        let (mut of_namespace, mut of_host) = (own.bytes, own.bytes);
        for (run, other) in all.iter() {
            of_host += other.bytes;
            if run.namespace_id == key.namespace_id {
                of_namespace += other.bytes;
            }
        }
        if of_namespace > room.namespace || of_host > room.host {
            return Paged::Lost;
        }
        all.insert(key.clone(), own);
        Paged::Kept
    }
}
