//! Finds runs through visibility.

use std::{collections::BTreeSet, time::Duration};

use namespaces::Namespace;
use schema_store::{
    StoreError,
    visibility::query::{Expr, Query},
};

use crate::{
    deps::BackupDeps,
    error::{Error, Result, in_time},
};

const PAGE_RUNS: usize = 1_000;
const ATTEMPTS: usize = 3;
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Returns the workflow ids of the runs that match all the filters, or more than `limit` of them.
/// It first waits until lists have every acknowledged write.
pub(crate) async fn workflow_ids(
    deps: &BackupDeps,
    namespace: &Namespace,
    filters: &[&str],
    limit: usize,
) -> Result<BTreeSet<String>> {
    let query = parse(namespace, filters)?;
    await_visibility(deps, namespace).await?;
    let (store, mut after) = (&deps.store.visibility, None);
    let mut ids = BTreeSet::new();
    loop {
        let page = async {
            let page = store
                .visibility_list(&namespace.id, &query, PAGE_RUNS, after)
                .await;
            page.map_err(|error| match error {
                StoreError::Invalid(cause) => Error::Refused(cause),
                error => error.into(),
            })
        };
        let page = in_time(page).await?;
        ids.extend(
            page.records
                .into_iter()
                .map(|row| row.workflow_id.to_string()),
        );
        after = page.next;
        if after.is_none() || limit < ids.len() {
            return Ok(ids);
        }
    }
}

/// The filters are parsed apart, so that an operator's text cannot change the meaning of another.
fn parse(namespace: &Namespace, filters: &[&str]) -> Result<Query> {
    let mut all = Query::default();
    for text in filters {
        let query = Query::parse(text, &namespace.custom_search_attribute_aliases)
            .map_err(|error| Error::Refused(error.to_string()))?;
        let parts = [all.filter.take(), query.filter];
        let both = |a, b| Expr::And(Box::new(a), Box::new(b));
        all.filter = parts.into_iter().flatten().reduce(both);
    }
    Ok(all)
}

async fn await_visibility(deps: &BackupDeps, namespace: &Namespace) -> Result<()> {
    for _ in 0..ATTEMPTS {
        if deps.history.await_visibility(namespace.id.as_str()).await == 0 {
            return in_time(deps.store.visibility.visibility_refresh()).await;
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
    Err(Error::Unavailable(
        "visibility is behind, so a list would miss workflows; check `meridian status`".to_owned(),
    ))
}
