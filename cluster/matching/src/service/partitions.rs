//! What the root of a task queue tells of its partitions.

use cluster_membership::Role;
use cluster_rpc::matching::{PARTITIONS_HEADER, partition_name, task_queue_key};
use cluster_runtime::Key;
use proto_messages::temporal::api::taskqueue::v1::TaskQueuePartitionMetadata;
use schema_store::task_queue::TaskQueueKey;
use tonic::Response;

use super::MatchingService;
use crate::{
    partition::{BUSY, COUNT_MAX, READ},
    queue::{Part, Queue},
};

impl MatchingService {
    /// An answer that tells the caller to use more partitions, when it should.
    pub(super) fn with_partitions<T>(
        &self,
        answer: T,
        queue: &Queue,
        count: &'static Key<i64>,
    ) -> Response<T> {
        let mut response = Response::new(answer);
        if self.may_have_children(queue)
            && queue.flows_freely(self.engine.setting(&BUSY, queue.base()))
        {
            let count = self.partition_count(count, queue.base());
            response
                .metadata_mut()
                .insert(PARTITIONS_HEADER, count.into());
        }
        response
    }

    /// Whether other partitions than this one can be of use.
    pub(super) fn may_have_children(&self, queue: &Queue) -> bool {
        queue.part == Part::Root && self.engine.membership.ring(Role::Matching).len() > 1
    }

    pub(super) fn partition_count(&self, count: &'static Key<i64>, root: &TaskQueueKey) -> i32 {
        self.engine.setting(count, root).clamp(1, COUNT_MAX) as i32
    }

    /// The partitions that a queue has when it is busy, and their hosts.
    pub(super) fn partitions(&self, root: &TaskQueueKey) -> Vec<TaskQueuePartitionMetadata> {
        let ring = self.engine.membership.ring(Role::Matching);
        let told = |partition| {
            let key = partition_name(&root.name, partition).into_owned();
            let owner = ring.owner(&task_queue_key(root.namespace_id.as_str(), &key, root.kind));
            let at = owner.and_then(|owner| owner.rpc(Role::Matching));
            TaskQueuePartitionMetadata {
                key,
                owner_host_name: at.map(|at| at.to_string()).unwrap_or_default(),
            }
        };
        (0..self.partition_count(&READ, root)).map(told).collect()
    }
}
