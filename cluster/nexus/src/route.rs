//! The paths under which this server is called, which are Temporal Server's.

use bytes::Bytes;
use http::{Method, request::Parts};
use proto_messages::{
    meridian::nexus::v1::{CompleteNexusOperationRequest, DispatchNexusTaskRequest},
    temporal::api::failure::v1::Failure,
};

use crate::{
    completion,
    header::{self, escaped},
    operation,
    refusal::handler_error,
    token,
};

/// A path of Nexus.
#[derive(Debug)]
pub struct Route(Vec<String>);

/// What a request is for.
#[derive(Debug)]
pub enum Call {
    /// A worker.
    Dispatch(DispatchNexusTaskRequest),
    /// A workflow whose operation has ended.
    Complete(CompleteNexusOperationRequest),
}

impl Route {
    /// `None` for a path that is none of Nexus.
    pub fn of(path: &str) -> Option<Self> {
        let route = Self(header::segments(path)?);
        let is_known = matches!(
            route.segments()[..],
            ["namespaces", _, "task-queues", _, "nexus-services", ..]
                | ["nexus", "endpoints", _, "services", ..]
                | ["namespaces", _, "nexus", "callback"]
                | ["nexus", "callback"]
        );
        is_known.then_some(route)
    }

    fn segments(&self) -> Vec<&str> {
        self.0.iter().map(String::as_str).collect()
    }

    /// Reads a request that came this way. The error is a handler error.
    pub fn read(&self, head: &Parts, body: Bytes) -> Result<Call, Box<Failure>> {
        let bad = |text: String| Box::new(handler_error("BAD_REQUEST", text));
        if head.method != Method::POST {
            return Err(bad(format!(
                "invalid request method: expected POST, got \"{}\"",
                head.method
            )));
        }
        let segments = self.segments();
        let (namespace, task_queue, endpoint_id, rest) = match segments[..] {
            [
                "namespaces",
                namespace,
                "task-queues",
                queue,
                _,
                ref rest @ ..,
            ] => (namespace, queue, "", rest),
            ["nexus", "endpoints", id, _, ref rest @ ..] => ("", "", id, rest),
            ref callback => {
                return Ok(Call::Complete(CompleteNexusOperationRequest {
                    namespace: if let ["namespaces", name, ..] = callback {
                        (*name).to_owned()
                    } else {
                        String::new()
                    },
                    callback_token: header::text(&head.headers, token::HEADER).to_owned(),
                    completion: Some(completion::read(&head.headers, body).map_err(bad)?),
                }));
            }
        };
        let request = match *rest {
            [service, name] => operation::read_start(service, name, head, body),
            [service, name, "cancel"] => operation::read_cancel(service, name, "", head),
            [service, name, token, "cancel"] => operation::read_cancel(service, name, token, head),
            _ => return Err(Box::new(handler_error("NOT_FOUND", "not found"))),
        };
        Ok(Call::Dispatch(DispatchNexusTaskRequest {
            namespace: namespace.to_owned(),
            task_queue: task_queue.to_owned(),
            endpoint_id: endpoint_id.to_owned(),
            request: Some(request.map_err(bad)?),
        }))
    }
}

/// The path below which the services of a task queue are.
pub fn to_task_queue(namespace: &str, task_queue: &str) -> String {
    format!(
        "/namespaces/{}/task-queues/{}/nexus-services",
        escaped(namespace),
        escaped(task_queue)
    )
}

/// The path for completions of a namespace's operations.
pub fn to_callback(namespace: &str) -> String {
    format!("/namespaces/{}/nexus/callback", escaped(namespace))
}
