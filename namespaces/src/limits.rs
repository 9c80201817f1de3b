//! The limits of a namespace that two services hold clients to: the frontend checks requests, and history checks
//! what workers command. Names and defaults are Temporal's.

use std::time::Duration;

use cluster_runtime::{AnyKey, Key, Settings};
use proto_messages::nexus::OperationLimits;

use crate::rules::Bounds;

mod retry;

pub use retry::RetryDefaults;

/// Bytes of an identifier, inclusive.
pub static ID_LENGTH: Key<usize> = Key::new(
    "limit.maxIDLength",
    1_000,
    "Maximum length in bytes of an identifier.",
)
.per_namespace();

/// Bytes of one payload-carrying field, encoded.
pub static BLOB_SIZE: Key<usize> = Key::new(
    "limit.blobSize.error",
    2 << 20,
    "Maximum size in bytes of one field that carries payloads. 0 means 512 KiB, below which Temporal never enforces this limit.",
).if_not_positive(512 << 10)
.per_namespace();

/// Bytes of a memo, encoded.
pub static MEMO_SIZE: Key<usize> = Key::new(
    "limit.memoSize.error",
    2 << 20,
    "Maximum size in bytes of a memo. 0 means 2 KiB, below which Temporal never enforces this limit.",
).if_not_positive(2 << 10)
.per_namespace();

/// Search attributes of one run, and of one request.
pub static SEARCH_ATTRIBUTES: Key<usize> = Key::new(
    "frontend.searchAttributesNumberOfKeysLimit",
    100,
    "Maximum number of search attributes per run.",
)
.per_namespace();

/// Bytes of one search attribute's value, encoded.
pub static SEARCH_ATTRIBUTE_SIZE: Key<usize> = Key::new(
    "frontend.searchAttributesSizeOfValueLimit",
    2 << 10,
    "Maximum size in bytes of one search attribute value.",
)
.per_namespace();

/// Bytes of all search attributes of one run, and of one request, encoded.
pub static SEARCH_ATTRIBUTES_SIZE: Key<usize> = Key::new(
    "frontend.searchAttributesTotalSizeLimit",
    40 << 10,
    "Maximum total size in bytes of a run's search attributes.",
)
.per_namespace();

/// Completion callbacks of one run, and of one request.
pub static CALLBACKS: Key<usize> = Key::new(
    "callback.maxPerExecution",
    2_000,
    "Maximum number of completion callbacks per run.",
)
.per_namespace();

/// Workflow tasks that end badly before lists tell of the run; 0 never tells.
pub static PROBLEMS_TO_REPORT: Key<usize> = Key::new(
    "system.numConsecutiveWorkflowTaskProblemsToTriggerSearchAttribute",
    5,
    "Number of consecutive unsuccessful workflow tasks after which a run gets the search attribute TemporalReportedProblems. 0 disables it.",
)
.per_namespace();

/// Eager start.
pub static EAGER_START: Key<bool> = Key::new(
    "system.enableEagerWorkflowStart",
    true,
    "Whether the response to a start may carry the first workflow task.",
)
.per_namespace();

/// Completions of workflow tasks in pages.
pub static COMPLETION_PAGES: Key<bool> = Key::new(
    "history.enableWorkflowTaskCompletionPagination",
    false,
    "Whether a worker may send the commands of one workflow task in several requests.",
)
.per_namespace();

/// Bytes of the pages of one completion.
pub static COMPLETION_SIZE: Key<usize> = Key::new(
    "history.workflowTaskCompletionBufferSizeLimit",
    40 << 20,
    "Total size in bytes of the pages of one workflow task completion at which the run is terminated. 0 means no limit.",
).if_not_positive(0)
.per_namespace();

/// Fills the retry policies of activities.
pub static ACTIVITY_RETRY: Key<RetryDefaults> = Key::new(
    "history.defaultActivityRetryPolicy",
    RetryDefaults::TEMPORAL,
    "Retry policy of an activity that has none, and the values of a policy's unset fields. Omitted keys keep their defaults.",
)
.per_namespace();

/// Fills the retry policies of workflows.
pub static WORKFLOW_RETRY: Key<RetryDefaults> = Key::new(
    "history.defaultWorkflowRetryPolicy",
    RetryDefaults::TEMPORAL,
    "Values of the unset fields of a workflow's retry policy. A workflow without a policy is not retried.",
)
.per_namespace();

static NEXUS_SERVICE_NAME: Key<usize> = Key::new(
    "component.nexusoperations.limit.service.name.length",
    OperationLimits::DEFAULT.service_name,
    "Maximum length in bytes of the service name of a Nexus operation. Also named `nexusoperation.limit.service.name.length`.",
)
.per_namespace();
static NEXUS_OPERATION_NAME: Key<usize> = Key::new(
    "component.nexusoperations.limit.operation.name.length",
    OperationLimits::DEFAULT.operation_name,
    "Maximum length in bytes of the name of a Nexus operation. Also named `nexusoperation.limit.operation.name.length`.",
)
.per_namespace();
static NEXUS_HEADERS: Key<usize> = Key::new(
    "component.nexusoperations.limit.header.size",
    OperationLimits::DEFAULT.headers,
    "Maximum total size in bytes of a Nexus operation's header names and values. Also named `nexusoperation.limit.header.size`.",
)
.per_namespace();
static NEXUS_TIMEOUT: Key<Duration> = Key::new(
    "component.nexusoperations.limit.scheduleToCloseTimeout",
    Duration::ZERO,
    "Schedule-to-close timeout of a Nexus operation that has none, or a longer one. 0 means no limit. Also named `nexusoperation.limit.scheduleToCloseTimeout`.",
)
.per_namespace();

static RETENTION_MIN_LOCAL: Key<Duration> = Key::new(
    "system.namespaceMinRetentionLocal",
    Bounds::DEFAULT.retention_min_local,
    "Minimum retention that a local namespace can be given. 0 means the default.",
)
.default_if_zero();
static RETENTION_MIN_GLOBAL: Key<Duration> = Key::new(
    "system.namespaceMinRetentionGlobal",
    Bounds::DEFAULT.retention_min_global,
    "Minimum retention that a global namespace can be given. Lower it only for tests: a run must outlive the longest outage of a standby. 0 means the default.",
)
.default_if_zero();
static BAD_BINARIES: Key<usize> = Key::new(
    "frontend.maxBadBinaries",
    Bounds::DEFAULT.bad_binaries,
    "Maximum number of bad binaries of a namespace.",
)
.per_namespace();

/// The limits of the Nexus operations that a namespace starts.
pub fn of_nexus_operations(settings: &Settings, namespace: &str) -> OperationLimits {
    let timeout = settings.get_for_namespace(&NEXUS_TIMEOUT, namespace);
    OperationLimits {
        service_name: settings.get_for_namespace(&NEXUS_SERVICE_NAME, namespace),
        operation_name: settings.get_for_namespace(&NEXUS_OPERATION_NAME, namespace),
        headers: settings.get_for_namespace(&NEXUS_HEADERS, namespace),
        schedule_to_close: (!timeout.is_zero()).then_some(timeout),
    }
}

/// The limits of a namespace's own configuration.
pub(crate) fn of_configuration(settings: &Settings, namespace: &str) -> Bounds {
    Bounds {
        retention_min_local: settings.get(&RETENTION_MIN_LOCAL),
        retention_min_global: settings.get(&RETENTION_MIN_GLOBAL),
        bad_binaries: settings.get_for_namespace(&BAD_BINARIES, namespace),
    }
}

/// All of them.
pub static SETTINGS: &[&dyn AnyKey] = &[
    &ID_LENGTH,
    &BLOB_SIZE,
    &MEMO_SIZE,
    &SEARCH_ATTRIBUTES,
    &SEARCH_ATTRIBUTE_SIZE,
    &SEARCH_ATTRIBUTES_SIZE,
    &CALLBACKS,
    &PROBLEMS_TO_REPORT,
    &EAGER_START,
    &COMPLETION_PAGES,
    &COMPLETION_SIZE,
    &ACTIVITY_RETRY,
    &WORKFLOW_RETRY,
    &NEXUS_SERVICE_NAME,
    &NEXUS_OPERATION_NAME,
    &NEXUS_HEADERS,
    &NEXUS_TIMEOUT,
    &RETENTION_MIN_LOCAL,
    &RETENTION_MIN_GLOBAL,
    &BAD_BINARIES,
];
