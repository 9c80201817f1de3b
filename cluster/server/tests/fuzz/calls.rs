//! Calls of every RPC that the frontend serves, some of them damaged on the wire.

use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use http_body_util::{BodyExt, Full};
use prost::Message;
use prost_reflect::{DynamicMessage, MessageDescriptor, MethodDescriptor, Value};
use proto_messages::temporal::api::{
    common::v1::WorkflowType, taskqueue::v1::TaskQueue, workflowservice::v1 as api,
};
use proto_rpcs::{Access, LongPoll, QuotaClass, Rpc, SERVICES};
use tonic::{Code, Status, body::Body, transport::Channel};
use tower::ServiceExt;

use crate::{
    Findings,
    dice::Dice,
    make::{Heard, Maker},
    wire::InOrder,
};

/// Calls at once.
const CALLERS: usize = 32;
/// The services on the frontend's port that the table of RPCs does not have.
const OWN: [&str; 5] = [
    "meridian.replication.v1.ReplicationExtensionService",
    "meridian.audit.v1.AuditService",
    "meridian.taskqueue.v1.TaskQueueService",
    "meridian.failover.v1.FailoverService",
    "meridian.backup.v1.BackupService",
];

/// A call that goes on after its deadline.
const STUCK: &str = "not even its deadline ended the call";
/// What workers answer workflow tasks with, mostly by completing them.
const OF_WORKFLOWS: [&str; 5] = [
    "/RespondWorkflowTaskCompleted",
    "/RespondWorkflowTaskCompleted",
    "/RespondWorkflowTaskCompleted",
    "/RespondWorkflowTaskCompleted",
    "/RespondWorkflowTaskFailed",
];
/// The same for activities.
const OF_ACTIVITIES: [&str; 4] = [
    "/RespondActivityTaskCompleted",
    "/RespondActivityTaskFailed",
    "/RespondActivityTaskCanceled",
    "/RecordActivityTaskHeartbeat",
];

/// An RPC as it is called here.
struct Called {
    path: String,
    input: MessageDescriptor,
    output: MessageDescriptor,
    /// Whether it may wait for something to happen.
    is_long: bool,
    /// Whether it changes namespaces or what they are made of, which would end the others' work.
    is_admin: bool,
}

impl Called {
    fn new(method: &MethodDescriptor, row: Option<&Rpc>) -> Self {
        let service = method.parent_service().full_name().to_owned();
        Self {
            path: format!("/{service}/{}", method.name()),
            input: method.input(),
            output: method.output(),
            is_long: row.is_none_or(|r| r.quota == QuotaClass::Long || r.long_poll != LongPoll::No),
            is_admin: row.is_none_or(|r| r.access == Access::Admin),
        }
    }
}

/// Makes so many calls, most of them about this namespace.
pub async fn calls(
    to: &Channel,
    namespace: &'static str,
    seed: u64,
    count: usize,
    findings: &Findings,
) {
    let descriptors = crate::descriptors();
    let mut all = Vec::new();
    for service in descriptors.services() {
        let table = SERVICES.iter().find(|s| s.name == service.full_name());
        for method in service.methods().filter(|m| !m.is_client_streaming()) {
            let row = table.and_then(|t| t.rpcs.iter().find(|rpc| rpc.name == method.name()));
            if row.is_some_and(|row| row.is_served) || OWN.contains(&service.full_name()) {
                all.push(Called::new(&method, row));
            }
        }
    }
    assert!(all.len() > 100, "{}", all.len());
    let heard = Heard::default();
    let callers = (0..CALLERS).map(|caller| {
        let maker = Maker {
            dice: Dice::new(seed ^ (caller as u64) << 32),
            heard: &heard,
            descriptors: &descriptors,
            namespace,
            strange_in: 20,
            filled: 2,
        };
        call_again_and_again(to, maker, &all, count.div_ceil(CALLERS), findings)
    });
    futures::future::join_all(callers).await;
}

async fn call_again_and_again(
    to: &Channel,
    mut maker: Maker<'_>,
    all: &[Called],
    count: usize,
    findings: &Findings,
) {
    let namespace = maker.namespace;
    for _ in 0..count {
        let mut rpc = maker.dice.pick(all);
        if rpc.is_long && maker.dice.below(4) > 0 {
            rpc = maker.dice.pick(all);
        }
        maker.strange_in = *maker.dice.pick(&[5, 20, 200, 2_000]);
        maker.namespace = if rpc.is_admin { "spare" } else { namespace };
        maker.filled = *maker.dice.pick(&[0, 1, 2, 8]);
        // Workers are what most of the server is for: what they answer leads deepest.
        let task = match maker.dice.once_in(4) {
            true => task(to, &mut maker, all).await,
            false => None,
        };
        let mut request = match &task {
            Some((answer, _)) => {
                rpc = answer;
                maker.request(&rpc.input)
            }
            None => maker.request(&rpc.input),
        };
        if let Some((_, token)) = task {
            request.set_field_by_name("task_token", token);
            request.set_field_by_name("namespace", Value::String(namespace.into()));
        }
        // By chance it may name the namespace that the others work in, and close it.
        let named = request.get_field_by_name("namespace");
        let is_in_use =
            named.is_some_and(|name| matches!(name.as_str(), Some("orders" | "shared")));
        if is_in_use && rpc.is_admin && rpc.path.ends_with("Namespace") {
            request.set_field_by_name("namespace", Value::String("spare".into()));
        }
        let mut bytes = request.encode_in_order();
        if maker.dice.once_in(10) {
            maker.dice.spoil(&mut bytes);
        }
        let (status, answer) = call(to, &rpc.path, &bytes).await;
        // Not UNAVAILABLE: another attempt may find what this one lacked.
        let is_fault = match status.code() {
            Code::Internal | Code::Unknown | Code::DataLoss => true,
            // `RecordPair` is a compare-and-set, and this is its response to a wrong generation.
            Code::Aborted if status.message().starts_with("another copy of the pair") => false,
            Code::Aborted => {
                status.message() != cluster_rpc::status::completion_pages_lost().message()
            }
            Code::DeadlineExceeded => status.message() == STUCK,
            _ => false,
        };
        findings.count(&rpc.path, &status);
        if is_fault {
            let said = DynamicMessage::decode(rpc.input.clone(), &*bytes);
            let said = said.map(|m| serde_json::to_string(&m).unwrap_or_default());
            let said = said.unwrap_or_else(|_| format!("{bytes:02x?}"));
            findings.add(
                &format!("{} {:?}: {}", rpc.path, status.code(), status.message()),
                &said,
            );
        }
        if status.code() == Code::Ok {
            maker.heard.taken(request, &mut maker.dice);
        }
        if let Some(answer) = answer
            && let Ok(answer) = DynamicMessage::decode(rpc.output.clone(), answer)
        {
            maker.heard.hear(&answer, &mut maker.dice);
        }
    }
}

/// Takes a task, after a start that makes sure of one: an RPC to answer it with, and its token.
async fn task<'a>(
    to: &Channel,
    maker: &mut Maker<'_>,
    all: &'a [Called],
) -> Option<(&'a Called, Value)> {
    let named = |name: &str| all.iter().find(|rpc| rpc.path.ends_with(name));
    let queue = Some(TaskQueue {
        name: "orders".into(),
        ..Default::default()
    });
    let (poll, message, answers) = match maker.dice.once_in(3) {
        true => {
            let message = api::PollActivityTaskQueueRequest {
                namespace: maker.namespace.into(),
                task_queue: queue,
                ..Default::default()
            };
            (
                named("/PollActivityTaskQueue")?,
                message.encode_to_vec(),
                &OF_ACTIVITIES[..],
            )
        }
        false => {
            let start = api::StartWorkflowExecutionRequest {
                namespace: maker.namespace.into(),
                workflow_id: format!("order-{}", maker.dice.below(40)),
                workflow_type: Some(WorkflowType {
                    name: "Order".into(),
                }),
                task_queue: queue.clone(),
                ..Default::default()
            };
            call(
                to,
                &named("/StartWorkflowExecution")?.path,
                &start.encode_to_vec(),
            )
            .await;
            let message = api::PollWorkflowTaskQueueRequest {
                namespace: maker.namespace.into(),
                task_queue: queue,
                ..Default::default()
            };
            (
                named("/PollWorkflowTaskQueue")?,
                message.encode_to_vec(),
                &OF_WORKFLOWS[..],
            )
        }
    };
    let (_, answer) = call(to, &poll.path, &message).await;
    let task = DynamicMessage::decode(poll.output.clone(), answer?).ok()?;
    maker.heard.hear(&task, &mut maker.dice);
    let token = task.get_field_by_name("task_token")?.into_owned();
    let answer = named(maker.dice.pick::<&str>(answers))?;
    (token != Value::Bytes(Bytes::new())).then_some((answer, token))
}

/// Makes a call, and waits at most as long as a short poll lasts. The answer is the first one of a stream.
async fn call(to: &Channel, path: &str, message: &[u8]) -> (Status, Option<Bytes>) {
    let mut framed = BytesMut::with_capacity(message.len() + 5);
    framed.put_u8(0);
    framed.put_u32(u32::try_from(message.len()).expect("no message is that large"));
    framed.put(message);
    let request = http::Request::post(path)
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .header("grpc-timeout", "2500m")
        .body(Body::new(Full::new(framed.freeze())))
        .expect("a request");
    let answered = async {
        let response = to.clone().oneshot(request).await;
        let response = response.map_err(|e| Status::from_error(e.into()))?;
        if let Some(status) = Status::from_header_map(response.headers()) {
            return Err(status);
        }
        let whole = response.into_body().collect().await?;
        let status = whole.trailers().and_then(Status::from_header_map);
        match status.unwrap_or_else(|| Status::unknown("an answer without a status")) {
            status if status.code() == Code::Ok => Ok(whole.to_bytes()),
            status => Err(status),
        }
    };
    match tokio::time::timeout(Duration::from_secs(10), answered).await {
        Ok(Ok(frames)) if frames.len() >= 5 => {
            let length = frames[1..5]
                .iter()
                .fold(0, |l, byte| l << 8 | usize::from(*byte));
            let first = frames.slice(5..(5 + length).min(frames.len()));
            (Status::ok(""), Some(first))
        }
        Ok(Ok(_)) => (Status::ok(""), None),
        Ok(Err(status)) => (status, None),
        Err(_) => (Status::deadline_exceeded(STUCK), None),
    }
}
