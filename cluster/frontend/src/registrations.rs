//! Queues the task queue registrations of versioned polls, so that one write stores many.
//!
//! Every namespace write is a compare-and-set on one counter. Without the queue, the polls of a
//! starting fleet would make each other retry, and starve failovers too.

use std::sync::{Arc, Weak};

use cluster_deployments::Version;
use proto_ids::NamespaceId;
use proto_messages::temporal::api::enums::v1::TaskQueueType;
use tokio::sync::MutexGuard;

/// The maximum number of waiting registrations that one write includes.
const BATCH_MAX: usize = 100;

/// A task queue that is missing from its poller's version.
pub(crate) struct Registration {
    pub(crate) namespace_id: NamespaceId,
    pub(crate) version: Version,
    pub(crate) task_queue: String,
    pub(crate) kind: TaskQueueType,
}

/// The waiting registrations of one frontend.
#[derive(Default)]
pub(crate) struct Registrations {
    /// Weak, so that a canceled poll registers nothing later.
    waiting: parking_lot::Mutex<Vec<Weak<Registration>>>,
    writer: tokio::sync::Mutex<()>,
}

impl Registrations {
    /// Offers a registration to earlier writers, and waits until the caller is the only writer.
    pub(crate) async fn wait(&self, registration: &Arc<Registration>) -> MutexGuard<'_, ()> {
        self.waiting.lock().push(Arc::downgrade(registration));
        self.writer.lock().await
    }

    /// Removes and returns the oldest waiting registrations of a namespace.
    pub(crate) fn take(&self, namespace_id: &NamespaceId) -> Vec<Arc<Registration>> {
        let mut batch = Vec::new();
        self.waiting.lock().retain(|entry| match entry.upgrade() {
            Some(found) if found.namespace_id == *namespace_id && batch.len() < BATCH_MAX => {
                batch.push(found);
                false
            }
            other => other.is_some(),
        });
        batch
    }
}
