//! The migration of one namespace: its two clusters, its progress lines, and its waits.

use std::{cell::RefCell, collections::BTreeSet, fmt::Display, time::Duration};

use anyhow::Context;
use proto_messages::{
    attributes::SearchAttributeValue,
    standalone::DIVISION_ATTRIBUTE,
    temporal::api::{
        common::v1::{Payloads, SearchAttributes, WorkflowType},
        taskqueue::v1::TaskQueue,
        workflowservice::v1::{
            SignalWithStartWorkflowExecutionRequest, TerminateWorkflowExecutionRequest,
        },
    },
};
use tokio::time::{Instant, sleep};
use tonic::Code;

use super::{
    MigrateArgs,
    report::MigrationFinding,
    site::{Site, current_run},
    system_workflow,
};
use crate::output;

/// The type, task queue and namespace division of the command's own workflows. No worker runs
/// them, and the division keeps them out of workflow lists.
pub(super) const OWN: &str = "meridian-migrate";
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);
pub(super) const FIRST_REPORT: Duration = Duration::from_secs(2);
pub(super) const REPORT_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct Job<'a> {
    pub args: &'a MigrateArgs,
    pub temporal: &'a Site,
    pub meridian: &'a Site,
    pub namespace: String,
    pub namespace_id: String,
    pub identity: String,
    pub findings: RefCell<Vec<MigrationFinding>>,
    /// The ids of the schedules in the inventory, including deleted ones.
    pub inventory_schedules: RefCell<BTreeSet<String>>,
    /// The names of the deployments in the inventory, including deleted ones.
    pub inventory_deployments: RefCell<BTreeSet<String>>,
}

impl<'a> Job<'a> {
    pub(super) async fn new(
        args: &'a MigrateArgs,
        temporal: &'a Site,
        meridian: &'a Site,
        namespace: String,
    ) -> anyhow::Result<Self> {
        anyhow::ensure!(
            namespace != system_workflow::NAMESPACE,
            "{namespace} belongs to the Temporal cluster and cannot migrate"
        );
        let described = temporal.namespace(&namespace).await?;
        let info = described.and_then(|described| described.namespace_info);
        let info = info.with_context(|| {
            let address = &args.from;
            format!("{address} has no namespace {namespace}. Run `meridian namespace list` there")
        })?;
        Ok(Self {
            args,
            temporal,
            meridian,
            namespace,
            namespace_id: info.id,
            identity: args.global.connect.caller(),
            findings: RefCell::default(),
            inventory_schedules: RefCell::default(),
            inventory_deployments: RefCell::default(),
        })
    }

    pub(super) fn source(&self) -> &'a Site {
        match self.args.back {
            true => self.meridian,
            false => self.temporal,
        }
    }

    pub(super) fn target(&self) -> &'a Site {
        match self.args.back {
            true => self.temporal,
            false => self.meridian,
        }
    }

    pub(super) fn wants_handover(&self) -> bool {
        self.args.handover || self.args.back
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.findings.borrow().iter().any(|finding| finding.blocks)
    }

    pub(super) fn progress(&self, text: impl Display) {
        tell!("{}: {text}", self.namespace);
    }

    pub(super) fn note(&self, finding: MigrationFinding) {
        let mut findings = self.findings.borrow_mut();
        if !findings.contains(&finding) {
            findings.push(finding);
        }
    }

    pub(super) fn warn(&self, text: String) {
        self.note(MigrationFinding::warning(text));
    }

    /// Polls until `check` returns a value. Returns `None` after `limit`.
    pub(super) async fn wait_at_most<T>(
        &self,
        limit: Duration,
        what: &str,
        mut check: impl AsyncFnMut() -> anyhow::Result<Option<T>>,
    ) -> anyhow::Result<Option<T>> {
        let (started, mut next_report) = (Instant::now(), FIRST_REPORT);
        loop {
            let found = check().await?;
            let waited = started.elapsed();
            if found.is_some() || waited >= limit {
                return Ok(found);
            }
            if waited >= next_report {
                self.progress(format!("waiting for {what} ({} s)", waited.as_secs()));
                next_report = waited + REPORT_INTERVAL;
            }
            sleep(POLL_INTERVAL.max(waited / 20).min(FIRST_REPORT)).await;
        }
    }

    /// Polls until `check` returns a value. Fails after `--timeout`.
    pub(super) async fn wait<T>(
        &self,
        what: &str,
        check: impl AsyncFnMut() -> anyhow::Result<Option<T>>,
    ) -> anyhow::Result<T> {
        let found = self.wait_at_most(self.args.timeout, what, check).await?;
        found.with_context(|| {
            format!(
                "waited {} for {what}. Check `meridian replication status` and both clusters' \
                 logs, then repeat the command",
                output::span(self.args.timeout)
            )
        })
    }

    /// A request that signals one of the command's own workflows, and starts it if necessary.
    pub(super) fn signal_own(
        &self,
        workflow_id: &str,
        input: Option<Payloads>,
    ) -> SignalWithStartWorkflowExecutionRequest {
        let division = SearchAttributeValue::Keyword(OWN.to_owned()).to_payload();
        SignalWithStartWorkflowExecutionRequest {
            namespace: self.namespace.clone(),
            workflow_id: workflow_id.to_owned(),
            workflow_type: Some(WorkflowType {
                name: OWN.to_owned(),
            }),
            task_queue: Some(TaskQueue {
                name: OWN.to_owned(),
                ..Default::default()
            }),
            identity: self.identity.clone(),
            request_id: request_id(),
            signal_name: "record".to_owned(),
            signal_input: input,
            search_attributes: Some(SearchAttributes {
                indexed_fields: [(DIVISION_ATTRIBUTE.to_owned(), division)].into(),
            }),
            ..Default::default()
        }
    }

    pub(super) async fn terminate_own(&self, site: &Site, workflow_id: &str) -> anyhow::Result<()> {
        let request = TerminateWorkflowExecutionRequest {
            namespace: self.namespace.clone(),
            workflow_execution: Some(current_run(workflow_id)),
            reason: "no longer needed by meridian migrate".to_owned(),
            identity: self.identity.clone(),
            ..Default::default()
        };
        let action = format!("terminate workflow {workflow_id}");
        site.call_unless(Code::NotFound, &action, request).await?;
        Ok(())
    }
}

pub(super) fn request_id() -> String {
    uuid::Uuid::new_v4().to_string()
}
