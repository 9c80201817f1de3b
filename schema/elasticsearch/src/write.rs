//! Bulk writes, and the removal of expired tombstones.
//!
//! The servers remember a deleted document's version for only a minute, after which a late write
//! would revive it. A deletion therefore writes a tombstone, which stays for [`DELETE_KEPT`].

use http::{Method, StatusCode};
use proto_ids::Timestamp;
use schema_http::FailureKind;
use schema_store::{
    StoreError,
    visibility::{DELETE_KEPT, VisibilityWrite},
};
use serde_json::{Value as Json, json};

use crate::{
    connection::{Connection, reason},
    document, search,
};

/// A request is sent once it has this size. Small AWS domains accept 10 MiB.
const BULK_BYTES: usize = 4 << 20;

/// The errors for which the document itself is at fault. A closed index also has status 400.
const DOCUMENT_ERRORS: [&str; 2] = ["mapper_parsing_exception", "document_parsing_exception"];

/// How often one write sends a document that fails transiently.
const ITEM_ATTEMPTS: u32 = 3;

/// The lines of one bulk item.
pub(crate) struct Action(String);

impl Action {
    pub(crate) fn of(write: &VisibilityWrite, now: Timestamp) -> Self {
        match write {
            VisibilityWrite::Put(record) => {
                let id = document::id(&record.namespace_id, &record.run_id);
                let target =
                    json!({ "_id": id, "version": record.version, "version_type": "external" });
                Self::index(&target, &document::encode(record))
            }
            // A request that was retried can still arrive, so a purge needs its tombstone too.
            VisibilityWrite::Delete {
                namespace_id,
                run_id,
                version,
            }
            | VisibilityWrite::Purge {
                namespace_id,
                run_id,
                version,
            } => {
                let id = document::id(namespace_id, run_id);
                let target =
                    json!({ "_id": id, "version": version, "version_type": "external_gte" });
                Self::index(&target, &json!({ "deleted_at": now.nanos() }))
            }
        }
    }

    pub(crate) fn index(target: &Json, document: &Json) -> Self {
        Self(format!("{{\"index\":{target}}}\n{document}\n"))
    }

    /// Deletes a search hit, unless the document has a higher version by now.
    fn delete(hit: &Json) -> Self {
        let target = json!({ "_id": hit["_id"], "version": hit["_version"], "version_type": "external_gte" });
        Self(format!("{{\"delete\":{target}}}\n"))
    }
}

/// Fails with `Invalid` only if a document is at fault.
pub(crate) async fn bulk(connection: &Connection, actions: Vec<Action>) -> Result<(), StoreError> {
    let mut actions = actions.into_iter().peekable();
    while actions.peek().is_some() {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while let Some(action) = actions.next_if(|_| bytes < BULK_BYTES) {
            bytes += action.0.len();
            batch.push(action);
        }
        write_batch(connection, batch).await?;
    }
    Ok(())
}

/// Retries the documents that a busy index shard rejects, and only those.
async fn write_batch(connection: &Connection, mut batch: Vec<Action>) -> Result<(), StoreError> {
    let (backoff, mut attempts) = (&connection.write_backoff, 0);
    loop {
        backoff.wait().await;
        attempts += 1;
        let outcome = send_batch(connection, &mut batch).await;
        match outcome {
            Ok(None) | Err(StoreError::Invalid(_)) => backoff.reset(),
            Ok(Some(_)) | Err(_) => backoff.record_failure(),
        }
        match outcome? {
            None => return Ok(()),
            Some(cause) if ITEM_ATTEMPTS <= attempts => return Err(StoreError::Unavailable(cause)),
            Some(_) => {}
        }
    }
}

/// Leaves the documents that failed transiently in `batch`, and returns the cause if there are any.
async fn send_batch(
    connection: &Connection,
    batch: &mut Vec<Action>,
) -> Result<Option<String>, StoreError> {
    let path = format!("{}/_bulk?require_alias=true", connection.alias);
    let body = String::from_iter(batch.iter().map(|action| action.0.as_str()));
    let response = connection.send(Method::POST, &path, body).await?;
    // Any other status concerns the request's path or the index, not a document.
    if response.status == StatusCode::PAYLOAD_TOO_LARGE {
        return Err(StoreError::Invalid(response.describe()));
    }
    let response = response.success()?;
    let items = response["items"].as_array();
    let items = items
        .filter(|items| items.len() == batch.len())
        .ok_or_else(|| {
            StoreError::Unknown("Elasticsearch did not confirm every document".to_owned())
        })?;
    let failures = Vec::from_iter(items.iter().map(item_failure));
    let cause = |wanted| {
        let (_, error) = failures
            .iter()
            .flatten()
            .find(|(kind, _)| *kind == wanted)?;
        Some(format!(
            "Elasticsearch rejected a document: {}",
            reason(error)
        ))
    };
    if let Some(cause) = cause(FailureKind::Permanent) {
        return Err(StoreError::Invalid(cause));
    }
    if let Some(cause) = cause(FailureKind::Configuration) {
        return Err(StoreError::Unavailable(cause));
    }
    let mut has_failed = failures.iter().map(Option::is_some);
    batch.retain(|_| has_failed.next() == Some(true));
    Ok(cause(FailureKind::Transient))
}

/// Removes up to `limit` expired tombstones.
pub(crate) async fn sweep(
    connection: &Connection,
    now: Timestamp,
    limit: usize,
) -> Result<(), StoreError> {
    let expired = json!({ "range": { "deleted_at": { "lt": now.minus(DELETE_KEPT).nanos() } } });
    let request = json!({ "query": expired, "size": limit, "version": true, "_source": false });
    let response = search::send(connection, &request).await?;
    let actions = search::hits(&response)?
        .iter()
        .map(Action::delete)
        .collect();
    bulk(connection, actions).await
}

/// Returns the kind and the `error` object of a bulk item that failed.
fn item_failure(item: &Json) -> Option<(FailureKind, &Json)> {
    let item = item.get("index").unwrap_or(&item["delete"]);
    let error = item.get("error")?;
    let status = serde_json::from_value(item["status"].clone()).ok();
    let status = status.and_then(|code| StatusCode::from_u16(code).ok());
    let kind = match error["type"].as_str().unwrap_or_default() {
        // The same or a later write is stored.
        "version_conflict_engine_exception" => return None,
        kind if DOCUMENT_ERRORS.contains(&kind) => FailureKind::Permanent,
        _ if status.map(FailureKind::of) == Some(FailureKind::Transient) => FailureKind::Transient,
        _ => FailureKind::Configuration,
    };
    Some((kind, error))
}
