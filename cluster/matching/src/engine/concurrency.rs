//! Gives the queues of a limited task queue one count of their slots, and keeps a tracker running for it.

use std::{sync::Arc, time::Duration};

use cluster_runtime::TaskKind;
use namespaces::{CONCURRENCY_LIMITS_FROM, ConcurrencyLimits};
use proto_messages::temporal::api::enums::v1::TaskQueueType;
use schema_store::task_queue::TaskQueueKey;
use tokio::time::sleep;

use super::Engine;
use crate::{
    queue::{Part, Queue},
    slot_count::SlotCount,
};

/// How often a tracker checks whether any queue still uses its count.
const UNUSED_CHECK: Duration = Duration::from_secs(1);

impl Engine {
    /// Returns a task queue's limits, as far as this host knows.
    pub(crate) fn concurrency_limits(&self, base: &TaskQueueKey) -> Option<ConcurrencyLimits> {
        if base.kind != TaskQueueType::Activity as i32 {
            return None;
        }
        let namespace = self.registry.by_id(&base.namespace_id)?;
        let limits = namespace.concurrency_limits(&base.name)?;
        (CONCURRENCY_LIMITS_FROM <= (self.format_level)()).then_some(limits)
    }

    /// Applies the task queue's current limits to a root partition.
    pub(crate) fn limit_concurrency(&self, queue: &Arc<Queue>) {
        if queue.part != Part::Root {
            return;
        }
        let limits = self.concurrency_limits(queue.base());
        queue.limit_by(limits.map(|limits| self.slot_count(queue.base(), limits)));
    }

    /// Returns the counts of the limited task queues that are loaded.
    pub(super) fn slot_counts(&self) -> Vec<(TaskQueueKey, Arc<SlotCount>)> {
        let counts = self.slot_counts.lock();
        let live = (counts.iter()).filter_map(|(key, count)| Some((key.clone(), count.upgrade()?)));
        live.collect()
    }

    fn slot_count(&self, base: &TaskQueueKey, limits: ConcurrencyLimits) -> Arc<SlotCount> {
        let mut counts = self.slot_counts.lock();
        if let Some(count) = counts.get(base).and_then(|count| count.upgrade()) {
            return count;
        }
        let count = Arc::new(SlotCount::new(limits));
        counts.insert(base.clone(), Arc::downgrade(&count));
        let engine = self.this.clone();
        let base = base.clone();
        // Weak, because the tracker ends when it holds the only reference.
        let tracked = Arc::downgrade(&count);
        self.tasks
            .spawn_restarting(TaskKind::Background, "slot-tracker", move || {
                let both = engine.upgrade().zip(tracked.upgrade());
                let base = base.clone();
                async move {
                    if let Some((engine, count)) = both {
                        engine.track(&base, &count).await;
                    }
                }
            });
        count
    }

    /// Runs until no queue uses the count.
    async fn track(&self, base: &TaskQueueKey, count: &Arc<SlotCount>) {
        tokio::select! {
            biased;
            () = self.until_unused(base, count) => {}
            () = self.offer_freed_slots(base, count) => {}
            () = self.keep_session(base, count) => {}
        }
    }

    async fn until_unused(&self, base: &TaskQueueKey, count: &Arc<SlotCount>) {
        loop {
            sleep(UNUSED_CHECK).await;
            // Under the lock, so that no queue can take the count of a tracker that has ended.
            let mut counts = self.slot_counts.lock();
            if Arc::strong_count(count) == 1 {
                counts.remove(base);
                return;
            }
        }
    }

    async fn offer_freed_slots(&self, base: &TaskQueueKey, count: &SlotCount) {
        let mut namespaces = self.registry.watch();
        namespaces.mark_changed();
        loop {
            tokio::select! {
                biased;
                Ok(()) = namespaces.changed() => match self.concurrency_limits(base) {
                    Some(limits) => count.slots.lock().set_limits(limits),
                    None => self.family(base).iter().for_each(|queue| queue.limit_by(None)),
                },
                () = count.has_freed.notified() => {}
            }
            let Some(freed) = count.slots.lock().take_freed() else {
                continue;
            };
            let family = self.family(base);
            family.iter().for_each(|queue| queue.wake_keys(&freed));
            share_slots(family.clone());
            for queue in &family {
                queue.dispatch();
                self.read_backlog(queue);
            }
        }
    }
}

/// Gives the free slots away one by one, while several versions compete for them.
fn share_slots(mut versions: Vec<Arc<Queue>>) {
    while 1 < versions.len() {
        let ranked = versions.iter().enumerate();
        let ranked = ranked.filter_map(|(at, queue)| Some((queue.next_rank()?, at)));
        let Some((_, first)) = ranked.min() else {
            return;
        };
        if !versions[first].dispatch_one() {
            versions.swap_remove(first);
        }
    }
}
