//! Authorizes callbacks to `temporal://system`, which complete an operation in the token's namespace.
//!
//! Attaching one requires `write` in that namespace, as a completion over HTTP does. The exception
//! is the operation's handler, whose right is the token itself. Readers of the handler's history
//! see the token, so it is valid only in the namespace that it was signed for. The signature is
//! verified on completion.

use cluster_nexus::{
    SYSTEM_CALLBACK,
    token::{self, CallbackToken},
};
use proto_messages::{
    meridian::nexus::v1::CompleteNexusOperationRequest,
    temporal::api::common::v1::{Callback, callback::Variant},
};
use proto_services::Rpc;
use tonic::Status;

use crate::{edge::Call, frontend::Host, refusal};

/// Rejects callbacks that the caller may not attach. They must have passed validation, which
/// converts header names to lower case.
pub(crate) async fn check(host: &Host, call: &Call, callbacks: &[Callback]) -> Result<(), Status> {
    let Some(caller) = &call.caller else {
        return Ok(());
    };
    for token in callbacks.iter().filter_map(system_token) {
        let id = &token.run.namespace_id;
        // Boxed, so that calls without callbacks do not carry these futures.
        if *id == call.namespace.id || Box::pin(is_handler(host, call, &token)).await? {
            continue;
        }
        let target = Box::pin(host.registry.resolve_id(id)).await;
        // An unknown namespace may arrive later, so it requires the permission for all namespaces.
        let target = target.map_err(refusal::of_store)?;
        let name = target
            .as_ref()
            .map_or("temporal-system", |n| n.name.as_str());
        Box::pin(caller.check(CompleteNexusOperationRequest::ROW, name)).await?;
    }
    Ok(())
}

/// `None` for another kind of callback, and for a malformed token, which completes nothing.
fn system_token(callback: &Callback) -> Option<CallbackToken> {
    match &callback.variant {
        Some(Variant::Nexus(nexus)) if nexus.url == SYSTEM_CALLBACK => {
            CallbackToken::read(nexus.header.get(token::HEADER)?)
        }
        _ => None,
    }
}

/// Whether the token was issued to a handler in the call's namespace. An unsigned token does not
/// name its handler, so every namespace that is or was an endpoint's target qualifies.
async fn is_handler(host: &Host, call: &Call, token: &CallbackToken) -> Result<bool, Status> {
    let namespace = &call.namespace;
    if let Some(signature) = &token.signature
        && signature.handler_namespace != namespace.name.as_str()
    {
        return Ok(false);
    }
    if !namespace.nexus_endpoints.is_empty() {
        return Ok(true);
    }
    // The endpoint may be newer than this host's cache.
    host.registry.catch_up().await.map_err(refusal::of_store)?;
    let latest = host.registry.by_id(&namespace.id);
    Ok(latest.is_some_and(|latest| !latest.nexus_endpoints.is_empty()))
}
