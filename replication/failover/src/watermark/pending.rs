//! The progress of each shard towards one sample. Pure.
//!
//! A later end of a shard's queue covers every earlier write, so later samples can stand in for a
//! shard that was unavailable. A sample counts only once every shard has been seen and acknowledged.

use std::collections::{BTreeMap, BTreeSet};

use proto_failover::meridian::failover::v1::{GetWriteProgressResponse, NamespaceWatermark};
use proto_ids::Timestamp;
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    NamespaceWrites, RemoteStatus, ShardSample, ShardStatus,
};
use replication_peer::route::SHARDS_MAX;

/// What one response reports about the shards.
pub(super) struct Observation {
    /// By shard id, from 1.
    shards: Vec<Report>,
    pub writes: Vec<NamespaceWrites>,
}

#[derive(Clone, Copy)]
enum Report {
    Missing,
    /// The shard is loading or has two owners, so an earlier report may be a former owner's.
    Moving,
    Known {
        last: i64,
        acked: Option<i64>,
    },
}

/// A sample that this cluster has not caught up with.
pub(super) struct PendingSample {
    /// `None` for a shard that has not been seen.
    shards: Vec<Option<QueueEnd>>,
    pub last_namespace_message: i64,
    /// Time zero means that this sample proves nothing about the namespace.
    pub namespaces: Vec<NamespaceWatermark>,
}

#[derive(Clone, Copy)]
struct QueueEnd {
    last: i64,
    is_acked: bool,
}

impl Observation {
    /// Takes the shards out of a response to the database `own_id`.
    pub fn take(progress: &mut GetWriteProgressResponse, own_id: &str) -> Self {
        let Some(sample) = progress.sample.take() else {
            let all = std::mem::take(&mut progress.shards);
            return Self {
                shards: all.iter().map(|s| Report::of_status(s, own_id)).collect(),
                writes: all.into_iter().flat_map(|shard| shard.writes).collect(),
            };
        };
        let count = match (1..=SHARDS_MAX).contains(&progress.shard_count) {
            true => progress.shard_count.unsigned_abs() as usize,
            false => 0,
        };
        let mut shards = vec![Report::Missing; count];
        for shard in &sample.shards {
            let index = (shard.shard_id.cast_unsigned() as usize).wrapping_sub(1);
            if let Some(report) = shards.get_mut(index) {
                *report = match report {
                    Report::Missing => Report::of_sample(shard),
                    _ => Report::Moving,
                };
            }
        }
        let writes = sample.writes;
        Self { shards, writes }
    }

    /// Returns, for each shard, whether `writes` covers it and no other owner's count of it.
    pub fn coverage(&self) -> Vec<bool> {
        let is_known = |report: &Report| matches!(report, Report::Known { .. });
        self.shards.iter().map(is_known).collect()
    }
}

impl Report {
    fn of_sample(shard: &ShardSample) -> Self {
        match shard.is_known {
            true => Self::Known {
                last: shard.last_task_id,
                acked: (!shard.has_gap).then_some(shard.acked_task_id),
            },
            false => Self::Moving,
        }
    }

    /// Reads the form that sources before release 0.5.0 send.
    fn of_status(shard: &ShardStatus, own_id: &str) -> Self {
        // An acknowledgement also covers the tasks that the sender dropped or could not send.
        let acked = |reader: &RemoteStatus| {
            (reader.incarnation == own_id && !reader.needs_resync && reader.set_aside_tasks == 0)
                .then_some(reader.acked_task_id)
        };
        Self::Known {
            last: shard.max_task_id,
            acked: shard.remotes.iter().map(acked).min().flatten(),
        }
    }
}

impl PendingSample {
    /// Starts a sample that has seen no shard. Call [`Self::update`] with the same response.
    pub fn new(progress: &GetWriteProgressResponse, observation: &Observation) -> Self {
        Self {
            shards: vec![None; observation.shards.len()],
            last_namespace_message: progress.last_namespace_message,
            namespaces: progress.namespaces.clone(),
        }
    }

    /// Adds a response that is not older than this sample.
    pub fn update(&mut self, observation: &Observation, namespaces: &[NamespaceWatermark]) {
        if self.shards.len() != observation.shards.len() {
            return;
        }
        // Until every shard has been seen, all ends follow the responses: a host that was silent
        // may have taken shards from a host that still reported them.
        let is_open = self.shards.iter().any(Option::is_none);
        for (end, report) in self.shards.iter_mut().zip(&observation.shards) {
            match *report {
                Report::Known { last, acked } => {
                    let last = end.filter(|_| !is_open).map_or(last, |end| end.last);
                    let is_acked = Some(last) <= acked;
                    *end = Some(QueueEnd { last, is_acked });
                }
                Report::Moving if is_open => *end = None,
                Report::Moving | Report::Missing => {}
            }
        }
        self.lower_times(namespaces, is_open);
    }

    /// Whether this cluster has every task of the sample.
    pub fn is_applied(&self) -> bool {
        let is_acked = |end: &Option<QueueEnd>| end.is_some_and(|end| end.is_acked);
        !self.shards.is_empty() && self.shards.iter().all(is_acked)
    }

    /// A response that supplies ends of queues also supplies their buffered events. Any response
    /// can report held tasks, which acknowledgements cover although they were not sent.
    fn lower_times(&mut self, later: &[NamespaceWatermark], is_open: bool) {
        let held = with_held_tasks(later);
        let times = later.iter().map(|n| {
            let key = (n.namespace_id.as_str(), n.failover_version);
            (key, start_of(n))
        });
        let times = BTreeMap::from_iter(times.filter(|_| is_open));
        for own in &mut self.namespaces {
            let key = (own.namespace_id.as_str(), own.failover_version);
            let lowered = match (held.contains(&own.namespace_id), is_open) {
                (true, _) => None,
                (false, true) => start_of(own).min(times.get(&key).copied().flatten()),
                (false, false) => continue,
            };
            own.complete_through = Some(time::to_proto(lowered.unwrap_or(Timestamp::ZERO)));
        }
    }
}

pub(super) fn start_of(watermark: &NamespaceWatermark) -> Option<Timestamp> {
    watermark.complete_through.as_ref().map(time::from_proto)
}

/// Returns the namespaces that the source reports with time zero, because a pause holds their tasks.
pub(super) fn with_held_tasks(namespaces: &[NamespaceWatermark]) -> BTreeSet<String> {
    let zero = Some(time::to_proto(Timestamp::ZERO));
    let held = namespaces.iter().filter(|n| n.complete_through == zero);
    held.map(|n| n.namespace_id.clone()).collect()
}
