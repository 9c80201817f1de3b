//! Shows that this host can load a task queue and dispatch a task.

use std::sync::Arc;

use proto_messages::meridian::{history::v1::ProbeHostResponse, matching::v1::AddTaskRequest};
use schema_store::task_queue::{Position, TaskQueueKey};
use tonic::Status;

use super::Engine;
use crate::{
    queue::{Part, Queue},
    task::{Origin, Waiting},
};

impl Engine {
    /// The queue is neither registered nor stored, so no list or metric shows it.
    pub(crate) async fn probe(&self) -> Result<ProbeHostResponse, Status> {
        let failed = |what: String| Status::unavailable(what);
        let key = TaskQueueKey {
            namespace_id: "probe".into(),
            name: "probe".to_owned(),
            kind: 1,
        };
        let read = self
            .store
            .task_queue_read(&key, Position::default(), 1)
            .await;
        read.map_err(|error| failed(format!("cannot read the database: {error}")))?;
        let (clock, stored) = (self.env.clock.clone(), Default::default());
        let queue = Arc::new(Queue::new(
            key,
            Part::Sticky,
            clock,
            &self.overload,
            "",
            stored,
        ));
        let (_, task) = queue.poll("", "", "", None);
        queue.offer_volatile(Waiting::new(AddTaskRequest::default(), Origin::Volatile));
        let task = task
            .await
            .map_err(|_| failed("cannot dispatch a task".to_owned()))?;
        task.done();
        Ok(ProbeHostResponse {
            is_overloaded: self.overload.is_shedding(),
            ..Default::default()
        })
    }
}
