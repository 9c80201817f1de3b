//! Completion callbacks, against a web server that says what it is asked to say.

use std::{collections::HashMap, time::Duration};

use proto_messages::meridian::history::v1::{
    DeleteWorkflowExecutionRequest, UpdateWorkflowExecutionRequest,
};
use proto_messages::temporal::api::{
    common::v1::{
        Callback,
        callback::{Nexus, Variant},
    },
    enums::v1::{CallbackState as State, UpdateWorkflowExecutionLifecycleStage as Stage},
    workflow::v1::CallbackInfo,
    workflowservice::v1::StartWorkflowExecutionRequest,
};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpListener,
    sync::{mpsc, oneshot},
};

use crate::{
    answers::attaching,
    resets::reset_workflow,
    updates::{accept, answering, complete, update_request},
    world::*,
};

/// A request, and where its answer goes: a status.
struct Asked {
    headers: HashMap<String, String>,
    body: String,
    answer: oneshot::Sender<&'static str>,
}

/// A web server; each request has to be answered.
struct Target {
    url: String,
    requests: mpsc::UnboundedReceiver<Asked>,
}

impl Target {
    async fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}/done?x=1", listener.local_addr().unwrap());
        let (sender, requests) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            loop {
                let (socket, _) = listener.accept().await.expect("accepts");
                let mut socket = BufReader::new(socket);
                let mut lines = Vec::new();
                while lines.last().is_none_or(|line: &String| line != "\r\n") {
                    let mut line = String::new();
                    socket.read_line(&mut line).await.expect("a line");
                    lines.push(line);
                }
                assert_eq!(lines[0], "POST /done?x=1 HTTP/1.1\r\n");
                let headers = lines[1..]
                    .iter()
                    .filter_map(|line| line.trim().split_once(": "));
                let headers: HashMap<_, _> = headers
                    .map(|(name, value)| (name.to_lowercase(), value.to_owned()))
                    .collect();
                let mut body = vec![0; headers["content-length"].parse().expect("a length")];
                socket.read_exact(&mut body).await.expect("a body");
                let (answer, answered) = oneshot::channel();
                let body = String::from_utf8(body).expect("text");
                let asked = Asked {
                    headers,
                    body,
                    answer,
                };
                assert!(sender.send(asked).is_ok(), "somebody looks");
                // A caller that is gone gets no answer.
                if let Ok(status) = answered.await {
                    let answer = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n");
                    let _ = socket.write_all(answer.as_bytes()).await;
                }
            }
        });
        Self { url, requests }
    }

    async fn next(&mut self) -> Asked {
        let next = tokio::time::timeout(Duration::from_secs(15), self.requests.recv());
        next.await.expect("a request within 15 s").expect("open")
    }

    fn callback(&self) -> Callback {
        let nexus = Nexus {
            url: self.url.clone(),
            header: [("nexus-callback-token".to_owned(), "secret".to_owned())].into(),
        };
        Callback {
            variant: Some(Variant::Nexus(nexus)),
            ..Default::default()
        }
    }
}

/// Returns what is told of the callback once it is in this state.
async fn told(world: &World, id: &str, state: State) -> CallbackInfo {
    for _ in 0..1_000 {
        let callbacks = world.describe(id).await.unwrap().callbacks;
        if let Some(told) = callbacks.into_iter().find(|c| c.state() == state) {
            return told;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("the callback of {id} does not get {state:?}");
}

#[tokio::test]
async fn a_callback_is_delivered_after_failures_and_a_restart() {
    let mut target = Target::new().await;
    let world = World::new().await;
    let request = StartWorkflowExecutionRequest {
        completion_callbacks: vec![target.callback()],
        ..start_request("calls back")
    };
    let run = world.start_with(request).await.unwrap().run_id;
    told(&world, "calls back", State::Standby).await;
    let task = world.poll().await;
    world
        .complete(&task, complete_workflow("done"))
        .await
        .unwrap();

    let first = target.next().await;
    first.answer.send("503 Busy").unwrap();
    let waits = told(&world, "calls back", State::BackingOff).await;
    assert_eq!(waits.attempt, 1);
    let failure = waits.last_attempt_failure.unwrap();
    assert_eq!(failure.message, "handler error (UNAVAILABLE)");
    // The process dies while the target thinks about it.
    let second = target.next().await;
    let world = world.crash().await;
    drop(second.answer);

    let asked = target.next().await;
    // As a payload that is of no type of its own.
    assert!(asked.body.ends_with("done"), "{}", asked.body);
    let link = format!(
        "<temporal:///namespaces/test/workflows/calls%20back/{run}/history\
         ?eventID=1&eventType=WorkflowExecutionStarted&referenceType=EventReference>; \
         type=\"temporal.api.common.v1.Link.WorkflowEvent\""
    );
    for (name, value) in [
        ("nexus-operation-state", "succeeded"),
        ("nexus-callback-token", "secret"),
        ("content-type", "application/x-temporal-payload"),
        ("nexus-link", &link),
    ] {
        assert_eq!(asked.headers[name], value);
    }
    assert!(asked.headers["nexus-operation-start-time"].ends_with(" GMT"));
    assert!(asked.headers["nexus-operation-close-time"].ends_with('Z'));
    asked.answer.send("200 OK").unwrap();
    let taken = told(&world, "calls back", State::Succeeded).await;
    assert_eq!((taken.attempt, taken.last_attempt_failure), (2, None));
    let world = world.reopen().await;
    told(&world, "calls back", State::Succeeded).await;
}

#[tokio::test]
async fn a_target_learns_how_a_run_was_ended_and_may_refuse_for_good() {
    let mut target = Target::new().await;
    let world = World::new().await;
    let request = StartWorkflowExecutionRequest {
        completion_callbacks: vec![target.callback()],
        ..start_request("ends")
    };
    world.start_with(request.clone()).await.unwrap();
    let replace = StartWorkflowExecutionRequest {
        request_id: "other".into(),
        completion_callbacks: Vec::new(),
        workflow_id_conflict_policy: 3,
        ..request
    };
    let first = world.describe("ends").await.unwrap();
    let first = first.workflow_execution_info.unwrap().execution.unwrap();
    world.start_with(replace).await.unwrap();
    let asked = target.next().await;
    assert_eq!(asked.headers["nexus-operation-state"], "failed");
    let failure: serde_json::Value = serde_json::from_str(&asked.body).unwrap();
    let wanted = serde_json::json!({
        "message": "operation terminated",
        "metadata": { "type": "temporal.api.failure.v1.Failure" },
        "details": { "terminatedFailureInfo": {} },
    });
    assert_eq!(failure, wanted);
    asked.answer.send("400 Bad Request").unwrap();
    let refused = async {
        loop {
            let found = world.describe_run("ends", &first.run_id).await.unwrap();
            if found.callbacks[0].state() == State::Failed {
                return;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let refused = tokio::time::timeout(Duration::from_secs(15), refused).await;
    refused.expect("the callback failed for good");
}

#[tokio::test]
async fn a_target_learns_the_outcome_of_an_update_or_that_its_run_ended_first() {
    let mut target = Target::new().await;
    let world = World::new().await;
    world.start("u").await;
    world.complete(&world.poll().await, vec![]).await.unwrap();
    for (state, says) in [
        ("succeeded", "done"),
        ("failed", "AcceptedUpdateCompletedWorkflow"),
    ] {
        let mut request = update_request("u", state, Stage::Accepted);
        let update = request.request.as_mut().unwrap();
        (update.request_id, update.completion_callbacks) = (state.into(), vec![target.callback()]);
        let call = UpdateWorkflowExecutionRequest {
            namespace_id: NS.into(),
            request: Some(request),
            gateway_attempt: None,
        };
        let work = async {
            let task = world.poll().await;
            let mut answer = answering(&task, vec![accept(&task.messages[0])]);
            match state {
                "succeeded" => answer.messages.push(complete(&task.messages[0])),
                _ => answer.force_create_new_workflow_task = true,
            }
            world.complete_with(answer).await.unwrap();
        };
        tokio::join!(world.history.update_workflow_execution(call), work)
            .0
            .unwrap();
        if state == "failed" {
            world
                .complete(&world.poll().await, complete_workflow("over"))
                .await
                .unwrap();
        }
        let asked = target.next().await;
        assert_eq!(asked.headers["nexus-operation-state"], state);
        assert!(asked.body.contains(says), "{}", asked.body);
        asked.answer.send("200 OK").unwrap();
        told(&world, "u", State::Succeeded).await;
    }
}

#[tokio::test]
async fn a_reset_takes_along_the_callbacks_that_came_after_its_point() {
    let mut target = Target::new().await;
    let world = World::new().await;
    let request = StartWorkflowExecutionRequest {
        completion_callbacks: vec![target.callback()],
        ..start_request("w")
    };
    let first = world.start_with(request).await.unwrap().run_id;
    world.complete(&world.poll().await, vec![]).await.unwrap();
    let mut late = attaching("w", "late");
    late.completion_callbacks = vec![target.callback()];
    late.on_conflict_options
        .as_mut()
        .unwrap()
        .attach_completion_callbacks = true;
    world.start_with(late).await.unwrap();

    reset_workflow(&world, "w", 4, "r").await.unwrap();
    let task = world.poll().await;
    world
        .complete(&task, complete_workflow("again"))
        .await
        .unwrap();
    for _ in 0..2 {
        let asked = target.next().await;
        assert!(asked.body.ends_with("again"), "{}", asked.body);
        asked.answer.send("200 OK").unwrap();
    }
    let before = world.describe_run("w", &first).await.unwrap().callbacks;
    let states: Vec<_> = before.iter().map(CallbackInfo::state).collect();
    assert_eq!(states, [State::Standby; 2]);
}

/// The callback bypasses the frontend here, as one in a replicated history does.
#[tokio::test]
async fn a_callback_is_not_called_until_its_address_is_allowed() {
    let mut target = Target::new().await;
    let world = World::with(vec![allowed_callbacks("other.example")]).await;
    let request = StartWorkflowExecutionRequest {
        completion_callbacks: vec![target.callback()],
        ..start_request("blocked")
    };
    world.start_with(request).await.unwrap();
    let task = world.poll().await;
    world
        .complete(&task, complete_workflow("done"))
        .await
        .unwrap();
    let blocked = told(&world, "blocked", State::BackingOff).await;
    let reason = blocked.last_attempt_failure.unwrap().message;
    assert!(
        reason.contains("does not match any configured callback address"),
        "{reason}"
    );
    assert!(target.requests.is_empty());

    let world = world.reopen_with(Vec::new()).await;
    target.next().await.answer.send("200 OK").unwrap();
    told(&world, "blocked", State::Succeeded).await;
}

/// Deletes a running workflow, responds to its callback with `statuses`, and waits for its removal.
async fn check_deletion(world: World, statuses: &[&'static str]) {
    let mut target = Target::new().await;
    let request = StartWorkflowExecutionRequest {
        completion_callbacks: vec![target.callback()],
        ..start_request("deleted")
    };
    world.start_with(request).await.unwrap();
    let call = DeleteWorkflowExecutionRequest {
        namespace_id: NS.into(),
        execution: Some(execution("deleted", "")),
        ..Default::default()
    };
    world.history.delete_workflow_execution(call).await.unwrap();
    for status in statuses {
        let asked = target.next().await;
        assert!(asked.body.contains("terminated"), "{}", asked.body);
        world.describe("deleted").await.expect("the run is kept");
        asked.answer.send(status).unwrap();
    }
    let removed = async {
        while world.describe("deleted").await.is_ok() {
            // Dropping a request fails it.
            drop(target.requests.try_recv());
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let removed = tokio::time::timeout(Duration::from_secs(60), removed).await;
    removed.expect("the run is removed");
}

#[tokio::test]
async fn a_deleted_run_is_kept_until_its_callback_is_delivered() {
    check_deletion(World::new().await, &["503 Busy", "200 OK"]).await;
}

#[tokio::test]
async fn after_the_grace_period_a_deleted_run_waits_only_for_a_first_attempt() {
    let world = World::with(vec![("callback.deletionGracePeriod", "0s".into())]).await;
    check_deletion(world, &["503 Busy"]).await;
}

#[tokio::test(start_paused = true)]
async fn a_standby_keeps_an_expired_run_that_owes_a_callback() {
    let world = World::in_paused_time().await;
    world.retain_for(Duration::from_secs(60));
    // This address is not allowed, so each attempt fails without a connection.
    let nexus = Nexus {
        url: "blocked://caller".into(),
        ..Default::default()
    };
    let callback = Callback {
        variant: Some(Variant::Nexus(nexus)),
        ..Default::default()
    };
    let request = StartWorkflowExecutionRequest {
        completion_callbacks: vec![callback],
        ..start_request("owes")
    };
    world.start_with(request).await.unwrap();
    let task = world.poll().await;
    world
        .complete(&task, complete_workflow("done"))
        .await
        .unwrap();

    world.fail_over("there", 2);
    tokio::time::sleep(Duration::from_secs(600)).await;
    world.describe("owes").await.expect("the standby keeps it");

    world.fail_over("here", 11);
    tokio::time::sleep(Duration::from_secs(60)).await;
    world.describe("owes").await.expect_err("it has expired");
}
