//! The limits of a namespace that two services hold clients to: the frontend checks requests, and history checks
//! what workers command. Names and defaults are Temporal's.

use cluster_runtime::{AnyKey, Key};

/// Bytes of an identifier, inclusive.
pub static ID_LENGTH: Key<usize> = Key::new(
    "limit.maxIDLength",
    1_000,
    "Bytes of an identifier, inclusive.",
);

/// Bytes of one payload-carrying field, encoded.
pub static BLOB_SIZE: Key<usize> = Key::new(
    "limit.blobSize.error",
    2 << 20,
    "Bytes of one payload-carrying field.",
);

/// Bytes of a memo, encoded.
pub static MEMO_SIZE: Key<usize> = Key::new("limit.memoSize.error", 2 << 20, "Bytes of a memo.");

/// Search attributes of one run, and of one request.
pub static SEARCH_ATTRIBUTES: Key<usize> = Key::new(
    "frontend.searchAttributesNumberOfKeysLimit",
    100,
    "Search attributes of one run.",
);

/// Bytes of one search attribute's value, encoded.
pub static SEARCH_ATTRIBUTE_SIZE: Key<usize> = Key::new(
    "frontend.searchAttributesSizeOfValueLimit",
    2 << 10,
    "Bytes of one search attribute's value.",
);

/// Bytes of all search attributes of one run, and of one request, encoded.
pub static SEARCH_ATTRIBUTES_SIZE: Key<usize> = Key::new(
    "frontend.searchAttributesTotalSizeLimit",
    40 << 10,
    "Bytes of all search attributes of one run.",
);

/// Completion callbacks of one run, and of one request.
pub static CALLBACKS: Key<usize> = Key::new(
    "callback.maxPerExecution",
    2_000,
    "Completion callbacks of one run.",
);

/// Workflow tasks that end badly before lists tell of the run; 0 never tells.
pub static PROBLEMS_TO_REPORT: Key<usize> = Key::new(
    "system.numConsecutiveWorkflowTaskProblemsToTriggerSearchAttribute",
    5,
    "Workflow tasks of one run that end badly in a row before the search attribute TemporalReportedProblems tells of it; 0 never tells.",
);

/// Eager start.
pub static EAGER_START: Key<bool> = Key::new(
    "system.enableEagerWorkflowStart",
    true,
    "Whether a start may carry back the first workflow task.",
);

/// Completions of workflow tasks in pages.
pub static COMPLETION_PAGES: Key<bool> = Key::new(
    "history.enableWorkflowTaskCompletionPagination",
    false,
    "Whether a worker may send the commands of one workflow task in several requests.",
);

/// Bytes of the pages of one completion.
pub static COMPLETION_SIZE: Key<usize> = Key::new(
    "history.workflowTaskCompletionBufferSizeLimit",
    40 << 20,
    "Bytes of the pages of one workflow task's completion at which its run is terminated; 0 means no limit.",
);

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
