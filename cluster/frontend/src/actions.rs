//! Counts each namespace's usage in actions, with the types of Temporal's metric `action`.

use cluster_runtime::Metrics;
use prometheus::IntCounterVec;
use proto_messages::temporal::api::{command::v1::Command, enums::v1::CommandType};

pub(crate) struct Actions(IntCounterVec);

impl Actions {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        Self(metrics.counters(
            "action",
            "Usage: successful calls that start, signal, update, query or change a workflow or schedule, heartbeats, and workers' commands. The cluster that serves a call counts it.",
            &["service_name", "namespace", "action_type"],
        ))
    }

    /// Counts a call that has succeeded in this cluster, if its RPC is an action.
    pub(crate) fn count_call(&self, namespace: &str, rpc: &str) {
        let is_action = matches!(
            rpc,
            "StartWorkflowExecution"
                | "SignalWorkflowExecution"
                | "SignalWithStartWorkflowExecution"
                | "UpdateWorkflowExecution"
                | "ExecuteMultiOperation"
                | "QueryWorkflow"
                | "ResetWorkflowExecution"
                | "PauseWorkflowExecution"
                | "UnpauseWorkflowExecution"
                | "UpdateWorkflowExecutionOptions"
                | "RecordActivityTaskHeartbeat"
                | "RecordActivityTaskHeartbeatById"
                | "CreateSchedule"
                | "UpdateSchedule"
                | "PatchSchedule"
                | "DeleteSchedule"
        );
        if is_action {
            self.count(namespace, &format!("grpc_{rpc}"));
        }
    }

    /// Counts the result of [`of_commands`], once the task has completed.
    pub(crate) fn count_commands(&self, namespace: &str, actions: &[&str]) {
        for action in actions {
            self.count(namespace, action);
        }
    }

    fn count(&self, namespace: &str, action: &str) {
        let labels = ["frontend", namespace, action];
        self.0.with_label_values(&labels).inc();
    }
}

/// Returns the actions of one workflow task. All its markers together are one.
pub(crate) fn of_commands(commands: &[Command]) -> Vec<&'static str> {
    let types = commands.iter().map(Command::command_type);
    let has_markers = types.clone().any(|kind| kind == CommandType::RecordMarker);
    let markers = has_markers.then_some("command_BatchMarkers");
    types.filter_map(of_command).chain(markers).collect()
}

fn of_command(kind: CommandType) -> Option<&'static str> {
    Some(match kind {
        CommandType::StartTimer => "command_StartTimer",
        CommandType::ScheduleActivityTask => "command_ScheduleActivityTask",
        CommandType::StartChildWorkflowExecution => "command_StartChildWorkflowExecution",
        CommandType::SignalExternalWorkflowExecution => "command_SignalExternalWorkflowExecution",
        CommandType::UpsertWorkflowSearchAttributes => "command_UpsertWorkflowSearchAttributes",
        CommandType::ModifyWorkflowProperties => "command_ModifyWorkflowProperties",
        CommandType::ContinueAsNewWorkflowExecution => "command_ContinueAsNewWorkflowExecution",
        CommandType::ScheduleNexusOperation => "command_ScheduleNexusOperation",
        CommandType::RequestCancelNexusOperation => "command_RequestCancelNexusOperation",
        _ => return None,
    })
}
