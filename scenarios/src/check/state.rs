//! All clusters describe the same state, and no parent waits for a child that has closed.
//!
//! Descriptions are compared as whole messages, so a new API field is compared by default.
//! [`ClusterState::clear_local_fields`] lists the exceptions.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
};

use proto_messages::temporal::api::{
    enums::v1::WorkflowExecutionStatus as Status,
    nexus::v1::Endpoint,
    operatorservice::v1::ListSearchAttributesResponse,
    rules::v1::WorkflowRule,
    taskqueue::v1::TaskQueueConfig,
    workflowservice::v1::{
        DescribeActivityExecutionResponse, DescribeBatchOperationResponse,
        DescribeNamespaceResponse, DescribeNexusOperationExecutionResponse,
        DescribeScheduleResponse, DescribeWorkflowExecutionResponse,
        list_worker_deployments_response::WorkerDeploymentSummary,
    },
};

use super::{Checker, Judgement, RunKey, run_name};

/// How many differing fields of one object the evidence shows for each cluster.
const FIELDS_SHOWN: usize = 4;

/// What one cluster describes of the drill's namespace.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterState {
    pub(crate) cluster: String,
    pub(crate) namespace: DescribeNamespaceResponse,
    pub(crate) search_attributes: ListSearchAttributesResponse,
    pub(crate) rules: BTreeMap<String, WorkflowRule>,
    pub(crate) endpoints: BTreeMap<String, Endpoint>,
    pub(crate) task_queues: BTreeMap<String, TaskQueueConfig>,
    pub(crate) deployments: BTreeMap<String, WorkerDeploymentSummary>,
    pub(crate) workflows: BTreeMap<RunKey, DescribeWorkflowExecutionResponse>,
    /// Standalone activities.
    pub(crate) activities: BTreeMap<RunKey, DescribeActivityExecutionResponse>,
    /// Standalone Nexus operations.
    pub(crate) operations: BTreeMap<RunKey, DescribeNexusOperationExecutionResponse>,
    pub(crate) schedules: BTreeMap<String, DescribeScheduleResponse>,
    pub(crate) batches: BTreeMap<String, DescribeBatchOperationResponse>,
}

impl ClusterState {
    /// Clears the fields that describe a cluster's own storage and not the replicated state.
    fn clear_local_fields(&mut self) {
        for failover in &mut self.namespace.failover_history {
            // In a switchover, both clusters record the change by their own clocks.
            failover.failover_time = None;
        }
        for workflow in self.workflows.values_mut() {
            if let Some(info) = &mut workflow.workflow_execution_info {
                // Each cluster counts its own transactions.
                info.state_transition_count = 0;
                // The stored size includes local task ids and losing branches.
                info.history_size_bytes = 0;
                if let Some(versioning) = &mut info.versioning_info {
                    // Only the cluster that dispatched the workflow task knows how it was routed.
                    versioning.version_transition = None;
                    versioning.revision_number = 0;
                }
                info.versioning_info
                    .take_if(|versioning| *versioning == Default::default());
            }
            // As in Temporal, the retries of a failed workflow task write no event until one succeeds.
            let task = workflow.pending_workflow_task.as_mut();
            if let Some(transient) = task.filter(|task| 1 < task.attempt) {
                *transient = Default::default();
            }
        }
        for operation in self.operations.values_mut() {
            operation.long_poll_token.clear();
            if let Some(info) = &mut operation.info {
                (info.state_transition_count, info.state_size_bytes) = (0, 0);
                if info.close_time.is_none() {
                    // It lasts until the moment of the call.
                    info.execution_duration = None;
                }
            }
        }
        for activity in self.activities.values_mut() {
            // The token encodes the transition count.
            activity.long_poll_token.clear();
            if let Some(info) = &mut activity.info {
                // As for workflows.
                info.state_transition_count = 0;
                info.state_size_bytes = 0;
            }
        }
    }

    fn objects(&self) -> usize {
        let executions = self.workflows.len()
            + self.activities.len()
            + self.operations.len()
            + self.batches.len();
        let settings = self.rules.len() + self.endpoints.len() + self.task_queues.len();
        1 + executions + settings + self.schedules.len() + self.deployments.len()
    }
}

/// Compares every cluster with the first. `when` completes the title of the result.
pub(crate) fn equal_state(states: &[ClusterState], when: &str) -> Judgement {
    let mut states = states.to_vec();
    states.iter_mut().for_each(ClusterState::clear_local_fields);
    let (objects, against) = match states.split_first() {
        Some((first, others)) => {
            let found = others.iter().flat_map(|other| differences(first, other));
            (first.objects(), found.collect())
        }
        None => (0, vec!["no cluster was read".to_owned()]),
    };
    Judgement::of(
        Checker::EqualState,
        &format!("all clusters describe the same state {when}"),
        against,
        format!("{objects} objects in {} clusters", states.len()),
        "objects differ",
    )
}

fn differences(a: &ClusterState, b: &ClusterState) -> Vec<String> {
    let mut diff = Diff {
        clusters: (&a.cluster, &b.cluster),
        found: Vec::new(),
    };
    diff.message("namespace", &a.namespace, &b.namespace);
    let attributes = (&a.search_attributes, &b.search_attributes);
    diff.message("search attributes", attributes.0, attributes.1);
    diff.map("workflow rule", &a.rules, &b.rules);
    diff.map("Nexus endpoint", &a.endpoints, &b.endpoints);
    diff.map("task queue", &a.task_queues, &b.task_queues);
    diff.map("standalone activity", &a.activities, &b.activities);
    diff.map("standalone operation", &a.operations, &b.operations);
    diff.map("deployment", &a.deployments, &b.deployments);
    diff.map("schedule", &a.schedules, &b.schedules);
    diff.map("batch operation", &a.batches, &b.batches);
    // The history checker reports missing runs. Retention may have deleted a copy since it ran.
    for (run, described) in &a.workflows {
        if let Some(other) = b.workflows.get(run) {
            diff.message(&run_name(run), described, other);
        }
    }
    diff.found
}

/// The differences between two clusters.
struct Diff<'a> {
    clusters: (&'a str, &'a str),
    found: Vec<String>,
}

impl Diff<'_> {
    fn map<K: Ord + Debug, M: PartialEq + Debug>(
        &mut self,
        kind: &str,
        a: &BTreeMap<K, M>,
        b: &BTreeMap<K, M>,
    ) {
        for key in a.keys().chain(b.keys()).collect::<BTreeSet<_>>() {
            let name = format!("{kind} {key:?}");
            let cluster = match (a.get(key), b.get(key)) {
                (Some(a), Some(b)) => {
                    self.message(&name, a, b);
                    continue;
                }
                (Some(_), None) => self.clusters.0,
                (None, _) => self.clusters.1,
            };
            self.found.push(format!("{name} is on {cluster} only"));
        }
    }

    fn message<M: PartialEq + Debug>(&mut self, name: &str, a: &M, b: &M) {
        if a == b {
            return;
        }
        let (a, b) = (fields(a), fields(b));
        let only = |own: &BTreeSet<String>, other: &BTreeSet<String>| {
            let shown = own.difference(other).take(FIELDS_SHOWN);
            shown.cloned().collect::<Vec<_>>().join(", ")
        };
        self.found.push(format!(
            "{name}: {} has [{}]; {} has [{}]",
            self.clusters.0,
            only(&a, &b),
            self.clusters.1,
            only(&b, &a)
        ));
    }
}

/// Flattens a message's debug output into one `path.to.field: value` line per value.
fn fields(message: &dyn Debug) -> BTreeSet<String> {
    let (mut path, mut fields) = (Vec::new(), BTreeSet::new());
    let text = format!("{message:#?}");
    for line in text.lines().map(|line| line.trim().trim_end_matches(',')) {
        if line.ends_with(['{', '(', '[']) {
            path.push(line.split_once(": ").map(|(field, _)| field));
        } else if matches!(line, "}" | ")" | "]") {
            path.pop();
        } else {
            let parts: Vec<&str> = path.iter().flatten().copied().chain([line]).collect();
            fields.insert(parts.join("."));
        }
    }
    fields
}

/// Finds open workflows that still wait for a child run that has closed without a successor.
pub(crate) fn parents_notified(state: &ClusterState) -> Judgement {
    let status = |described: &DescribeWorkflowExecutionResponse| {
        let info = described.workflow_execution_info.as_ref();
        info.map_or(Status::Unspecified, |info| info.status())
    };
    let is_open = |status| matches!(status, Status::Running | Status::Paused);
    let (mut children, mut against) = (0, Vec::new());
    for (run, parent) in state.workflows.iter().filter(|(_, d)| is_open(status(d))) {
        for child in &parent.pending_children {
            children += 1;
            let key = (child.workflow_id.clone(), child.run_id.clone());
            // The parent names the first run of a chain, and waits for its last run.
            let chain = state.workflows.iter().filter(|(other, described)| {
                let info = described.workflow_execution_info.as_ref();
                **other == key
                    || (other.0 == key.0 && info.is_some_and(|i| i.first_run_id == key.1))
            });
            let statuses: Vec<Status> = chain.map(|(_, described)| status(described)).collect();
            let has_ended = statuses.iter().any(|s| *s != Status::ContinuedAsNew);
            if has_ended && !statuses.iter().copied().any(is_open) {
                let (parent, child) = (run_name(run), run_name(&key));
                against.push(format!("{parent} waits for {child}, which is {statuses:?}"));
            }
        }
    }
    Judgement::of(
        Checker::Families,
        "no parent waits for a child that has closed",
        against,
        format!("{children} pending children"),
        "parents were not notified",
    )
}

#[cfg(test)]
mod tests {
    use proto_messages::temporal::api::workflow::v1::{
        PendingActivityInfo, PendingChildExecutionInfo, WorkflowExecutionInfo,
    };

    use super::*;

    fn key(id: &str) -> RunKey {
        (id.to_owned(), format!("{id}-run"))
    }

    fn workflow(status: Status) -> DescribeWorkflowExecutionResponse {
        DescribeWorkflowExecutionResponse {
            workflow_execution_info: Some(WorkflowExecutionInfo {
                status: status.into(),
                ..Default::default()
            }),
            pending_activities: vec![PendingActivityInfo::default()],
            ..Default::default()
        }
    }

    /// Returns the evidence after `change` is applied to one of two equal clusters.
    fn evidence(change: impl Fn(&mut ClusterState)) -> Vec<String> {
        let mut states = ["west", "east"].map(|cluster| ClusterState {
            cluster: cluster.to_owned(),
            workflows: [(key("order"), workflow(Status::Running))].into(),
            schedules: [("daily".to_owned(), Default::default())].into(),
            ..Default::default()
        });
        change(&mut states[1]);
        equal_state(&states, "at the end").evidence
    }

    #[test]
    fn only_a_closed_operation_has_the_same_duration_everywhere() {
        for (close_time, is_equal) in [(None, true), (Some(Default::default()), false)] {
            let states = [1, 2].map(|seconds| {
                let mut operation = DescribeNexusOperationExecutionResponse::default();
                let info = operation.info.get_or_insert_default();
                info.close_time = close_time;
                info.execution_duration = Some(prost_types::Duration { seconds, nanos: 0 });
                ClusterState {
                    operations: [(key("pay"), operation)].into(),
                    ..Default::default()
                }
            });
            assert_eq!(equal_state(&states, "at the end").passed, is_equal);
        }
    }

    #[test]
    fn a_difference_in_any_kind_of_object_fails() {
        let changes: [fn(&mut ClusterState); 9] = [
            |s| s.namespace.failover_version = 2,
            |s| s.search_attributes.custom_attributes = [("Region".to_owned(), 2)].into(),
            |s| s.rules = [("rule".to_owned(), Default::default())].into(),
            |s| s.endpoints = [("id".to_owned(), Default::default())].into(),
            |s| s.task_queues = [("queue".to_owned(), Default::default())].into(),
            |s| s.activities = [(key("activity"), Default::default())].into(),
            |s| s.batches = [("job".to_owned(), Default::default())].into(),
            |s| s.schedules.clear(),
            |s| s.workflows = [(key("order"), workflow(Status::Paused))].into(),
        ];
        assert_eq!(evidence(|_| {}), [""; 0]);
        for (n, change) in changes.into_iter().enumerate() {
            assert_eq!(evidence(change).len(), 1, "change {n}");
        }
        assert!(!equal_state(&[], "at the end").passed);
    }

    #[test]
    fn the_evidence_names_the_field_and_local_fields_are_ignored() {
        let found = evidence(|state| {
            let order = state.workflows.get_mut(&key("order")).expect("a workflow");
            order.pending_activities[0].paused = true;
            let info = order.workflow_execution_info.get_or_insert_default();
            info.state_transition_count = 7;
        });
        let expected = "order run order-run: west has [pending_activities.paused: false]; \
                        east has [pending_activities.paused: true]";
        assert_eq!(found, [expected]);
    }

    #[test]
    fn an_open_parent_of_a_closed_child_fails() {
        let passes = |parent: Status, child: Status, successor: Option<Status>| {
            let mut state = ClusterState::default();
            let mut described = workflow(parent);
            described.pending_children = vec![PendingChildExecutionInfo {
                workflow_id: key("child").0,
                run_id: key("child").1,
                ..Default::default()
            }];
            state.workflows.insert(key("parent"), described);
            state.workflows.insert(key("child"), workflow(child));
            if let Some(status) = successor {
                let mut next = workflow(status);
                let info = next.workflow_execution_info.get_or_insert_default();
                info.first_run_id = key("child").1;
                let next_key = (key("child").0, "next".to_owned());
                state.workflows.insert(next_key, next);
            }
            parents_notified(&state).passed
        };
        assert!(passes(Status::Running, Status::Running, None));
        assert!(!passes(Status::Running, Status::Terminated, None));
        assert!(passes(Status::Terminated, Status::Terminated, None));
        let continued = |next| passes(Status::Running, Status::ContinuedAsNew, Some(next));
        assert!(continued(Status::Running));
        assert!(!continued(Status::Completed));
    }
}
