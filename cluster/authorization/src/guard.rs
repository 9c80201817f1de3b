//! Stands before the services of a port.

use std::{
    convert::Infallible,
    future::Future,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use cluster_audit::Proof;
use cluster_rpc::{
    Connection, gateway::ThroughGateway, guard::AuthenticatedPeer, origin::ProvenName,
};
use http::request::Parts;
use hyper::body::Body as HttpBody;
use tonic::{Status, body::Body, service::Routes};
use tower::{Layer, Service};

use crate::{
    Authorization, Caller, CallerSlot, Claims, caller::row, certificate_rule::is_issued_by,
    watch::Reason,
};

/// Anybody may ask whether the server is well, and what it can do: SDKs do before they know how to authenticate.
const OPEN: [&str; 2] = [
    "grpc.health.v1.Health/",
    "temporal.api.workflowservice.v1.WorkflowService/GetSystemInfo",
];

impl Authorization {
    /// The routes behind the authorization.
    pub fn guard(&self, routes: Routes) -> Routes {
        let layer = GuardLayer(self.clone());
        routes.into_axum_router().layer(layer).into()
    }

    /// `corrected` is set if the caller is not who its certificate names, whether or not it gets in: a
    /// cluster by its token, or a client whose CA may not certify clusters.
    async fn let_in(
        &self,
        parts: &mut Parts,
        corrected: &mut Option<AuthenticatedPeer>,
    ) -> Result<(), Status> {
        // Before any exception, because the services behind the guard read this extension.
        if let Some(peer) = parts.extensions.get_mut::<AuthenticatedPeer>()
            && !is_issued_by(peer, Option::as_ref(&self.0.cluster_issuer.load()))
        {
            *peer = peer.as_client();
            *corrected = Some(peer.clone());
        }
        let path = parts.uri.path().trim_start_matches('/');
        if OPEN.iter().any(|open| path.starts_with(open)) {
            return Ok(());
        }
        let path = path.to_owned();
        let (service, method) = path.split_once('/').unwrap_or_default();
        self.replace_gateway(parts, service, method)?;
        let mut caller = self.identify(parts, service, method).await?;
        // A cluster's certificate says who it is, whatever token it shows.
        if let (Some(cluster), false) = (&caller.claims.cluster, caller.is_cluster) {
            let peer = AuthenticatedPeer::of_token(caller.subject(), cluster);
            caller.is_cluster = (self.0.is_cluster)(&peer);
            caller.peer = Some(peer.clone());
            parts.extensions.insert(peer.clone());
            *corrected = Some(peer);
        }
        if let Some(slot) = parts.extensions.get::<CallerSlot>() {
            slot.0.get_or_init(|| caller.clone());
        }
        caller.check_path(service, method).await?;
        if caller.proof == Proof::Token {
            let name = ProvenName(caller.subject().into());
            parts.extensions.insert(name);
        }
        parts.extensions.insert(caller);
        Ok(())
    }

    /// Replaces a trusted gateway's certificate with its client's. The gateway's own permissions
    /// therefore never apply to a client's call.
    fn replace_gateway(
        &self,
        parts: &mut Parts,
        service: &str,
        method: &str,
    ) -> Result<(), Status> {
        let Some(through) = parts.extensions.get::<ThroughGateway>() else {
            return Ok(());
        };
        let gateway = self.by_certificate(parts);
        if gateway.peer.is_none() {
            // This port knows its callers only by their tokens.
            return Ok(());
        }
        gateway.check_gateway(row(service, method), method)?;
        match through.client(&parts.extensions)? {
            Some(client) => parts.extensions.insert(client),
            None => parts.extensions.remove(),
        };
        Ok(())
    }

    fn by_certificate(&self, parts: &Parts) -> Caller {
        let peer = parts.extensions.get::<AuthenticatedPeer>();
        let is_cluster = peer.is_some_and(|peer| (self.0.is_cluster)(peer));
        let claims = peer.map(|peer| self.claims_of(peer, is_cluster));
        Caller {
            claims: Arc::new(claims.unwrap_or_default()),
            proof: match peer {
                Some(_) => Proof::Certificate,
                None => Proof::None,
            },
            token: None,
            is_cluster,
            peer: peer.cloned(),
            connection: parts.extensions.get::<Arc<Connection>>().cloned(),
            watch: self.0.watch.clone(),
            authorization: self.clone(),
            external: self.0.external.clone(),
        }
    }

    /// Who calls: by its token, or by its certificate when it shows none.
    async fn identify(&self, parts: &Parts, service: &str, method: &str) -> Result<Caller, Status> {
        let caller = self.by_certificate(parts);
        let Some(header) = parts.headers.get(&self.0.options.header) else {
            return Ok(caller);
        };
        let tokens = self.0.tokens.load_full();
        match tokens.check(header.to_str().unwrap_or_default()).await {
            Ok(checked) => Ok(Caller {
                claims: checked.claims,
                token: Some(checked.origin),
                proof: Proof::Token,
                ..caller
            }),
            Err(bad) => {
                let rpc = row(service, method);
                Err(caller.refusal(rpc, method, "", Reason::Token, bad.to_string()))
            }
        }
    }

    fn claims_of(&self, peer: &AuthenticatedPeer, is_cluster: bool) -> Claims {
        let mut claims = Claims {
            subject: peer.subject.clone(),
            ..Default::default()
        };
        for rule in self.0.certificates.load().iter() {
            if rule.applies_to(peer, is_cluster) {
                claims.grant(rule.permissions.iter().map(String::as_str), None);
            }
        }
        claims
    }
}

#[derive(Clone)]
struct GuardLayer(Authorization);

#[derive(Clone)]
struct Guard<S> {
    inner: S,
    authorization: Authorization,
}

impl<S> Layer<S> for GuardLayer {
    type Service = Guard<S>;

    fn layer(&self, inner: S) -> Guard<S> {
        Guard {
            inner,
            authorization: self.0.clone(),
        }
    }
}

impl<S, B, R> Service<http::Request<B>> for Guard<S>
where
    S: Service<http::Request<B>, Response = http::Response<R>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send + 'static,
    B: Send + 'static,
    R: HttpBody<Data = bytes::Bytes> + Send + 'static,
    R::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        // The one that was asked whether it is ready has to take the call.
        let next = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, next);
        let authorization = self.authorization.clone();
        Box::pin(async move {
            let (mut parts, body) = request.into_parts();
            let mut corrected = None;
            let mut answer = match authorization.let_in(&mut parts, &mut corrected).await {
                Ok(()) => inner
                    .call(http::Request::from_parts(parts, body))
                    .await?
                    .map(Body::new),
                Err(refused) => refused.into_http(),
            };
            if let Some(caller) = corrected {
                answer.extensions_mut().insert(caller);
            }
            Ok(answer)
        })
    }
}
