//! Sums the write counters of shards and hosts.

use std::collections::BTreeMap;

use proto_messages::time;
use proto_replication::meridian::replication::v1::NamespaceWrites;

/// Returns one entry for each namespace, with the sum of its counts and its oldest buffered time.
pub fn sum(writes: impl IntoIterator<Item = NamespaceWrites>) -> Vec<NamespaceWrites> {
    let mut sums: BTreeMap<String, (i64, Option<_>)> = BTreeMap::new();
    for writes in writes {
        let (count, oldest) = sums.entry(writes.namespace_id).or_default();
        *count = count.saturating_add(writes.count);
        let times = oldest.take().into_iter().chain(writes.oldest_buffered_time);
        *oldest = times.min_by_key(time::from_proto);
    }
    let entry = |(namespace_id, (count, oldest_buffered_time))| NamespaceWrites {
        namespace_id,
        oldest_buffered_time,
        count,
    };
    sums.into_iter().map(entry).collect()
}

#[cfg(test)]
mod tests {
    use proto_ids::Timestamp;

    use super::*;

    #[test]
    fn counts_add_up_and_the_oldest_buffered_time_wins() {
        let of = |id: &str, count, millis: Option<i64>| NamespaceWrites {
            namespace_id: id.to_owned(),
            oldest_buffered_time: millis.map(|at| time::to_proto(Timestamp::from_millis(at))),
            count,
        };
        let all = [
            of("a", 1, Some(9)),
            of("b", 2, None),
            of("a", 3, Some(7)),
            of("a", 4, None),
        ];
        assert_eq!(sum(all), [of("a", 8, Some(7)), of("b", 2, None)]);
    }
}
