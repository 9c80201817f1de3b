//! A batch job that goes on while its namespace moves: every workflow has to get its signal, and only once.

use std::time::Duration;

use anyhow::Context;
use proto_messages::temporal::api::{
    batch::v1::BatchOperationSignal,
    common::v1::Execution,
    enums::v1::{BatchOperationState, ExecutionType},
    history::v1::history_event::Attributes,
    workflowservice::v1::{
        DescribeBatchOperationRequest, DescribeBatchOperationResponse, StartBatchOperationRequest,
        start_batch_operation_request::Operation,
    },
};
use scenarios_load::{
    client::{CALL_TIMEOUT, Client, Whose},
    connect::timed,
    script::{Script, Step as ScriptStep},
};
use tokio::time::Instant;

use super::{Done, Hands, buffered::end};
use crate::world::NAMESPACE;

/// The id of the job, and what those of its workflows begin with.
const JOB: &str = "signals-in-batch";

/// No worker polls it.
const QUEUE: &str = "batch";

impl Hands<'_> {
    /// Starts workflows, and a job that signals so many of them a second.
    pub(super) async fn start_batch(
        &self,
        cluster: &str,
        workflows: usize,
        per_second: f32,
    ) -> anyhow::Result<()> {
        let connections = self.world.cluster(cluster)?.connections();
        let client = Client::new(connections, NAMESPACE, QUEUE);
        let input = Script {
            steps: vec![ScriptStep::Signals(1)],
            ..Default::default()
        }
        .input(0);
        let mut target_executions = Vec::new();
        for n in 0..workflows {
            let id = format!("{JOB}-{n}");
            let run_id = client.start(&id, &id, &input).await;
            target_executions.push(Execution {
                r#type: ExecutionType::Workflow.into(),
                run_id: run_id.with_context(|| format!("cannot start workflow {id}"))?,
                business_id: id,
            });
        }
        let signal = BatchOperationSignal {
            signal: JOB.to_owned(),
            ..Default::default()
        };
        let request = StartBatchOperationRequest {
            namespace: NAMESPACE.to_owned(),
            job_id: JOB.to_owned(),
            reason: "the namespace moves meanwhile".to_owned(),
            target_executions,
            max_operations_per_second: per_second,
            operation: Some(Operation::SignalOperation(signal)),
            ..Default::default()
        };
        let mut api = client.connections().api();
        let started = api.start_batch_operation(timed(request, CALL_TIMEOUT));
        started.await.context("cannot start a batch job")?;
        Ok(())
    }

    /// Waits for the end of the job, and counts what each workflow got.
    pub(super) async fn expect_batch(
        &self,
        cluster: &str,
        within: Duration,
    ) -> anyhow::Result<Done> {
        let connections = self.world.cluster(cluster)?.connections();
        let client = Client::new(connections, NAMESPACE, QUEUE);
        let begun = Instant::now();
        let told = loop {
            let told = describe(&client).await;
            let is_over = |told: &DescribeBatchOperationResponse| {
                told.state() != BatchOperationState::Running
            };
            match told {
                Ok(told) if is_over(&told) || begun.elapsed() > within => break told,
                Err(error) if begun.elapsed() > within => return Err(error),
                _ => tokio::time::sleep(Duration::from_millis(200)).await,
            }
        };
        let runs = told.executions.iter();
        let runs: Vec<_> = runs
            .map(|run| (run.business_id.clone(), run.run_id.clone()))
            .collect();
        let mut once = 0;
        for (id, run) in &runs {
            let history = client.history(id, run, Whose::Own).await;
            let history =
                history.with_context(|| format!("cannot read workflow {id} on {cluster}"))?;
            let signals = history.iter().filter(|event| {
                matches!(&event.attributes, Some(Attributes::WorkflowExecutionSignaledEventAttributes(a))
                    if a.signal_name == JOB)
            });
            once += usize::from(signals.count() == 1);
        }
        end(&client, &runs).await?;
        let is_right = told.state() == BatchOperationState::Completed && once == runs.len();
        let text = format!(
            "the batch job is {:?} at {} of {}; {once} of {} workflows were signaled once",
            told.state(),
            told.complete_operation_count,
            told.total_operation_count,
            runs.len()
        );
        Ok(Done::Expected(is_right, text))
    }
}

async fn describe(client: &Client) -> anyhow::Result<DescribeBatchOperationResponse> {
    let request = DescribeBatchOperationRequest {
        namespace: NAMESPACE.to_owned(),
        job_id: JOB.to_owned(),
    };
    let mut api = client.connections().api();
    let told = api.describe_batch_operation(timed(request, CALL_TIMEOUT));
    Ok(told
        .await
        .context("cannot describe the batch job")?
        .into_inner())
}
