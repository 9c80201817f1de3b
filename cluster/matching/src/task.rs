//! A task in the hands of matching, and what becomes of it.

use proto_ids::Timestamp;
use proto_messages::{
    meridian::matching::v1::AddTaskRequest,
    temporal::api::{
        nexus::v1 as nexus, query::v1::WorkflowQuery,
        workflowservice::v1::PollWorkflowTaskQueueResponse,
    },
};
use schema_store::task_queue::Position;
use tokio::{sync::oneshot, time::Instant};

use crate::fairness::Terms;

/// How an offered task ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// Started, or obsolete: nothing more to do.
    Done,
    /// The attempt to start it failed for now: offer it again.
    Again(String),
}

/// Where a task came from decides what its end means.
#[derive(Debug)]
pub(crate) enum Origin {
    /// A caller holds it and waits; the outbox behind that call keeps it safe.
    Held(oneshot::Sender<Fate>),
    /// The durable backlog.
    Backlog(Position),
    /// A sticky task: its schedule-to-start timeout brings it back if it is lost.
    Volatile,
    /// A query: lives only while its caller waits.
    Query(Box<QueryTask>),
    /// A Nexus task: likewise.
    Nexus(Box<NexusTask>),
}

/// A call for a worker's Nexus handler.
#[derive(Debug)]
pub(crate) struct NexusTask {
    /// Where the answer goes.
    pub(crate) id: String,
    /// The call.
    pub(crate) request: nexus::Request,
    /// When it came, and until when its caller waits.
    pub(crate) asked: Instant,
    pub(crate) until: Instant,
    /// Tells its caller that a worker has it. Dropped with a queue that is unloaded.
    pub(crate) taken: oneshot::Sender<()>,
}

/// A query for a worker.
#[derive(Debug)]
pub(crate) struct QueryTask {
    /// Where the answer goes.
    pub(crate) id: String,
    /// The query.
    pub(crate) query: WorkflowQuery,
    /// The poll answer that carries it.
    pub(crate) task: PollWorkflowTaskQueueResponse,
    /// When it came.
    pub(crate) asked: Timestamp,
    /// The run's cache epoch; 0 if no worker can have a stale copy.
    pub(crate) cache_epoch: u64,
}

/// A task that waits for a poller.
#[derive(Debug)]
pub(crate) struct Waiting {
    /// The task to start; empty for queries.
    pub(crate) request: AddTaskRequest,
    /// Where it came from.
    pub(crate) origin: Origin,
    /// It is of no use after this; zero for never.
    pub(crate) expires: Timestamp,
}

/// Priority of a task whose workflow names none.
pub(crate) const DEFAULT_PRIORITY: i32 = 3;
/// Lower priorities are stored and take turns as this one, which bounds a backlog's memory.
pub(crate) const LOWEST_PRIORITY: i32 = 10;

impl Waiting {
    pub(crate) fn new(request: AddTaskRequest, origin: Origin) -> Self {
        let wait =
            proto_messages::time::duration_from_proto(request.schedule_to_start_timeout.as_ref());
        let created = scheduled_at(&request);
        let expires = if wait.is_zero() || created.is_zero() {
            Timestamp::ZERO
        } else {
            created.plus(wait)
        };
        Self {
            request,
            origin,
            expires,
        }
    }

    /// Whether it is of no use any more: it expired, or its caller left.
    pub(crate) fn is_dead(&self, now: Timestamp) -> bool {
        (!self.expires.is_zero() && self.expires <= now)
            || matches!(&self.origin, Origin::Held(caller) if caller.is_closed())
    }

    /// Whether a caller waits for the worker's answer. Such a task is no work of a run's, and no rate holds it back.
    pub(crate) fn is_call(&self) -> bool {
        matches!(self.origin, Origin::Query(_) | Origin::Nexus(_))
    }

    /// What it has to wait for.
    pub(crate) fn terms(&self) -> Terms<'_> {
        if self.is_call() {
            return Terms::Free;
        }
        terms(&self.request)
    }

    /// Queries go first, then the workflow's own priority.
    pub(crate) fn priority(&self) -> i32 {
        if self.is_call() {
            return 0;
        }
        priority(&self.request)
    }
}

/// When the task's current attempt was scheduled.
pub(crate) fn scheduled_at(request: &AddTaskRequest) -> Timestamp {
    let created = request.created_time.as_ref();
    created.map_or(Timestamp::ZERO, proto_messages::time::from_proto)
}

/// The priority that a task's workflow names.
pub(crate) fn priority(request: &AddTaskRequest) -> i32 {
    match request.priority.as_ref().map(|p| p.priority_key) {
        Some(key) if key > 0 => key,
        _ => DEFAULT_PRIORITY,
    }
}

/// The fairness key of a task; empty for none.
pub(crate) fn fairness_key(request: &AddTaskRequest) -> &str {
    request.priority.as_ref().map_or("", |p| &p.fairness_key)
}

/// The fairness key and the weight of a task.
pub(crate) fn terms(request: &AddTaskRequest) -> Terms<'_> {
    let priority = request.priority.as_ref();
    Terms::Limited {
        key: fairness_key(request),
        weight: priority.map_or(1.0, |p| p.fairness_weight),
    }
}
