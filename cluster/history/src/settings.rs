//! Settings of the history service that may change while it runs.

use std::time::Duration;

use cluster_runtime::{AnyKey, Key, settings::FOREVER};

/// Server side of `GetWorkflowExecutionHistory` with `wait_new_event`.
pub static LONG_POLL: Key<Duration> = Key::new(
    "history.longPollExpirationInterval",
    Duration::from_secs(20),
    "How long a long poll for new history events waits before it returns an empty page.",
)
.per_namespace();

/// The long polls of standalone activities.
pub static ACTIVITY_LONG_POLL: Key<Duration> = Key::new(
    "activity.longPollTimeout",
    Duration::ZERO,
    "How long a long poll of a standalone activity waits. 0 means `history.longPollExpirationInterval`.",
)
.per_namespace();

/// The long polls of standalone Nexus operations.
pub static OPERATION_LONG_POLL: Key<Duration> = Key::new(
    "nexusoperation.longPollTimeout",
    Duration::ZERO,
    "How long a long poll of a standalone Nexus operation waits. 0 means `history.longPollExpirationInterval`.",
)
.per_namespace();

/// Queries of one run that wait for its workflow task.
pub static BUFFERED_QUERIES: Key<i64> = Key::new(
    "history.MaxBufferedQueryCount",
    1,
    "Maximum number of queries per run that wait for its workflow task.",
)
.if_not_positive(0);

/// A query whose caller set no deadline.
pub static QUERY_TIMEOUT: Key<Duration> = Key::new(
    "history.queryTimeout",
    Duration::from_secs(30),
    "How long a query waits for a worker if the caller sets no deadline. 0 means the default.",
)
.default_if_zero();

/// Memory for completions in pages.
pub static PAGES_SIZE: Key<usize> = Key::new(
    "history.workflowTaskCompletionBufferTotalSizeLimit",
    1 << 30,
    "Maximum total size in bytes of the pages of all unfinished workflow task completions on a host. 0 means no limit.",
).if_not_positive(0);

/// One namespace's part of it.
pub static PAGES_SHARE: Key<f64> = Key::new(
    "history.workflowTaskCompletionBufferNamespaceRatio",
    0.5,
    "Fraction of `history.workflowTaskCompletionBufferTotalSizeLimit` that one namespace may use.",
)
.per_namespace();

/// Starts by schedules.
pub static SCHEDULED_STARTS: Key<f64> = Key::new(
    "worker.schedulerNamespaceStartWorkflowRPS",
    30.0,
    "Workflows per second that a namespace's schedules start on each host. Further starts are delayed.",
)
.per_namespace();

/// The pace of batch jobs.
pub static BATCH_RATE: Key<f64> = Key::new(
    "worker.batcherRPS",
    50.0,
    "Workflows per second that a batch operation processes.",
)
.per_namespace();

/// How many workflows a batch job acts on at a time.
pub static BATCH_CONCURRENCY: Key<usize> = Key::new(
    "worker.batcherConcurrency",
    5,
    "Number of workflows that a batch operation processes concurrently.",
)
.per_namespace();

/// The time for one attempt to invoke a completion callback.
pub static CALLBACK_TIMEOUT: Key<Duration> = Key::new(
    "callback.request.timeout",
    Duration::from_secs(10),
    "Timeout of one attempt to invoke a completion callback. Also named `component.callbacks.request.timeout`.",
)
.per_namespace();

/// The first pause between attempts.
pub static CALLBACK_RETRY_FIRST: Key<Duration> = Key::new(
    "callback.retryPolicy.initialInterval",
    Duration::from_secs(1),
    "Backoff after the first failed attempt to invoke a completion callback. It doubles with each attempt. 0 means the default. Also named `component.callbacks.retryPolicy.initialInterval`.",
).default_if_zero();

/// The longest pause.
pub static CALLBACK_RETRY_MAX: Key<Duration> = Key::new(
    "callback.retryPolicy.maxInterval",
    Duration::from_secs(3_600),
    "Maximum backoff between attempts to invoke a completion callback. 0 means no limit. Also named `component.callbacks.retryPolicy.maxInterval`.",
)
.if_zero(FOREVER);

/// The default outlasts one suspension of a failing target.
pub static CALLBACK_DELETION_GRACE: Key<Duration> = Key::new(
    "callback.deletionGracePeriod",
    Duration::from_secs(120),
    "How long after a run has closed its deletion waits for completion callbacks that are being retried.",
);

/// Enables the system Nexus endpoint.
pub static SIGNAL_WITH_START_FROM_WORKFLOW: Key<bool> = Key::new(
    "history.enableSignalWithStartFromWorkflow",
    false,
    "Whether workflows can call signal-with-start through the system Nexus endpoint.",
)
.per_namespace();

/// The time for one call to a Nexus handler.
pub static NEXUS_TIMEOUT: Key<Duration> = Key::new(
    "component.nexusoperations.request.timeout",
    Duration::from_secs(10),
    "Timeout of one call to a Nexus handler. Also named `nexusoperation.request.timeout`.",
)
.per_namespace();

/// The first pause between calls.
pub static NEXUS_RETRY_FIRST: Key<Duration> = Key::new(
    "component.nexusoperations.retryPolicy.initialInterval",
    Duration::from_secs(1),
    "Backoff after the first failed call to a Nexus handler. It doubles with each attempt. 0 means the default.",
).default_if_zero();

/// The longest pause.
pub static NEXUS_RETRY_MAX: Key<Duration> = Key::new(
    "component.nexusoperations.retryPolicy.maxInterval",
    Duration::from_secs(3_600),
    "Maximum backoff between calls to a Nexus handler. 0 means no limit.",
)
.if_zero(FOREVER);

/// The address at which handlers outside reach this server.
pub static NEXUS_CALLBACK_TEMPLATE: Key<String> = Key::new(
    "component.nexusoperations.callback.endpoint.template",
    String::new(),
    "Callback URL to which the handler of an external Nexus endpoint reports completions, such as `https://host:7243/namespaces/{{.NamespaceName}}/nexus/callback`. Also named `nexusoperation.callback.endpoint.template`.",
);

/// Calls per second of one history host; 0 means no limit.
pub static HOST_RATE: Key<f64> = Key::new(
    "history.rps",
    0.0,
    "Requests per second per history host. 0 means no limit.",
);

/// Calls per second of one namespace on one history host; 0 means no limit.
pub static NAMESPACE_RATE: Key<f64> = Key::new(
    "history.namespaceRPS",
    0.0,
    "Requests per second per namespace and history host. 0 means no limit.",
)
.per_namespace();

/// Commands that name another namespace.
pub static CROSS_NAMESPACE: Key<bool> = Key::new(
    "system.enableCrossNamespaceCommands",
    false,
    "Whether workflows may start children, signal and cancel in other namespaces. Neither namespace may be replicated to another cluster.",
);

/// A pause between the starts of one workflow id.
pub static PACED_IDS: Key<bool> = Key::new(
    "history.enableWorkflowIdReuseStartTimeValidation",
    false,
    "Whether a start is rejected while the current run of its workflow ID is younger than `history.workflowIdReuseMinimalInterval`.",
)
.per_namespace();

/// Signals among the request ids that a description tells.
pub static SIGNAL_LINKS: Key<bool> = Key::new(
    "history.enableCHASMSignalBacklinks",
    false,
    "Whether DescribeWorkflowExecution returns the event of each signal's request ID. It then reads the history of runs that have signals.",
)
.per_namespace();

/// The latency of the store beyond which a host is not healthy.
pub static STORE_MILLIS_MAX: Key<f64> = Key::new(
    "history.healthPersistenceLatencyFailure",
    500.0,
    "Milliseconds that a read and the queued writes of a history host may take before DeepHealthCheck reports it as not serving.",
);

/// Runs that are archived concurrently.
pub static ARCHIVAL_CONCURRENCY: Key<usize> = Key::new(
    "history.archivalProcessorSchedulerWorkerCount",
    128,
    "Number of runs per namespace that a host archives concurrently; fewer if their histories are large. 0 counts as 1.",
)
.if_not_positive(1);

/// All of them.
pub static SETTINGS: &[&dyn AnyKey] = &[
    &HOST_RATE,
    &NAMESPACE_RATE,
    &LONG_POLL,
    &ACTIVITY_LONG_POLL,
    &OPERATION_LONG_POLL,
    &CROSS_NAMESPACE,
    &PACED_IDS,
    &SIGNAL_LINKS,
    &BUFFERED_QUERIES,
    &QUERY_TIMEOUT,
    &PAGES_SIZE,
    &PAGES_SHARE,
    &SCHEDULED_STARTS,
    &BATCH_RATE,
    &BATCH_CONCURRENCY,
    &CALLBACK_TIMEOUT,
    &CALLBACK_RETRY_FIRST,
    &CALLBACK_RETRY_MAX,
    &CALLBACK_DELETION_GRACE,
    &SIGNAL_WITH_START_FROM_WORKFLOW,
    &NEXUS_TIMEOUT,
    &NEXUS_RETRY_FIRST,
    &NEXUS_RETRY_MAX,
    &NEXUS_CALLBACK_TEMPLATE,
    &STORE_MILLIS_MAX,
    &ARCHIVAL_CONCURRENCY,
];
