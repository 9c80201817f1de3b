//! Bulk writes, and the removal of expired tombstones.
//!
//! The servers remember a deleted document's version for only a minute, after which a late write
//! would revive it. A deletion therefore writes a tombstone, which stays for [`DELETE_KEPT`].

use http::{Method, StatusCode};
use proto_ids::Timestamp;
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
            VisibilityWrite::Delete {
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

pub(crate) async fn bulk(connection: &Connection, actions: Vec<Action>) -> Result<(), StoreError> {
    let path = format!("{}/_bulk?require_alias=true", connection.alias);
    let mut actions = actions.into_iter().peekable();
    while actions.peek().is_some() {
        let (mut body, mut count) = (String::new(), 0);
        while let Some(Action(lines)) = actions.next_if(|_| body.len() < BULK_BYTES) {
            body += &lines;
            count += 1;
        }
        let response = connection.send(Method::POST, &path, body).await?;
        if response.status == StatusCode::PAYLOAD_TOO_LARGE {
            return Err(StoreError::Invalid(response.describe()));
        }
        match response.success()?["items"].as_array() {
            Some(items) if items.len() == count => items.iter().try_for_each(check_item)?,
            _ => {
                return Err(StoreError::Unknown(
                    "Elasticsearch did not confirm every document".to_owned(),
                ));
            }
        }
    }
    Ok(())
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

fn check_item(item: &Json) -> Result<(), StoreError> {
    let Some(error) = item.get("index").unwrap_or(&item["delete"]).get("error") else {
        return Ok(());
    };
    let text = || format!("Elasticsearch rejected a document: {}", reason(error));
    match error["type"].as_str().unwrap_or_default() {
        // The same or a later write is stored.
        "version_conflict_engine_exception" => Ok(()),
        kind if DOCUMENT_ERRORS.contains(&kind) => Err(StoreError::Invalid(text())),
        _ => Err(StoreError::Unavailable(text())),
    }
}
