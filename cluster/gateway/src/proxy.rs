//! Carries a call to its response: routes it, holds it while no cluster can serve it, and repeats it.
//!
//! A write that a cluster could apply twice reaches a cluster at most once.

use std::{future::pending, time::Duration};

use bytes::Bytes;
use cluster_rpc::status;
use cluster_runtime::{CancellationToken, Env, retry::Policy};
use http::{HeaderMap, HeaderValue, Request, Response, header::CONTENT_TYPE};
use http_body_util::{BodyExt, Full};
use prost::Message;
use proto_messages::temporal::api::{
    enums::v1::{
        ResourceExhaustedCause, ResourceExhaustedScope, UpdateWorkflowExecutionLifecycleStage,
    },
    workflowservice::v1::UpdateWorkflowExecutionResponse,
};
use tokio::{
    sync::{Semaphore, SemaphorePermit, watch},
    time::{Instant, sleep, sleep_until, timeout},
};
use tonic::{Status, body::Body};

use crate::{
    attempt::{Failure, Upstream, rejects_namespace},
    call::Call,
    methods::Kind,
    metrics::{Counted, GatewayMetrics},
    routes::{Routes, Target},
    wire,
};

/// Between attempts at the same target. A new route ends the wait.
const BACKOFF: Policy = Policy::exponential(Duration::from_millis(50), Duration::from_millis(500));
/// An SDK polls again immediately, so this is the backoff of a failed poll.
const POLL_BACKOFF: Duration = Duration::from_millis(500);
/// Kept back from the client's deadline, so that it receives the cause of a failure.
const RESERVE: Duration = Duration::from_millis(100);
/// How long an attempt continues once it is misplaced. A running cluster usually responds by then.
const GRACE: Duration = Duration::from_millis(500);
/// Enough for a watcher to reconnect to a distant cluster.
const REJECTION_DELAY: Duration = Duration::from_secs(1);
/// How long a wait continues in a gateway that stops. By then, a busy queue's polls have their tasks.
const DRAIN_GRACE: Duration = Duration::from_secs(1);
/// The deadline of a history poll in a gateway that stops. The cluster responds shortly before it.
const DRAIN_POLL: Duration = Duration::from_millis(1_500);

pub(crate) struct Proxy {
    pub name: HeaderValue,
    /// In the order of [`Routes::frontends`].
    pub upstreams: Vec<Upstream>,
    pub routes: watch::Sender<Routes>,
    /// One permit for each byte.
    pub memory: Semaphore,
    pub env: Env,
    pub hold_max: Duration,
    pub stopping: CancellationToken,
    pub metrics: GatewayMetrics,
}

/// A failed attempt.
struct Failed {
    target: Target,
    failure: Failure,
}

impl Proxy {
    pub(crate) async fn serve(
        &self,
        request: Box<Request<Body>>,
    ) -> Result<Response<Body>, Status> {
        // The request, its reading and the recovery are boxed. A long poll would otherwise keep room
        // for them while it waits.
        let mut call = Box::pin(Call::read(*{ request }, &self.name, &self.env)).await?;
        let _memory = self.reserve(&call)?;
        let _open = Counted::new(&self.metrics.open);
        let target = {
            let routes = self.routes.borrow();
            // Decided before the first attempt, which an older cluster would apply without a receipt.
            if call.kind == Kind::WithCallId && !routes.recognizes_call_ids(&call.subject) {
                call.kind = Kind::AtMostOnce;
            }
            routes.target(&call.subject)
        };
        let failed = match target {
            Some(target) => match self.attempt(&call, target).await {
                Ok(response) => return Ok(response),
                Err(failed) => Some(failed),
            },
            None => None,
        };
        if !self.routes.borrow().has_report() {
            // The configuration is probably wrong, and holding the call would only hide that.
            return Err(self.no_cluster(None));
        }
        if call.kind.may_end_empty() {
            Box::pin(self.hold_poll(&call, failed)).await;
            return Ok(response(&()));
        }
        Box::pin(self.recover(&mut call, failed)).await
    }

    fn reserve(&self, call: &Call) -> Result<SemaphorePermit<'_>, Status> {
        let bytes = u32::try_from(call.bytes()).unwrap_or(u32::MAX);
        self.memory.try_acquire_many(bytes).map_err(|_| {
            self.metrics.memory_limit.inc();
            status::resource_exhausted(
                ResourceExhaustedCause::ConcurrentLimit,
                ResourceExhaustedScope::System,
                "the gateway's open calls have reached --max-call-memory-mib",
            )
        })
    }

    async fn send(&self, call: &Call, target: Target) -> Result<Response<Body>, Failed> {
        let upstream = &self.upstreams[target.frontend];
        let is_last_poll = call.kind == Kind::HistoryPoll && self.stopping.is_cancelled();
        let ends_in_drain = call.kind.is_long() && !is_last_poll;
        let abandoned = |reason| {
            Err(Failure::Unknown(Status::unavailable(format!(
                "the gateway abandoned its call to {}: {reason}",
                upstream.address
            ))))
        };
        let result = tokio::select! {
            biased;
            result = upstream.send(|| call.request(&target, is_last_poll.then_some(DRAIN_POLL))) => result,
            () = self.until_misplaced(call, &target) => abandoned("the cluster is down or no longer active"),
            () = self.until_drained(), if ends_in_drain => abandoned("the gateway is stopping"),
        };
        result.map_err(|failure| Failed { target, failure })
    }

    /// Like [`Self::send`], but delays a rejection that a standby has passed on. It may come from an
    /// active cluster that has just returned with an empty database, which the routes show by then.
    async fn attempt(&self, call: &Call, target: Target) -> Result<Response<Body>, Failed> {
        let response = self.send(call, target.clone()).await?;
        if !target.is_standby() || !rejects_namespace(&response) {
            return Ok(response);
        }
        let changed = self
            .until(|routes| (routes.target(&call.subject).as_ref() != Some(&target)).then_some(()));
        if timeout(REJECTION_DELAY, changed).await.is_err() {
            return Ok(response);
        }
        let failure = Failure::Unknown(Status::unavailable(
            "the active cluster has rejected a call that its standby forwarded",
        ));
        Err(Failed { target, failure })
    }

    /// Ends a call that waits for a worker, in a way that makes the SDK continue at another gateway.
    /// Waiting could take 20 s, because the worker may have lost its only gateway too.
    async fn hand_back(&self, call: &mut Call) -> Result<Response<Body>, Status> {
        // The cluster returns the update's stage. SDKs poll for the result of an accepted update, and
        // send an admitted one again, which the cluster then expects.
        call.mark_draining();
        let target = self.routes.borrow().target(&call.subject);
        if call.kind != Kind::Query
            && let Some(target) = target
            && let Ok(response) = self.attempt(call, target).await
        {
            return Ok(response);
        }
        if call.kind == Kind::Update {
            // Some SDKs retry an error only in a call's first ten seconds. This stage promises nothing.
            return Ok(response(&UpdateWorkflowExecutionResponse {
                stage: UpdateWorkflowExecutionLifecycleStage::Admitted.into(),
                ..Default::default()
            }));
        }
        Err(Status::unavailable("the gateway is stopping"))
    }

    /// Holds and repeats a call until it has a response, or may wait no longer.
    async fn recover(
        &self,
        call: &mut Call,
        mut failed: Option<Failed>,
    ) -> Result<Response<Body>, Status> {
        let end = self.end_of_hold(call);
        let mut backoff = BACKOFF.pauses();
        loop {
            if let Some(Failure::Unknown(status)) = failed.as_ref().map(|failed| &failed.failure) {
                if call.kind == Kind::AtMostOnce {
                    self.metrics.unknown_outcome.inc();
                    return Err(status.clone());
                }
                call.mark_repeated();
            }
            if self.stopping.is_cancelled()
                && matches!(
                    call.kind,
                    Kind::Update | Kind::UpdateWithStart | Kind::Query
                )
            {
                return self.hand_back(call).await;
            }
            let next = async {
                let _held = Counted::new(&self.metrics.held);
                if let Some(failed) = &failed {
                    self.back_off(call, &failed.target, backoff.next_pause())
                        .await;
                }
                let failed = failed.as_ref().map(|failed| &failed.target);
                self.until(|routes| routes.next_target(&call.subject, failed))
                    .await
            };
            let target = tokio::select! {
                biased;
                () = sleep_until(end) => None,
                target = next => Some(target),
            };
            let Some(target) = target else {
                return Err(self.no_cluster(failed));
            };
            if failed.is_some() {
                self.metrics.repeated.inc();
            }
            match self.attempt(call, target).await {
                Ok(response) => return Ok(response),
                Err(again) => failed = Some(again),
            }
        }
    }

    /// Returns when the SDK should poll again. An error would make it back off for up to ten seconds.
    async fn hold_poll(&self, call: &Call, failed: Option<Failed>) {
        let _held = Counted::new(&self.metrics.held);
        let routed = async {
            if let Some(failed) = &failed {
                self.back_off(call, &failed.target, POLL_BACKOFF).await;
            }
            self.until(|routes| routes.target(&call.subject)).await
        };
        tokio::select! {
            biased;
            () = self.stopping.cancelled() => {}
            () = sleep_until(self.end_of_hold(call)) => {}
            _ = routed => {}
        }
    }

    async fn back_off(&self, call: &Call, failed: &Target, pause: Duration) {
        let other = self.until(|routes| {
            routes
                .target(&call.subject)
                .filter(|target| target != failed)
        });
        // Without a new route, the same target is tried again.
        let _ = timeout(pause, other).await;
    }

    /// Returns when an attempt should be abandoned. Its cluster may be frozen, or may wait for a
    /// worker that has moved.
    async fn until_misplaced(&self, call: &Call, target: &Target) {
        let is_misplaced = |routes: &Routes| match call.kind {
            // Only this attempt can give it a result, and pings end a silent connection.
            Kind::AtMostOnce => false,
            // Cancelling a poll of the active cluster could lose a task.
            Kind::TaskPoll if routes.is_active(&call.subject, target) => false,
            _ => !routes.is_up(target) || routes.has_moved(&call.subject, target),
        };
        loop {
            self.until(|routes| is_misplaced(routes).then_some(()))
                .await;
            sleep(GRACE).await;
            if is_misplaced(&self.routes.borrow()) {
                return;
            }
        }
    }

    async fn until_drained(&self) {
        self.stopping.cancelled().await;
        sleep(DRAIN_GRACE).await;
    }

    async fn until<T>(&self, find: impl Fn(&Routes) -> Option<T>) -> T {
        let mut routes = self.routes.subscribe();
        loop {
            if let Some(found) = find(&routes.borrow_and_update()) {
                return found;
            }
            if routes.changed().await.is_err() {
                return pending().await;
            }
        }
    }

    fn end_of_hold(&self, call: &Call) -> Instant {
        let end = Instant::now() + self.hold_max;
        call.deadline
            .map_or(end, |deadline| end.min(deadline - RESERVE))
    }

    fn no_cluster(&self, failed: Option<Failed>) -> Status {
        self.metrics.no_cluster.inc();
        match failed.map(|failed| failed.failure) {
            Some(Failure::NotSent(status) | Failure::Unknown(status)) => status,
            None => Status::unavailable(format!(
                "the gateway reaches no cluster that can serve the call: {}",
                *self.routes.borrow()
            )),
        }
    }
}

fn response(message: &impl Message) -> Response<Body> {
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    let body = Full::new(Bytes::from(wire::body(message)))
        .with_trailers(std::future::ready(Some(Ok(trailers))));
    let mut response = Response::new(Body::new(body));
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}
