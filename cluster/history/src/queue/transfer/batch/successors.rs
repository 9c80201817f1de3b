//! Makes a job that terminates by a query end whole chains of runs.
//!
//! A workflow that continues as new, retries or has a cron schedule replaces its run while the job
//! pages through the list, and the new run is listed where the job has already been. So the last step
//! lists again. Only a termination can be repeated like this: nothing shows whether a replaced run
//! has received a signal.

use proto_ids::Timestamp;
use proto_messages::{
    meridian::{history::v1::TerminateWorkflowExecutionRequest, record::v1::BatchStepped},
    temporal::api::{
        common::v1::WorkflowExecution,
        workflow::v1::WorkflowExecutionInfo,
        workflowservice::v1::{self as public, start_batch_operation_request::Operation},
    },
    time::from_proto,
};
use tonic::{Code, Status};

use cluster_shard::Outcome;

use super::{Ended, Job, LATER, STEP_MAX, Target};

/// A pass can miss a chain that is replaced before its page is listed. Each leaves far fewer.
const PASSES_MAX: usize = 20;

impl Job<'_> {
    /// Repeats the query until it finds no open chain that began before the job.
    pub(super) async fn terminate_successors(
        &self,
        stepped: &mut BatchStepped,
    ) -> Result<(), Outcome> {
        let terminates = matches!(self.operation, Some(Operation::TerminationOperation(_)));
        if !terminates || self.step.request.visibility_query.is_empty() {
            return Ok(());
        }
        let query = self.query().map_err(|_| Outcome::Retry(LATER))?;
        for _ in 0..PASSES_MAX {
            // A retry of the step would lose its counts, so the pass continues if visibility is behind.
            let _ = self.await_visibility().await;
            let (complete_before, mut after) = (stepped.complete, None);
            loop {
                let page = self.list(&query, STEP_MAX as usize, after).await;
                let page = page.map_err(|_| Outcome::Retry(LATER))?;
                self.act_on_all(page.executions, Target::Chain, stepped)
                    .await?;
                after = page.next;
                if after.is_none() {
                    break;
                }
            }
            if stepped.complete == complete_before {
                break;
            }
        }
        Ok(())
    }

    /// Terminates the open run of a listed run's chain, if the job has missed it.
    pub(super) async fn terminate_chain(
        &self,
        listed: &WorkflowExecution,
    ) -> Result<Ended, Status> {
        let (Some(Operation::TerminationOperation(operation)), Some(run)) =
            (self.operation, self.info(listed).await?)
        else {
            return Ok(Ended::Own);
        };
        let predates_job = |run: &WorkflowExecutionInfo| {
            run.start_time.as_ref().map_or(Timestamp::ZERO, from_proto) <= self.step.start_time
        };
        let with_run_id = |run_id: &str| WorkflowExecution {
            workflow_id: listed.workflow_id.clone(),
            run_id: run_id.to_owned(),
        };
        let is_missed = match predates_job(&run) {
            // An earlier step has failed to terminate a run that is still open.
            true => run.close_time.is_some(),
            // A first run that has expired is older than the job.
            false => (self.info(&with_run_id(&run.first_run_id)).await?)
                .is_none_or(|first| predates_job(&first)),
        };
        if !is_missed {
            return Ok(Ended::Own);
        }
        let request = public::TerminateWorkflowExecutionRequest {
            namespace: self.namespace.name.to_string(),
            workflow_execution: Some(with_run_id("")),
            first_execution_run_id: run.first_run_id,
            reason: self.step.request.reason.clone(),
            details: operation.details.clone(),
            identity: operation.identity.clone(),
            ..Default::default()
        };
        let call = TerminateWorkflowExecutionRequest {
            namespace_id: self.namespace.id.to_string(),
            request: Some(request),
            ..Default::default()
        };
        match self.deps.history.terminate_workflow_execution(call).await {
            Ok(_) => Ok(Ended::Complete),
            Err(error) if error.code() == Code::NotFound => Ok(Ended::Own),
            Err(error) => Err(error),
        }
    }

    async fn info(&self, run: &WorkflowExecution) -> Result<Option<WorkflowExecutionInfo>, Status> {
        match self.describe(run).await {
            Ok(described) => Ok(described.workflow_execution_info),
            Err(error) if error.code() == Code::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }
}
