//! Stores the revocation lists that a server has loaded, so that a restart with an older file does
//! not admit a revoked certificate.
//!
//! Each list is one record, whose key is its digest. A list is deleted only after a later list of
//! its CA is stored, so hosts need no coordination.

use std::{sync::Arc, time::Duration};

use anyhow::Context;
use bytes::Bytes;
use certs::{RevocationList, digest};
use cluster_runtime::{TaskKind, Tasks};
use schema_store::{
    StoreError,
    record::{RecordStore, VALUE_BYTES_MAX},
};
use tokio::time::timeout;

const COLLECTION: &str = "revocation-lists";
const LISTS_MAX: usize = 1_000;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const STORE_TIMEOUT: Duration = Duration::from_secs(20);

/// Gives the stored lists to `certificates`, and stores their lists from now on. Call this before
/// the ports that use them accept connections.
pub(crate) async fn remember(
    mut certificates: Vec<certs::Store>,
    records: Arc<dyn RecordStore>,
    tasks: &Tasks,
) -> anyhow::Result<()> {
    certificates.retain(|store| !store.revocation_lists().is_empty());
    if certificates.is_empty() {
        return Ok(());
    }
    let read = async { anyhow::Ok(timeout(STORE_TIMEOUT, read(&*records)).await??) };
    let stored = read
        .await
        .context("cannot read the stored revocation lists")?;
    for store in &certificates {
        store.remember(stored.clone()).await?;
    }
    let follow = move || follow(certificates.clone(), records.clone());
    tasks.spawn_restarting(TaskKind::Background, "revocation-lists", follow);
    Ok(())
}

async fn follow(certificates: Vec<certs::Store>, records: Arc<dyn RecordStore>) {
    let mut stored = vec![Arc::default(); certificates.len()];
    let mut is_failing = false;
    loop {
        for (store, stored) in certificates.iter().zip(&mut stored) {
            let lists = store.revocation_lists();
            if Arc::ptr_eq(&lists, stored) {
                continue;
            }
            let add = async { anyhow::Ok(timeout(STORE_TIMEOUT, add(&*records, &lists)).await??) };
            let added = add.await;
            match &added {
                Ok(()) => *stored = lists,
                Err(_) if is_failing => {}
                Err(error) => tracing::warn!(%error, "cannot store a revocation list; retrying"),
            }
            is_failing = added.is_err();
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

async fn read(records: &dyn RecordStore) -> Result<Vec<RevocationList>, StoreError> {
    let page = records.record_list(COLLECTION, "", None, LISTS_MAX).await?;
    let lists = page
        .iter()
        .filter_map(|it| RevocationList::from_der(&it.value));
    Ok(lists.collect())
}

async fn add(records: &dyn RecordStore, lists: &[RevocationList]) -> Result<(), StoreError> {
    let stored = read(records).await?;
    for list in lists.iter().filter(|list| !list.is_empty()) {
        if VALUE_BYTES_MAX < list.der().len() {
            tracing::warn!(
                bytes = list.der().len(),
                "a revocation list is too large to store; a restart would accept an older one"
            );
            continue;
        }
        if !stored.contains(list) {
            let (key, value) = (digest(list.der()), Bytes::copy_from_slice(list.der()));
            unless_done(records.record_set(COLLECTION, &key, None, value).await)?;
        }
        for earlier in stored.iter().filter(|earlier| list.follows(earlier)) {
            let key = digest(earlier.der());
            unless_done(records.record_delete(COLLECTION, &key, earlier.der()).await)?;
        }
    }
    Ok(())
}

/// A conflict means that another host has made the same change.
fn unless_done(written: Result<(), StoreError>) -> Result<(), StoreError> {
    match written {
        Err(StoreError::Conflict(_)) => Ok(()),
        written => written,
    }
}
