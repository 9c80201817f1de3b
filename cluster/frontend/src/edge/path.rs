//! From a request and its namespace to an answer: waits out a hand-over, chooses the side, serves or
//! passes on, and begins again when the choice turns out to be old. Only refusals after which nothing
//! has happened are tried again.

use std::{sync::Arc, time::Duration};

use cluster_membership::Role;
use cluster_rpc::status;
use namespaces::{HostView, Namespace, ReconnectWindow, WriteRight};
use proto_ids::{
    ClusterName, FormatLevel, Timestamp,
    mutant::{self, Mutant},
};
use proto_messages::temporal::api::{
    enums::v1::NamespaceState,
    errordetails::v1::{NamespaceNotActiveFailure, NamespaceUnavailableFailure},
};
use proto_rpcs::{Access, LongPoll, Priority, QuotaClass, Rpc};
use tokio::time::{Instant, timeout};
use tonic::{Code, Status};

use super::{
    call::{Call, IncomingCall, left},
    legacy_calls, legacy_tokens,
    rpc::{Ended, ErasedAnswer, ErasedCall, priority_of},
};
use crate::{
    failover_hooks::{is_sticky_poll, polled_queue},
    frontend::Host,
    limits,
    quota::Permit,
    redirect, refusal,
};

/// Kept back from the caller's deadline, so that a refusal still reaches it.
const RESERVE: Duration = Duration::from_millis(100);
/// How long a caller without a deadline waits for a hand-over or for the clusters to agree.
const RETRY_FOR: Duration = Duration::from_secs(2);
/// How long to wait, without a change of any namespace, before trying again.
const PAUSE: Duration = Duration::from_millis(50);
/// How long a poll here may take to end once it was asked to.
const END_POLL_GRACE: Duration = Duration::from_secs(3);
/// How long a poll that was passed on is still waited for: its side may be dead, which is why the namespace
/// moved, and the worker is needed here.
const LEAVE_GRACE: Duration = Duration::from_millis(500);
/// How long any other forwarded call may take after a failover. A running cluster responds sooner.
const FORWARD_GRACE: Duration = Duration::from_secs(2);
/// A load balancer has left the old cluster this long after a takeover.
const REROUTED_WITHIN: Duration = Duration::from_secs(2);

/// How long a poll waits here, at most, for a cluster that cannot be reached. Refused, workers would pause for up to ten
/// seconds, and be missed when another cluster takes over.
const REACH_FOR: Duration = Duration::from_secs(10);
/// Pause between two attempts to reach it.
const REACH_EVERY: Duration = Duration::from_secs(1);

/// How long a stopping process keeps a call that waits for a worker.
const STOP_GRACE: Duration = Duration::from_secs(3);

/// Where a refused call is tried again.
enum RetryAt {
    /// Nowhere: the refusal is the answer.
    Nowhere,
    /// At this cluster.
    Cluster(ClusterName),
    /// A little later.
    Later,
}

/// The end of a waiting call in a process that stops. The client retries on another host.
fn stopping() -> Ended {
    Ended::Answered(Err(status::unavailable("Frontend is stopping")))
}

/// Whether a call waits for the end of a handover. The pause after a database rollback can last
/// until an operator acts, so stored data stays readable. Calls that need a worker still wait.
fn must_wait(row: &Rpc, namespace: &Namespace, here: &ClusterName) -> bool {
    let reads_store = row.access == Access::ReadOnly && !matches!(row.quota, QuotaClass::Long);
    row.waits_for_handover
        && match namespace.write_right(here, HostView::default()) {
            WriteRight::Handover => true,
            WriteRight::PausedAfterRollback => !reads_store,
            _ => false,
        }
}

impl Host {
    pub(super) async fn serve(
        &self,
        incoming: &IncomingCall,
        rpc: &mut dyn ErasedCall,
        mut namespace: Arc<Namespace>,
    ) -> Result<ErasedAnswer, Status> {
        rpc.identify(&|| self.ids.for_call(&incoming.headers));
        let row = rpc.row();
        let retry_until = Instant::now() + left(incoming.deadline).unwrap_or(RETRY_FOR);
        let retry_until = retry_until - RESERVE;
        let reach_until = retry_until.min(Instant::now() + REACH_FOR);
        let may_forward = !incoming.redirection.stays()
            && self
                .policy
                .allows(row.forwarded, &self.settings, namespace.name.as_str());
        let current = self.clusters.current_name();
        // Only a replicated namespace can make a second attempt necessary.
        if !namespace.is_replicated() && !namespace.pause.is_on() {
            let call = self.call(incoming, row, namespace);
            return match self.serve_long_poll(&call, rpc, false, true).await {
                Ended::Answered(answered) => answered,
                Ended::Moved => Ok(rpc.nothing()),
            };
        }
        if self.has_level_1_peer(&namespace) {
            legacy_calls::check(row, &namespace)?;
        }
        let _poll = self.register_poll(incoming, rpc, &namespace);
        let first_version = namespace.failover_version;
        let mut named_active: Option<ClusterName> = None;
        loop {
            if must_wait(row, &namespace, &current) {
                self.wait_for_handover(&namespace, retry_until).await?;
            }
            namespace = self.newest(namespace);
            // The new cluster puts tasks on the normal queue. A worker whose polls all waited on its
            // sticky queue would take none of them for a minute.
            if namespace.failover_version != first_version && is_sticky_poll(rpc.message()) {
                return Ok(rpc.nothing());
            }
            let active = redirect::elsewhere(&namespace, &current).cloned();
            let target = named_active.take().or(active).filter(|_| may_forward);
            if let Some(window) = namespace.reconnect_window(&current) {
                Box::pin(self.record_worker(&namespace, window, rpc)).await?;
            }
            let call = self.call(incoming, row, namespace.clone());
            let ended = match (&target, self.standby_to_check(&namespace)) {
                (Some(cluster), _) => {
                    Box::pin(self.forward(cluster, &call, rpc, may_forward)).await
                }
                (None, None) => self.serve_long_poll(&call, rpc, may_forward, false).await,
                (None, Some(standby)) => {
                    let fence = rpc.fence();
                    let serving = Box::pin(self.serve_long_poll(&call, rpc, may_forward, false));
                    let fenced = Box::pin(self.fenced(&namespace, standby, fence, serving)).await;
                    fenced.unwrap_or_else(|error| Ended::Answered(Err(error)))
                }
            };
            let refused = match ended {
                Ended::Moved if may_forward => continue,
                Ended::Moved => return Ok(rpc.nothing()),
                Ended::Answered(Ok(mut answer)) => {
                    if self.has_level_1_peer(&namespace) {
                        legacy_tokens::rewrite(answer.message_mut());
                    }
                    return Ok(answer);
                }
                Ended::Answered(Err(_)) if row.is_best_effort => return Ok(rpc.nothing()),
                Ended::Answered(Err(refused)) => refused,
            };
            let is_out_of_reach = target.is_some() && refused.code() == Code::Unavailable;
            match self.retry_at(&refused, target.as_ref(), may_forward, &current) {
                RetryAt::Nowhere if is_out_of_reach && row.long_poll == LongPoll::Task => {
                    if Instant::now() + REACH_EVERY >= reach_until {
                        return Ok(rpc.nothing());
                    }
                    tokio::select! {
                        biased;
                        () = self.readiness.lost() => return Err(refused),
                        () = self.moved(&namespace) => {}
                        () = tokio::time::sleep(REACH_EVERY) => {}
                    }
                }
                RetryAt::Nowhere => return Err(refused),
                RetryAt::Cluster(cluster) => named_active = Some(cluster),
                RetryAt::Later => {
                    if Instant::now() + PAUSE >= retry_until {
                        return Err(too_long(refused));
                    }
                    self.wait_for_change(PAUSE).await;
                }
            }
        }
    }

    /// Stores that the caller has reconnected after a takeover, if it is a worker. The call fails if
    /// that fails: a poll that continued could outlast the window, and its worker would count as lost.
    async fn record_worker(
        &self,
        namespace: &Namespace,
        window: ReconnectWindow,
        rpc: &dyn ErasedCall,
    ) -> Result<(), Status> {
        let identity = rpc.worker_identity();
        if identity.is_empty() || mutant::is(Mutant::ReconnectedWorkerIgnored) {
            return Ok(());
        }
        let added = self.reconnected_workers.add(namespace, window, identity);
        added.await.map_err(refusal::of_store)
    }

    /// Reports the poll of a worker that is connected to this cluster, for preflight checks.
    fn register_poll(
        &self,
        incoming: &IncomingCall,
        rpc: &dyn ErasedCall,
        namespace: &Namespace,
    ) -> Option<Arc<()>> {
        if rpc.row().long_poll != LongPoll::Task || incoming.redirection.came_over {
            return None;
        }
        let name_bytes_max = self.limits(namespace.name.as_str()).get(&limits::ID_LENGTH);
        let gateway = incoming.gateway.as_ref().and_then(|gateway| gateway.name());
        let mut queue = polled_queue(rpc.message(), namespace, gateway, name_bytes_max)?;
        queue.token =
            (incoming.caller.as_ref()).and_then(|it| it.token_issuer(namespace.name.as_str()));
        self.failover_hooks.poll_started(queue)
    }

    fn call(&self, incoming: &IncomingCall, row: &Rpc, namespace: Arc<Namespace>) -> Call {
        let poller_id = match row.long_poll {
            LongPoll::Task => self.ids.make(),
            LongPoll::No | LongPoll::Read => String::new(),
        };
        let name = namespace.name.as_str();
        let records_caller =
            incoming.caller.is_some() && self.limits(name).get(&limits::PRINCIPAL_PROPAGATION);
        Call {
            records_caller,
            actor: incoming.actor.clone(),
            namespace,
            deadline: incoming.deadline,
            poller_id,
            headers: incoming.headers.clone(),
            caller: incoming.caller.clone(),
        }
    }

    pub(crate) fn has_level_1_peer(&self, namespace: &Namespace) -> bool {
        self.clusters.lowest_peer_level(namespace) == Some(FormatLevel::V1)
    }

    fn newest(&self, known: Arc<Namespace>) -> Arc<Namespace> {
        self.registry.by_id(&known.id).unwrap_or(known)
    }

    /// Serves the call here, and ends a long poll when the namespace becomes active elsewhere or the process stops.
    async fn serve_long_poll(
        &self,
        call: &Call,
        rpc: &mut dyn ErasedCall,
        may_forward: bool,
        is_last: bool,
    ) -> Ended {
        let row = rpc.row();
        if let Err(refused) = check_state(&call.namespace, row) {
            return Ended::Answered(Err(refused));
        }
        let long_poll = match rpc.is_long() {
            true => row.long_poll,
            false => LongPoll::No,
        };
        let _permit = match self.admit(call, rpc) {
            Ok(permit) => permit,
            Err(refused) => return Ended::Answered(Err(refused)),
        };
        if long_poll == LongPoll::No {
            // A query would wait here until its deadline, for workers that have moved.
            let follows =
                may_forward && row.access == Access::ReadOnly && row.quota == QuotaClass::Long;
            return tokio::select! {
                biased;
                answered = rpc.serve(self, call, is_last) => Ended::Answered(answered),
                () = self.moved(&call.namespace), if follows => Ended::Moved,
                ended = self.abandon_at_stop(row) => ended,
            };
        }
        // The message is needed once more to end the poll.
        let mut serve = rpc.serve(self, call, false);
        let goes_on = tokio::select! {
            biased;
            answered = &mut serve => return Ended::Answered(answered),
            () = self.out_of_place(call), if long_poll == LongPoll::Task || may_forward => true,
            () = self.readiness.lost() => false,
        };
        if long_poll == LongPoll::Read {
            return if goes_on { Ended::Moved } else { stopping() };
        }
        // A task may be on its way to this very poll: it is asked to end rather than dropped.
        let end = async {
            // Again and again: it may not have come to the root of its queue yet.
            loop {
                rpc.end_poll(self, call).await;
                if let Ok(answered) = timeout(PAUSE, &mut serve).await {
                    return answered;
                }
            }
        };
        match Box::pin(timeout(END_POLL_GRACE, end)).await {
            Ok(Ok(answer)) if !answer.is_empty() => Ended::Answered(Ok(answer)),
            Ok(_) | Err(_) if goes_on => Ended::Moved,
            Ok(answered) => Ended::Answered(answered),
            Err(_) => stopping(),
        }
    }

    /// Holds a call to the quotas of this host, whether it is served here or passed on.
    fn admit(&self, call: &Call, rpc: &dyn ErasedCall) -> Result<Option<Permit>, Status> {
        let class = match rpc.is_long() {
            true => QuotaClass::Long,
            false => rpc.row().quota,
        };
        self.quota.admit(
            &call.namespace,
            rpc.row().name,
            class,
            priority_of(rpc),
            &|| self.frontends(),
        )
    }

    /// How many share the limits of all hosts.
    pub(super) fn frontends(&self) -> usize {
        self.membership.ring(Role::Frontend).len().max(1)
    }

    /// Forwards the call. A long poll is given up when the namespace becomes active elsewhere; the other
    /// side, which sees that too, is given the time to end it itself.
    async fn forward(
        &self,
        cluster: &ClusterName,
        call: &Call,
        rpc: &dyn ErasedCall,
        may_forward: bool,
    ) -> Ended {
        let admitted = self.admit(call, rpc);
        let (_permit, remote) = match admitted.and_then(|p| Ok((p, self.remotes.get(cluster)?))) {
            Ok(both) => both,
            Err(refused) => return Ended::Answered(Err(refused)),
        };
        if rpc.row().long_poll == LongPoll::Task {
            self.wait_until_rerouted(&call.namespace).await;
        }
        let is_long = rpc.is_long() && may_forward;
        let mut headers = redirect::headers(&call.headers, &self.clusters.current_name());
        if let Some(value) = call.onward(()).metadata().get("grpc-timeout") {
            headers.insert("grpc-timeout", value.clone());
        }
        let operation = rpc.row().name;
        let forward = rpc.forward(self, call, remote, headers);
        let forward = async {
            let result = forward.await;
            self.metrics.forwarded(operation, cluster.as_str(), &result);
            result.map_err(|error| {
                let is_unsent = status::was_never_received(&error);
                let error = status::unavailable_if_disconnected(
                    error,
                    format_args!("the active cluster {cluster}"),
                );
                if is_unsent {
                    return status::not_sent(error.message());
                }
                error
            })
        };
        let mut forward = std::pin::pin!(forward);
        if !is_long {
            return tokio::select! {
                biased;
                answered = forward => Ended::Answered(answered),
                ended = self.abandon_after_failover(cluster, call, rpc.row()) => ended,
                ended = self.abandon_at_stop(rpc.row()) => ended,
            };
        }
        tokio::select! {
            biased;
            answered = &mut forward => return Ended::Answered(answered),
            () = self.moved(&call.namespace) => {}
            () = self.readiness.lost() => return stopping(),
        }
        if rpc.row().long_poll == LongPoll::Read {
            return Ended::Moved;
        }
        match timeout(LEAVE_GRACE, forward).await {
            Ok(Ok(answer)) if !answer.is_empty() => Ended::Answered(Ok(answer)),
            Ok(_) | Err(_) => Ended::Moved,
        }
    }

    /// After a takeover, the load balancer closes this cluster's connections just as the new active
    /// cluster dispatches the outage's backlog. Forwarded polls would take those tasks and lose them.
    async fn wait_until_rerouted(&self, namespace: &Namespace) {
        if namespace.automatic_policy().is_some()
            && let Some(takeover) = namespace.last_forced_failover()
        {
            // The time is the other cluster's. A skew only changes the wait, within its bound.
            let elapsed = Timestamp::from_nanos(self.clock.now_nanos()).since(takeover);
            if elapsed < REROUTED_WITHIN {
                tokio::time::sleep(REROUTED_WITHIN.saturating_sub(elapsed)).await;
            }
        }
    }

    /// Ends a query, update or Nexus call that would delay a stop. Other calls run to their end.
    async fn abandon_at_stop(&self, row: &Rpc) -> Ended {
        if !matches!(row.quota, QuotaClass::Long) {
            return std::future::pending().await;
        }
        self.readiness.lost().await;
        tokio::time::sleep(STOP_GRACE).await;
        stopping()
    }

    /// Ends a call that `cluster` has not answered soon after it stopped being active.
    async fn abandon_after_failover(&self, cluster: &ClusterName, call: &Call, row: &Rpc) -> Ended {
        let mut namespace = call.namespace.clone();
        loop {
            self.moved(&namespace).await;
            tokio::time::sleep(FORWARD_GRACE).await;
            namespace = self.newest(namespace);
            // The call may have gone to the new active cluster before this host knew of it.
            if namespace.active_cluster != *cluster {
                break;
            }
        }
        match row.access {
            Access::ReadOnly => Ended::Moved,
            // The write may have happened, so only the client can decide to repeat it.
            _ => Ended::Answered(Err(status::unavailable(format!(
                "Cluster {cluster} did not respond and is no longer active. Please try again."
            )))),
        }
    }

    fn retry_at(
        &self,
        refused: &Status,
        target: Option<&ClusterName>,
        may_forward: bool,
        current: &ClusterName,
    ) -> RetryAt {
        // The shards may be frozen before this host is notified of the handover.
        if status::decode_detail::<NamespaceUnavailableFailure>(refused).is_some() {
            return RetryAt::Later;
        }
        let Some(failure) = status::decode_detail::<NamespaceNotActiveFailure>(refused) else {
            return RetryAt::Nowhere;
        };
        if !may_forward {
            return RetryAt::Nowhere;
        }
        let active = ClusterName::from(failure.active_cluster);
        let known = self.clusters.get(&active).is_some();
        // After a failover the two sides may disagree for as long as the change travels.
        match target {
            None if known && active != *current => RetryAt::Cluster(active),
            Some(tried) if known && active != *current && active != *tried => {
                RetryAt::Cluster(active)
            }
            _ => RetryAt::Later,
        }
    }
}

/// The refusal of a call whose clusters did not agree in time, so that clients try again.
fn too_long(refused: Status) -> Status {
    match status::decode_detail::<NamespaceNotActiveFailure>(&refused) {
        Some(failure) => status::namespace_unavailable(&failure.namespace),
        None => refused,
    }
}

/// Whether the namespace's state allows the call: new workflows need one that is not deprecated.
fn check_state(namespace: &Namespace, row: &Rpc) -> Result<(), Status> {
    let allowed: &[_] = match row.priority {
        Priority::Start => &[NamespaceState::Registered],
        _ => &[NamespaceState::Registered, NamespaceState::Deprecated],
    };
    let state = namespace.api_state();
    if allowed.contains(&state) {
        return Ok(());
    }
    Err(status::namespace_invalid_state(
        namespace.name.as_str(),
        state,
        allowed,
    ))
}
