//! The context of a decision: what a rule may know beside the mutable state and the request, that is the time, the
//! failover version, limits, and a seed for new ids. Everything is an argument, so the same input gives the same bytes.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use cluster_deployments::Deployments;
use proto_ids::{FailoverVersion, Timestamp};
use proto_messages::{attributes::Aliases, temporal::api::common::v1::Principal};

use crate::component::activity::Rule;

/// The context of one decision.
#[derive(Clone, Copy, Debug)]
pub struct DecisionContext<'a> {
    /// The time of the decision by the wall clock; event times and derived deadlines use it, plus what the run has skipped.
    pub now: Timestamp,
    /// The namespace's failover version, stamped on new events. 0 for local namespaces.
    pub version: FailoverVersion,
    /// The decision's place in the order in which this cluster writes the shard, stamped on new events as
    /// their task id. It rises from decision to decision whatever the wall clock does, and across owners of
    /// the shard; the run that continues this one gets the number after it, so two are used up at a time.
    pub clock: i64,
    /// Limits and namespace configuration.
    pub limits: &'a Limits,
    /// Source of new ids (runs, branches, requests).
    pub seed: IdSeed,
    /// The caller that new events record, if the namespace asks for that.
    pub principal: Option<&'a Principal>,
}

/// Sixteen random bytes from which a decision derives every id it needs, in a fixed order.
#[derive(Clone, Copy, Debug, Default)]
pub struct IdSeed(pub [u8; 16]);

const HEX: &[u8; 16] = b"0123456789abcdef";

impl IdSeed {
    /// The `n`-th random length of time of this seed, shorter than `most`.
    pub fn within(&self, n: u32, most: Duration) -> Duration {
        let id = self.uuid(n);
        // FNV-1a: all of the seed counts, and so does each step of `n`.
        let hash = id.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        let most = u64::try_from(most.as_nanos()).unwrap_or(u64::MAX);
        Duration::from_nanos(hash.checked_rem(most).unwrap_or(0))
    }

    /// The `n`-th id of this seed, in UUID text form (version 4 layout).
    pub fn uuid(&self, n: u32) -> String {
        let mut b = self.0;
        for (i, byte) in n.to_be_bytes().into_iter().enumerate() {
            b[12 + i] ^= byte;
        }
        b[6] = (b[6] & 0x0f) | 0x40;
        b[8] = (b[8] & 0x3f) | 0x80;
        let mut text = String::with_capacity(36);
        for (i, byte) in b.into_iter().enumerate() {
            if matches!(i, 4 | 6 | 8 | 10) {
                text.push('-');
            }
            text.push(char::from(HEX[usize::from(byte >> 4)]));
            text.push(char::from(HEX[usize::from(byte & 0xf)]));
        }
        text
    }
}

/// Limits and namespace configuration that rules depend on. Defaults are Temporal's.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The namespace's name, written into events that name it.
    pub namespace: String,
    /// How long closed runs are kept.
    pub retention: Duration,
    /// Start-to-close timeout of a workflow task when the start request names none (10 s).
    pub default_workflow_task_timeout: Duration,
    /// Longest workflow task timeout accepted (120 s); longer ones are cut.
    pub max_workflow_task_timeout: Duration,
    /// Events in one run at which it is terminated (51,200).
    pub history_count_error: i64,
    /// Events at which continue-as-new is suggested (4,096).
    pub history_count_suggest_continue_as_new: i64,
    /// History bytes at which the run is terminated (50 MiB).
    pub history_size_error: i64,
    /// History bytes at which continue-as-new is suggested (4 MiB).
    pub history_size_suggest_continue_as_new: i64,
    /// Bytes of mutable state at which the run is terminated (8 MiB).
    pub mutable_state_size_error: usize,
    /// Pending activities of one run (2,000).
    pub pending_activities_limit: usize,
    /// Pending children of one run (2,000).
    pub pending_children_limit: usize,
    /// Pending signals of one run to others (2,000).
    pub pending_signals_limit: usize,
    /// Pending requests of one run to cancel others (2,000).
    pub pending_cancels_limit: usize,
    /// Pending Nexus operations of one run (30).
    pub pending_nexus_operations_limit: usize,
    /// The limits of each Nexus operation.
    pub nexus: proto_messages::nexus::OperationLimits,
    /// Signals one run may receive (10,000).
    pub signals_limit: i64,
    /// Updates of one run that its worker has not answered or completed (10).
    pub updates_in_flight_limit: usize,
    /// Bytes of the requests among them (20 MiB).
    pub updates_in_flight_size_limit: usize,
    /// Updates of one run (2,000).
    pub updates_limit: usize,
    /// The share of that limit from which continue-as-new is suggested (0.9). 0 never suggests it.
    pub updates_suggest_share: f64,
    /// Buffered events of one run (100) before the workflow task is forced to fail.
    pub buffered_events_limit: usize,
    /// Completion callbacks of one run (2,000).
    pub callbacks_limit: usize,
    /// Those of one update (32).
    pub update_callbacks_limit: usize,
    /// Bytes of one payload-carrying field (2 MiB).
    pub blob_size_error: usize,
    /// Bytes of a failure kept in state while an activity is tried again (4 KiB).
    pub activity_failure_size_error: usize,
    /// Bytes of all buffered events of one run (2 MiB) before the workflow task is forced to fail.
    pub buffered_events_size_limit: usize,
    /// Bytes of a memo (2 MiB).
    pub memo_size_error: usize,
    /// Search attributes of one run (100).
    pub search_attributes_limit: usize,
    /// Bytes of one search attribute's value (2 KiB).
    pub search_attribute_size_error: usize,
    /// Bytes of all search attributes of one run (40 KiB).
    pub search_attributes_size_error: usize,
    /// Characters of an id (1,000).
    pub id_length: usize,
    /// Retry policy applied to activities that name none, and to unset fields.
    pub default_activity_retry: DefaultRetry,
    /// Retry policy defaults of workflows that ask for retries.
    pub default_workflow_retry: DefaultRetry,
    /// Workflow task attempts after which a failed one is re-dispatched with back-off (3), as Temporal does.
    pub workflow_task_retry_backoff_after: i32,
    /// Longest such back-off (10 min).
    pub workflow_task_retry_max_interval: Duration,
    /// Workflow tasks that have to end badly, one after the other, before lists tell of it (5); 0 never tells.
    pub workflow_task_problems_to_report: usize,
    /// Minimum interval between runs of a workflow that keeps continuing as new (1 s).
    pub continue_as_new_min_interval: Duration,
    /// Most reset points kept (20).
    pub reset_points_limit: usize,
    /// Whether a completion's new activities may be handed back with its answer when the worker asks for it
    /// (off until the caller can carry them).
    pub eager_activities: bool,
    /// The task queues with a concurrency limit. Only matching can give their activities a slot, so none is eager.
    pub limited_task_queues: BTreeSet<String>,
    /// Whether a response waits until a standby has stored the decision.
    pub waits_for_standby: bool,
    /// Whether each started attempt of an activity gets a [`crate::TaskKind::WorkerCheck`].
    pub checks_workers: bool,
    /// How long a chain of workflow tasks that only keep themselves alive may last (30 min).
    pub workflow_task_heartbeat_timeout: Duration,
    /// The names of the namespace's custom search attributes: commands have names, events the fields behind them.
    pub search_attribute_aliases: Aliases,
    /// Other namespaces that commands may name.
    pub other_namespaces: Vec<OtherNamespace>,
    /// Nexus endpoints that commands may name: their ids by their names.
    pub nexus_endpoints: BTreeMap<String, String>,
    /// The id of the key that signs the callback tokens of new Nexus operations: eight hex digits.
    pub callback_key_id: Option<String>,
    /// The namespace's workflow rules.
    pub workflow_rules: Vec<Rule>,
    /// The namespace's Worker Deployments. Applying an event never depends on them.
    pub deployments: Deployments,
    /// Whether the namespace replicates to other clusters: replication tasks are derived only then.
    pub replicated: bool,
    /// Whether runs store the request ids of pauses and unpauses. False below format level 3, whose
    /// hosts would report them as signals to other clusters.
    pub stores_pause_request_ids: bool,
    /// Whether large activity inputs stay out of the state. False below format level 5, whose hosts
    /// would start such an activity without its input.
    pub bounds_activity_payloads: bool,
    /// Whether buffered events and requests to delete a run are sent to other clusters, and kept
    /// when they arrive. False below format level 5, whose hosts cannot decode the tasks.
    pub replicates_unwritten_requests: bool,
    /// The failover versions that ended with a takeover without loss.
    pub fenced_versions: Vec<FailoverVersion>,
    /// How buffered events are stored.
    pub buffer_layout: crate::component::buffer::BufferLayout,
}

/// A namespace in which a run of another one may start children, signal and cancel.
#[derive(Clone, Debug)]
pub struct OtherNamespace {
    /// Its name.
    pub name: String,
    /// Its id.
    pub id: String,
    /// The names of its custom search attributes.
    pub search_attribute_aliases: Aliases,
}

impl Limits {
    /// The namespace that a command names, if that is another one that it may name.
    pub(crate) fn other_namespace(&self, name: &str) -> Option<&OtherNamespace> {
        self.other_namespaces
            .iter()
            .find(|other| other.name == name)
    }

    /// The namespace that a command means, and the names of its custom search attributes.
    pub(crate) fn aliases_of(&self, name: &str) -> (&str, &Aliases) {
        match self.other_namespace(name) {
            Some(other) => (&other.name, &other.search_attribute_aliases),
            None => (&self.namespace, &self.search_attribute_aliases),
        }
    }
}

/// Values for the unset fields of a retry policy.
#[derive(Clone, Copy, Debug)]
pub struct DefaultRetry {
    /// First interval (1 s).
    pub initial_interval: Duration,
    /// Growth per attempt (2.0).
    pub backoff_coefficient: f64,
    /// Longest interval, as a multiple of the first (100).
    pub maximum_interval_coefficient: f64,
    /// Most attempts; 0 is unlimited.
    pub maximum_attempts: i32,
}

impl Default for DefaultRetry {
    fn default() -> Self {
        Self {
            initial_interval: Duration::from_secs(1),
            backoff_coefficient: 2.0,
            maximum_interval_coefficient: 100.0,
            maximum_attempts: 0,
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            namespace: String::new(),
            retention: Duration::from_secs(3 * 86_400),
            default_workflow_task_timeout: Duration::from_secs(10),
            max_workflow_task_timeout: Duration::from_secs(120),
            history_count_error: 51_200,
            history_count_suggest_continue_as_new: 4_096,
            history_size_error: 50 << 20,
            history_size_suggest_continue_as_new: 4 << 20,
            mutable_state_size_error: 8 << 20,
            pending_activities_limit: 2_000,
            pending_children_limit: 2_000,
            pending_signals_limit: 2_000,
            pending_cancels_limit: 2_000,
            pending_nexus_operations_limit: 30,
            signals_limit: 10_000,
            updates_in_flight_limit: 10,
            updates_in_flight_size_limit: 20 << 20,
            updates_limit: 2_000,
            updates_suggest_share: 0.9,
            nexus: proto_messages::nexus::OperationLimits::DEFAULT,
            buffered_events_limit: 100,
            callbacks_limit: 2_000,
            update_callbacks_limit: 32,
            blob_size_error: 2 << 20,
            activity_failure_size_error: 4 << 10,
            buffered_events_size_limit: 2 << 20,
            memo_size_error: 2 << 20,
            search_attributes_limit: 100,
            search_attribute_size_error: 2 << 10,
            search_attributes_size_error: 40 << 10,
            id_length: 1_000,
            default_activity_retry: DefaultRetry::default(),
            default_workflow_retry: DefaultRetry::default(),
            workflow_task_retry_backoff_after: 3,
            workflow_task_retry_max_interval: Duration::from_secs(600),
            workflow_task_problems_to_report: 5,
            continue_as_new_min_interval: Duration::from_secs(1),
            reset_points_limit: 20,
            eager_activities: false,
            limited_task_queues: BTreeSet::new(),
            waits_for_standby: false,
            checks_workers: false,
            workflow_task_heartbeat_timeout: Duration::from_secs(1_800),
            search_attribute_aliases: Aliases::default(),
            other_namespaces: Vec::new(),
            nexus_endpoints: BTreeMap::new(),
            callback_key_id: None,
            workflow_rules: Vec::new(),
            deployments: Deployments::default(),
            replicated: false,
            stores_pause_request_ids: true,
            bounds_activity_payloads: true,
            replicates_unwritten_requests: false,
            fenced_versions: Vec::new(),
            buffer_layout: crate::component::buffer::BufferLayout::RowPerEvent,
        }
    }
}
