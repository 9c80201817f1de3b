//! Keeps schedules and deployments during a handover, when neither cluster can describe them.
//!
//! The journal is a workflow in the migrating namespace, and each record is a signal to it. It
//! therefore replicates before the handover completes, and the active cluster always has all of
//! it. It is open while anything remains to be restored.

use std::{cell::RefCell, collections::BTreeMap};

use anyhow::Context;
use prost::Message;
use proto_messages::temporal::api::{
    common::v1::{Payload, Payloads},
    deployment::v1::{WorkerDeploymentInfo, WorkerDeploymentVersionInfo},
    enums::v1::WorkflowExecutionStatus,
    history::v1::history_event::Attributes,
    workflowservice::v1::DescribeScheduleResponse,
};

use super::{
    job::Job,
    site::{Site, current_run},
};

const WORKFLOW_ID: &str = "meridian-migrate:journal";

/// A stored format: a later release of the command may read it.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Record {
    /// Starts a handover from this cluster.
    #[prost(string, optional, tag = "1")]
    pub source: Option<String>,
    #[prost(message, optional, tag = "2")]
    pub schedule: Option<SavedSchedule>,
    #[prost(string, optional, tag = "3")]
    pub restored_schedule: Option<String>,
    #[prost(message, optional, tag = "4")]
    pub deployment: Option<SavedDeployment>,
    #[prost(string, optional, tag = "5")]
    pub restored_deployment: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SavedSchedule {
    #[prost(string, tag = "1")]
    pub id: String,
    /// With the state that it had before the command paused it.
    #[prost(message, required, tag = "2")]
    pub described: DescribeScheduleResponse,
    /// Times from here on have not fired, in nanoseconds since the epoch. `None` if the schedule
    /// was not firing.
    #[prost(int64, optional, tag = "3")]
    pub resume_at: Option<i64>,
    /// The request id of the backfill that makes up for the stop.
    #[prost(string, tag = "4")]
    pub backfill_id: String,
    /// How many of its remaining actions the last creation left out for missed times.
    #[prost(int64, tag = "5")]
    pub deducted_actions: i64,
    /// The times that discarded creations have fired: ascending, in nanoseconds, without jitter.
    #[prost(int64, repeated, tag = "6")]
    pub fired_times: Vec<i64>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SavedDeployment {
    #[prost(message, required, tag = "1")]
    pub info: WorkerDeploymentInfo,
    #[prost(message, repeated, tag = "2")]
    pub versions: Vec<WorkerDeploymentVersionInfo>,
}

/// The result of all records.
#[derive(Default)]
pub(super) struct Contents {
    /// The cluster that the last handover started from; `None` if the journal is closed.
    pub source: Option<String>,
    /// By id; `None` once it is restored.
    pub schedules: BTreeMap<String, Option<SavedSchedule>>,
    pub deployments: BTreeMap<String, SavedDeployment>,
}

pub(super) struct Journal<'a> {
    pub job: &'a Job<'a>,
    /// The active cluster.
    pub site: &'a Site,
    pub contents: RefCell<Contents>,
}

impl Contents {
    fn apply(&mut self, record: Record) {
        self.source = record.source.or(self.source.take());
        if let Some(saved) = record.schedule {
            self.schedules.insert(saved.id.clone(), Some(saved));
        }
        if let Some(id) = record.restored_schedule {
            self.schedules.insert(id, None);
        }
        if let Some(saved) = record.deployment {
            self.deployments.insert(saved.info.name.clone(), saved);
        }
        if let Some(name) = record.restored_deployment {
            self.deployments.remove(&name);
        }
    }
}

impl<'a> Journal<'a> {
    pub(super) async fn read(job: &'a Job<'a>, site: &'a Site) -> anyhow::Result<Self> {
        let run = site.workflow(&job.namespace, current_run(WORKFLOW_ID));
        let run = run.await?;
        let open = run.filter(|run| run.status() == WorkflowExecutionStatus::Running);
        let events = match open.and_then(|run| run.execution) {
            Some(run) => site.history(&job.namespace, run).await?,
            None => Vec::new(),
        };
        let mut contents = Contents::default();
        for event in events {
            if let Some(Attributes::WorkflowExecutionSignaledEventAttributes(signal)) =
                event.attributes
                && let Some(payload) = signal.input.unwrap_or_default().payloads.pop()
            {
                let record = Record::decode(payload.data);
                contents.apply(record.with_context(|| {
                    format!("cannot read event {} of {WORKFLOW_ID}", event.event_id)
                })?);
            }
        }
        Ok(Self {
            job,
            site,
            contents: RefCell::new(contents),
        })
    }

    /// Returns once the record is durable.
    pub(super) async fn append(&self, record: Record) -> anyhow::Result<()> {
        let payload = Payload {
            metadata: [("encoding".to_owned(), "binary/plain".into())].into(),
            data: record.encode_to_vec().into(),
            ..Default::default()
        };
        let payloads = vec![payload];
        let request = self
            .job
            .signal_own(WORKFLOW_ID, Some(Payloads { payloads }));
        let action = format!("write to workflow {WORKFLOW_ID}");
        self.site.call(&action, request).await?;
        self.contents.borrow_mut().apply(record);
        Ok(())
    }

    pub(super) async fn save_schedule(&self, saved: SavedSchedule) -> anyhow::Result<()> {
        let record = Record {
            schedule: Some(saved),
            ..Default::default()
        };
        self.append(record).await
    }

    pub(super) fn source(&self) -> Option<String> {
        self.contents.borrow().source.clone()
    }

    pub(super) async fn close(&self) -> anyhow::Result<()> {
        self.job.terminate_own(self.site, WORKFLOW_ID).await
    }
}
