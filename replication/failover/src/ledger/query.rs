//! Answers the ledger's RPCs, after the service has checked the caller's access.

use cluster_audit::{Action, Actor};
use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{
    GetLedgerRequest, GetLedgerResponse, LedgerCoverage, LedgerEntry, Operation,
};
use proto_ids::FormatLevel;

use super::coverage::is_closed;
use crate::{context::FailoverDeps, error::FailoverError};

/// Entries of earlier failovers are listed without an operation id.
const OPERATIONS_MAX: usize = 200;

/// Returns the matching entries of one stored page.
pub(crate) async fn page(
    deps: &FailoverDeps,
    namespace: &Namespace,
    request: &GetLedgerRequest,
) -> Result<GetLedgerResponse, FailoverError> {
    let (log, id) = (&deps.operations, namespace.id.as_str());
    let mut operations = match request.operation_id.as_str() {
        "" => log.store.list(id, None, OPERATIONS_MAX).await?,
        operation => vec![log.store.get(id, operation).await?],
    };
    // Of competing failovers, the first is the one that ended the version.
    operations.sort_by_key(|operation| operation.failover_version);
    // Read before the entries, so that a complete ledger is returned with all of them.
    let mut coverage = Vec::new();
    if request.next_page_token.is_empty() {
        coverage = log.coverage.list(id).await?;
        coverage.retain(|c| {
            request.operation_id.is_empty()
                || operations
                    .iter()
                    .any(|o| o.failover_version == c.failover_version)
        });
    }
    let (mut entries, next_page_token) = deps
        .ledger
        .list(&namespace.id, &request.next_page_token)
        .await?;
    for entry in &mut entries {
        let ends_version =
            |o: &&Operation| (o.source_version..o.failover_version).contains(&entry.version);
        let operation = operations.iter().find(ends_version);
        entry.operation_id = operation.map(|o| o.id.clone()).unwrap_or_default();
    }
    entries.retain(|entry| is_match(request, entry));
    Ok(GetLedgerResponse {
        entries,
        coverage,
        next_page_token,
    })
}

/// Explains that this cluster writes no entries, if its format level is too low.
pub(crate) fn level_warning(deps: &FailoverDeps) -> Option<String> {
    let clusters = &deps.cluster.clusters;
    let level = clusters.format_level();
    (level < FormatLevel::V4).then(|| {
        format!(
            "cluster {} is at format level {level} and writes no ledger entries below level 4; \
             finish the upgrade, and remove system.maxFormatLevel",
            clusters.current_name()
        )
    })
}

fn is_match(request: &GetLedgerRequest, entry: &LedgerEntry) -> bool {
    let filters = [
        (&request.operation_id, &entry.operation_id),
        (&request.workflow_id, &entry.workflow_id),
        (&request.request_id, &entry.request_id),
        (&request.update_id, &entry.update_id),
    ];
    filters
        .iter()
        .all(|(filter, value)| filter.is_empty() || filter == value)
}

/// Records that an operator knows that a failover's ledger is incomplete.
pub(crate) async fn accept(
    deps: &FailoverDeps,
    namespace: &Namespace,
    operation_id: &str,
    actor: &Actor,
) -> Result<LedgerCoverage, FailoverError> {
    let (store, audit) = (&deps.operations.coverage, &deps.audit);
    let all = store.list(namespace.id.as_str()).await?;
    let Some(mut coverage) = all.into_iter().find(|c| c.operation_id == operation_id) else {
        return Err(FailoverError::Invalid(format!(
            "operation {operation_id} is not a forced failover of {} to this cluster; see `meridian \
             failover list`, and point --address at the failover's target",
            namespace.name
        )));
    };
    if is_closed(&coverage) {
        return Ok(coverage);
    }
    let action = Action {
        what: "AcceptLedger".to_owned(),
        namespace: namespace.name.to_string(),
        target: format!("{} failover {operation_id}", namespace.name),
        ..Default::default()
    };
    let begun = audit.begin(actor, action).await?;
    coverage.accepted_by = if actor.who.is_empty() {
        "unknown".into()
    } else {
        actor.who.clone()
    };
    let closed = store.close(coverage).await;
    let failure = closed.as_ref().err().map(ToString::to_string);
    audit.end(begun, failure.as_deref(), String::new()).await;
    Ok(closed?)
}
