//! Serves a link from another cluster on a frontend: connects each of its replication streams to the
//! shard's owner, and forwards the messages without decoding them.

use std::sync::Arc;

use futures::{StreamExt, TryStreamExt};
use proto_ids::ShardId;
use proto_replication::temporal::server::api::adminservice::v1::{
    StreamWorkflowReplicationMessagesRequest as StreamRequest,
    StreamWorkflowReplicationMessagesResponse as StreamResponse,
};
use proto_services::{
    REPLICATION_STREAM_PATH,
    call::server::{Limits, streaming},
    temporal::server::api::adminservice::v1::admin_service_server::AdminService,
};
use tonic::{Request, Response, Status, Streaming, codegen::BoxStream, metadata::MetadataMap};

use super::ReplicationClient;
use crate::{
    multiplex::{self, Call, ClientCall, Opening, Reply},
    route::Target,
    serve::Stopping,
};

/// The bytes of each stream that a frontend buffers. That is enough for a round trip within a cluster.
const WINDOW: u32 = 64 << 10;

impl ReplicationClient {
    /// Serves a multiplexed replication stream. `admit` checks each stream within it, given the
    /// stream's headers and the caller's identity, and returns its shard.
    pub fn relay_streams(
        &self,
        link: Request<Streaming<StreamRequest>>,
        admit: impl Fn(&Request<()>) -> Result<ShardId, Status> + Send + Sync + 'static,
    ) -> Response<BoxStream<StreamResponse>> {
        let (_, mut extensions, batches) = link.into_parts();
        let Stopping(stop) = extensions.remove().unwrap_or_default();
        let client = self.clone();
        let handler = move |call: Call, opening: Opening| {
            let metadata = MetadataMap::from_headers(opening.headers.clone());
            let shard = admit(&Request::from_parts(metadata, extensions.clone(), ()));
            let client = client.clone();
            async move { client.relay(shard?, call, opening).await }
        };
        let batches = multiplex::serve(batches.map_ok(|batch| batch.frames), stop, handler);
        Response::new(Box::pin(batches.map(|batch| {
            Ok(StreamResponse {
                attributes: None,
                frames: batch.frames,
            })
        })))
    }

    async fn relay(&self, shard: ShardId, call: Call, opening: Opening) -> Result<Reply, Status> {
        if opening.message.is_some() || opening.path != REPLICATION_STREAM_PATH {
            return Err(Status::unimplemented(
                "only replication streams can be multiplexed between clusters",
            ));
        }
        match self.0.admin.find_link(&self.of_shard(shard.get())?)? {
            Target::Local(service) => call_local(service, call, opening).await,
            Target::Remote(link) => {
                let opened = link.open(REPLICATION_STREAM_PATH, &opening.headers, WINDOW);
                let (headers, owner) = opened.await?;
                call.accept(&headers);
                forward(&call, &owner).await.map(|()| Reply::default())
            }
        }
    }
}

async fn call_local(
    service: Arc<dyn AdminService>,
    call: Call,
    opening: Opening,
) -> Result<Reply, Status> {
    multiplex::call_service(call, opening, |request| {
        streaming(Limits::default(), request, |request| {
            Box::pin(async move { service.stream_workflow_replication_messages(request).await })
        })
    })
    .await
}

/// Forwards in both directions until the owner ends the stream.
async fn forward(peer: &Call, owner: &ClientCall) -> Result<(), Status> {
    let acknowledgements = async {
        while let Ok(Some(message)) = peer.message().await {
            if owner.send(message).await.is_err() {
                break;
            }
        }
        owner.finish();
        std::future::pending().await
    };
    let tasks = async {
        while let Some(message) = owner.message().await? {
            peer.send(message).await?;
        }
        Ok(())
    };
    tokio::select! {
        biased;
        ended = tasks => ended,
        ended = acknowledgements => ended,
    }
}
