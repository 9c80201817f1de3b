//! The limits of a namespace that two services hold clients to: the frontend checks requests, and history checks
//! what workers command. Names and defaults are Temporal's.

use cluster_runtime::{AnyKey, Key};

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
];
