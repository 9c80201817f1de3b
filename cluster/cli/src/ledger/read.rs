//! Reads the ledger of a namespace, and converts it to the form that commands print.

use std::time::Duration;

use anyhow::Context;
use proto_failover::meridian::failover::v1::{
    CoverageState, Disposition, GetLedgerRequest, LedgerCoverage, LedgerEntry,
    ListOperationsRequest, SideEffect,
};
use proto_messages::temporal::api::{
    enums::v1::EventType, workflowservice::v1::GetClusterInfoRequest,
};
use serde::Serialize;
use tokio::time::Instant;

use super::Query;
use crate::{
    connect::Server,
    loss_window::Window,
    output::{self, enum_name},
};

const PAGE_TIMEOUT: Duration = Duration::from_secs(25);
pub(super) const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The matching part of one cluster's ledger.
pub(super) struct Ledger {
    pub namespace: String,
    pub cluster: String,
    pub failovers: Vec<Coverage>,
    /// The target of the last forced failover, if it is another cluster.
    pub other_target: Option<String>,
    pub entries: Vec<LedgerRow>,
}

/// Whether the ledger of one forced failover is complete.
#[derive(Debug, Serialize)]
pub(super) struct Coverage {
    pub operation_id: String,
    pub from: String,
    failover_time: Option<String>,
    /// `waiting`, `complete`, `source_lost` or `expired`.
    state: String,
    accepted_by: Option<String>,
    pub loss_window: Option<Window>,
    /// For a synchronous namespace, the target's claim of no loss at the failover.
    pub guarantee: Option<String>,
    /// The witness showed that the target had every acknowledged write.
    pub is_lossless: bool,
    #[serde(skip)]
    wire_state: CoverageState,
}

/// A replaced copy of a run, which `meridian replaced show` prints.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Contents {
    pub cluster: String,
    pub copy_id: String,
}

/// One event of the losing side.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct LedgerRow {
    pub operation_id: String,
    pub workflow_id: String,
    pub run_id: String,
    pub event_id: i64,
    pub version: i64,
    pub event_time: String,
    pub event_type: String,
    pub name: String,
    pub request_id: String,
    pub update_id: String,
    pub identity: String,
    pub disposition: String,
    pub detail: String,
    /// Where the payloads of an unconfirmed write are kept.
    pub contents: Option<Contents>,
    pub reapplied_run_id: Option<String>,
    pub reapplied_event_id: Option<i64>,
    pub side_effect: Option<String>,
    /// Other entries only show a side effect.
    #[serde(skip)]
    pub is_write: bool,
    #[serde(skip)]
    pub wire_event_type: EventType,
    #[serde(skip)]
    pub wire_disposition: Disposition,
    #[serde(skip)]
    pub wire_side_effect: SideEffect,
}

pub(super) async fn ledger(query: &mut Query) -> anyhow::Result<Ledger> {
    let args = &mut query.args;
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let server = args.global.connect.connect().await?;
    let request = GetLedgerRequest {
        namespace: args.namespace.to_string(),
        operation_id: query.operation.clone().unwrap_or_default(),
        workflow_id: query.workflow_id.clone().unwrap_or_default(),
        request_id: query.request_id.clone().unwrap_or_default(),
        update_id: query.update_id.clone().unwrap_or_default(),
        next_page_token: String::new(),
    };
    // Unlike the admin service, this call is open to readers.
    let info = server
        .workflow()
        .get_cluster_info(GetClusterInfoRequest {})
        .await;
    let info = info.context(server.cannot("describe the cluster"))?;
    let cluster = info.into_inner().cluster_name;
    let other_target = last_target(&server, &request)
        .await?
        .filter(|target| *target != cluster);
    Ok(Ledger {
        other_target,
        ..pages(&server, cluster, request).await?
    })
}

/// Reads all pages from `server`, which belongs to `cluster`.
pub(super) async fn pages(
    server: &Server,
    cluster: String,
    mut request: GetLedgerRequest,
) -> anyhow::Result<Ledger> {
    let mut ledger = Ledger {
        namespace: request.namespace.clone(),
        other_target: None,
        cluster,
        failovers: Vec::new(),
        entries: Vec::new(),
    };
    let mut last_progress = Instant::now();
    loop {
        let page = server
            .within(PAGE_TIMEOUT, server.failover().get_ledger(request.clone()))
            .await;
        let page = page.map_err(|status| server.failover_error("read the ledger", status))?;
        if request.next_page_token.is_empty() {
            for warning in output::warnings(&page) {
                tell!("warning: {warning}");
            }
        }
        let page = page.into_inner();
        ledger
            .failovers
            .extend(page.coverage.into_iter().map(Coverage::from));
        ledger
            .entries
            .extend(page.entries.into_iter().map(LedgerRow::from));
        if page.next_page_token.is_empty() {
            return Ok(ledger);
        }
        request.next_page_token = page.next_page_token;
        if PROGRESS_INTERVAL <= last_progress.elapsed() {
            last_progress = Instant::now();
            tell!(
                "reading the ledger: {} matching entries so far",
                ledger.entries.len()
            );
        }
    }
}

/// Returns the target of the newest forced failover that the request covers.
async fn last_target(
    server: &Server,
    request: &GetLedgerRequest,
) -> anyhow::Result<Option<String>> {
    let list = ListOperationsRequest {
        namespace: request.namespace.clone(),
        ..Default::default()
    };
    let page = server.failover().list_operations(list).await;
    let page = page.map_err(|status| server.failover_error("list the failovers", status))?;
    let forced = page.into_inner().operations.into_iter().find(|operation| {
        operation.failover_version != 0
            && operation.switchover.is_none()
            && (request.operation_id.is_empty() || operation.id == request.operation_id)
    });
    Ok(forced.and_then(|operation| Some(operation.request?.target_cluster)))
}

impl Coverage {
    /// Whether every acknowledged write is accounted for. After a lossless failover, that does not
    /// depend on the old cluster.
    pub(super) fn is_complete(&self) -> bool {
        match self.wire_state {
            CoverageState::Complete => true,
            CoverageState::Waiting | CoverageState::SourceLost => self.is_lossless,
            CoverageState::Expired | CoverageState::Unspecified => false,
        }
    }

    /// Whether the old cluster can still add entries.
    pub(super) fn is_waiting(&self) -> bool {
        self.wire_state == CoverageState::Waiting
    }

    pub(super) fn headline(&self) -> String {
        let from = &self.from;
        let state = match self.wire_state {
            CoverageState::Complete => format!("complete; {from} has delivered all of its writes"),
            CoverageState::Waiting if self.is_lossless => {
                format!("{from} has yet to report its unacknowledged writes and repeated work")
            }
            CoverageState::SourceLost if self.is_lossless => {
                format!("{from} can no longer report its unacknowledged writes and repeated work")
            }
            CoverageState::SourceLost => {
                format!(
                    "INCOMPLETE; {from} was removed, was restored or has another database, so its last writes may be lost"
                )
            }
            CoverageState::Expired => {
                "EXPIRED; its entries were deleted after system.failoverRecordRetention".to_owned()
            }
            _ => format!(
                "INCOMPLETE; {from} has not delivered its last writes, or entries are still being recorded"
            ),
        };
        let accepted = self
            .accepted_by
            .as_ref()
            .map(|who| format!(" (accepted by {who})"));
        let (kind, verdict) = if self.is_lossless {
            ("automatic", "no acknowledged write was lost; ")
        } else {
            ("forced", "")
        };
        format!(
            "{kind} failover {} at {}: {verdict}{state}{}",
            self.operation_id,
            self.failover_time.as_deref().unwrap_or("an unknown time"),
            accepted.unwrap_or_default()
        )
    }
}

impl From<LedgerCoverage> for Coverage {
    fn from(coverage: LedgerCoverage) -> Self {
        let guarantee = coverage.claimed_guarantee().map(|claim| claim.to_string());
        Self {
            state: enum_name(coverage.state().as_str_name(), "COVERAGE_STATE_"),
            wire_state: coverage.state(),
            operation_id: coverage.operation_id,
            from: coverage.source_cluster,
            failover_time: output::moment(coverage.failover_time.as_ref()),
            accepted_by: Some(coverage.accepted_by).filter(|who| !who.is_empty()),
            guarantee,
            is_lossless: coverage.is_lossless,
            loss_window: coverage.window.map(Window::from),
        }
    }
}

impl From<LedgerEntry> for LedgerRow {
    fn from(entry: LedgerEntry) -> Self {
        let (disposition, effect) = (entry.disposition(), entry.side_effect());
        let contents = (!entry.copy_id.is_empty()).then(|| Contents {
            cluster: entry.recorder.clone(),
            copy_id: entry.copy_id.clone(),
        });
        Self {
            event_type: enum_name(entry.event_type().as_str_name(), "EVENT_TYPE_"),
            is_write: replication_ndc::ledger::is_write(entry.event_type()),
            wire_event_type: entry.event_type(),
            operation_id: entry.operation_id,
            workflow_id: entry.workflow_id,
            run_id: entry.run_id,
            event_id: entry.event_id,
            version: entry.version,
            event_time: output::moment(entry.event_time.as_ref()).unwrap_or_default(),
            name: entry.name,
            request_id: entry.request_id,
            update_id: entry.update_id,
            identity: entry.identity,
            disposition: enum_name(disposition.as_str_name(), "DISPOSITION_"),
            detail: entry.detail,
            contents,
            reapplied_run_id: Some(entry.reapplied_run_id).filter(|id| !id.is_empty()),
            reapplied_event_id: Some(entry.reapplied_event_id).filter(|id| *id != 0),
            side_effect: (effect != SideEffect::Unspecified)
                .then(|| enum_name(effect.as_str_name(), "SIDE_EFFECT_")),
            wire_disposition: disposition,
            wire_side_effect: effect,
        }
    }
}
