//! Limits and namespace configuration as one value per namespace, rebuilt only when a setting or the
//! namespace changed.

use std::{sync::Arc, time::Duration};

use cluster_core::{DefaultRetry, Limits, component::buffer::BufferLayout};
use cluster_runtime::{
    AnyKey, Key, Settings,
    settings::{FOREVER, UNLIMITED},
};
use cluster_shard_state::TailLimit;
use namespaces::{CONCURRENCY_LIMITS_FROM, Clusters, Namespace, limits};
use parking_lot::Mutex;
use proto_ids::{FormatLevel, NamespaceId, maps::HashMap};
use tokio::sync::watch;

use crate::workflow_rules;

macro_rules! keys {
    ($($key:ident: $t:ty = $name:literal, $default:expr, $doc:literal $(, $option:ident($($value:expr)?))*;)*) => {
        $(static $key: Key<$t> = Key::new($name, $default, $doc)$(.$option($($value)?))*;)*

        /// The live settings that shards obey.
        pub static SETTINGS: &[&dyn AnyKey] = &[$(&$key,)* &EXTERNAL_PAYLOADS, &VISIBILITY_DELAY, &COMMIT_LANES];
    };
}

/// Payloads that SDKs keep elsewhere. They are summed up in any case, since state is made of events alone.
pub static EXTERNAL_PAYLOADS: Key<bool> = Key::new(
    "history.externalPayloadsEnabled",
    true,
    "Whether describe and list responses report the count and size of payloads that SDKs store externally.",
)
.per_namespace();

/// How long the visibility row of a new run waits for the run to close.
pub(crate) static VISIBILITY_DELAY: Key<Duration> = Key::new(
    "history.visibilityStartDelay",
    Duration::ZERO,
    "Age at which an open run appears in lists, at most 2s. A run that closes sooner needs one write instead of two. A program that lists the workflows it has just started can miss them.",
);

/// Overrides the number of commit lanes.
pub static COMMIT_LANES: Key<usize> = Key::new(
    "history.commitLanes",
    0,
    "Concurrent commits of a history host on PostgreSQL and MySQL, at most 64. 0 means one for every four cores, limited to a fifth of `maxConns`. Read when the host starts.",
);

keys! {
    COUNT_ERROR: i64 = "limit.historyCount.error", 51_200, "Number of history events at which a run is terminated.", per_namespace();
    COUNT_SUGGEST: i64 = "limit.historyCount.suggestContinueAsNew", 4_096, "Number of history events at which continue-as-new is suggested.", per_namespace();
    SIZE_ERROR: i64 = "limit.historySize.error", 50 << 20, "History size in bytes at which a run is terminated.", per_namespace();
    SIZE_SUGGEST: i64 = "limit.historySize.suggestContinueAsNew", 4 << 20, "History size in bytes at which continue-as-new is suggested.", per_namespace();
    STATE_SIZE: usize = "limit.mutableStateSize.error", 8 << 20, "Size in bytes of heartbeat details, buffered events and other mutable state at which a run is terminated.", per_namespace();
    ACTIVITIES: usize = "limit.numPendingActivities.error", 2_000, "Maximum number of pending activities per run. 0 means no limit.", if_not_positive(UNLIMITED), per_namespace();
    CHILDREN: usize = "limit.numPendingChildExecutions.error", 2_000, "Maximum number of pending child workflows per run. 0 means no limit.", if_not_positive(UNLIMITED), per_namespace();
    SIGNALS_SENT: usize = "limit.numPendingSignals.error", 2_000, "Maximum number of pending signals per run to other workflows. 0 means no limit.", if_not_positive(UNLIMITED), per_namespace();
    CANCELS: usize = "limit.numPendingCancelRequests.error", 2_000, "Maximum number of pending requests per run to cancel other workflows. 0 means no limit.", if_not_positive(UNLIMITED), per_namespace();
    OPERATIONS: usize = "component.nexusoperations.limit.operation.concurrency", 30, "Maximum number of pending Nexus operations per run. Also named `nexusoperation.limit.operation.concurrencyPerWorkflow.max`.", per_namespace();
    FAILURE_SIZE: usize = "limit.mutableStateActivityFailureSize.error", 4 << 10, "Maximum size in bytes of the failure that is stored while an activity is retried.", per_namespace();
    BUFFERED_SIZE: usize = "history.maximumBufferedEventsSizeInBytes", 2 << 20, "Maximum total size in bytes of a run's buffered events.", per_namespace();
    SIGNALS: i64 = "history.maximumSignalsPerExecution", 10_000, "Maximum number of signals per run. 0 means no limit.", if_not_positive(i64::MAX), per_namespace();
    BUFFERED: usize = "history.maximumBufferedEventsBatch", 100, "Maximum number of buffered events per run.", per_namespace();
    UPDATES: usize = "history.maxTotalUpdates", 2_000, "Maximum number of updates per run. 0 means no limit.", if_zero(UNLIMITED), per_namespace();
    UPDATES_SUGGEST: f64 = "history.maxTotalUpdates.suggestContinueAsNewThreshold", 0.9, "Share of `history.maxTotalUpdates` at which continue-as-new is suggested. 0 means never.", per_namespace();
    UPDATES_IN_FLIGHT: usize = "history.maxInFlightUpdates", 10, "Maximum number of in-flight updates per run. 0 means no limit.", if_zero(UNLIMITED), per_namespace();
    UPDATES_IN_FLIGHT_SIZE: usize = "history.maxInFlightUpdatePayloads", 20 << 20, "Maximum total size in bytes of a run's updates that its worker has not accepted yet. 0 means no limit.", if_zero(UNLIMITED), per_namespace();
    UPDATE_CALLBACKS: usize = "system.maxCallbacksPerUpdateID", 32, "Maximum number of completion callbacks per update.", per_namespace();
    TASK_TIMEOUT: Duration = "history.defaultWorkflowTaskTimeout", Duration::from_secs(10), "Workflow task timeout for requests that set none. 0 means the default.", default_if_zero(), per_namespace();
    TASK_HEARTBEAT: Duration = "history.workflowTaskHeartbeatTimeout", Duration::from_secs(1_800), "How long a workflow task may be extended by heartbeats alone.", per_namespace();
    TASK_RETRY_MAX: Duration = "history.workflowTaskRetryMaxInterval", Duration::from_secs(600), "Maximum backoff before a failed workflow task is retried. 0 means no limit.", if_zero(FOREVER), per_namespace();
    RESET_POINTS: usize = "history.historyMaxAutoResetPoints", 20, "Maximum number of reset points kept per run.", per_namespace();
    MIN_INTERVAL: Duration = "history.workflowIdReuseMinimalInterval", Duration::from_secs(1), "Minimum time between consecutive runs of a workflow that continues as new.", per_namespace();
    TASKS_KEPT: usize = "history.replicationTasksKeptMax", 1_000_000, "Maximum number of unacknowledged replication tasks that a shard retains. A cluster that falls further behind is compared and sent the missing runs.";
    TASKS_KEPT_BYTES: usize = "history.replicationTasksKeptBytes", 512 << 20, "Maximum estimated bytes of unacknowledged replication tasks that a shard retains.";
    TASKS_KEPT_FOR: Duration = "history.replicationTasksKeptFor", Duration::ZERO, "How long a shard retains unacknowledged replication tasks. 0 means until a count or size limit is reached.";
    YIELDS: bool = "history.backgroundWorkYields", true, "Whether a catch-up or backfill slows down when the latency of client transactions rises above its usual level.";
    EAGER: bool = "system.enableActivityEagerExecution", true, "Whether activity tasks may be returned in the response to the workflow task completion that scheduled them.", per_namespace();
}

/// Whether background work waits for its turn.
pub(crate) fn yields(settings: &Settings) -> bool {
    settings.get(&YIELDS)
}

/// What a shard keeps for clusters that do not take it.
pub(crate) fn tail(settings: &Settings) -> TailLimit {
    let age = Some(settings.get(&TASKS_KEPT_FOR)).filter(|age| !age.is_zero());
    TailLimit {
        tasks: settings.get(&TASKS_KEPT).max(1),
        bytes: settings.get(&TASKS_KEPT_BYTES).max(4 << 10),
        age: age.unwrap_or(Duration::MAX),
    }
}

fn retry(defaults: limits::RetryDefaults) -> DefaultRetry {
    DefaultRetry {
        initial_interval: defaults.initial_interval,
        backoff_coefficient: defaults.backoff_coefficient,
        maximum_interval_coefficient: defaults.maximum_interval_coefficient,
        maximum_attempts: defaults.maximum_attempts,
    }
}

/// Limits by namespace.
pub(crate) struct NamespaceLimits {
    settings: Settings,
    clusters: Clusters,
    version: watch::Receiver<u64>,
    known: Mutex<HashMap<NamespaceId, Known>>,
}

struct Known {
    namespace: Arc<Namespace>,
    settings: u64,
    level: FormatLevel,
    limits: Arc<Limits>,
}

impl NamespaceLimits {
    pub(crate) fn new(settings: Settings, clusters: Clusters) -> Self {
        let version = settings.watch();
        Self {
            settings,
            clusters,
            version,
            known: Mutex::default(),
        }
    }

    pub(crate) fn of(&self, namespace: &Arc<Namespace>) -> Arc<Limits> {
        let settings = *self.version.borrow();
        let mut known = self.known.lock();
        if let Some(found) = known.get(&namespace.id)
            && found.settings == settings
            && Arc::ptr_eq(&found.namespace, namespace)
            // The format level never falls, so it is read again only until it is the latest.
            && (found.level == FormatLevel::LATEST || found.level == self.clusters.format_level())
        {
            return found.limits.clone();
        }
        let level = self.clusters.format_level();
        let limits = Arc::new(self.build(namespace, level));
        let made = Known {
            namespace: namespace.clone(),
            settings,
            level,
            limits: limits.clone(),
        };
        known.insert(namespace.id.clone(), made);
        limits
    }

    fn build(&self, namespace: &Namespace, level: FormatLevel) -> Limits {
        let name = namespace.name.as_str();
        let s = &self.settings;
        Limits {
            namespace: name.to_owned(),
            retention: namespace.retention,
            default_workflow_task_timeout: s.get_for_namespace(&TASK_TIMEOUT, name),
            history_count_error: s.get_for_namespace(&COUNT_ERROR, name),
            history_count_suggest_continue_as_new: s.get_for_namespace(&COUNT_SUGGEST, name),
            history_size_error: s.get_for_namespace(&SIZE_ERROR, name),
            history_size_suggest_continue_as_new: s.get_for_namespace(&SIZE_SUGGEST, name),
            mutable_state_size_error: s.get_for_namespace(&STATE_SIZE, name),
            pending_activities_limit: s.get_for_namespace(&ACTIVITIES, name),
            pending_children_limit: s.get_for_namespace(&CHILDREN, name),
            pending_signals_limit: s.get_for_namespace(&SIGNALS_SENT, name),
            pending_cancels_limit: s.get_for_namespace(&CANCELS, name),
            pending_nexus_operations_limit: s.get_for_namespace(&OPERATIONS, name),
            activity_failure_size_error: s.get_for_namespace(&FAILURE_SIZE, name),
            buffered_events_size_limit: s.get_for_namespace(&BUFFERED_SIZE, name),
            signals_limit: s.get_for_namespace(&SIGNALS, name),
            buffered_events_limit: s.get_for_namespace(&BUFFERED, name),
            callbacks_limit: s.get_for_namespace(&limits::CALLBACKS, name),
            update_callbacks_limit: s.get_for_namespace(&UPDATE_CALLBACKS, name),
            updates_limit: s.get_for_namespace(&UPDATES, name),
            updates_suggest_share: s.get_for_namespace(&UPDATES_SUGGEST, name),
            nexus: limits::of_nexus_operations(s, name),
            default_activity_retry: retry(s.get_for_namespace(&limits::ACTIVITY_RETRY, name)),
            default_workflow_retry: retry(s.get_for_namespace(&limits::WORKFLOW_RETRY, name)),
            updates_in_flight_limit: s.get_for_namespace(&UPDATES_IN_FLIGHT, name),
            updates_in_flight_size_limit: s.get_for_namespace(&UPDATES_IN_FLIGHT_SIZE, name),
            blob_size_error: s.get_for_namespace(&limits::BLOB_SIZE, name),
            memo_size_error: s.get_for_namespace(&limits::MEMO_SIZE, name),
            search_attributes_limit: s.get_for_namespace(&limits::SEARCH_ATTRIBUTES, name),
            search_attribute_size_error: s.get_for_namespace(&limits::SEARCH_ATTRIBUTE_SIZE, name),
            search_attributes_size_error: s
                .get_for_namespace(&limits::SEARCH_ATTRIBUTES_SIZE, name),
            id_length: s.get_for_namespace(&limits::ID_LENGTH, name),
            workflow_task_heartbeat_timeout: s.get_for_namespace(&TASK_HEARTBEAT, name),
            workflow_task_retry_max_interval: s.get_for_namespace(&TASK_RETRY_MAX, name),
            workflow_task_problems_to_report: s
                .get_for_namespace(&limits::PROBLEMS_TO_REPORT, name),
            reset_points_limit: s.get_for_namespace(&RESET_POINTS, name),
            continue_as_new_min_interval: s.get_for_namespace(&MIN_INTERVAL, name),
            eager_activities: s.get_for_namespace(&EAGER, name) && !namespace.is_inert_copy(),
            limited_task_queues: if CONCURRENCY_LIMITS_FROM <= level {
                namespace.limited_task_queues()
            } else {
                Default::default()
            },
            waits_for_standby: namespace.confirming_standby().is_some(),
            checks_workers: namespace.reconnect_timeout().is_some() && level >= FormatLevel::V6,
            search_attribute_aliases: namespace.custom_search_attribute_aliases.clone(),
            workflow_rules: workflow_rules::of(namespace),
            deployments: namespace.deployments.clone(),
            replicated: namespace.is_replicated(),
            stores_pause_request_ids: level >= FormatLevel::V3,
            bounds_activity_payloads: level >= FormatLevel::V5,
            replicates_unwritten_requests: namespace.is_replicated() && level >= FormatLevel::V5,
            fenced_versions: namespace.fences.iter().collect(),
            buffer_layout: if level >= FormatLevel::V7 {
                BufferLayout::RowPerEvent
            } else {
                BufferLayout::SharedRow
            },
            ..Limits::default()
        }
    }
}
