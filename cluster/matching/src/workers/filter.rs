//! The filter of lists of workers. Its language is that of lists of workflows, with the fields of a heartbeat for columns.

use std::sync::LazyLock;

use cluster_rpc::status;
use proto_messages::{
    attributes::Aliases,
    temporal::api::{enums::v1::WorkerStatus, worker::v1::WorkerHeartbeat},
    time::from_proto,
};
use schema_store::visibility::query::{Column, Expr, Query, Value};
use tonic::Status;

/// The fields that a list of workflows has no column for. The parser takes each for a custom attribute.
const FIELDS: [(&str, &str); 11] = [
    ("Keyword01", "WorkerInstanceKey"),
    ("Keyword02", "WorkerIdentity"),
    ("Keyword03", "HostName"),
    ("Keyword04", "DeploymentName"),
    ("Keyword05", "BuildId"),
    ("Keyword06", "SdkName"),
    ("Keyword07", "SdkVersion"),
    ("Keyword08", "WorkerStatus"),
    ("Keyword09", "Status"),
    ("Keyword10", "status"),
    ("Datetime01", "HeartbeatTime"),
];

static ALIASES: LazyLock<Aliases> = LazyLock::new(|| {
    let fields = FIELDS.into_iter();
    fields.map(|(c, f)| (c.to_owned(), f.to_owned())).collect()
});

/// A parsed filter.
pub(super) struct Filter(Option<Expr>);

impl Filter {
    /// Parses it; an empty one matches all workers.
    pub(super) fn parse(text: &str) -> Result<Self, Status> {
        let refused = |why: String| status::invalid_argument(why);
        let query = Query::parse(text, &ALIASES).map_err(|e| refused(e.to_string()))?;
        query.check_list().map_err(|e| refused(e.to_string()))?;
        Ok(Self(query.filter))
    }

    /// Whether it matches a worker.
    pub(super) fn matches(&self, worker: &WorkerHeartbeat) -> bool {
        let filter = self.0.as_ref();
        filter.is_none_or(|filter| filter.holds_for(&|column| value(column, worker)))
    }
}

/// What is not set is an empty text, or the time 0.
fn value(column: Column, worker: &WorkerHeartbeat) -> Option<Value> {
    let time = |at: &Option<prost_types::Timestamp>| {
        Some(Value::Int(
            at.as_ref().map_or(0, |at| from_proto(at).nanos()),
        ))
    };
    let field = match column {
        Column::TaskQueue => "TaskQueue",
        Column::StartTime => return time(&worker.start_time),
        Column::Attribute(column, _) => FIELDS.into_iter().find(|(c, _)| *c == column)?.1,
        _ => return None,
    };
    let version = worker.deployment_version.as_ref();
    let text = match field {
        "TaskQueue" => worker.task_queue.as_str(),
        "WorkerInstanceKey" => &worker.worker_instance_key,
        "WorkerIdentity" => &worker.worker_identity,
        "HostName" => worker.host_info.as_ref().map_or("", |h| &h.host_name),
        "DeploymentName" => version.map_or("", |v| &v.deployment_name),
        "BuildId" => version.map_or("", |v| &v.build_id),
        "SdkName" => &worker.sdk_name,
        "SdkVersion" => &worker.sdk_version,
        "HeartbeatTime" => return time(&worker.heartbeat_time),
        _ => match worker.status() {
            WorkerStatus::Unspecified => "Unspecified",
            WorkerStatus::Running => "Running",
            WorkerStatus::ShuttingDown => "ShuttingDown",
            WorkerStatus::Shutdown => "Shutdown",
        },
    };
    Some(Value::Text(text.to_owned()))
}
