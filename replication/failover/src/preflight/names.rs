//! The names of the checks to which other code refers.

pub(crate) const ACTIVE_CLUSTER: &str = "active-cluster";
pub(crate) const ARCHIVAL_BACKLOG: &str = "archival-backlog";
pub(crate) const BACKFILL: &str = "backfill";
pub(crate) const CLUSTER_RECORDS: &str = "cluster-records";
pub(crate) const DURABILITY: &str = "durability";
pub(crate) const LAG: &str = "lag";
pub(crate) const REPLICATION_DLQ: &str = "replication-dlq";
pub(crate) const REVERSE_STREAMS: &str = "reverse-streams";
pub(crate) const RUNS: &str = "runs";
pub(crate) const STREAMS: &str = "streams";
pub(crate) const TARGET_CLUSTER: &str = "target-cluster";
pub(crate) const TARGET_SERVICES: &str = "target-services";
pub(crate) const TARGET_VISIBILITY: &str = "target-visibility";
pub(crate) const TARGET_WORKER_SERVICE: &str = "target-worker-service";
pub(crate) const TASK_DLQ: &str = "task-dlq";
pub(crate) const WORKERS: &str = "workers";
pub(crate) const WRITE_PAUSE: &str = "write-pause";
