//! Takes a task from history, and gives it to a poller or stores it.

use std::sync::Arc;

use cluster_rpc::status;
use proto_messages::meridian::matching::v1::{AddTaskRequest, AddTaskResponse};
use tokio::sync::oneshot;
use tonic::Status;

use super::Engine;
use crate::{
    queue::{HOLD, Part, Queue},
    task::{Fate, Origin, Waiting},
    turns,
};

impl Engine {
    /// Takes a task: into the hands of a poller, or into the backlog. Returns whether a poller took it.
    pub(crate) async fn add(
        self: &Arc<Self>,
        queue: &Arc<Queue>,
        request: AddTaskRequest,
    ) -> Result<AddTaskResponse, Status> {
        if queue.part == Part::Sticky {
            return self.add_sticky(queue, request);
        }
        let inherited = queue.begin_inherited(&request);
        if inherited
            .as_ref()
            .is_some_and(|arrival| arrival.began_pause)
        {
            self.order_inherited(queue);
        }
        if queue.has_fair_backlog() {
            Box::pin(self.find_current_turn(queue)).await;
        }
        if inherited.is_some() {
            let turn = turns::by_age(&request);
            return self.add_to_backlog(queue, request, Some(turn)).await;
        }
        let (caller, mut fate) = oneshot::channel();
        let task = Waiting::new(request, Origin::Held(caller));
        let (request, turn) = match queue.offer(task) {
            Err(task) => (task.request, None),
            Ok(place @ (_, turn, _)) => match tokio::time::timeout(HOLD, &mut fate).await {
                Ok(ended) => return self.answer_held(queue, ended),
                Err(_) => match queue.withdraw(place) {
                    Some(task) => (task.request, Some(turn)),
                    // A poller has it in hand: its end is near.
                    None => return self.answer_held(queue, fate.await),
                },
            },
        };
        self.add_to_backlog(queue, request, turn).await
    }

    async fn add_to_backlog(
        &self,
        queue: &Arc<Queue>,
        request: AddTaskRequest,
        turn: Option<i64>,
    ) -> Result<AddTaskResponse, Status> {
        // From another partition the caller forwards it to the root.
        if queue.part == Part::Root {
            self.metrics.spilled(queue);
            Box::pin(self.append(queue, request, turn)).await?;
        }
        Ok(AddTaskResponse {
            sync_matched: false,
        })
    }

    fn answer_held(
        &self,
        queue: &Queue,
        ended: Result<Fate, oneshot::error::RecvError>,
    ) -> Result<AddTaskResponse, Status> {
        match ended {
            Ok(Fate::Done) => {
                self.metrics.sync_matched(queue);
                Ok(AddTaskResponse { sync_matched: true })
            }
            Ok(Fate::Again(why)) => Err(status::unavailable(why)),
            Err(_) => Err(status::unavailable("the task queue was unloaded")),
        }
    }

    fn add_sticky(
        &self,
        queue: &Arc<Queue>,
        request: AddTaskRequest,
    ) -> Result<AddTaskResponse, Status> {
        if !queue.has_worker() || queue.is_full() {
            return Err(match queue.has_stopped_worker() {
                true => status::sticky_worker_stopped(),
                false => status::sticky_worker_unavailable(),
            });
        }
        let waits = queue.offer_volatile(Waiting::new(request, Origin::Volatile));
        Ok(AddTaskResponse {
            sync_matched: !waits,
        })
    }
}
