//! Orders whose workflow id is the same on every side, begun in each of the ways there are to meet a run of that id.

use std::time::Duration;

use proto_messages::temporal::api::{
    common::v1::{Payloads, WorkflowType},
    enums::v1::WorkflowIdConflictPolicy,
    taskqueue::v1::TaskQueue,
    workflowservice::v1::StartWorkflowExecutionRequest,
};
use scenarios_load::{
    client::{CALL_TIMEOUT, Client, WORKFLOW_TYPE},
    connect::timed,
};
use tokio::time::Instant;
use tonic::Status;

use super::clients::Traffic;
use crate::{definition::SharedStart, oracle::Op};

/// A server does not replace a run that is younger than a second.
const REPLACED_AFTER: Duration = Duration::from_millis(1_100);

impl Traffic {
    /// Begins an order; whether there is one to be signalled.
    pub(super) async fn begin(
        &self,
        how: SharedStart,
        home: usize,
        id: &str,
        input: &Payloads,
    ) -> bool {
        let mine = format!("{id}@{}", self.sides[home].cluster);
        match how {
            SharedStart::Plain => self.start(home, id, input).await.is_some(),
            SharedStart::WithSignal => {
                let signal = format!("placed-{mine}");
                self.signal_with_start(home, (id, &mine), input, &signal)
                    .await
            }
            SharedStart::TerminateRunning => {
                // So that each side has a run to terminate, also when it hears of no other.
                self.start(home, id, input).await;
                tokio::time::sleep(REPLACED_AFTER).await;
                self.replace(home, (id, &format!("{mine}/again")), input)
                    .await
            }
        }
    }

    /// Signals a workflow and starts it if it does not run, repeating until acknowledged; whether it was.
    pub(super) async fn signal_with_start(
        &self,
        home: usize,
        (id, request): (&str, &str),
        input: &Payloads,
        signal: &str,
    ) -> bool {
        let called = self.insist(home, |at| async move {
            let side = &self.sides[at];
            let begun = Instant::now();
            let outcome = side.client.signal_with_start(id, request, input, signal);
            let outcome = outcome.await;
            let run = outcome.as_deref().unwrap_or_default();
            let name = signal.to_owned();
            for op in [Op::Start, Op::Signal { name }] {
                let known = outcome.as_ref().map(drop);
                self.oracle
                    .record(&side.cluster, op, id, run, begun.elapsed(), known);
            }
            outcome
        });
        called.await.is_ok()
    }

    async fn replace(&self, home: usize, (id, request): (&str, &str), input: &Payloads) -> bool {
        let called = self.insist(home, |at| async move {
            let side = &self.sides[at];
            let begun = Instant::now();
            let request = StartWorkflowExecutionRequest {
                request_id: request.to_owned(),
                workflow_id_conflict_policy: WorkflowIdConflictPolicy::TerminateExisting as i32,
                ..start_request(&side.client, id, input)
            };
            let outcome = start_as(&side.client, request).await;
            let run = outcome.as_deref().unwrap_or_default();
            let known = outcome.as_ref().map(drop);
            self.oracle
                .record(&side.cluster, Op::Start, id, run, begun.elapsed(), known);
            outcome
        });
        called.await.is_ok()
    }
}

/// A plain start, for those who add to it.
pub(crate) fn start_request(
    client: &Client,
    id: &str,
    input: &Payloads,
) -> StartWorkflowExecutionRequest {
    StartWorkflowExecutionRequest {
        namespace: client.namespace().to_owned(),
        workflow_id: id.to_owned(),
        workflow_type: Some(WorkflowType {
            name: WORKFLOW_TYPE.to_owned(),
        }),
        task_queue: Some(TaskQueue {
            name: client.queue().to_owned(),
            ..Default::default()
        }),
        input: Some(input.clone()),
        request_id: id.to_owned(),
        ..Default::default()
    }
}

/// Sends it; the run.
pub(crate) async fn start_as(
    client: &Client,
    request: StartWorkflowExecutionRequest,
) -> Result<String, Status> {
    let mut api = client.connections().api();
    let answer = api.start_workflow_execution(timed(request, CALL_TIMEOUT));
    Ok(answer.await?.into_inner().run_id)
}
