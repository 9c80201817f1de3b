//! The valid requests that are mutated, and the steps that make each of them valid.

use anyhow::{Context, Result};
use base64::{Engine, prelude::BASE64_STANDARD};
use prost_reflect::{DynamicMessage, ReflectMessage, Value};
use proto_messages::temporal::api::protocol::v1::message::SequencingId;
use serde_json::{Value as Json, json};

use super::{
    case::{Case, HANDLED, POOL, is_accepted, message, request, send},
    wire::InOrder,
};

const METHODS: [&str; 13] = [
    "StartWorkflowExecution",
    "SignalWithStartWorkflowExecution",
    "SignalWorkflowExecution",
    "RequestCancelWorkflowExecution",
    "TerminateWorkflowExecution",
    "ResetWorkflowExecution",
    "UpdateWorkflowExecution",
    COMPLETE,
    "RespondWorkflowTaskFailed",
    "RecordActivityTaskHeartbeat",
    "RespondActivityTaskCompleted",
    "RespondActivityTaskFailed",
    "RespondActivityTaskCanceled",
];
const COMPLETE: &str = "RespondWorkflowTaskCompleted";
const UPDATE_MESSAGES: [&str; 3] = ["Acceptance", "Response", "Rejection"];
/// The event of the first command of a run.
const FIRST_COMMAND_EVENT: i64 = 5;

/// The Nexus endpoint without a handler.
pub const UNHANDLED: &str = "unhandled";
/// The custom search attributes: name, type and a valid value.
pub const ATTRIBUTES: [(&str, &str, &str); 5] = [
    ("Count", "INT", "1"),
    ("Price", "DOUBLE", "1.5"),
    ("Due", "DATETIME", r#""2030-01-01T00:00:00Z""#),
    ("Note", "TEXT", r#""a note""#),
    ("Tags", "KEYWORD_LIST", r#"["a"]"#),
];

/// The names of the methods, the update messages, and every command of the API.
pub fn names() -> Vec<String> {
    let command = POOL.get_message_by_name("temporal.api.command.v1.Command");
    let fields: Vec<_> = command.unwrap().fields().collect();
    let commands = fields
        .iter()
        .filter_map(|field| field.name().strip_suffix("_command_attributes"));
    let all = METHODS.into_iter().chain(UPDATE_MESSAGES).chain(commands);
    all.map(str::to_owned).collect()
}

pub fn of_task(token: &[u8]) -> Json {
    json!({ "task_token": BASE64_STANDARD.encode(token) })
}

fn merged(mut json: Json, more: Json) -> Json {
    let more = more.as_object().unwrap().clone();
    json.as_object_mut().unwrap().extend(more);
    json
}

fn payload(data: &str) -> Json {
    let [encoding, data] = ["json/plain", data].map(|text| BASE64_STANDARD.encode(text));
    json!({ "metadata": { "encoding": encoding }, "data": data })
}

fn payloads() -> Json {
    json!({ "payloads": [payload("1")] })
}

fn failure() -> Json {
    json!({ "message": "m", "application_failure_info": { "type": "T", "details": payloads() } })
}

fn search_attributes() -> Json {
    let fields = ATTRIBUTES.map(|(name, _, value)| (name, payload(value)));
    json!({ "indexed_fields": Json::from_iter(fields) })
}

fn retry_policy() -> Json {
    json!({ "initial_interval": "1s", "backoff_coefficient": 2, "maximum_attempts": 3 })
}

fn command(name: &str, attributes: Json) -> Json {
    json!({
        "command_type": format!("COMMAND_TYPE_{}", name.to_uppercase()),
        format!("{name}_command_attributes"): attributes,
    })
}

impl Case<'_> {
    /// Runs the scenario with this name, and returns whether the server accepted its mutated request.
    pub async fn run(&mut self, name: &str) -> Result<bool> {
        match name {
            "StartWorkflowExecution" => self.try_mutated(name, self.start()).await,
            "SignalWithStartWorkflowExecution" => {
                let signal = json!({ "signal_name": "s", "signal_input": payloads() });
                self.try_mutated(name, merged(self.start(), signal)).await
            }
            _ => {
                self.call("StartWorkflowExecution", self.start()).await?;
                let token = self.workflow_task(&self.id).await?.task_token;
                self.run_with_task(name, of_task(&token)).await
            }
        }
    }

    async fn run_with_task(&mut self, name: &str, task: Json) -> Result<bool> {
        let execution = json!({ "workflow_execution": { "workflow_id": self.id } });
        let fields = match name {
            "SignalWorkflowExecution" => json!({ "signal_name": "s", "input": payloads() }),
            "RequestCancelWorkflowExecution" => json!({ "reason": "r" }),
            "TerminateWorkflowExecution" => json!({ "reason": "r", "details": payloads() }),
            "ResetWorkflowExecution" => {
                self.call(COMPLETE, task).await?;
                let signal = merged(execution.clone(), json!({ "signal_name": "s" }));
                self.call("SignalWorkflowExecution", signal).await?;
                let reset = json!({ "workflow_task_finish_event_id": 4, "request_id": "r" });
                return self.try_mutated(name, merged(execution, reset)).await;
            }
            "UpdateWorkflowExecution"
            | "Acceptance"
            | "Response"
            | "Rejection"
            | "protocol_message" => {
                self.call(COMPLETE, task).await?;
                return self.update(name, execution).await;
            }
            COMPLETE => {
                let commands = ["schedule_activity_task", "start_timer"].map(|c| self.command(c));
                let sticky = json!({
                    "worker_task_queue": { "name": format!("{}sticky", self.id), "kind": 2 },
                    "schedule_to_start_timeout": "1s",
                });
                let fields = json!({ "commands": commands, "sticky_attributes": sticky });
                return self.try_mutated(name, merged(task, fields)).await;
            }
            "RespondWorkflowTaskFailed" => {
                let fields = json!({ "cause": 14, "failure": failure() });
                return self.try_mutated(name, merged(task, fields)).await;
            }
            _ if name.contains("ActivityTask") => return self.activity(name, task).await,
            _ => return self.complete_with(name, task).await,
        };
        // The event is buffered while the task is started.
        let is_buffered = self.dice.once_in(2);
        if !is_buffered {
            self.call(COMPLETE, task.clone()).await?;
        }
        let accepted = self.try_mutated(name, merged(execution, fields)).await?;
        if is_buffered && name != "TerminateWorkflowExecution" {
            self.call(COMPLETE, task).await?;
        }
        Ok(accepted)
    }

    /// Completes a task with one mutated command.
    async fn complete_with(&mut self, name: &str, mut task: Json) -> Result<bool> {
        let earlier = match name {
            "request_cancel_activity_task" => Some(self.command("schedule_activity_task")),
            "cancel_timer" => Some(self.command("start_timer")),
            "request_cancel_nexus_operation" => Some(command(
                "schedule_nexus_operation",
                json!({ "endpoint": UNHANDLED, "service": "s", "operation": "o" }),
            )),
            _ => None,
        };
        if let Some(earlier) = earlier {
            task = self.next_task(task, earlier).await?;
        }
        if name.contains("external") {
            let other = json!({ "workflow_id": format!("{}other", self.id) });
            let queue = json!({ "task_queue": { "name": other["workflow_id"] } });
            let start = merged(merged(self.start(), other), queue);
            self.call("StartWorkflowExecution", start).await?;
        }
        let command = self.mutated(message("command.v1.Command", self.command(name)));
        let mut completion = request(COMPLETE, task);
        completion.set_field_by_name("commands", Value::List(vec![Value::Message(command)]));
        is_accepted(send(self.cluster, &completion).await)
    }

    /// Completes a task with a valid command, and takes another task.
    async fn next_task(&self, task: Json, command: Json) -> Result<Json> {
        let fields = json!({ "commands": [command], "force_create_new_workflow_task": true });
        self.call(COMPLETE, merged(task, fields)).await?;
        Ok(of_task(&self.workflow_task(&self.id).await?.task_token))
    }

    async fn activity(&mut self, method: &str, task: Json) -> Result<bool> {
        let schedule = self.command("schedule_activity_task");
        let task = self.next_task(task, schedule).await?;
        let activity = of_task(&self.activity_token(&self.id).await?);
        let (fields, commands) = match method {
            "RespondActivityTaskCompleted" => (json!({ "result": payloads() }), None),
            "RespondActivityTaskFailed" => (json!({ "failure": failure() }), None),
            "RespondActivityTaskCanceled" => (
                json!({ "details": payloads() }),
                Some([self.command("request_cancel_activity_task")]),
            ),
            _ => (json!({ "details": payloads() }), None),
        };
        let completion = merged(task, json!({ "commands": commands }));
        self.call(COMPLETE, completion).await?;
        self.try_mutated(method, merged(activity, fields)).await
    }

    /// Sends an update and a worker's response to it. `name` is the part that is mutated.
    async fn update(&mut self, name: &str, execution: Json) -> Result<bool> {
        let input = json!({ "name": "set", "args": payloads() });
        let fields = json!({ "request": { "meta": { "update_id": "u" }, "input": input } });
        let mut update = request("UpdateWorkflowExecution", merged(execution, fields));
        let is_of_request = name == "UpdateWorkflowExecution";
        if is_of_request {
            update = self.mutated(update);
        }
        let cluster = self.cluster;
        let mut response = Box::pin(send(cluster, &update));
        let task = tokio::select! {
            early = &mut response => return is_accepted(early),
            task = self.workflow_task(&self.id) => task?,
        };
        let sent = task.messages.first().context("the task has no update")?;
        let Some(SequencingId::EventId(event_id)) = sent.sequencing_id else {
            anyhow::bail!("the update has no event id");
        };
        let mut reply = |kind: &str, json: Json| {
            let body = message(&format!("update.v1.{kind}"), json);
            let body = if kind == name {
                self.mutated(body)
            } else {
                body
            };
            protocol_message(&sent.protocol_instance_id, &body)
        };
        let messages = if name == "Rejection" {
            let rejection = json!({
                "rejected_request_message_id": sent.id,
                "rejected_request_sequencing_event_id": event_id,
                "failure": failure(),
            });
            vec![reply("Rejection", rejection)]
        } else {
            let acceptance = json!({
                "accepted_request_message_id": sent.id,
                "accepted_request_sequencing_event_id": event_id,
            });
            let result = json!({
                "meta": { "update_id": sent.protocol_instance_id },
                "outcome": { "failure": failure() },
            });
            vec![reply("Acceptance", acceptance), reply("Response", result)]
        };
        let mut completion = request(COMPLETE, of_task(&task.task_token));
        completion.set_field_by_name("messages", Value::List(messages));
        if name == "protocol_message" {
            let command = self.mutated(message("command.v1.Command", self.command(name)));
            completion.set_field_by_name("commands", Value::List(vec![Value::Message(command)]));
        }
        let completed = send(cluster, &completion).await;
        if is_of_request {
            completed.context("a valid response to the update failed")?;
            return is_accepted(response.await);
        }
        is_accepted(completed)
    }

    /// The fields that every command and request for a new run has.
    fn new_run(&self, queue: &str) -> Json {
        json!({
            "workflow_type": { "name": "Order" },
            "task_queue": { "name": queue },
            "workflow_task_timeout": "100s",
            "input": payloads(),
            "retry_policy": retry_policy(),
            "memo": { "fields": { "m": payload("1") } },
            "search_attributes": search_attributes(),
        })
    }

    fn start(&self) -> Json {
        let fields = json!({ "workflow_id": self.id, "priority": { "priority_key": 1 } });
        merged(self.new_run(&self.id), fields)
    }

    fn command(&self, name: &str) -> Json {
        let other = format!("{}other", self.id);
        let attributes = match name {
            "schedule_activity_task" => json!({
                "activity_id": "a",
                "activity_type": { "name": "Pack" },
                "task_queue": { "name": self.id },
                "start_to_close_timeout": "100s",
                "retry_policy": retry_policy(),
                "priority": { "priority_key": 1 },
            }),
            "request_cancel_activity_task" | "request_cancel_nexus_operation" => {
                json!({ "scheduled_event_id": FIRST_COMMAND_EVENT })
            }
            "start_timer" => json!({ "timer_id": "t", "start_to_fire_timeout": "100s" }),
            "cancel_timer" => json!({ "timer_id": "t" }),
            "complete_workflow_execution" => json!({ "result": payloads() }),
            "fail_workflow_execution" => json!({ "failure": failure() }),
            "cancel_workflow_execution" => json!({ "details": payloads() }),
            "request_cancel_external_workflow_execution" => json!({ "workflow_id": other }),
            "signal_external_workflow_execution" => {
                json!({ "execution": { "workflow_id": other }, "signal_name": "s" })
            }
            "record_marker" => json!({ "marker_name": "m", "details": { "d": payloads() } }),
            "continue_as_new_workflow_execution" => self.new_run(&self.id),
            "start_child_workflow_execution" => {
                merged(self.new_run(&other), json!({ "workflow_id": other }))
            }
            "upsert_workflow_search_attributes" => {
                json!({ "search_attributes": search_attributes() })
            }
            "modify_workflow_properties" => {
                json!({ "upserted_memo": { "fields": { "m": payload("2") } } })
            }
            "protocol_message" => json!({ "message_id": "Acceptance" }),
            "schedule_nexus_operation" => {
                json!({ "endpoint": HANDLED, "service": "s", "operation": "o", "input": payload("1") })
            }
            _ => panic!("add a valid {name} command here"),
        };
        command(name, attributes)
    }
}

fn protocol_message(update_id: &str, body: &DynamicMessage) -> Value {
    let descriptor = body.descriptor();
    let json = json!({ "id": descriptor.name(), "protocol_instance_id": update_id });
    let mut message = message("protocol.v1.Message", json);
    let any = message.get_field_by_name_mut("body").unwrap();
    let any = any.as_message_mut().unwrap();
    let url = format!("type.googleapis.com/{}", descriptor.full_name());
    any.set_field_by_name("type_url", Value::String(url));
    any.set_field_by_name("value", Value::Bytes(body.encode_in_order().into()));
    Value::Message(message)
}
