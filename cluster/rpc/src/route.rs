//! Routing of a key to the service that owns it: the service object in this process, or a channel to the member that
//! owns the key. Calls that fail because ownership moved, or because the owner is gone, are made again
//! for a short while, each time with the ring of the moment.

use std::{
    collections::BTreeMap,
    future::Future,
    pin::pin,
    sync::{Arc, OnceLock},
    time::Duration,
};

use cluster_membership::{Member, Membership, Ring, Role};
use cluster_runtime::retry::{Policy, retry};
use proto_messages::temporal::api::errordetails::v1::NamespaceUnavailableFailure;
use proto_services::PreferredTransport;
use tonic::{Code, Request, Response, Status, transport::Channel};

use crate::{
    channel::{Channels, Traffic},
    deadline,
    links::Links,
    multiplex::Multiplexer,
    status, trace,
};

/// Covers the time in which a dead member is noticed and its keys find a new owner.
const RETRY: Policy = Policy::exponential(Duration::from_millis(20), Duration::from_millis(400));
pub(crate) const RETRY_WITHIN: Duration = Duration::from_secs(8);
/// Where nobody else could take over only a service that starts or re-reads its shard is waited for; a
/// longer wait would hold up a shutdown.
const RETRY_ALONE_WITHIN: Duration = Duration::from_secs(1);
/// How long a member that left the ring may still take to answer: one that leaves in good order ends
/// what it has begun.
const LEAVER_GRACE: Duration = Duration::from_secs(1);

/// Where a call goes.
pub(crate) enum Target<S: ?Sized, R = Channel> {
    Local(Arc<S>),
    Remote(R),
}

/// One service's routing.
pub(crate) struct Route<S: ?Sized> {
    role: Role,
    peers: Option<Peers>,
    local: OnceLock<Arc<S>>,
}

struct Peers {
    membership: Membership,
    channels: Channels,
    call_links: Links,
    /// On their own connections, so that a catch-up delays no call.
    stream_links: Links,
}

impl<S: ?Sized> Route<S> {
    /// Everything is served in this process.
    pub(crate) fn local(role: Role) -> Self {
        Self {
            role,
            peers: None,
            local: OnceLock::new(),
        }
    }

    /// Keys are served by their owners in the role's ring.
    pub(crate) fn routed(role: Role, membership: Membership, channels: Channels) -> Self {
        let peers = Some(Peers {
            membership,
            call_links: Links::new(channels.clone(), Traffic::Control),
            stream_links: Links::new(channels.clone(), Traffic::Streams),
            channels,
        });
        Self {
            role,
            peers,
            local: OnceLock::new(),
        }
    }

    /// Names the service in this process. Only the first call counts.
    pub(crate) fn set_local(&self, service: Arc<S>) {
        if self.local.set(service).is_err() {
            tracing::error!(role = %self.role, "the local service was registered twice; keeping the first");
        }
    }

    /// Calls the owner of the key. `key` is only asked when more than one member plays the role.
    pub(crate) async fn call<T, R, F>(
        &self,
        key: impl Fn(&T) -> Result<String, Status>,
        request: Request<T>,
        op: impl Fn(Target<S>, Request<T>) -> F,
    ) -> Result<Response<R>, Status>
    where
        T: Clone,
        F: Future<Output = Result<Response<R>, Status>>,
    {
        self.call_copies(key, &request, RETRY_WITHIN, op).await
    }

    /// The same with a request that stays the caller's, and no attempt later than `retry_within`.
    pub(crate) async fn call_copies<T, R, F>(
        &self,
        key: impl Fn(&T) -> Result<String, Status>,
        request: &Request<T>,
        retry_within: Duration,
        op: impl Fn(Target<S>, Request<T>) -> F,
    ) -> Result<Response<R>, Status>
    where
        T: Clone,
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let limit = if self.is_alone() {
            RETRY_ALONE_WITHIN.min(retry_within)
        } else {
            retry_within
        };
        let within = deadline::timeout_of(request.metadata()).map_or(limit, |d| d.min(limit));
        let once = || async {
            let (owner, target) = self.target(|| key(request.get_ref()))?;
            // The clone keeps the request for another attempt.
            let made = pin!(op(target, again(request, self.call_link(owner.as_deref()))));
            match owner {
                None => made.await,
                Some(owner) => tokio::select! {
                    biased;
                    answer = made => answer.map_err(|error| {
                        let peer = format_args!("{} host {}", self.role, owner.id);
                        status::unavailable_if_disconnected(error, peer)
                    }),
                    () = Box::pin(self.gone(&owner)) => Err(status::unavailable(format!(
                        "{} host {} left the cluster during the call", self.role, owner.id
                    ))),
                },
            }
        };
        retry(&RETRY.within(within), is_retryable, once).await
    }

    /// Where calls for the key go at this moment, for streams, which are not made again.
    pub(crate) fn find(&self, key: &str) -> Result<Target<S>, Status> {
        self.target(|| Ok(key.to_owned())).map(|(_, target)| target)
    }

    /// Returns the link for streams to the key's owner, or the service if this process is the owner.
    pub(crate) fn find_link(&self, key: &str) -> Result<Target<S, Arc<Multiplexer>>, Status> {
        let (owner, _) = self.target(|| Ok(key.to_owned()))?;
        match (&self.peers, owner.and_then(|owner| owner.rpc(self.role))) {
            (Some(peers), Some(at)) => peers.stream_links.get(at).map(Target::Remote),
            _ => (self.local.get().cloned().map(Target::Local)).ok_or_else(|| self.starting()),
        }
    }

    /// Groups items by the member that owns their key.
    pub(crate) fn group<T>(&self, items: Vec<T>, key: impl Fn(&T) -> String) -> Vec<Vec<T>> {
        let ring = (self.peers.as_ref()).map(|peers| peers.membership.ring(self.role));
        let ring = ring.filter(|ring| 1 < ring.len());
        let mut groups: BTreeMap<Option<&str>, Vec<T>> = BTreeMap::new();
        for item in items {
            let owner = ring.as_ref().and_then(|ring| ring.owner(&key(&item)));
            let owner = owner.map(|owner| owner.id.as_str());
            groups.entry(owner).or_default().push(item);
        }
        groups.into_values().collect()
    }

    /// Where calls for this very member go.
    pub(crate) fn member(&self, member: &Member) -> Result<Target<S>, Status> {
        match &self.peers {
            None => self.here(),
            Some(peers) => self.target_of(peers, member),
        }
    }

    /// Calls every member of the role once; a member that fails or leaves the ring is left out and logged.
    pub(crate) async fn call_each<T, R, F>(
        &self,
        request: T,
        op: impl Fn(Target<S>, Request<T>) -> F,
    ) -> Vec<R>
    where
        T: Clone,
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let targets: Vec<_> = match &self.peers {
            None => vec![(None, self.here())],
            Some(peers) => {
                let ring = peers.membership.ring(self.role);
                ring.members()
                    .map(|m| (Some(m.clone()), self.target_of(peers, m)))
                    .collect()
            }
        };
        let calls = targets.into_iter().map(|(member, target)| {
            let is_remote = matches!(target, Ok(Target::Remote(_)));
            let made = target.map(|target| op(target, Request::new(request.clone())));
            async move {
                match (made, &member) {
                    (Ok(made), Some(member)) if is_remote => tokio::select! {
                        biased;
                        response = made => response,
                        () = Box::pin(self.gone(member)) => {
                            Err(status::unavailable("the host left the cluster during the call"))
                        }
                    },
                    (Ok(made), _) => made.await,
                    (Err(error), _) => Err(error),
                }
                .map_err(|failure| {
                    let member = member.as_ref().map_or("", |member| member.id.as_str());
                    let error = status::summary(&failure);
                    tracing::warn!(member, %error, "call to a cluster member failed");
                })
                .ok()
            }
        });
        let answers = futures::future::join_all(calls).await;
        answers
            .into_iter()
            .flatten()
            .map(Response::into_inner)
            .collect()
    }

    /// The target and, when it is another process, its member.
    fn target(
        &self,
        key: impl FnOnce() -> Result<String, Status>,
    ) -> Result<(Option<Arc<Member>>, Target<S>), Status> {
        let Some(peers) = &self.peers else {
            return Ok((None, self.here()?));
        };
        let ring = peers.membership.ring(self.role);
        let owner = if ring.len() < 2 {
            ring.members().next()
        } else {
            ring.owner(&key()?)
        };
        let owner = owner.ok_or_else(|| {
            status::unavailable(format!(
                "no {} host is available; check that the service is running",
                self.role
            ))
        })?;
        let target = self.target_of(peers, owner)?;
        let remote = matches!(target, Target::Remote(_)).then(|| owner.clone());
        Ok((remote, target))
    }

    fn target_of(&self, peers: &Peers, member: &Member) -> Result<Target<S>, Status> {
        if peers.membership.is_me(member) {
            return self.here();
        }
        let at = member.rpc(self.role).ok_or_else(|| {
            status::unavailable(format!(
                "host {} does not run the {} service",
                member.id, self.role
            ))
        })?;
        peers.channels.get(at).map(Target::Remote)
    }

    fn is_alone(&self) -> bool {
        let Some(peers) = &self.peers else {
            return true;
        };
        let ring = peers.membership.ring(self.role);
        matches!(ring.members().next(), Some(only) if ring.len() == 1 && peers.membership.is_me(only))
    }

    fn here(&self) -> Result<Target<S>, Status> {
        let service = self.local.get().cloned().map(Target::Local);
        service.ok_or_else(|| self.starting())
    }

    fn starting(&self) -> Status {
        status::unavailable(format!("the {} service is starting", self.role))
    }

    fn call_link(&self, owner: Option<&Member>) -> Option<Arc<Multiplexer>> {
        let links = &self.peers.as_ref()?.call_links;
        links.established(owner?.rpc(self.role)?)
    }

    /// Returns some time after the member left the ring.
    async fn gone(&self, member: &Member) {
        let Some(peers) = &self.peers else {
            return std::future::pending().await;
        };
        let mut ring = peers.membership.watch(self.role);
        let is_gone = |ring: &Arc<Ring>| {
            ring.get(&member.id)
                .is_none_or(|m| m.incarnation != member.incarnation)
        };
        if ring.wait_for(is_gone).await.is_err() {
            return std::future::pending().await;
        }
        tokio::time::sleep(LEAVER_GRACE).await;
        if let Some(at) = member.rpc(self.role) {
            peers.channels.forget(at);
            peers.call_links.forget(at);
        }
    }
}

/// The same request once more.
fn again<T: Clone>(request: &Request<T>, link: Option<Arc<Multiplexer>>) -> Request<T> {
    let (mut metadata, mut extensions) = (request.metadata().clone(), request.extensions().clone());
    trace::inject(&mut metadata);
    if let Some(link) = link {
        extensions.insert(PreferredTransport(link));
    }
    Request::from_parts(metadata, extensions, request.get_ref().clone())
}

fn is_retryable(error: &Status) -> bool {
    match error.code() {
        Code::Aborted => status::is_shard_ownership_lost(error),
        // A hand-over takes longer than a retry is worth; the frontend waits for it in its own way.
        Code::Unavailable => status::decode_detail::<NamespaceUnavailableFailure>(error).is_none(),
        _ => false,
    }
}
