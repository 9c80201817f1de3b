//! Carries a call to its response: routes it, holds it while no cluster can serve it, and repeats it.
//!
//! A write that a cluster could apply twice reaches a cluster at most once.

mod exchange;
mod intake;

use std::{
    future::pending,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use cluster_rpc::Channels;
use cluster_runtime::{CancellationToken, Env, retry::Policy};
use http::{HeaderValue, Request, Response};
use proto_messages::temporal::api::{
    enums::v1::UpdateWorkflowExecutionLifecycleStage,
    workflowservice::v1::UpdateWorkflowExecutionResponse,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout},
};
use tonic::{Status, body::Body};

use crate::{
    attempt::{Failure, rejects_namespace},
    budget::Budget,
    call::Call,
    load::Load,
    methods::Kind,
    metrics::{Counted, GatewayMetrics},
    routes::{Routes, Target},
    tenants::Tenants,
    wire::response,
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
/// The deadline of a wait for events in a gateway that stops. The cluster responds shortly before it.
const DRAIN_POLL: Duration = Duration::from_millis(1_500);
/// A client that has not answered pings for this long is paused or gone. The clusters cannot see that,
/// so its polls would take tasks.
const POLLER_SILENCE: Duration = Duration::from_secs(9);

pub(crate) struct Proxy {
    pub name: HeaderValue,
    pub channels: Channels,
    pub routes: watch::Sender<Routes>,
    /// Counts the attempts, to spread them over a cluster's frontends.
    pub turn: AtomicUsize,
    pub budget: Budget,
    pub tenants: Tenants,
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
        let mut call = Box::pin(self.read_call(*{ request })).await?;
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
                Ok(response) => {
                    // A standby serves many reads by itself, so only a write shows a recovery.
                    if call.method.is_deduplicated() {
                        call.tenant.probes.record_success();
                    }
                    return Ok(response);
                }
                Err(failed) => Some(failed),
            },
            None => None,
        };
        if !self.routes.borrow().has_report() {
            // The configuration is probably wrong, and holding the call would only hide that.
            return Err(self.no_cluster(None));
        }
        self.hold(&mut call, failed.as_ref())?;
        if call.kind.may_end_empty() {
            Box::pin(self.hold_poll(&call, failed)).await;
            return Ok(response(&()));
        }
        Box::pin(self.recover(&mut call, failed)).await
    }

    fn hold(&self, call: &mut Call, failed: Option<&Failed>) -> Result<(), Status> {
        let is_unknown = failed.is_some_and(|it| matches!(it.failure, Failure::Unknown(_)));
        // An SDK would repeat a refused write as a new call, which could take effect twice.
        if is_unknown && !call.method.is_read && !call.kind.may_end_empty() {
            call.memory.hold(&call.tenant.memory);
            return Ok(());
        }
        let held = call.memory.try_hold(&call.tenant.memory);
        held.map_err(|share| self.refusal(share))
    }

    async fn send(&self, call: &Call, target: Target) -> Result<Response<Body>, Failed> {
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        let (frontend, load) = self.routes.borrow().spread(&target, turn);
        // A long poll says nothing about its frontend's health.
        let in_flight = load.filter(|_| !call.kind.is_long()).map(Load::begin);
        let is_last_poll = call.kind == Kind::Wait && self.stopping.is_cancelled();
        let ends_in_drain = call.kind.is_long() && !is_last_poll;
        let abandoned = |reason| {
            Err(Failure::Unknown(Status::unavailable(format!(
                "the gateway abandoned its call to {}: {reason}",
                frontend.address
            ))))
        };
        let result = tokio::select! {
            biased;
            result = self.exchange(call, &frontend, is_last_poll.then_some(DRAIN_POLL)) => result,
            () = self.until_misplaced(call, &frontend) => abandoned("the cluster is down or no longer active"),
            () = self.until_drained(), if ends_in_drain => abandoned("the gateway is stopping"),
            () = until_poller_is_silent(call) => Ok(response(&())),
        };
        if let (Ok(_), Some(in_flight)) = (&result, in_flight) {
            in_flight.record_response();
        }
        result.map_err(|failure| Failed { target, failure })
    }

    /// Like [`Self::send`], but delays a rejection that a standby has passed on. It may come from an
    /// active cluster that has just returned with an empty database, which the routes show by then.
    async fn attempt(&self, call: &Call, target: Target) -> Result<Response<Body>, Failed> {
        let response = self.send(call, target.clone()).await?;
        if !target.is_standby() || !rejects_namespace(&response) {
            return Ok(response);
        }
        let changed = self.until_rerouted(call, &target);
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
        let mut has_repeated = false;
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
                    let pause = backoff.next_pause();
                    // One repeat gets a call past a frontend that has died. A wait for events is
                    // small, and would not report its success.
                    let is_free = !has_repeated || call.kind == Kind::Wait;
                    let wait = async {
                        if is_free {
                            sleep(pause).await;
                        } else {
                            call.tenant.probes.wait(pause).await;
                        }
                    };
                    self.back_off(call, &failed.target, wait).await;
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
                has_repeated = true;
            }
            match self.attempt(call, target).await {
                Ok(response) => {
                    call.tenant.probes.record_success();
                    return Ok(response);
                }
                Err(again) => failed = Some(again),
            }
        }
    }

    /// Returns when the SDK should poll again. An error would make it back off for up to ten seconds.
    async fn hold_poll(&self, call: &Call, failed: Option<Failed>) {
        let _held = Counted::new(&self.metrics.held);
        let routed = async {
            if let Some(failed) = &failed {
                self.back_off(call, &failed.target, sleep(POLL_BACKOFF))
                    .await;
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

    /// Waits for `wait`, or until the route has changed.
    async fn back_off(&self, call: &Call, failed: &Target, wait: impl Future<Output = ()>) {
        tokio::select! {
            biased;
            () = self.until_rerouted(call, failed) => {}
            () = wait => {}
        }
    }

    async fn until_rerouted(&self, call: &Call, target: &Target) {
        let has_changed = |routes: &Routes| routes.target(&call.subject).as_ref() != Some(target);
        self.until(|routes| has_changed(routes).then_some(())).await;
    }

    /// Returns when an attempt should be abandoned. Its cluster may be frozen, or may wait for a
    /// worker that has moved.
    async fn until_misplaced(&self, call: &Call, target: &Target) {
        let is_misplaced = |routes: &Routes| match call.kind {
            // Only this attempt can give it a result, and pings end a silent connection.
            Kind::AtMostOnce => false,
            // Cancelling a poll of the active cluster could lose a task.
            Kind::TaskPoll if routes.is_active(&call.subject, target) => false,
            _ => routes.is_down(target) || routes.has_moved(&call.subject, target),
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

    pub(crate) async fn until<T>(&self, find: impl Fn(&Routes) -> Option<T>) -> T {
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

async fn until_poller_is_silent(call: &Call) {
    match &call.connection {
        Some(connection) if call.kind == Kind::TaskPoll => {
            connection.until_silent_for(POLLER_SILENCE).await;
        }
        _ => pending().await,
    }
}
