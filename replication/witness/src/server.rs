//! `meridian witness`: linearizable reads and compare-and-set on a record store.

use std::{
    convert::Infallible,
    sync::Arc,
    task::{Context, Poll},
};

use cluster_rpc::{guard::AuthenticatedPeer, serve::peer_of};
use futures::future::BoxFuture;
use schema_store::{StoreError, record::RecordStore};
use tonic::{
    Request, Response, Status,
    body::Body,
    server::{Grpc, NamedService},
    service::Routes,
};
use tonic_prost::ProstCodec;
use tower::service_fn;

use crate::wire::{self, Header, KeyValue, RangeRequest, RangeResponse, TxnRequest, TxnResponse};

const COLLECTION: &str = "witness";
/// A read is one query, so that it sees one state of the store.
const KEYS_MAX: usize = 100_000;
/// Far above the size of a register.
const REQUEST_BYTES_MAX: usize = 16 << 10;

#[derive(Clone)]
struct KeyValues {
    store: Arc<dyn RecordStore>,
    id: u64,
    clients: Clients,
}

/// Who may use a witness, among those that its listener accepts.
#[derive(Clone, Debug)]
pub enum Clients {
    /// All of them.
    All,
    /// Those whose certificate has one of these clusters as a DNS name.
    Clusters(Arc<[String]>),
}

impl Clients {
    fn check<T>(&self, request: &Request<T>) -> Result<(), Status> {
        let Self::Clusters(names) = self else {
            return Ok(());
        };
        let holder = peer_of(request).map(AuthenticatedPeer::from);
        if holder.is_some_and(|holder| names.iter().any(|name| holder.speaks_for(name))) {
            return Ok(());
        }
        Err(Status::permission_denied(
            "the client certificate names none of the clusters in this witness's --allow",
        ))
    }
}

/// Returns the service of a witness that keeps its state in `store`. Each start needs a new `id`,
/// because the store may have been restored.
pub fn routes(store: Arc<dyn RecordStore>, id: u64, clients: Clients) -> Routes {
    Routes::new(KeyValues { store, id, clients })
}

impl KeyValues {
    async fn range(self, request: RangeRequest) -> Result<RangeResponse, Status> {
        let is_prefix = request.range_end == RangeRequest::prefix(&request.key).range_end;
        let key = str::from_utf8(&request.key).ok();
        let key = key.filter(|_| is_prefix || request.range_end.is_empty());
        let key = key.ok_or_else(|| unsupported("a key or a prefix"))?;
        let limit = if is_prefix { KEYS_MAX } else { 1 };
        let found = self.store.record_list(COLLECTION, key, None, limit).await;
        let found = found.map_err(unavailable)?.into_iter();
        let kvs = found.filter(|record| is_prefix || record.key == key);
        Ok(RangeResponse {
            header: Some(Header {
                cluster_id: self.id,
                raft_term: 0,
            }),
            kvs: Vec::from_iter(kvs.map(|record| KeyValue {
                key: record.key,
                value: record.value,
            })),
        })
    }

    async fn txn(self, request: TxnRequest) -> Result<TxnResponse, Status> {
        let parts = request.as_compare_and_set();
        let (expected, put) = parts.ok_or_else(|| unsupported("a compare-and-set of one key"))?;
        let set = (self.store).record_set(COLLECTION, &put.key, expected.as_deref(), put.value);
        match set.await {
            Ok(()) => Ok(TxnResponse { succeeded: true }),
            Err(StoreError::Conflict(_)) => Ok(TxnResponse { succeeded: false }),
            Err(error) => Err(unavailable(error)),
        }
    }
}

impl NamedService for KeyValues {
    const NAME: &'static str = "etcdserverpb.KV";
}

impl tower::Service<http::Request<Body>> for KeyValues {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let this = self.clone();
        Box::pin(async move {
            Ok(match request.uri().path() {
                wire::RANGE => {
                    unary(request, &this.clients, |message| {
                        this.clone().range(message)
                    })
                    .await
                }
                wire::TXN => {
                    unary(request, &this.clients, |message| this.clone().txn(message)).await
                }
                _ => unsupported("Range and Txn").into_http(),
            })
        })
    }
}

async fn unary<Q, A, F>(
    request: http::Request<Body>,
    clients: &Clients,
    serve: impl Fn(Q) -> F,
) -> http::Response<Body>
where
    Q: prost::Message + Default + 'static,
    A: prost::Message + 'static,
    F: Future<Output = Result<A, Status>>,
{
    let service = service_fn(|request: Request<Q>| {
        let served = clients
            .check(&request)
            .map(|()| serve(request.into_inner()));
        async { served?.await.map(Response::new) }
    });
    let grpc = Grpc::new(ProstCodec::<A, Q>::default());
    (grpc.max_decoding_message_size(REQUEST_BYTES_MAX))
        .unary(service, request)
        .await
}

fn unsupported(supported: &str) -> Status {
    Status::unimplemented(format!("this witness supports only {supported}"))
}

fn unavailable(error: StoreError) -> Status {
    Status::unavailable(error.to_string())
}
