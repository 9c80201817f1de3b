//! The recent lag and write rate of each namespace, in this frontend's memory.
//!
//! A sample is taken whenever a page or the sampler reads the status. Pages may show the series
//! only after their own status call has passed authorization.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use parking_lot::Mutex;
use proto_ids::{Timestamp, maps::HashMap};

use crate::topology::Topology;

/// The period that the plots show.
pub(crate) const WINDOW: Duration = Duration::from_secs(300);
/// Samples that are further apart are not joined, and give no rate.
pub(crate) const GAP: Duration = Duration::from_secs(15);
/// Limits each link to 200 samples, however many consoles are open.
const INTERVAL_MIN: Duration = Duration::from_millis(1_500);

/// A time and a value.
pub(crate) type Point = (Timestamp, f64);

/// The samples of each link, by sender and receiver.
#[derive(Default)]
pub(crate) struct Series(Mutex<BTreeMap<(String, String), LinkSeries>>);

#[derive(Default)]
struct LinkSeries {
    samples: VecDeque<Sample>,
    /// The write counters of the last sample.
    writes: Option<BTreeMap<String, i64>>,
}

struct Sample {
    time: Timestamp,
    lag_seconds: Option<Values>,
    writes_per_second: Option<Values>,
}

/// Values by the hash of a namespace id. Zeros are left out, so idle namespaces take no memory.
type Values = HashMap<u64, f32>;

impl Series {
    pub fn record(&self, now: Timestamp, topology: &Topology) {
        let mut links = self.0.lock();
        for (from, to, link) in topology.links() {
            let lags = link
                .backlogs()
                .filter(|_| !link.needs_resync)
                .map(|backlogs| {
                    let lags = backlogs
                        .iter()
                        .map(|(id, backlog)| (key(id), backlog.lag.as_secs_f32()));
                    lags.collect()
                });
            let series = links.entry((from.to_owned(), to.to_owned())).or_default();
            series.push(now, lags, link.writes.as_ref());
        }
        links.retain(|_, series| {
            series
                .samples
                .retain(|sample| sample.time <= now && now.since(sample.time) <= WINDOW);
            !series.samples.is_empty()
        });
    }

    /// Returns the lag in seconds, and the sender's writes per second.
    pub fn read(&self, from: &str, to: &str, namespace_id: &str) -> (Vec<Point>, Vec<Point>) {
        let (links, key) = (self.0.lock(), key(namespace_id));
        let series = links.get(&(from.to_owned(), to.to_owned()));
        let points = |values: fn(&Sample) -> Option<&Values>| {
            let samples = series.iter().flat_map(|series| &series.samples);
            let value = |sample| Some(f64::from(values(sample)?.get(&key).copied().unwrap_or(0.0)));
            samples
                .filter_map(|sample| Some((sample.time, value(sample)?)))
                .collect()
        };
        (
            points(|s| s.lag_seconds.as_ref()),
            points(|s| s.writes_per_second.as_ref()),
        )
    }
}

impl LinkSeries {
    fn push(
        &mut self,
        now: Timestamp,
        lags: Option<Values>,
        writes: Option<&BTreeMap<String, i64>>,
    ) {
        let elapsed = self.samples.back().map(|last| now.since(last.time));
        if elapsed.is_some_and(|elapsed| elapsed < INTERVAL_MIN) {
            return;
        }
        let before = std::mem::replace(&mut self.writes, writes.cloned());
        let elapsed = elapsed.filter(|elapsed| *elapsed <= GAP);
        self.samples.push_back(Sample {
            time: now,
            lag_seconds: lags,
            writes_per_second: before
                .zip(writes)
                .zip(elapsed)
                .and_then(|((before, after), elapsed)| rates(&before, after, elapsed)),
        });
    }
}

/// Returns `None` if a counter went down, as it does when a shard restarts.
fn rates(
    before: &BTreeMap<String, i64>,
    after: &BTreeMap<String, i64>,
    elapsed: Duration,
) -> Option<Values> {
    let count = |counts: &BTreeMap<String, i64>, id: &str| counts.get(id).copied().unwrap_or(0);
    if before
        .iter()
        .any(|(id, earlier)| count(after, id) < *earlier)
    {
        return None;
    }
    let added = after
        .iter()
        .map(|(id, later)| (id, later - count(before, id)));
    let rates = added.filter(|(_, added)| *added != 0);
    Some(
        rates
            .map(|(id, added)| (key(id), added as f32 / elapsed.as_secs_f32()))
            .collect(),
    )
}

fn key(namespace_id: &str) -> u64 {
    use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
    BuildHasherDefault::<DefaultHasher>::default().hash_one(namespace_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_needs_two_close_samples_of_a_rising_counter() {
        let mut link = LinkSeries::default();
        for (second, count) in [
            (0, 10),
            (1, 99),
            (2, 30),
            (4, 5),
            (6, 5),
            (60, 500),
            (62, 502),
        ] {
            let writes = BTreeMap::from([("id".to_owned(), count)]);
            link.push(Timestamp::from_millis(second * 1_000), None, Some(&writes));
        }
        let series = Series::default();
        series.0.lock().insert(("west".into(), "east".into()), link);
        let (lags, rates) = series.read("west", "east", "id");
        let rates = Vec::from_iter(rates.iter().map(|(at, rate)| (at.millis() / 1_000, *rate)));
        assert_eq!(rates, [(2, 10.0), (6, 0.0), (62, 1.0)]);
        assert!(lags.is_empty(), "an unknown lag is not plotted as zero");
    }
}
