//! Creates and checks the index. `index.json` is a stored format.
//!
//! The index is sorted in the default order of lists, so a first page stops after its last row.
//! Writes require its alias, so the server never creates an index without the mapping.

use http::Method;
use schema_http::FailureKind;
use schema_store::StoreError;
use serde_json::{Value, json};

use crate::connection::{Connection, is_index_missing};

/// The version of the mapping that this binary creates and needs.
pub const MAPPING_VERSION: i64 = 1;

pub(crate) async fn mapping_version(connection: &Connection) -> Result<i64, StoreError> {
    let alias = &connection.alias;
    let response = connection
        .send(Method::GET, &format!("{alias}/_mapping"), "")
        .await?;
    if is_index_missing(&response.body["error"]) {
        return Ok(0);
    }
    if let Some(FailureKind::Configuration | FailureKind::Permanent) = response.failure() {
        return Err(StoreError::Invalid(response.describe()));
    }
    let indices = response.success()?;
    let index = indices.as_object().and_then(|all| all.values().next());
    let version = index.and_then(|index| index["mappings"]["_meta"]["meridian"].as_i64());
    match version {
        Some(version @ ..=MAPPING_VERSION) => Ok(version),
        Some(version) => Err(StoreError::Invalid(format!(
            "the index {alias} has mapping version {version}, which needs a newer release"
        ))),
        None => Err(StoreError::Invalid(format!(
            "the index {alias} was not created by Meridian. Configure another name in `indices`"
        ))),
    }
}

pub(crate) async fn create(connection: &Connection) -> Result<(), StoreError> {
    if mapping_version(connection).await? == MAPPING_VERSION {
        return Ok(());
    }
    let alias = &connection.alias;
    let mut definition: Value =
        serde_json::from_str(include_str!("index.json")).expect("index.json is JSON");
    definition["mappings"]["_meta"] = json!({ "meridian": MAPPING_VERSION });
    definition["aliases"] = json!({ alias: {} });
    let index = format!("{alias}-{MAPPING_VERSION}");
    let created = connection
        .send(Method::PUT, &index, definition.to_string())
        .await;
    match created.and_then(|response| response.success()) {
        // Another process created it, or only the response was lost.
        Err(_) if mapping_version(connection).await? == MAPPING_VERSION => Ok(()),
        outcome => outcome.map(drop),
    }
}

/// Deletes the index behind the alias, if Meridian created it.
pub(crate) async fn delete(connection: &Connection) -> Result<(), StoreError> {
    if mapping_version(connection).await? == 0 {
        return Ok(());
    }
    let path = format!("{}/_mapping", connection.alias);
    let indices = connection.send(Method::GET, &path, "").await?.success()?;
    let names = Vec::from_iter(indices.as_object().into_iter().flat_map(|all| all.keys()));
    for name in names {
        connection.send(Method::DELETE, name, "").await?.success()?;
    }
    Ok(())
}
