//! How long polls wait, and how long their pollers are remembered.

use std::time::Duration;

use cluster_rpc::deadline;
use cluster_runtime::{AnyKey, Key};
use proto_messages::temporal::api::taskqueue::v1::TaskQueue;
use tokio::time::Instant;
use tonic::metadata::MetadataMap;

use crate::{engine::Engine, partition};

/// The longest wait of a query or a Nexus task, and by default of a poll.
pub(crate) const LONG_POLL: Duration = Duration::from_secs(59);
/// Time kept back from the caller's deadline for the way home.
pub(crate) const RETURN_BUDGET: Duration = Duration::from_secs(1);

static WAIT: Key<Duration> = Key::new(
    "matching.longPollExpirationInterval",
    LONG_POLL,
    "How long a worker's poll waits for a task before it returns an empty response. Shorten it for a proxy that ends long calls. 0 means the default.",
)
.default_if_zero()
.per_task_queue();
pub(crate) static POLLER_TTL: Key<Duration> = Key::new(
    "matching.PollerHistoryTTL",
    Duration::from_secs(300),
    "How long after its last poll a task queue's description lists a poller. 0 means the default.",
)
.default_if_zero()
.per_task_queue();

pub(crate) static SETTINGS: &[&dyn AnyKey] = &[&WAIT, &POLLER_TTL];

/// When a poll of this partition returns without a task.
pub(crate) fn until(
    engine: &Engine,
    headers: &MetadataMap,
    namespace_id: &str,
    queue: Option<&TaskQueue>,
    partition: i32,
) -> Instant {
    let most = if partition == 0 {
        // A sticky queue has a random name, so it follows its normal queue.
        let name = queue.map_or("", |queue| match queue.normal_name.as_str() {
            "" => &queue.name,
            normal => normal,
        });
        engine.setting_by_name(&WAIT, &namespace_id.into(), name)
    } else {
        partition::POLL_WAIT
    };
    let wait = match deadline::timeout_of(headers) {
        Some(timeout) => timeout.saturating_sub(RETURN_BUDGET).min(most),
        None => most.min(cluster_runtime::settings::FOREVER),
    };
    Instant::now() + wait
}
