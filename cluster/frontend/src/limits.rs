//! The limits that requests are held to, as live settings. Names and defaults are Temporal's.

use std::time::Duration;

use cluster_runtime::{AnyKey, Key, Settings};
pub(crate) use namespaces::limits::{
    BLOB_SIZE, CALLBACKS, COMPLETION_PAGES, COMPLETION_SIZE, EAGER_START, ID_LENGTH, MEMO_SIZE,
    PROBLEMS_TO_REPORT, SEARCH_ATTRIBUTE_SIZE, SEARCH_ATTRIBUTES, SEARCH_ATTRIBUTES_SIZE,
};

use crate::callback_address::CallbackAddress;

pub(crate) static SUMMARY_SIZE: Key<usize> = Key::new(
    "limit.userMetadataSummarySize",
    400,
    "Bytes of the summary in user metadata.",
);
pub(crate) static DETAILS_SIZE: Key<usize> = Key::new(
    "limit.userMetadataDetailsSize",
    20_000,
    "Bytes of the details in user metadata.",
);
pub(crate) static LINKS: Key<usize> =
    Key::new("frontend.maxlinksPerRequest", 10, "Links of one request.");
pub(crate) static LINK_SIZE: Key<usize> =
    Key::new("frontend.linkMaxSize", 4_000, "Bytes of one link.");
pub(crate) static CALLBACK_URL: Key<usize> = Key::new(
    "frontend.callbackURLMaxLength",
    1_000,
    "Bytes of the address of a completion callback.",
);
pub(crate) static CALLBACK_HEADER: Key<usize> = Key::new(
    "frontend.callbackHeaderMaxLength",
    8 << 10,
    "Bytes of the headers of a completion callback, names and values.",
);
pub(crate) static CALLBACK_ADDRESSES: Key<Vec<CallbackAddress>> = Key::new(
    "callback.allowedAddresses",
    Vec::new(),
    "Where completion callbacks may lead: a Pattern for host and port each, in which * stands for any text, and AllowInsecure where http will do.",
);
pub(crate) static UPDATE_CALLBACKS: Key<bool> = Key::new(
    "history.enableUpdateCallbacks",
    false,
    "Whether updates may have completion callbacks.",
);
pub(crate) static VISIBILITY_PAGE: Key<usize> = Key::new(
    "frontend.visibilityMaxPageSize",
    1_000,
    "Rows of a page of a list, and the default.",
);
pub(crate) static HISTORY_PAGE: Key<usize> = Key::new(
    "frontend.historyMaxPageSize",
    256,
    "Event batches of a page of a history, and the default.",
);
pub(crate) static OPEN_ERRORS: Key<bool> = Key::new(
    "frontend.exposeInternalErrors",
    false,
    "Whether texts of internal errors reach clients unmasked.",
);
pub(crate) static CONTEXT_METADATA: Key<bool> = Key::new(
    "frontend.contextMetadataSetTrailer",
    false,
    "Whether answers to calls that change or query a workflow have trailers with its type and task queue, and those of an activity.",
);
pub(crate) static WORKFLOW_PAUSE: Key<bool> = Key::new(
    "frontend.WorkflowPauseEnabled",
    false,
    "Whether workflows may be paused. Those that are can be unpaused in any case.",
);
pub(crate) static STANDALONE: Key<bool> = Key::new(
    "activity.enableStandalone",
    true,
    "Whether clients may start activities without a workflow, and ask about them.",
);
pub(crate) static STANDALONE_OPERATED: Key<bool> = Key::new(
    "history.enableStandaloneActivityOperatorCommands",
    false,
    "Whether standalone activities may be paused, reset and given other options, as those of workflows.",
);
pub(crate) static TIME_SKIPPING: Key<bool> = Key::new(
    "frontend.WorkflowTimeSkippingEnabled",
    false,
    "Whether workflows may be told to skip the time in which they only wait. Those that were told go on with it.",
);
pub(crate) static TIME_SKIPS: Key<usize> = Key::new(
    "frontend.WorkflowTimeSkippingMaxSkipPerSession",
    200,
    "Skips after which a workflow stops skipping time, where the request names no number.",
);
pub(crate) static RULES_API: Key<bool> = Key::new(
    "frontend.workflowRulesAPIsEnabled",
    false,
    "Whether workflow rules can be created, described, listed and deleted.",
);
pub(crate) static RULES: Key<usize> = Key::new(
    "frontend.maxWorkflowRulesPerNamespace",
    10,
    "Workflow rules of one namespace.",
);
pub(crate) static WORKER_HEARTBEATS: Key<bool> = Key::new(
    "frontend.WorkerHeartbeatsEnabled",
    true,
    "Whether workers are asked to tell of themselves, and what they tell is kept.",
);
pub(crate) static SCHEDULES: Key<bool> = Key::new(
    "frontend.enableSchedules",
    true,
    "Whether calls about schedules are served. Those that exist go on.",
);
pub(crate) static RAW_HISTORY: Key<bool> = Key::new(
    "frontend.sendRawWorkflowHistory",
    false,
    "Whether GetWorkflowExecutionHistory answers with encoded events, which SDKs decode.",
);
pub(crate) static NO_ORDER_BY: Key<bool> = Key::new(
    "system.visibilityDisableOrderByClause",
    true,
    "Whether lists refuse ORDER BY, with which each page sorts all that the filter finds.",
);
pub(crate) static BATCH_API: Key<bool> = Key::new(
    "frontend.enableBatcher",
    true,
    "Whether batch jobs can be started, stopped, described and listed.",
);
pub(crate) static BATCHES: Key<usize> = Key::new(
    "frontend.MaxConcurrentBatchOperationPerNamespace",
    1,
    "Batch jobs of a namespace that run at a time.",
);
pub(crate) static ADMIN_BATCHES: Key<usize> = Key::new(
    "frontend.MaxConcurrentAdminBatchOperationPerNamespace",
    1,
    "Batch jobs of the admin service that run at a time in a namespace.",
);
pub(crate) static FAIRNESS_WEIGHTS: Key<usize> = Key::new(
    "matching.maxFairnessKeyWeightOverrides",
    1_000,
    "Fairness weights that the configuration of a task queue may have.",
);
pub(crate) static ENDPOINT_NAME: Key<usize> = Key::new(
    "limit.endpointNameMaxLength",
    200,
    "Bytes of the name of a Nexus endpoint.",
);
pub(crate) static ENDPOINT_URL: Key<usize> = Key::new(
    "limit.endpointExternalURLMaxLength",
    4 << 10,
    "Bytes of the URL that a Nexus endpoint leads to.",
);
pub(crate) static ENDPOINT_DESCRIPTION: Key<usize> = Key::new(
    "limit.endpointDescriptionMaxSize",
    20_000,
    "Bytes of the description of a Nexus endpoint.",
);
pub(crate) static ENDPOINT_PAGE: Key<usize> = Key::new(
    "limit.endpointListDefaultPageSize",
    100,
    "Nexus endpoints of a page, where the request names no number.",
);
pub(crate) static ENDPOINT_PAGE_MAX: Key<usize> = Key::new(
    "limit.endpointListMaxPageSize",
    1_000,
    "Nexus endpoints that a request may ask for in one page.",
);
pub(crate) static PROTECTED_NAMESPACES: Key<Vec<String>> = Key::new(
    "worker.protectedNamespaces",
    Vec::new(),
    "Names of namespaces that cannot be deleted.",
);
pub(crate) static NAMESPACE_DELETE_DELAY: Key<Duration> = Key::new(
    "frontend.deleteNamespaceNamespaceDeleteDelay",
    Duration::ZERO,
    "How long the record of a deleted namespace stays when everything else has gone.",
);
pub(crate) static HOSTS_FAILED: Key<f64> = Key::new(
    "frontend.historyHostErrorPercentage",
    0.5,
    "The share of history hosts that may fail or decline before DeepHealthCheck calls the cluster not serving.",
);
pub(crate) static HOSTS_DECLINED: Key<f64> = Key::new(
    "frontend.historyHostSelfErrorProportion",
    0.05,
    "The share of history hosts that may lack shards before DeepHealthCheck says that the cluster declines; two always may.",
);
/// All that are declared here.
pub(crate) static KEYS: &[&dyn AnyKey] = &[
    &SUMMARY_SIZE,
    &DETAILS_SIZE,
    &LINKS,
    &LINK_SIZE,
    &CALLBACK_URL,
    &CALLBACK_HEADER,
    &CALLBACK_ADDRESSES,
    &UPDATE_CALLBACKS,
    &VISIBILITY_PAGE,
    &HISTORY_PAGE,
    &OPEN_ERRORS,
    &CONTEXT_METADATA,
    &WORKFLOW_PAUSE,
    &STANDALONE,
    &STANDALONE_OPERATED,
    &TIME_SKIPPING,
    &TIME_SKIPS,
    &RULES_API,
    &RULES,
    &WORKER_HEARTBEATS,
    &SCHEDULES,
    &RAW_HISTORY,
    &NO_ORDER_BY,
    &BATCH_API,
    &BATCHES,
    &ADMIN_BATCHES,
    &FAIRNESS_WEIGHTS,
    &ENDPOINT_NAME,
    &ENDPOINT_URL,
    &ENDPOINT_DESCRIPTION,
    &ENDPOINT_PAGE,
    &ENDPOINT_PAGE_MAX,
    &PROTECTED_NAMESPACES,
    &NAMESPACE_DELETE_DELAY,
    &HOSTS_FAILED,
    &HOSTS_DECLINED,
];

pub(crate) static POLL_DEADLINE_MIN: Duration = Duration::from_secs(2);
pub(crate) static POLL_DEADLINE_LOW: Duration = Duration::from_secs(10);

/// The limits of one namespace at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits<'a> {
    settings: &'a Settings,
    namespace: &'a str,
}

impl<'a> Limits<'a> {
    pub(crate) fn new(settings: &'a Settings, namespace: &'a str) -> Self {
        Self {
            settings,
            namespace,
        }
    }

    /// The namespace they apply to.
    pub(crate) fn namespace(&self) -> &'a str {
        self.namespace
    }

    /// Whether a switch is on.
    pub(crate) fn is_on(&self, key: &'static Key<bool>) -> bool {
        self.settings.get_for_namespace(key, self.namespace)
    }

    /// Where completion callbacks may lead.
    pub(crate) fn callback_addresses(&self) -> Vec<CallbackAddress> {
        let key = &CALLBACK_ADDRESSES;
        self.settings.get_for_namespace(key, self.namespace)
    }

    pub(crate) fn get(&self, key: &'static Key<usize>) -> usize {
        self.settings.get_for_namespace(key, self.namespace)
    }
}
