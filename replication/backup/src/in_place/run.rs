//! Assembles the runs of chosen workflows from their records. Pure.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use cluster_core::{EventBatch, IdSeed};
use proto_ids::Timestamp;
use proto_messages::{
    temporal::api::history::v1::{
        HistoryEvent, WorkflowExecutionStartedEventAttributes, history_event::Attributes,
    },
    time::duration_from_proto,
};
use proto_replication::meridian::replication::v1::RunRecord;
use replication_backup_log::times;
use replication_peer::wire;
use xxhash_rust::xxh3::xxh3_128;

use super::context::Context;
use crate::{
    copy::is_close,
    error::{Error, Result},
    outline::Outline,
};

/// The encoded histories that one request keeps. Decoded, they take several times as much.
const HISTORY_BYTES_MAX: usize = 256 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    /// The namespace no longer has the run.
    Backup,
    Namespace,
}

#[derive(Debug)]
pub(super) struct Run {
    /// The latest one, without its batches.
    pub record: RunRecord,
    pub batches: Vec<EventBatch>,
    pub origin: Origin,
    /// Its retention has passed, so its removal was no mistake.
    pub has_expired: bool,
    bytes: usize,
}

/// What is known of one workflow id.
#[derive(Debug, Default)]
pub(super) struct Workflow {
    /// By run id. Those that had closed before the mistake are left out, unless they were deleted.
    pub runs: BTreeMap<String, Run>,
    /// The runs that the namespace has, including those that were left out.
    pub stored_run_ids: BTreeSet<String>,
    /// Why runs could not be read, by run id.
    pub damage: BTreeMap<String, String>,
    /// The runs whose deletion was requested before the mistake.
    pub intended_deletions: BTreeSet<String>,
}

pub(super) struct Workflows {
    pub by_id: BTreeMap<String, Workflow>,
    /// Including those that were read earlier in the request.
    pub bytes: usize,
    at: Timestamp,
    now: Timestamp,
    retention: Duration,
}

impl Run {
    pub fn events(&self) -> impl DoubleEndedIterator<Item = &HistoryEvent> + Clone {
        self.batches.iter().flat_map(|batch| &batch.events)
    }

    pub fn started(&self) -> Option<&WorkflowExecutionStartedEventAttributes> {
        match self.events().next()?.attributes.as_ref()? {
            Attributes::WorkflowExecutionStartedEventAttributes(a) => Some(a),
            _ => None,
        }
    }

    /// Returns the id by which a parent knows the run's chain.
    pub fn first_run_id(&self) -> &str {
        let first = self.started().map(|it| it.first_execution_run_id.as_str());
        first
            .filter(|id| !id.is_empty())
            .unwrap_or(&self.record.run_id)
    }

    /// Whether it has been removed, or will be.
    pub fn is_deleted(&self) -> bool {
        self.origin == Origin::Backup || self.record.deletion.is_some()
    }

    pub fn close(&self) -> Option<&HistoryEvent> {
        self.events().next_back().filter(|event| is_close(event))
    }

    /// Returns the time of one of the run's last events by the wall clock.
    pub fn time_of(&self, event: &HistoryEvent) -> Timestamp {
        let skipped = duration_from_proto(self.record.skipped_time.as_ref());
        times::from_wire(event.event_time).minus(skipped)
    }

    /// Returns the id of the run that replaces this one, which is the same in every request.
    pub fn new_run_id(&self) -> String {
        let name = ["restored", &self.record.workflow_id, &self.record.run_id].join("\0");
        IdSeed(xxh3_128(name.as_bytes()).to_be_bytes()).uuid(0)
    }

    pub fn outline_before(&self, cut: i64) -> Outline {
        let mut outline = Outline::default();
        for event in self.events().take_while(|event| event.event_id < cut) {
            outline.add(event);
        }
        outline
    }

    fn next_event_id(&self) -> i64 {
        self.events()
            .next_back()
            .map_or(1, |event| event.event_id + 1)
    }
}

impl Workflow {
    /// Whether a restore has created the run's successor.
    pub fn is_replaced(&self, run: &Run) -> bool {
        let id = run.new_run_id();
        self.runs.contains_key(&id) || self.stored_run_ids.contains(&id)
    }
}

impl Workflows {
    pub fn new(context: &Context<'_>, bytes: usize) -> Self {
        Self {
            by_id: BTreeMap::new(),
            bytes,
            at: context.at,
            now: context.deps.now(),
            retention: context.namespace.retention,
        }
    }

    pub fn workflow(&mut self, id: &str) -> &mut Workflow {
        self.by_id.entry(id.to_owned()).or_default()
    }

    /// Drops a run of the backup.
    pub fn forget(&mut self, record: &RunRecord) {
        let workflow = self.workflow(&record.workflow_id);
        if !workflow.stored_run_ids.contains(&record.run_id) {
            workflow.damage.remove(&record.run_id);
            let run = workflow.runs.remove(&record.run_id);
            self.bytes -= run.map_or(0, |run| run.bytes);
        }
    }

    /// Adds a record with events. The namespace's records must come first, and a backup's in order.
    pub fn add(&mut self, mut record: RunRecord, origin: Origin) -> Result<()> {
        let workflow = self.by_id.entry(record.workflow_id.clone()).or_default();
        let run_id = record.run_id.clone();
        let is_stored = origin == Origin::Backup && workflow.stored_run_ids.contains(&run_id);
        if is_stored || workflow.intended_deletions.contains(&run_id) {
            return Ok(());
        }
        let earlier = workflow.runs.remove(&run_id);
        self.bytes -= earlier.as_ref().map_or(0, |run| run.bytes);
        let encoded = std::mem::take(&mut record.batches);
        let mut run = Run {
            record,
            batches: Vec::new(),
            origin,
            has_expired: false,
            bytes: encoded.iter().map(bytes::Bytes::len).sum(),
        };
        if let Some(earlier) = earlier.filter(|_| 1 < run.record.first_event_id) {
            run.batches = earlier.batches;
            run.bytes += earlier.bytes;
        }
        let next = run.next_event_id();
        match wire::batches_from_blobs(&Vec::from_iter(encoded.into_iter().map(wire::blob))) {
            Ok(batches) if run.record.first_event_id <= next => {
                let is_new = |batch: &EventBatch| next <= batch.first_event_id().get();
                run.batches.extend(batches.into_iter().filter(is_new));
                workflow.damage.remove(&run_id);
            }
            read => {
                let cause = read.map_or_else(|error| error.0, |_| "events are missing".to_owned());
                workflow.damage.insert(run_id, cause);
                return Ok(());
            }
        }
        let closed = run.close().map(|event| run.time_of(event));
        run.has_expired = closed.is_some_and(|time| time.plus(self.retention) <= self.now);
        if run.has_expired && closed <= Some(self.at) {
            return Ok(());
        }
        // A removal follows its request by up to a minute, so it can be after the mistake.
        let requested = run.record.deletion.and_then(|it| it.time);
        if requested.is_some() && times::from_wire(requested) <= self.at {
            workflow.intended_deletions.insert(run_id);
            return Ok(());
        }
        self.bytes += run.bytes;
        workflow.runs.insert(run_id, run);
        if HISTORY_BYTES_MAX < self.bytes {
            return Err(Error::Refused(format!(
                "the chosen workflows have more than {} MiB of history; restore them in parts, \
                 with --query or --workflow-id-file",
                HISTORY_BYTES_MAX >> 20
            )));
        }
        Ok(())
    }
}

#[cfg(test)]
impl Run {
    pub fn of(record: RunRecord, batches: Vec<EventBatch>, origin: Origin) -> Self {
        Self {
            record,
            batches,
            origin,
            has_expired: false,
            bytes: 0,
        }
    }
}
