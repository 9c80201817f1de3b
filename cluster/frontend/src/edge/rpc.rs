//! Serving of RPCs, and calls as the path needs them.

use std::{any::Any, future::Future, sync::Arc};

use cluster_rpc::{INTERNAL_MESSAGE_BYTES_MAX, guard::AuthenticatedPeer, nexus::Remote};
use futures::{FutureExt, future::BoxFuture};
use namespaces::{Manager, Namespace};
use proto_messages::Wire;
use proto_rpcs::{Fence, LongPoll, Priority};
use proto_services::{Caller, Rpc};
use tonic::{Request, Status, codec::CompressionEncoding, metadata::MetadataMap};

use super::call::Call;
use crate::frontend::{Host, NewId};

/// Serving of an RPC that is not on the path of calls on a namespace: it is about the cluster, or a namespace's record.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has a row in the table of RPCs that says served, and nothing serves it",
    note = "write `impl ServeHere for {Self}` in a file beside those of its service in cluster/frontend/src"
)]
pub(crate) trait ServeHere: Rpc {
    /// Whether another cluster, known by its certificate, may ask for this; otherwise it needs the permission of a client whose
    /// call it passes on.
    fn is_for_clusters(&self, _host: &Host, _peer: &AuthenticatedPeer) -> bool {
        false
    }

    /// The namespace that the call is about, if this host knows it.
    fn known_namespace(&self, host: &Host) -> Option<Arc<Namespace>> {
        host.registry.by_name(&self.namespace().into())
    }

    /// Like [`Self::serve`], for RPCs that need the caller's headers and identity.
    fn serve_for(
        self,
        host: &Host,
        _caller: Request<()>,
    ) -> impl Future<Output = Result<Self::Answer, Status>> + Send {
        self.serve(host)
    }

    /// Validates and answers.
    fn serve(self, host: &Host) -> impl Future<Output = Result<Self::Answer, Status>> + Send;
}

/// Serving of an RPC that changes a namespace's record in this cluster.
pub(crate) trait ChangeHere: Rpc {
    /// Validates and answers. `manager` applies the change once, even if a gateway repeats the call.
    fn change(
        self,
        host: &Host,
        manager: &Manager,
    ) -> impl Future<Output = Result<Self::Answer, Status>> + Send;
}

impl<R: ChangeHere> ServeHere for R {
    async fn serve_for(self, host: &Host, caller: Request<()>) -> Result<Self::Answer, Status> {
        self.change(host, &host.manager_for(caller.metadata()))
            .await
    }

    async fn serve(self, host: &Host) -> Result<Self::Answer, Status> {
        self.change(host, &host.manager).await
    }
}

/// Serving of an RPC that is about a namespace.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has a row in the table of RPCs that says served, and nothing serves it",
    note = "write `impl Serve for {Self}` in a file of its own in cluster/frontend/src/workflow_service"
)]
pub(crate) trait Serve: Rpc {
    /// Validates and delegates.
    fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> impl Future<Output = Result<Self::Answer, Status>> + Send;

    /// Chooses ids that the caller left out, once for all attempts: one that was made before its namespace moved may have
    /// had its effect, and the next has to be known as the same.
    fn identify(&mut self, _new_id: NewId<'_>) {}

    /// Makes a poll that waits here end soon, because its namespace has become active elsewhere.
    fn end_poll(&self, _host: &Host, _call: &Call) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Passes it on to another cluster, with these headers.
    fn forward(
        self,
        _host: &Host,
        _call: &Call,
        to: Remote,
        headers: MetadataMap,
    ) -> BoxFuture<'static, Result<Self::Answer, Status>> {
        let request = Request::from_parts(headers, Default::default(), self);
        let mut caller = Caller::new(to.lease.channel())
            .accept_compressed(CompressionEncoding::Gzip)
            .max_decoding_message_size(INTERNAL_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(INTERNAL_MESSAGE_BYTES_MAX);
        async move {
            let _lease = to.lease;
            Ok(caller.call(request).await?.into_inner())
        }
        .boxed()
    }

    /// The task queue for which it begins new work.
    fn begins_on(&self) -> Option<&str> {
        None
    }

    /// The pending activity that it names by its id; empty when it names none.
    fn activity_id(&self) -> &str {
        ""
    }

    /// The identity of the worker that sends it; empty if it is not a worker's call.
    fn worker_identity(&self) -> &str {
        ""
    }

    /// Which responses to this request are checked with the standby of a synchronous namespace.
    fn fence(&self) -> Fence {
        Self::ROW.fence
    }

    /// Whether this very request may stay open for long.
    fn is_long(&self) -> bool {
        Self::ROW.long_poll == LongPoll::Task
    }
}

/// A call without its type, as the path sees it. The path is the same for all RPCs, so it is compiled once,
/// over this, and hands the message on as a reference.
pub(crate) trait ErasedCall: Send + Sync {
    /// Its row of the table of RPCs.
    fn row(&self) -> &'static proto_rpcs::Rpc;

    /// The request.
    fn message(&self) -> &dyn Any;

    /// The namespace that it names; empty when it names none.
    fn namespace(&self) -> &str;

    /// Its task token, if it has one.
    fn task_token(&self) -> Option<&[u8]>;

    /// The workflow that it names, if it names one.
    fn workflow_id(&self) -> Option<&str>;

    /// The task queue for which it begins new work.
    fn begins_on(&self) -> Option<&str>;

    /// The pending activity that it names by its id.
    fn activity_id(&self) -> &str;

    /// See [`Serve::worker_identity`].
    fn worker_identity(&self) -> &str;

    /// See [`Serve::fence`].
    fn fence(&self) -> Fence;

    /// Whether it may stay open for long.
    fn is_long(&self) -> bool;

    /// Chooses ids that the caller left out.
    fn identify(&mut self, new_id: NewId<'_>);

    /// Serves it here. What may be attempted again is served as a copy.
    fn serve<'a>(
        &mut self,
        host: &'a Host,
        call: &'a Call,
        is_last: bool,
    ) -> BoxFuture<'a, Result<ErasedAnswer, Status>>;

    /// Makes a poll that waits here end soon.
    fn end_poll<'a>(&'a self, host: &'a Host, call: &'a Call) -> BoxFuture<'a, ()>;

    /// Passes a copy on, with these headers.
    fn forward(
        &self,
        host: &Host,
        call: &Call,
        to: Remote,
        headers: MetadataMap,
    ) -> BoxFuture<'static, Result<ErasedAnswer, Status>>;

    /// The empty answer.
    fn nothing(&self) -> ErasedAnswer;
}

/// How one attempt ended.
pub(super) enum Ended {
    Answered(Result<ErasedAnswer, Status>),
    /// The namespace became active elsewhere during the long poll.
    Moved,
}

/// An answer on its way back along the path.
pub(crate) struct ErasedAnswer {
    message: Box<dyn Any + Send>,
    bytes: usize,
}

impl ErasedAnswer {
    fn of<A: Wire>(message: A) -> Self {
        Self {
            bytes: message.wire_len(),
            message: Box::new(message),
        }
    }

    /// Whether it says nothing, as the end of a poll without a task.
    pub(crate) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Its size on the wire.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the message for editing.
    pub(crate) fn message_mut(&mut self) -> &mut dyn Any {
        self.message.as_mut()
    }

    /// The message, which is of the type that the RPC answers with.
    pub(crate) fn into_message<A: 'static>(self) -> Result<A, Status> {
        let message = self.message.downcast::<A>();
        message
            .map(|message| *message)
            .map_err(|_| Status::internal("the response belongs to a different RPC"))
    }
}

/// A call with its type.
pub(crate) struct TypedCall<R>(pub(crate) R);

impl<R: Serve> ErasedCall for TypedCall<R> {
    fn row(&self) -> &'static proto_rpcs::Rpc {
        R::ROW
    }

    fn namespace(&self) -> &str {
        self.0.namespace()
    }

    fn task_token(&self) -> Option<&[u8]> {
        self.0.task_token()
    }

    fn workflow_id(&self) -> Option<&str> {
        self.0.workflow_id()
    }

    fn message(&self) -> &dyn Any {
        &self.0
    }

    fn begins_on(&self) -> Option<&str> {
        self.0.begins_on()
    }

    fn activity_id(&self) -> &str {
        self.0.activity_id()
    }

    fn worker_identity(&self) -> &str {
        self.0.worker_identity()
    }

    fn fence(&self) -> Fence {
        self.0.fence()
    }

    fn is_long(&self) -> bool {
        self.0.is_long()
    }

    fn identify(&mut self, new_id: NewId<'_>) {
        self.0.identify(new_id);
    }

    fn serve<'a>(
        &mut self,
        host: &'a Host,
        call: &'a Call,
        is_last: bool,
    ) -> BoxFuture<'a, Result<ErasedAnswer, Status>> {
        let message = match is_last {
            true => std::mem::take(&mut self.0),
            false => self.0.clone(),
        };
        let serving = message.serve(host, call);
        let counted = serving.inspect(|answer| {
            if answer.is_ok() {
                (host.metrics.actions).count_call(call.namespace.name.as_str(), R::ROW.name);
            }
        });
        counted.map(|answer| answer.map(ErasedAnswer::of)).boxed()
    }

    fn end_poll<'a>(&'a self, host: &'a Host, call: &'a Call) -> BoxFuture<'a, ()> {
        self.0.end_poll(host, call).boxed()
    }

    fn forward(
        &self,
        host: &Host,
        call: &Call,
        to: Remote,
        headers: MetadataMap,
    ) -> BoxFuture<'static, Result<ErasedAnswer, Status>> {
        self.0
            .clone()
            .forward(host, call, to, headers)
            .map(|answer| answer.map(ErasedAnswer::of))
            .boxed()
    }

    fn nothing(&self) -> ErasedAnswer {
        ErasedAnswer::of(R::Answer::default())
    }
}

/// The priority of a call. A read that waits for something to happen can wait for its turn, too.
pub(super) fn priority_of(rpc: &dyn ErasedCall) -> Priority {
    match rpc.row().long_poll {
        LongPoll::Read if rpc.is_long() => Priority::Low,
        _ => rpc.row().priority,
    }
}
