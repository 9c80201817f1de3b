//! Finds runs through visibility.

use std::{collections::BTreeSet, time::Duration};

use namespaces::Namespace;
use schema_store::{
    StoreError,
    visibility::query::{Column, Expr, Query, Value},
};

use crate::{
    deps::BackupDeps,
    error::{Error, Result, in_time},
};

const PAGE_RUNS: usize = 1_000;
const IDS_PER_QUERY: usize = 100;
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
    let mut ids = BTreeSet::new();
    let add = |workflow_id, _| {
        ids.insert(workflow_id);
        ids.len() <= limit
    };
    list(deps, namespace, &query, add).await?;
    Ok(ids)
}

/// Returns the listed runs of these workflows, as pairs of workflow id and run id.
pub(crate) async fn runs_of(
    deps: &BackupDeps,
    namespace: &Namespace,
    workflow_ids: &[&String],
) -> Result<Vec<(String, String)>> {
    let mut runs = Vec::new();
    for ids in workflow_ids.chunks(IDS_PER_QUERY) {
        let query = Query {
            filter: Some(Expr::In {
                column: Column::WorkflowId,
                values: ids.iter().map(|id| Value::Text((*id).clone())).collect(),
            }),
            ..Query::default()
        };
        let add = |workflow_id, run_id| {
            runs.push((workflow_id, run_id));
            true
        };
        list(deps, namespace, &query, add).await?;
    }
    Ok(runs)
}

/// Calls `add` with the workflow id and the run id of each row, for as long as it returns true.
async fn list(
    deps: &BackupDeps,
    namespace: &Namespace,
    query: &Query,
    mut add: impl FnMut(String, String) -> bool,
) -> Result<()> {
    let (store, mut after) = (&deps.store.visibility, None);
    loop {
        let page = async {
            let page = store
                .visibility_list(&namespace.id, query, PAGE_RUNS, after)
                .await;
            page.map_err(|error| match error {
                StoreError::Invalid(cause) => Error::Refused(cause),
                error => error.into(),
            })
        };
        let page = in_time(page).await?;
        let mut rows = page.records.iter();
        let wants_more = rows.all(|row| add(row.workflow_id.to_string(), row.run_id.to_string()));
        after = page.next;
        if after.is_none() || !wants_more {
            return Ok(());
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

/// Waits until lists have every acknowledged write.
pub(crate) async fn await_visibility(deps: &BackupDeps, namespace: &Namespace) -> Result<()> {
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
