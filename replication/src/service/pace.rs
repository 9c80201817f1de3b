//! How fast runs are being sent again, whoever asks for that: from it operators are told how long a backfill has yet to go.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use proto_ids::{NamespaceId, ShardId};
use tokio::time::Instant;

/// What the average is over.
const WINDOW: Duration = Duration::from_secs(30);

/// Runs by second, shard and namespace.
pub(super) struct Pace {
    began: Instant,
    counts: Mutex<BTreeMap<(u64, ShardId, NamespaceId), u32>>,
}

impl Pace {
    pub fn new() -> Self {
        Self {
            began: Instant::now(),
            counts: Mutex::default(),
        }
    }

    pub fn count(&self, shard: ShardId, namespace: &NamespaceId) {
        let mut counts = self.counts.lock();
        *counts
            .entry((self.began.elapsed().as_secs(), shard, namespace.clone()))
            .or_default() += 1;
        while counts
            .keys()
            .next()
            .is_some_and(|(second, ..)| !self.is_recent(*second))
        {
            counts.pop_first();
        }
    }

    pub fn per_second(&self, shard: ShardId, namespace: &NamespaceId) -> f64 {
        let counts = self.counts.lock();
        let meant = counts.iter().filter(|((second, of, within), _)| {
            *of == shard && within == namespace && self.is_recent(*second)
        });
        f64::from(meant.map(|(_, runs)| runs).sum::<u32>()) / WINDOW.as_secs_f64()
    }

    fn is_recent(&self, second: u64) -> bool {
        second + WINDOW.as_secs() > self.began.elapsed().as_secs()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn what_is_long_ago_or_of_others_does_not_count() {
        let (pace, shard, namespace) = (Pace::new(), ShardId::new(1), NamespaceId::new("a"));
        for _ in 0..100 {
            tokio::time::advance(Duration::from_secs(1)).await;
            pace.count(shard, &namespace);
            pace.count(shard, &"b".into());
        }
        assert_eq!(
            (pace.per_second(shard, &namespace), pace.counts.lock().len()),
            (1.0, 60)
        );
        tokio::time::advance(WINDOW / 2).await;
        assert_eq!(pace.per_second(shard, &namespace).to_string(), "0.5");
    }
}
