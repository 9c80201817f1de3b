//! The way in of every call. The differences between RPCs stand in their rows of the table of RPCs (`proto-rpcs`);
//! what they do is in [`Serve`] and [`ServeHere`]. Nothing about forwarding, hand-over, quotas or statuses is in their
//! files.

use std::sync::Arc;

use cluster_authorization::Caller;
use cluster_rpc::{
    guard::not_for_clusters,
    origin,
    service_metrics::Serving,
    status::{self, Masking},
};
use cluster_runtime::overload::{Class, InFlight};
use futures::future::BoxFuture;
use namespaces::{ChangeNote, Namespace};
use proto_messages::temporal::api::enums::v1::{ResourceExhaustedCause, ResourceExhaustedScope};
use proto_rpcs::{LongPoll, NEXUS_SERVICE, QuotaClass, Scope, Token};
use proto_services::Rpc;
use tonic::{Extensions, Request, Response, Status, metadata::MetadataMap};
use tracing::Instrument;

use crate::{
    authority::CallsAsCluster, frontend::Host, limits, quota::class_of, refusal, token, versions,
};

mod call;
mod fence;
mod legacy_calls;
mod legacy_tokens;
mod namespace_waits;
mod path;
mod rpc;
mod trailers;

use call::{IncomingCall, left};
use rpc::{ErasedAnswer, ErasedCall, TypedCall, priority_of};

pub(crate) use call::Call;
pub(crate) use rpc::{ChangeHere, Serve, ServeHere};

impl Host {
    /// Serves a call on a namespace, here or elsewhere. The request is taken apart before there is a future, which would
    /// have room for it whole and in parts as long as a poll waits.
    pub(crate) fn run<R: Serve>(
        &self,
        request: Request<R>,
    ) -> BoxFuture<'_, Result<Response<R::Answer>, Status>> {
        let (headers, extensions, message) = request.into_parts();
        let mut rpc = TypedCall(message);
        let incoming = IncomingCall::new(R::ROW, headers, &extensions);
        Box::pin(async move {
            let (answer, extensions) = self.run_on_connection(&incoming, &mut rpc).await?;
            let message = answer.into_message()?;
            Ok(Response::from_parts(
                MetadataMap::new(),
                message,
                extensions,
            ))
        })
    }

    /// Serves a call within its connection's limit of unread responses. Also returns the response's
    /// extensions. This part of [`Self::run`] is not generic, so it is compiled only once.
    async fn run_on_connection(
        &self,
        incoming: &IncomingCall,
        rpc: &mut dyn ErasedCall,
    ) -> Result<(ErasedAnswer, Extensions), Status> {
        let metered = self.metered(rpc);
        let mut unread = match &incoming.connection {
            Some(connection) if rpc.row().has_pages() && !rpc.is_long() => {
                connection.turn_to_read().await
            }
            _ => None,
        };
        let answered = self.run_erased(incoming, rpc).await?;
        if let Some(connection) = &incoming.connection
            && rpc.is_long()
            && rpc.row().long_poll == LongPoll::Read
        {
            let held = connection.hold(answered.bytes());
            unread = Some(held.ok_or_else(unread_refusal)?);
        }
        let mut extensions = Extensions::new();
        if let Some(request) = metered
            && let Some(trailers) = Box::pin(self.trailers(*request)).await
        {
            extensions.insert(trailers);
        }
        if let Some(unread) = unread {
            extensions.insert(unread);
        }
        Ok((answered, extensions))
    }

    async fn run_erased(
        &self,
        incoming: &IncomingCall,
        rpc: &mut dyn ErasedCall,
    ) -> Result<ErasedAnswer, Status> {
        let mut running = self.metrics.begin(rpc.row().name);
        let result = self.checked(incoming, rpc, &mut running).await;
        let result = result.map_err(|s| self.for_client(s));
        running.end(&result);
        result
    }

    /// Serves a call that is about the cluster, or about a namespace's own record.
    /// The future is boxed here, so that the compiler checks it once instead of once for each RPC.
    pub(crate) fn run_here<R: ServeHere>(
        &self,
        request: Request<R>,
    ) -> BoxFuture<'_, Result<Response<R::Answer>, Status>> {
        Box::pin(self.authorize_and_run_here(request))
    }

    async fn authorize_and_run_here<R: ServeHere>(
        &self,
        mut request: Request<R>,
    ) -> Result<Response<R::Answer>, Status> {
        if R::ROW.is_audited {
            request.extensions_mut().insert(ChangeNote::default());
        }
        let (caller, message) = (request.extensions().get::<Caller>(), request.get_ref());
        let other_cluster = self.other_cluster(&request);
        let is_settled = match other_cluster {
            Some(cluster) => {
                // A namespace that this host has not heard of yet must not pass as one that does not exist.
                self.registry.catch_up().await.map_err(refusal::of_store)?;
                // No role, of its own or in a forwarded token, lets a cluster past this.
                if let Some(namespace) = message.known_namespace(self) {
                    self.check_peer(Some(cluster), &namespace)?;
                }
                message.is_for_clusters(self, cluster)
            }
            // What is about the whole cluster was decided by its path.
            None => R::ROW.scope == Scope::Cluster,
        };
        match caller {
            _ if is_settled => {}
            None if !self.is_authorized && other_cluster.is_some() => {
                return Err(not_for_clusters(R::PATH));
            }
            _ => self.authorize(caller, R::ROW, message.namespace()).await?,
        }
        let mut caller =
            Request::from_parts(request.metadata().clone(), request.extensions().clone(), ());
        if is_settled && other_cluster.is_some() {
            caller.extensions_mut().insert(CallsAsCluster);
        }
        self.run_plain(request, |message| message.serve_for(self, caller))
            .await
    }

    /// Refuses a call on a namespace that its caller may not make. What is about the cluster was decided before.
    async fn authorize(
        &self,
        caller: Option<&Caller>,
        row: &proto_rpcs::Rpc,
        namespace: &str,
    ) -> Result<(), Status> {
        match caller {
            // Boxed, like all that is large and soon over: a poll would keep the room while it waits.
            Some(caller) => Box::pin(caller.check(row, namespace)).await,
            None if self.is_authorized => {
                Err(status::unauthorized("the caller is not authenticated"))
            }
            None => Ok(()),
        }
    }

    /// The same with a function of the caller's.
    pub(crate) async fn run_plain<T: Rpc, A, F>(
        &self,
        request: Request<T>,
        serve: impl FnOnce(T) -> F,
    ) -> Result<Response<A>, Status>
    where
        F: Future<Output = Result<A, Status>> + Send,
    {
        let running = self.metrics.begin(T::OPERATION);
        let result = match self
            .readiness
            .check()
            .and_then(|()| versions::check(request.metadata()))
            .and_then(|()| self.admit_plain(T::ROW, request.get_ref().namespace()))
        {
            Ok(()) => self.audited(request, serve).await,
            Err(refused) => Err(refused),
        };
        let result = result.map_err(|s| self.for_client(s));
        running.end(&result);
        result.map(Response::new)
    }

    fn admit_plain(&self, row: &proto_rpcs::Rpc, namespace: &str) -> Result<(), Status> {
        let hosts = &|| self.frontends();
        match self.registry.by_name(&namespace.into()) {
            Some(known) => self
                .quota
                .admit(&known, row.name, row.quota, row.priority, hosts)
                .map(drop),
            None => self.quota.admit_to_host(row.quota, row.priority, hosts),
        }
    }

    /// Serves a call between its two entries in the audit log, if its row wants them.
    async fn audited<T: Rpc, A, F>(
        &self,
        request: Request<T>,
        serve: impl FnOnce(T) -> F,
    ) -> Result<A, Status>
    where
        F: Future<Output = Result<A, Status>> + Send,
    {
        if !T::ROW.is_audited {
            return serve(request.into_inner()).await;
        }
        let actor = origin::actor(request.metadata(), request.extensions());
        let note = request.extensions().get::<ChangeNote>().cloned();
        let message = request.into_inner();
        let told = self.audit_begin(actor, &message).await?;
        let answer = serve(message).await;
        self.audit_end(told, answer.as_ref().err(), note).await;
        answer
    }

    fn for_client(&self, refused: Status) -> Status {
        let masking = match self.settings.get(&limits::OPEN_ERRORS) {
            true => Masking::Open,
            false => Masking::Masked,
        };
        status::for_clients(refused, masking)
    }

    async fn checked(
        &self,
        incoming: &IncomingCall,
        rpc: &mut dyn ErasedCall,
        running: &mut Serving<'_>,
    ) -> Result<ErasedAnswer, Status> {
        self.readiness.check()?;
        versions::check(&incoming.headers)?;
        let operation = rpc.row().name;
        // Before anything tells whether the namespace exists.
        if !rpc.namespace().is_empty() && !is_of_workflow(incoming, rpc) {
            self.authorize(incoming.caller.as_ref(), rpc.row(), rpc.namespace())
                .await?;
        }
        if rpc.row().long_poll == LongPoll::Task {
            check_poll_deadline(incoming, operation)?;
        }
        let _in_flight = self.let_in(incoming, rpc)?;
        let namespace = self.namespace_of(rpc).await?;
        if rpc.namespace().is_empty() {
            self.authorize(incoming.caller.as_ref(), rpc.row(), namespace.name.as_str())
                .await?;
        }
        self.check_peer(incoming.peer.as_ref(), &namespace)?;
        running.in_namespace(&namespace.name);
        if let Some(queue) = rpc.begins_on() {
            let admitted = self.overload.admit_to_queue(namespace.id.as_str(), queue);
            admitted.map_err(status::overloaded)?;
        }
        let workflow_id = rpc.workflow_id();
        let span =
            tracing::debug_span!("call", operation, namespace = %namespace.name, workflow_id);
        self.serve(incoming, rpc, namespace).instrument(span).await
    }

    /// Refuses what an overloaded process cannot do in time. The caller holds the result while the call runs.
    fn let_in(
        &self,
        incoming: &IncomingCall,
        rpc: &dyn ErasedCall,
    ) -> Result<Option<InFlight>, Status> {
        let class = class_of(priority_of(rpc));
        let left = || left(incoming.deadline);
        let is_long = rpc.is_long() || rpc.row().quota == QuotaClass::Long;
        let admitted = match () {
            // A peer takes a cluster that fails this call for dead.
            () if rpc.row().name == "DescribeCluster" => Ok(None),
            () if is_long => self.overload.admit_long(class).map(|()| None),
            () if incoming.is_gated && class == Class::Start => {
                self.overload.place(class, left()).map(Some)
            }
            () => self.overload.admit(class, left()).map(Some),
        };
        admitted.map_err(status::overloaded)
    }

    /// The namespace a request means, by name or by what its token says.
    async fn namespace_of(&self, rpc: &dyn ErasedCall) -> Result<Arc<Namespace>, Status> {
        let name = rpc.namespace();
        let Some(task_token) = rpc.task_token() else {
            return self.namespace_named(name).await;
        };
        let found = self.namespace_in(task_token, rpc).await;
        if found.is_err() && !name.is_empty() {
            // That the namespace is unknown is told before what is wrong with the token: SDKs have an error for it.
            self.namespace_named(name).await?;
        }
        found
    }

    /// The namespace of the request's token, unless the request names another.
    async fn namespace_in(
        &self,
        task_token: &[u8],
        rpc: &dyn ErasedCall,
    ) -> Result<Arc<Namespace>, Status> {
        let name = rpc.namespace();
        let id = match rpc.row().token {
            Token::Task => token::task(task_token)?.namespace_id,
            Token::Query => token::query(task_token)?.namespace_id,
            Token::Nexus => token::nexus(task_token)?.namespace_id,
        };
        let found = self.registry.resolve_id(&id.as_str().into()).await;
        let namespace = found
            .map_err(refusal::of_store)?
            .ok_or_else(|| status::namespace_not_found(&id))?;
        if !name.is_empty() && namespace.name.as_str() != name {
            return Err(status::invalid_argument(
                "Operation requested with a token from a different namespace.",
            ));
        }
        Ok(namespace)
    }

    /// The namespace with this name.
    pub(crate) async fn namespace_named(&self, name: &str) -> Result<Arc<Namespace>, Status> {
        if name.is_empty() {
            return Err(status::invalid_argument("Namespace not set on request."));
        }
        if name.len() > self.limits(name).get(&limits::ID_LENGTH) {
            return Err(status::invalid_argument("Namespace length exceeds limit."));
        }
        crate::validate::storable("Namespace", name)?;
        let name = name.into();
        let found = self.registry.resolve(&name).await;
        found
            .map_err(refusal::of_store)?
            .ok_or_else(|| refusal::not_found(&name))
    }
}

/// Whether it is a Nexus call that another cluster makes for a workflow of its own. That needs no permission in a namespace which
/// lives there, whose histories it writes anyway. What it passes on for a client is marked as such, and needs the client's.
fn is_of_workflow(incoming: &IncomingCall, rpc: &dyn ErasedCall) -> bool {
    incoming.caller.as_ref().is_some_and(Caller::is_cluster)
        && incoming.redirection.declined
        && !incoming.redirection.came_over
        && NEXUS_SERVICE
            .rpcs
            .iter()
            .any(|row| row.name == rpc.row().name)
}

fn unread_refusal() -> Status {
    status::resource_exhausted(
        ResourceExhaustedCause::ConcurrentLimit,
        ResourceExhaustedScope::System,
        "unread responses on this connection exceed the memory limit",
    )
}

/// A poll without a deadline would be held for ever, and one with a short one ends before it waits.
fn check_poll_deadline(incoming: &IncomingCall, operation: &'static str) -> Result<(), Status> {
    match left(incoming.deadline) {
        None => Err(status::invalid_argument("Context timeout is not set.")),
        // Not INVALID_ARGUMENT, which workers take for a defect of their own and stop for good.
        Some(left) if left < limits::POLL_DEADLINE_MIN => {
            Err(status::failed_precondition("Context timeout is too short."))
        }
        Some(left) => {
            if left < limits::POLL_DEADLINE_LOW {
                // Said per poll, by clients that are within their rights: not for an operator.
                tracing::debug!(operation, ?left, "a poll's deadline is very short");
            }
            Ok(())
        }
    }
}
