//! Turns the active cluster's samples into watermarks and write rates. Pure.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use proto_failover::meridian::failover::v1::{
    EndedWatermark, GetWriteProgressResponse, NamespaceWatermark, Watermarks,
};
use proto_ids::{
    Timestamp,
    mutant::{self, Mutant},
};
use proto_messages::time;

use super::pending::{Observation, PendingSample, start_of, with_held_tasks};

/// Dropping a sample only delays the watermark.
const PENDING_MAX: usize = 32;
/// How long the last watermark of a failover version is kept.
const ENDED_AGE_MAX: Duration = Duration::from_secs(86_400);
/// The time constant of the write rate's moving average.
const RATE_SECONDS: f64 = 3.0;

#[derive(Default)]
pub(super) struct Tracker {
    pub watermarks: Watermarks,
    /// The samples that this cluster has not caught up with, oldest first.
    pending: VecDeque<PendingSample>,
    /// By namespace id. `None` before the first sample.
    rates: Option<BTreeMap<String, Rate>>,
    /// The shards that the counts in `rates` cover.
    coverage: Vec<bool>,
}

#[derive(Clone, Copy, Default)]
struct Rate {
    count: i64,
    per_second: f64,
}

impl Tracker {
    pub fn resume(watermarks: Watermarks) -> Self {
        Self {
            watermarks,
            ..Self::default()
        }
    }

    pub fn is_caught_up(&self) -> bool {
        self.pending.is_empty()
    }

    /// Adds a sample that the database `own_id` requested at `request_time`.
    pub fn observe(
        &mut self,
        mut progress: GetWriteProgressResponse,
        own_id: &str,
        request_time: Timestamp,
    ) {
        let known = &self.watermarks;
        if known.source_cluster_id != progress.cluster_id || known.cluster_id != own_id {
            let last = std::mem::take(&mut self.watermarks.namespaces);
            self.end(last);
            let mut ended = std::mem::take(&mut self.watermarks.ended);
            // They describe what this database has.
            ended.retain(|_| self.watermarks.cluster_id == own_id);
            *self = Self::resume(Watermarks {
                ended,
                source_cluster_id: progress.cluster_id.clone(),
                cluster_id: own_id.to_owned(),
                ..Default::default()
            });
        }
        let observation = Observation::take(&mut progress, own_id);
        let rates = self.next_rates(&progress, &observation);
        let stalled_rates = self.stalled_rates(&rates, &progress, &observation);
        self.coverage = observation.coverage();
        self.pending.truncate(PENDING_MAX - 1);
        self.pending
            .push_back(PendingSample::new(&progress, &observation));
        for sample in &mut self.pending {
            sample.update(&observation, &progress.namespaces);
        }
        while let Some(sample) = self.pending.pop_front_if(|s| {
            s.last_namespace_message <= progress.acked_namespace_message
                && (s.is_applied() || mutant::is(Mutant::WindowIgnoresBacklog))
        }) {
            self.advance(sample.namespaces);
        }
        for namespace in &mut self.watermarks.namespaces {
            let id = &namespace.namespace_id;
            namespace.writes_per_second = match stalled_rates.get(id) {
                Some((start, average)) if start_of(namespace) == *start => *average,
                _ => rates.get(id).map_or(0.0, |rate| rate.per_second),
            };
        }
        self.rates = Some(rates);
        self.watermarks.ended.retain(|ended| {
            request_time.since(time::from_proto(&ended.receive_time.unwrap_or_default()))
                < ENDED_AGE_MAX
        });
        self.watermarks.source_time = progress.time;
        self.watermarks.receive_time = Some(time::to_proto(request_time));
    }

    /// Takes the times of an acknowledged sample. A namespace with time zero keeps its watermark.
    fn advance(&mut self, sample: Vec<NamespaceWatermark>) {
        let held = with_held_tasks(&sample);
        let before = std::mem::take(&mut self.watermarks.namespaces);
        let next = sample.into_iter().filter_map(|new| {
            let id = &new.namespace_id;
            if !held.contains(id) {
                return Some(new);
            }
            let old = before.iter().find(|old| old.namespace_id == *id)?;
            (old.failover_version == new.failover_version).then(|| old.clone())
        });
        self.watermarks.namespaces = next.collect();
        let current = self.watermarks.namespaces.iter();
        let current = BTreeSet::from_iter(current.map(|n| (&n.namespace_id, n.failover_version)));
        let mut gone = before;
        gone.retain(|old| !current.contains(&(&old.namespace_id, old.failover_version)));
        self.end(gone);
    }

    /// Keeps these watermarks as the last of their namespaces.
    fn end(&mut self, gone: Vec<NamespaceWatermark>) {
        let ids = BTreeSet::from_iter(gone.iter().map(|old| old.namespace_id.clone()));
        let Watermarks {
            ended,
            source_time,
            receive_time,
            ..
        } = &mut self.watermarks;
        ended.retain(|old| {
            old.watermark
                .as_ref()
                .is_some_and(|old| !ids.contains(&old.namespace_id))
        });
        ended.extend(gone.into_iter().map(|watermark| EndedWatermark {
            watermark: Some(watermark),
            source_time: *source_time,
            receive_time: *receive_time,
        }));
    }

    /// Returns each watermark's time, and the average write rate since then. A watermark that does
    /// not advance needs that rate, because the current rate omits the writes before a quiet period.
    fn stalled_rates(
        &self,
        rates: &BTreeMap<String, Rate>,
        progress: &GetWriteProgressResponse,
        observation: &Observation,
    ) -> BTreeMap<String, (Option<Timestamp>, f64)> {
        let is_comparable = self.coverage == observation.coverage();
        let average = |watermark: &NamespaceWatermark| {
            let start = start_of(watermark)?;
            let lag = |at: Option<_>| Some(time::from_proto(&at?).since(start).as_secs_f64());
            let (before, now) = (lag(self.watermarks.source_time)?, lag(progress.time)?);
            let count = |rates: &BTreeMap<String, Rate>| {
                rates
                    .get(&watermark.namespace_id)
                    .map_or(0, |rate| rate.count)
            };
            let writes = count(rates)
                .saturating_sub(count(self.rates.as_ref()?))
                .max(0) as f64;
            (is_comparable && 0.0 < now)
                .then(|| (watermark.writes_per_second * before + writes) / now)
        };
        let all = self.watermarks.namespaces.iter().map(|watermark| {
            let rate = average(watermark).unwrap_or(watermark.writes_per_second);
            (watermark.namespace_id.clone(), (start_of(watermark), rate))
        });
        all.collect()
    }

    fn next_rates(
        &self,
        progress: &GetWriteProgressResponse,
        observation: &Observation,
    ) -> BTreeMap<String, Rate> {
        let mut rates: BTreeMap<String, Rate> = BTreeMap::new();
        for writes in &observation.writes {
            let rate = rates.entry(writes.namespace_id.clone()).or_default();
            rate.count = rate.count.saturating_add(writes.count);
        }
        let (Some(previous), Some(then), Some(now)) =
            (&self.rates, &self.watermarks.source_time, &progress.time)
        else {
            return rates;
        };
        let seconds = time::from_proto(now)
            .since(time::from_proto(then))
            .as_secs_f64();
        // Sums over different shards have no meaningful difference.
        let is_comparable = self.coverage == observation.coverage();
        for (id, rate) in &mut rates {
            let previous = previous.get(id).copied().unwrap_or_default();
            // A count falls when a shard moves.
            let writes = rate.count.saturating_sub(previous.count).max(0) as f64;
            rate.per_second = match is_comparable {
                true => (previous.per_second * RATE_SECONDS + writes) / (RATE_SECONDS + seconds),
                false => previous.per_second,
            };
        }
        rates
    }
}

#[cfg(test)]
mod tests {
    use proto_replication::meridian::replication::v1::{
        NamespaceWrites, RemoteStatus, ShardSample, ShardStatus, WriteSample,
    };

    use super::*;

    /// Each shard is its last task id and its acknowledged task id, and writes 10 times a second.
    fn sample(second: i64, shards: [(i64, i64); 2]) -> GetWriteProgressResponse {
        let time = Some(time::to_proto(Timestamp::from_millis(second * 1_000)));
        let shard = |(max_task_id, acked_task_id)| ShardStatus {
            max_task_id,
            remotes: vec![RemoteStatus {
                acked_task_id,
                incarnation: "east".into(),
                ..Default::default()
            }],
            writes: vec![NamespaceWrites {
                count: second * 10,
                ..Default::default()
            }],
            ..Default::default()
        };
        GetWriteProgressResponse {
            cluster_id: "west".into(),
            shards: shards.map(shard).into(),
            time,
            namespaces: vec![NamespaceWatermark {
                complete_through: time,
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    fn observe(tracker: &mut Tracker, sample: GetWriteProgressResponse) -> Option<i64> {
        tracker.observe(sample, "east", Timestamp::ZERO);
        Some(
            tracker
                .watermarks
                .namespaces
                .first()?
                .complete_through?
                .seconds,
        )
    }

    #[test]
    fn the_watermark_waits_for_the_slowest_shard() {
        let tracker = &mut Tracker::default();
        assert_eq!(observe(tracker, sample(1, [(5, 5), (7, 6)])), None);
        assert_eq!(observe(tracker, sample(2, [(9, 5), (8, 8)])), Some(1));
        assert_eq!(observe(tracker, sample(3, [(9, 8), (8, 8)])), Some(1));
        assert_eq!(observe(tracker, sample(4, [(9, 9), (8, 8)])), Some(4));
    }

    /// A sample of two shards. Each entry is a shard, its last task id and its acknowledged one.
    fn partial(second: i64, shards: &[(i32, i64, i64)]) -> GetWriteProgressResponse {
        let shard = |&(shard_id, last_task_id, acked_task_id): &(i32, i64, i64)| ShardSample {
            shard_id,
            is_known: true,
            last_task_id,
            acked_task_id,
            has_gap: false,
        };
        GetWriteProgressResponse {
            shards: Vec::new(),
            shard_count: 2,
            sample: Some(WriteSample {
                shards: shards.iter().map(shard).collect(),
                writes: vec![NamespaceWrites {
                    count: second * 10 * shards.len() as i64,
                    ..Default::default()
                }],
            }),
            ..sample(second, [(0, 0); 2])
        }
    }

    #[test]
    fn the_watermark_advances_although_no_sample_has_every_shard() {
        let tracker = &mut Tracker::default();
        assert_eq!(observe(tracker, partial(1, &[(1, 5, 5)])), None);
        assert_eq!(observe(tracker, partial(2, &[(1, 6, 6)])), None);
        assert_eq!(observe(tracker, partial(3, &[(2, 7, 6)])), None);
        assert_eq!(observe(tracker, partial(4, &[(2, 8, 7)])), Some(2));
        assert_eq!(observe(tracker, partial(5, &[(2, 8, 8)])), Some(2));
        assert_eq!(observe(tracker, partial(6, &[(1, 9, 9)])), Some(5));
    }

    #[test]
    fn a_returning_shard_brings_its_buffered_events_and_held_tasks() {
        for (buffered, expected) in [(2, 2), (0, 1)] {
            let tracker = &mut Tracker::default();
            observe(tracker, partial(1, &[(1, 5, 5), (2, 5, 5)]));
            observe(tracker, partial(3, &[(1, 5, 5)]));
            let mut next = partial(4, &[(2, 5, 5)]);
            let buffered = Timestamp::from_millis(buffered * 1_000);
            next.namespaces[0].complete_through = Some(time::to_proto(buffered));
            assert_eq!(observe(tracker, next), Some(expected));
        }
    }

    #[test]
    fn the_report_of_a_former_owner_does_not_count() {
        let tracker = &mut Tracker::default();
        assert_eq!(observe(tracker, partial(1, &[(1, 5, 5)])), None);
        let two_owners = partial(2, &[(1, 5, 5), (1, 9, 5), (2, 5, 5)]);
        assert_eq!(observe(tracker, two_owners), None);
        assert_eq!(observe(tracker, partial(3, &[(1, 9, 5), (2, 5, 5)])), None);
        assert_eq!(observe(tracker, partial(4, &[(1, 9, 9)])), Some(3));
    }

    #[test]
    fn the_counts_of_a_returning_shard_are_not_new_writes() {
        let tracker = &mut Tracker::default();
        for second in 1..=100 {
            let shards = if second == 99 { 1 } else { 2 };
            observe(tracker, partial(second, &[(1, 5, 5), (2, 5, 5)][..shards]));
        }
        let rate = tracker.watermarks.namespaces[0].writes_per_second;
        assert_eq!(rate.round(), 20.0);
    }

    #[test]
    fn the_watermark_waits_for_namespace_changes() {
        let tracker = &mut Tracker::default();
        let mut with_changes = |second, last_namespace_message, acked_namespace_message| {
            let sample = GetWriteProgressResponse {
                last_namespace_message,
                acked_namespace_message,
                ..sample(second, [(5, 5); 2])
            };
            observe(tracker, sample)
        };
        assert_eq!(with_changes(1, 7, 7), Some(1));
        assert_eq!(with_changes(2, 8, 7), Some(1));
        assert_eq!(with_changes(3, 9, 8), Some(2));
    }

    #[test]
    fn the_last_watermark_outlives_a_failover_and_a_new_database_of_the_source() {
        let ends: [fn(&mut GetWriteProgressResponse); 3] = [
            |next| next.namespaces.clear(),
            |next| next.namespaces[0].failover_version = 11,
            |next| next.cluster_id = "restored".into(),
        ];
        for end in ends {
            let tracker = &mut Tracker::default();
            observe(tracker, sample(1, [(5, 5); 2]));
            let mut next = sample(9, [(5, 5); 2]);
            end(&mut next);
            observe(tracker, next.clone());
            let [ended] = &tracker.watermarks.ended[..] else {
                panic!("{:?}", tracker.watermarks)
            };
            let times = [
                ended.watermark.as_ref().unwrap().complete_through,
                ended.source_time,
            ];
            assert_eq!(times.map(|at| at.unwrap().seconds), [1, 1]);
            tracker.observe(next, "another database of east", Timestamp::ZERO);
            assert!(tracker.watermarks.ended.is_empty());
        }
    }

    #[test]
    fn acknowledgements_with_gaps_do_not_advance_the_watermark() {
        let gaps: [fn(&mut RemoteStatus); 3] = [
            |reader| reader.needs_resync = true,
            |reader| reader.set_aside_tasks = 1,
            |reader| reader.incarnation = "an earlier database".into(),
        ];
        for gap in gaps {
            let tracker = &mut Tracker::default();
            observe(tracker, sample(1, [(5, 5); 2]));
            let mut next = sample(2, [(9, 9); 2]);
            gap(&mut next.shards[1].remotes[0]);
            assert_eq!(observe(tracker, next), Some(1));
        }
    }

    #[test]
    fn held_tasks_stop_the_watermark_although_they_are_acknowledged() {
        let tracker = &mut Tracker::default();
        let held = |second, shards| {
            let mut sample = sample(second, shards);
            sample.namespaces[0].complete_through = Some(time::to_proto(Timestamp::ZERO));
            sample
        };
        observe(tracker, sample(1, [(5, 5); 2]));
        assert_eq!(observe(tracker, sample(2, [(7, 5); 2])), Some(1));
        assert_eq!(observe(tracker, held(3, [(8, 7); 2])), Some(1));
        assert_eq!(observe(tracker, sample(4, [(9, 8); 2])), Some(1));
        assert_eq!(observe(tracker, sample(5, [(9, 9); 2])), Some(5));
    }

    #[test]
    fn a_new_source_database_voids_the_watermark() {
        let tracker = &mut Tracker::default();
        observe(tracker, sample(1, [(5, 5); 2]));
        let mut next = sample(2, [(9, 5); 2]);
        next.cluster_id = "restored".into();
        assert_eq!(observe(tracker, next), None);
    }

    #[test]
    fn the_rate_of_a_stalled_watermark_covers_the_writes_before_a_quiet_period() {
        let mut tracker = Tracker::default();
        for second in 1..=101 {
            let mut next = sample(second, [(second, 1); 2]);
            for shard in &mut next.shards {
                shard.writes[0].count = second.min(11) * 10;
            }
            observe(&mut tracker, next);
        }
        // 200 writes in the 100 seconds since the watermark.
        let rate = tracker.watermarks.namespaces[0].writes_per_second;
        assert_eq!((rate * 100.0).round(), 200.0);
    }

    #[test]
    fn the_rate_follows_the_source_while_replication_stalls() {
        let tracker = &mut Tracker::default();
        for second in 1..100 {
            assert_eq!(observe(tracker, sample(second, [(second, 1); 2])), Some(1));
        }
        assert_eq!(
            tracker.watermarks.namespaces[0].writes_per_second.round(),
            20.0
        );
        assert_eq!(tracker.pending.len(), PENDING_MAX);
    }
}
