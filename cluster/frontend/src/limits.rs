//! The limits that requests are held to, as live settings. Names and defaults are Temporal's.

use std::time::Duration;

use cluster_rpc::{callback_address, nexus};
use cluster_runtime::{AnyKey, Key, Settings, settings::Setting};
pub(crate) use namespaces::limits::{
    BLOB_SIZE, CALLBACKS, COMPLETION_PAGES, COMPLETION_SIZE, EAGER_START, ID_LENGTH, MEMO_SIZE,
    PROBLEMS_TO_REPORT, SEARCH_ATTRIBUTE_SIZE, SEARCH_ATTRIBUTES, SEARCH_ATTRIBUTES_SIZE,
};
use proto_messages::nexus::OperationLimits;

pub(crate) static SUMMARY_SIZE: Key<usize> = Key::new(
    "limit.userMetadataSummarySize",
    400,
    "Maximum size in bytes of the summary in user metadata.",
)
.per_namespace();
pub(crate) static DETAILS_SIZE: Key<usize> = Key::new(
    "limit.userMetadataDetailsSize",
    20_000,
    "Maximum size in bytes of the details in user metadata.",
)
.per_namespace();
pub(crate) static LINKS: Key<usize> = Key::new(
    "frontend.maxlinksPerRequest",
    10,
    "Maximum number of links per request.",
)
.per_namespace();
pub(crate) static LINK_SIZE: Key<usize> = Key::new(
    "frontend.linkMaxSize",
    4_000,
    "Maximum size in bytes of one link.",
)
.per_namespace();
pub(crate) static CALLBACK_URL: Key<usize> = Key::new(
    "frontend.callbackURLMaxLength",
    1_000,
    "Maximum length in bytes of a completion callback's URL.",
)
.per_namespace();
pub(crate) static CALLBACK_HEADER: Key<usize> = Key::new(
    "frontend.callbackHeaderMaxLength",
    8 << 10,
    "Maximum total size in bytes of a completion callback's header names and values.",
)
.per_namespace();
pub(crate) static FAILOVER_BY_CLUSTER_ADMIN: Key<bool> = Key::new(
    "frontend.failoverRequiresClusterAdmin",
    false,
    "Whether changing a namespace's active cluster requires `temporal-system:admin`. By default the namespace's `admin` role is enough. Applies with `global.authorization`; set it in every cluster.",
)
.per_namespace();
pub(crate) static FAILOVER_CHECKS_TARGET: Key<bool> = Key::new(
    "frontend.failoverRequiresReadyTarget",
    false,
    "Whether `UpdateNamespace` refuses to hand an asynchronous namespace to another cluster that is down or missing writes. It always refuses that for a synchronous namespace. Set it in every cluster.",
)
.per_namespace();
pub(crate) static UPDATE_CALLBACKS: Key<bool> = Key::new(
    "history.enableUpdateCallbacks",
    false,
    "Whether updates may have completion callbacks.",
)
.per_namespace();
pub(crate) static VISIBILITY_PAGE: Key<usize> = Key::new(
    "frontend.visibilityMaxPageSize",
    1_000,
    "Maximum and default number of rows in a page of a list request.",
)
.per_namespace();
pub(crate) static HISTORY_PAGE: Key<usize> = Key::new(
    "frontend.historyMaxPageSize",
    256,
    "Maximum and default number of event batches in a page of history. 0 means the default.",
)
.default_if_zero()
.per_namespace();
pub(crate) static PRINCIPAL_PROPAGATION: Key<bool> = Key::new(
    "frontend.enablePrincipalPropagation",
    false,
    "Whether history events record the authenticated caller that caused them.",
)
.per_namespace();
pub(crate) static OPEN_ERRORS: Key<bool> = Key::new(
    "frontend.exposeInternalErrors",
    false,
    "Whether clients receive the unmasked text of internal errors.",
);
pub(crate) static CONTEXT_METADATA: Key<bool> = Key::new(
    "frontend.contextMetadataSetTrailer",
    false,
    "Whether responses to calls that change or query a workflow carry trailers with the type and task queue of the workflow and of the activity.",
);
pub(crate) static WORKFLOW_PAUSE: Key<bool> = Key::new(
    "frontend.WorkflowPauseEnabled",
    false,
    "Whether workflows may be paused. Paused workflows can always be unpaused.",
)
.per_namespace();
pub(crate) static STANDALONE: Key<bool> = Key::new(
    "activity.enableStandalone",
    true,
    "Whether clients may start and query activities that have no workflow.",
)
.per_namespace();
pub(crate) static STANDALONE_CALLBACKS: Key<bool> = Key::new(
    "activity.enableCallbacks",
    false,
    "Whether standalone activities can have completion callbacks. Nexus operations that are backed by an activity need them.",
)
.per_namespace();
pub(crate) static STANDALONE_NEXUS: Key<bool> = Key::new(
    "nexusoperation.enableStandalone",
    false,
    "Whether clients can run Nexus operations without a workflow.",
)
.per_namespace();
pub(crate) static STANDALONE_OPERATED: Key<bool> = Key::new(
    "history.enableStandaloneActivityOperatorCommands",
    false,
    "Whether standalone activities can be paused, reset and have their options updated, like workflow activities.",
)
.per_namespace();
pub(crate) static TIME_SKIPPING: Key<bool> = Key::new(
    "frontend.WorkflowTimeSkippingEnabled",
    false,
    "Whether time skipping may be enabled for a workflow, so that it skips the time in which it only waits. Workflows that already have it keep it. Also named `system.workflowTimeSkippingEnabled`.",
)
.per_namespace();
pub(crate) static TIME_SKIPS: Key<usize> = Key::new(
    "frontend.WorkflowTimeSkippingMaxSkipPerSession",
    200,
    "Number of skips after which a workflow stops skipping time, unless the request sets its own number. Also named `system.timeSkippingMaxSkipPerSession`.",
)
.per_namespace();
pub(crate) static RULES_API: Key<bool> = Key::new(
    "frontend.workflowRulesAPIsEnabled",
    false,
    "Whether workflow rules can be created, described, listed and deleted.",
)
.per_namespace();
pub(crate) static RULES: Key<usize> = Key::new(
    "frontend.maxWorkflowRulesPerNamespace",
    10,
    "Maximum number of workflow rules per namespace.",
)
.per_namespace();
pub(crate) static WORKER_HEARTBEATS: Key<bool> = Key::new(
    "frontend.WorkerHeartbeatsEnabled",
    true,
    "Whether the server asks workers for heartbeats and keeps them.",
)
.per_namespace();
pub(crate) static SCHEDULES: Key<bool> = Key::new(
    "frontend.enableSchedules",
    true,
    "Whether the schedule APIs are served. Existing schedules keep running either way.",
)
.per_namespace();
pub(crate) static RAW_HISTORY: Key<bool> = Key::new(
    "frontend.sendRawWorkflowHistory",
    false,
    "Whether GetWorkflowExecutionHistory returns encoded events for the SDK to decode.",
)
.per_namespace();
pub(crate) static NO_ORDER_BY: Key<bool> = Key::new(
    "system.visibilityDisableOrderByClause",
    true,
    "Whether list requests with ORDER BY are rejected. With ORDER BY, each page sorts all rows that match the filter.",
)
.per_namespace();
pub(crate) static BATCH_API: Key<bool> = Key::new(
    "frontend.enableBatcher",
    true,
    "Whether batch operations can be started, stopped, described and listed.",
)
.per_namespace();
pub(crate) static BATCHES: Key<usize> = Key::new(
    "frontend.MaxConcurrentBatchOperationPerNamespace",
    1,
    "Maximum number of concurrent batch operations per namespace.",
)
.per_namespace();
pub(crate) static ADMIN_BATCHES: Key<usize> = Key::new(
    "frontend.MaxConcurrentAdminBatchOperationPerNamespace",
    1,
    "Maximum number of concurrent admin batch operations per namespace.",
)
.per_namespace();
pub(crate) static FAIRNESS_WEIGHTS: Key<usize> = Key::new(
    "matching.maxFairnessKeyWeightOverrides",
    1_000,
    "Maximum number of fairness weight overrides per task queue.",
)
.per_namespace();
pub(crate) static ENDPOINT_NAME: Key<usize> = Key::new(
    "limit.endpointNameMaxLength",
    200,
    "Maximum length in bytes of a Nexus endpoint's name.",
);
pub(crate) static ENDPOINT_URL: Key<usize> = Key::new(
    "limit.endpointExternalURLMaxLength",
    4 << 10,
    "Maximum length in bytes of a Nexus endpoint's target URL.",
);
pub(crate) static ENDPOINT_DESCRIPTION: Key<usize> = Key::new(
    "limit.endpointDescriptionMaxSize",
    20_000,
    "Maximum size in bytes of a Nexus endpoint's description.",
);
pub(crate) static ENDPOINT_PAGE: Key<usize> = Key::new(
    "limit.endpointListDefaultPageSize",
    100,
    "Default number of Nexus endpoints in a page.",
);
pub(crate) static ENDPOINT_PAGE_MAX: Key<usize> = Key::new(
    "limit.endpointListMaxPageSize",
    1_000,
    "Maximum number of Nexus endpoints that a request may ask for in a page.",
);
pub(crate) static PROTECTED_NAMESPACES: Key<Vec<String>> = Key::new(
    "worker.protectedNamespaces",
    Vec::new(),
    "Names of namespaces that cannot be deleted.",
);
pub(crate) static NAMESPACE_DELETE_DELAY: Key<Duration> = Key::new(
    "frontend.deleteNamespaceNamespaceDeleteDelay",
    Duration::ZERO,
    "How long the record of a deleted namespace is kept after its data is deleted.",
);
pub(crate) static HOSTS_FAILED: Key<f64> = Key::new(
    "frontend.historyHostErrorPercentage",
    0.5,
    "Fraction of history hosts that may be failing or declining before DeepHealthCheck reports the cluster as not serving.",
);
pub(crate) static HOSTS_DECLINED: Key<f64> = Key::new(
    "frontend.historyHostSelfErrorProportion",
    0.05,
    "Fraction of history hosts that may be missing shards before DeepHealthCheck reports the cluster as declining. Two such hosts are always tolerated.",
);
pub(crate) static DEPLOYMENTS: Key<usize> = Key::new(
    "matching.maxDeployments",
    100,
    "Maximum number of Worker Deployments per namespace.",
)
.per_namespace();
pub(crate) static DEPLOYMENT_VERSIONS: Key<usize> = Key::new(
    "matching.maxVersionsInDeployment",
    100,
    "Maximum number of versions per Worker Deployment. A new version replaces the oldest one that can be deleted.",
)
.per_namespace();
pub(crate) static VERSION_TASK_QUEUES: Key<usize> = Key::new(
    "matching.maxTaskQueuesInDeploymentVersion",
    100,
    "Maximum number of task queues per Worker Deployment Version.",
)
.per_namespace();
pub(crate) static DRAINAGE_GRACE: Key<Duration> = Key::new(
    "matching.wv.VersionDrainageStatusVisibilityGracePeriod",
    Duration::from_secs(180),
    "Minimum time that a Worker Deployment Version is draining, so that visibility can list its last pinned workflows.",
)
.per_namespace();
pub(crate) static DRAINAGE_REFRESH: Key<Duration> = Key::new(
    "matching.wv.VersionDrainageStatusRefreshInterval",
    Duration::from_secs(180),
    "How often the drainage status of the Worker Deployment Versions of all namespaces is checked. 0 means the default.",
)
.default_if_zero();
pub(crate) static UPDATES: Key<bool> = Key::new(
    "frontend.enableUpdateWorkflowExecution",
    true,
    "Whether clients may send and poll updates.",
)
.per_namespace();
pub(crate) static UPDATES_UNTIL_ACCEPTED: Key<bool> = Key::new(
    "frontend.enableUpdateWorkflowExecutionAsyncAccepted",
    true,
    "Whether an update may wait only until it is accepted.",
)
.per_namespace();
pub(crate) static NO_QUERIES: Key<bool> = Key::new(
    "system.disallowQuery",
    false,
    "Whether queries are rejected.",
)
.per_namespace();
pub(crate) static NO_FILTERED_LISTS: Key<bool> = Key::new(
    "frontend.disableListVisibilityByFilter",
    false,
    "Whether lists of open or closed workflows with a filter, lists of batch jobs, and lists and counts of schedules are rejected.",
)
.per_namespace();

/// All that are declared here.
pub(crate) static KEYS: &[&dyn AnyKey] = &[
    &SUMMARY_SIZE,
    &DETAILS_SIZE,
    &LINKS,
    &LINK_SIZE,
    &CALLBACK_URL,
    &CALLBACK_HEADER,
    &callback_address::ALLOWED,
    &nexus::BLACKLIST,
    &nexus::ALLOWED_CREDENTIALS,
    &FAILOVER_BY_CLUSTER_ADMIN,
    &FAILOVER_CHECKS_TARGET,
    &UPDATE_CALLBACKS,
    &VISIBILITY_PAGE,
    &HISTORY_PAGE,
    &OPEN_ERRORS,
    &PRINCIPAL_PROPAGATION,
    &CONTEXT_METADATA,
    &WORKFLOW_PAUSE,
    &STANDALONE,
    &STANDALONE_CALLBACKS,
    &STANDALONE_NEXUS,
    &STANDALONE_OPERATED,
    &TIME_SKIPPING,
    &TIME_SKIPS,
    &RULES_API,
    &RULES,
    &WORKER_HEARTBEATS,
    &SCHEDULES,
    &RAW_HISTORY,
    &NO_ORDER_BY,
    &UPDATES,
    &UPDATES_UNTIL_ACCEPTED,
    &NO_QUERIES,
    &NO_FILTERED_LISTS,
    &BATCH_API,
    &BATCHES,
    &ADMIN_BATCHES,
    &FAIRNESS_WEIGHTS,
    &DEPLOYMENTS,
    &DEPLOYMENT_VERSIONS,
    &VERSION_TASK_QUEUES,
    &DRAINAGE_GRACE,
    &DRAINAGE_REFRESH,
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

    /// Checks a completion callback's URL against the allow-list.
    pub(crate) fn check_callback_address(&self, url: &str) -> Result<(), String> {
        callback_address::check(url, self.settings, self.namespace)
    }

    pub(crate) fn of_nexus_operations(&self) -> OperationLimits {
        namespaces::limits::of_nexus_operations(self.settings, self.namespace)
    }

    pub(crate) fn get<T: Setting>(&self, key: &'static Key<T>) -> T {
        self.settings.get_for_namespace(key, self.namespace)
    }
}
