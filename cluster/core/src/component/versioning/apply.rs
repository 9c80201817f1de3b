//! Derives a run's versioning state from events.

use cluster_deployments::{overrides, version};
use proto_ids::FailoverVersion;
use proto_messages::{
    meridian::record::v1::RunVersioning,
    temporal::api::{
        enums::v1::VersioningBehavior,
        history::v1::{
            HistoryEvent, WorkflowExecutionOptionsUpdatedEventAttributes,
            WorkflowExecutionStartedEventAttributes, WorkflowTaskCompletedEventAttributes,
        },
        workflow::v1::{VersioningOverride, versioning_override::Override},
    },
};

use crate::{
    MutableState,
    task::{Task, TaskKind},
};

/// Bounds the list of used versions. It is no setting, so that all clusters derive the same list.
const USED_VERSIONS_BYTES_MAX: usize = 1_500;

impl MutableState {
    pub(crate) fn begin_versioning(&mut self, a: &WorkflowExecutionStartedEventAttributes) {
        let mut state = RunVersioning {
            versioning_override: normalized(a.versioning_override.as_ref()),
            ..Default::default()
        };
        if let Some(pinned) = &a.inherited_pinned_version {
            state.set_behavior(VersioningBehavior::Pinned);
            state.version = Some(pinned.clone());
            state.inherited_pin = true;
            state.declined = a.declined_target_version_upgrade.clone();
        } else if let Some(source) = &a.inherited_auto_upgrade_info {
            state.set_behavior(VersioningBehavior::AutoUpgrade);
            state.version = source.source_deployment_version.clone();
            state.initial_behavior = source.continue_as_new_initial_versioning_behavior;
            let task = self
                .execution_info
                .0
                .task_versioning
                .get_or_insert_default();
            task.revision = source.source_deployment_revision_number;
        }
        self.set_versioning(state);
    }

    /// Adopts the behavior and version of the worker that completed a workflow task.
    #[expect(deprecated, reason = "older Temporal releases write only the string")]
    pub(crate) fn adopt_worker_version(
        &mut self,
        event: &HistoryEvent,
        a: &WorkflowTaskCompletedEventAttributes,
        tasks: &mut Vec<Task>,
    ) {
        let worker =
            (a.deployment_version.clone()).or_else(|| version::parse(&a.worker_deployment_version));
        let mut state = self.versioning().cloned().unwrap_or_default();
        state.behavior = worker.as_ref().map_or(0, |_| a.versioning_behavior);
        state.versioning_override.take_if(|pending| {
            matches!(&pending.r#override, Some(Override::OneTime(once)) if once.target_deployment_version == worker)
        });
        if let Some(worker) = &worker {
            add_used_version(&mut state.used_versions, version::id(worker));
        }
        let named = worker.is_none().then_some(&a.worker_deployment_name);
        let named = named.map_or("", String::as_str);
        if self.execution_info.unversioned_deployment != named {
            self.execution_info.0.unversioned_deployment = named.to_owned();
            tasks.push(visibility_task(event));
        }
        state.version = worker;
        self.change_versioning(event, state, tasks);
    }

    /// Sets or removes the override. A buffered event is applied on arrival and again when it
    /// enters history, because a standby sees it only after the workflow task's completion.
    pub(crate) fn apply_override(
        &mut self,
        event: &HistoryEvent,
        a: &WorkflowExecutionOptionsUpdatedEventAttributes,
        tasks: &mut Vec<Task>,
    ) {
        if a.versioning_override.is_none() && !a.unset_versioning_override {
            return;
        }
        let mut state = self.versioning().cloned().unwrap_or_default();
        state.versioning_override = normalized(a.versioning_override.as_ref());
        if state.versioning_override.is_some() {
            state.declined = None;
        }
        self.change_versioning(event, state, tasks);
    }

    /// Stores the state and ends a transition.
    fn change_versioning(
        &mut self,
        event: &HistoryEvent,
        state: RunVersioning,
        tasks: &mut Vec<Task>,
    ) {
        let before = self.version_directive();
        if self.set_versioning(state) {
            tasks.push(visibility_task(event));
        }
        let task = self.execution_info.0.task_versioning.as_mut();
        let held_activities = task.and_then(|task| task.transition.take()).is_some();
        if held_activities || before != self.version_directive() {
            self.dispatch_waiting_tasks(tasks);
        }
    }

    /// Returns whether the state changed. An unversioned run stores nothing.
    fn set_versioning(&mut self, state: RunVersioning) -> bool {
        let state = Some(state).filter(|state| *state != RunVersioning::default());
        let changed = state.as_ref() != self.versioning();
        self.execution_info.0.versioning = state.map(Box::new);
        changed
    }

    fn dispatch_waiting_tasks(&self, tasks: &mut Vec<Task>) {
        tasks.extend(self.execution_info.workflow_task.iter().map(|task| Task {
            version: task.version,
            fire_at: None,
            kind: TaskKind::WorkflowTask {
                scheduled_event_id: task.scheduled_event_id,
                attempt: task.attempt,
            },
        }));
        tasks.extend(self.activities.values().filter_map(|activity| {
            let (fire_at, kind) = activity.dispatch()?;
            Some(Task {
                version: activity.version,
                fire_at,
                kind,
            })
        }));
    }
}

fn normalized(given: Option<&VersioningOverride>) -> Option<VersioningOverride> {
    overrides::normalize(given?).ok()
}

fn add_used_version(used: &mut Vec<String>, id: String) {
    if !used.contains(&id) {
        used.push(id);
    }
    while USED_VERSIONS_BYTES_MAX < used.iter().map(String::len).sum() {
        used.remove(0);
    }
}

fn visibility_task(event: &HistoryEvent) -> Task {
    Task {
        version: FailoverVersion::new(event.version),
        fire_at: None,
        kind: TaskKind::Visibility,
    }
}
