//! Does the next step of a batch job: takes some workflows of its query or list, acts on each, and tells the job. What was done
//! and not told is done again, by whoever comes next: ids of requests follow from the job, and what has ended stays ended.
//!
//! Lists go from open runs to closed ones, and from new to old. So a run that closes meanwhile moves to where the job has yet to
//! come, and none is left out; one that starts meanwhile stands where the job has been. See [`successors`] for the runs that
//! replace a listed one.

mod operate;
mod reset;
mod successors;

use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use namespaces::Namespace;
use proto_ids::{EventId, NamespaceId};
use proto_messages::{
    batch,
    meridian::record::v1::BatchStepped,
    temporal::api::{
        batch::v1::batch_operation_unpause_activities::Activity,
        common::v1::{Execution, WorkflowExecution},
        enums::v1::BatchOperationType as Type,
        errordetails::v1::{NamespaceNotActiveFailure, NamespaceUnavailableFailure},
        workflowservice::v1::start_batch_operation_request::Operation,
    },
};
use schema_store::{
    StoreError,
    visibility::query::{Expr, Query},
};
use tokio::time::{Instant, sleep, sleep_until};
use tonic::{Code, Status};

use cluster_core::component::batch::{BatchStep, ReportStep};
use cluster_rpc::status;
use cluster_shard::{Outcome, QueuedTask, Shard};

use crate::queue::{
    ExecutorDeps,
    outcome::{LATER, SOON, after_read, apply_to_run},
};

/// A step takes about a tenth of the time that the job has taken so far, so that its progress can be seen and its history stays
/// short; within these limits, in seconds.
const STEP_SECONDS: (f64, f64) = (1.0, 20.0);

/// Workflows of one step.
const STEP_MAX: f64 = 1_000.0;

/// Attempts to act on one workflow, and the longest pause between two of them.
const ATTEMPTS_MAX: u32 = 50;
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// A job then starts although visibility is behind, because operators use jobs to end an overload.
const VISIBILITY_WAIT_MAX: Duration = Duration::from_secs(60);

/// Workflows that have not ended: most operations mean no others.
const OPEN: &str = "ExecutionStatus IN ('Running', 'Paused')";

/// How it went with one workflow.
enum Ended {
    Complete,
    Failed,
    /// It does not count: a run that the job made, has dealt with already, or does not mean.
    Own,
}

/// What a listed run stands for.
#[derive(Clone, Copy)]
enum Target {
    Run,
    /// The open run of its chain.
    Chain,
}

/// The workflows of a step.
struct Page {
    executions: Vec<WorkflowExecution>,
    /// Where the rest begins; `None` when there is none.
    next: Option<Bytes>,
    total: i64,
}

/// Why a step has no page.
enum NoPage {
    /// The query cannot be answered, now or later.
    Fault(String),
    Later,
}

struct Job<'a> {
    deps: &'a ExecutorDeps,
    shard: &'a Shard,
    task: &'a QueuedTask,
    namespace: &'a Namespace,
    step: &'a BatchStep,
    /// None for a job of the admin service, which makes tasks anew.
    operation: Option<&'a Operation>,
}

/// Executes the task.
pub async fn act(deps: &ExecutorDeps, shard: &Shard, task: &QueuedTask, id: EventId) -> Outcome {
    let step = match shard.read(&task.run, |ms| ms.batch_step(id)).await {
        Ok(Some(step)) => step,
        Ok(None) => return Outcome::Done,
        Err(error) => return after_read(error),
    };
    let Some(_turn) = deps.batches.turn() else {
        return Outcome::Retry(LATER);
    };
    let namespace_id: &NamespaceId = &task.run.namespace_id;
    let namespace = match deps.registry.resolve_id(namespace_id).await {
        Ok(Some(namespace)) => namespace,
        Ok(None) => return Outcome::Done,
        Err(_) => return Outcome::Retry(LATER),
    };
    let job = Job {
        deps,
        shard,
        task,
        namespace: &namespace,
        step: &step,
        operation: step.request.operation.as_ref(),
    };
    let stepped = match job.step().await {
        Ok(stepped) => stepped,
        Err(outcome) => return outcome,
    };
    let report = ReportStep {
        event_id: id,
        stepped,
    };
    apply_to_run(shard, &task.run, report.into()).await
}

impl Job<'_> {
    async fn step(&self) -> Result<BatchStepped, Outcome> {
        let rate = self.rate();
        let (shortest, longest) = STEP_SECONDS;
        let seconds = (self.step.done as f64 / rate / 10.0).clamp(shortest, longest);
        let page = match self
            .page((rate * seconds).clamp(1.0, STEP_MAX) as usize)
            .await
        {
            Ok(page) => page,
            Err(NoPage::Later) => return Err(Outcome::Retry(LATER)),
            Err(NoPage::Fault(fault)) => {
                return Ok(BatchStepped {
                    is_over: true,
                    fault,
                    ..Default::default()
                });
            }
        };
        let mut stepped = BatchStepped {
            total: page.total,
            is_over: page.next.is_none(),
            ..Default::default()
        };
        let next_turn = self.act_on_all(page.executions, Target::Run, &mut stepped);
        let next_turn = next_turn.await?;
        match page.next {
            Some(next) => {
                stepped.next_page = next;
                sleep_until(next_turn).await;
            }
            None => Box::pin(self.terminate_successors(&mut stepped)).await?,
        }
        Ok(stepped)
    }

    /// Operations per second.
    fn rate(&self) -> f64 {
        let asked = self.step.request.max_operations_per_second;
        self.deps.batches.rate(self.namespace.name.as_str(), asked)
    }

    /// Acts at the job's rate, and counts the results. Returns when the next operation is due.
    async fn act_on_all(
        &self,
        executions: Vec<WorkflowExecution>,
        target: Target,
        stepped: &mut BatchStepped,
    ) -> Result<Instant, Outcome> {
        let (begun, rate, count) = (Instant::now(), self.rate(), executions.len());
        let turn_of = |n: usize| begun + Duration::from_secs_f64(n as f64 / rate);
        let acts = executions.into_iter().enumerate();
        let acts = acts.map(|(n, execution)| async move {
            sleep_until(turn_of(n)).await;
            self.act_on(execution, target).await
        });
        let at_once = self.deps.batches.concurrency(self.namespace.name.as_str());
        let mut ended = stream::iter(acts).buffer_unordered(at_once);
        while let Some(ended) = ended.try_next().await? {
            match ended {
                Ended::Complete => stepped.complete += 1,
                Ended::Failed => stepped.failed += 1,
                Ended::Own => {}
            }
        }
        Ok(turn_of(count))
    }

    /// The next workflows.
    async fn page(&self, size: usize) -> Result<Page, NoPage> {
        let step = self.step;
        if step.request.visibility_query.is_empty() {
            let named = |execution: &Execution| WorkflowExecution {
                workflow_id: execution.business_id.clone(),
                run_id: execution.run_id.clone(),
            };
            return Ok(Page {
                executions: step.listed.iter().take(size).map(named).collect(),
                next: (step.listed.len() > size).then(Bytes::new),
                total: if step.is_first {
                    step.listed.len() as i64
                } else {
                    0
                },
            });
        }
        let query = self.query()?;
        if step.is_first {
            self.await_visibility().await?;
        }
        let store = &self.deps.batches.visibility;
        let total = match step.is_first {
            true => {
                let counted = store.visibility_count(&self.namespace.id, &query).await;
                counted.map_err(no_page)?.total
            }
            false => 0,
        };
        let after = Some(step.next_page.clone()).filter(|after| !after.is_empty());
        let page = self.list(&query, size, after).await?;
        Ok(Page { total, ..page })
    }

    async fn list(&self, query: &Query, size: usize, after: Option<Bytes>) -> Result<Page, NoPage> {
        let store = &self.deps.batches.visibility;
        let listed = store.visibility_list(&self.namespace.id, query, size, after);
        let listed = listed.await.map_err(no_page)?;
        let named = |row: schema_store::visibility::VisibilityRecord| WorkflowExecution {
            workflow_id: row.workflow_id.into(),
            run_id: row.run_id.into(),
        };
        Ok(Page {
            executions: listed.records.into_iter().map(named).collect(),
            next: listed.next,
            total: 0,
        })
    }

    /// Succeeds when lists have every run that was acknowledged before the job.
    async fn await_visibility(&self) -> Result<(), NoPage> {
        let namespace_id = self.namespace.id.as_str();
        let shards_behind = self.deps.history.await_visibility(namespace_id).await;
        if 0 < shards_behind {
            if self.deps.batches.now().since(self.task.at) < VISIBILITY_WAIT_MAX {
                return Err(NoPage::Later);
            }
            tracing::warn!(
                job = %self.task.run, shards_behind,
                "visibility is behind; the batch job can miss runs that are not listed yet"
            );
        }
        let store = &self.deps.batches.visibility;
        store.visibility_refresh().await.map_err(|_| NoPage::Later)
    }

    /// The job's query, and what the operation means of it.
    fn query(&self) -> Result<Query, NoPage> {
        let parse = |text: &str| {
            let aliases = &self.namespace.custom_search_attribute_aliases;
            Query::parse(text, aliases).map_err(|fault| NoPage::Fault(fault.to_string()))
        };
        let mut query = parse(&self.step.request.visibility_query)?;
        let mut conditions = Vec::new();
        let means_all = [Type::DeleteWorkflow, Type::ResetWorkflow];
        if self
            .operation
            .is_some_and(|of| !means_all.contains(&batch::type_of(of)))
        {
            conditions.push(OPEN.to_owned());
        }
        if let Some(Operation::UnpauseActivitiesOperation(unpause)) = self.operation
            && let Some(Activity::Type(name)) = &unpause.activity
        {
            let name = name.replace('\\', r"\\").replace('\'', "''");
            conditions.push(format!(
                "TemporalPauseInfo = 'property:activityType={name}'"
            ));
        }
        for condition in conditions {
            let parts = [query.filter.take(), parse(&condition)?.filter];
            let both = |a, b| Expr::And(Box::new(a), Box::new(b));
            query.filter = parts.into_iter().flatten().reduce(both);
        }
        Ok(query)
    }

    /// Acts on one workflow, as often as it takes. `Err` ends the step: the job was stopped, or goes on elsewhere.
    async fn act_on(&self, execution: WorkflowExecution, target: Target) -> Result<Ended, Outcome> {
        let (mut attempt, mut pause) = (0, SOON);
        loop {
            attempt += 1;
            let kind = &self.task.task.kind;
            match self
                .shard
                .read(&self.task.run, |ms| ms.is_pending(kind))
                .await
            {
                Ok(true) => {}
                Ok(false) => return Err(Outcome::Done),
                Err(error) => return Err(after_read(error)),
            }
            let result = match target {
                Target::Run => self.operate(&execution).await,
                Target::Chain => self.terminate_chain(&execution).await,
            };
            let refused = match result {
                Ok(ended) => return Ok(ended),
                Err(refused) => refused,
            };
            if is_moving(&refused) {
                return Err(Outcome::Retry(LATER));
            }
            match refused.code() {
                // It has ended, or is gone.
                Code::NotFound => return Ok(Ended::Complete),
                code if is_final(code) || attempt == ATTEMPTS_MAX => {
                    tracing::info!(
                        job = %self.task.run, workflow_id = execution.workflow_id,
                        run_id = execution.run_id, error = refused.message(),
                        "batch operation failed for a workflow"
                    );
                    return Ok(Ended::Failed);
                }
                _ => sleep(pause).await,
            }
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }
}

fn no_page(error: StoreError) -> NoPage {
    match error {
        StoreError::Invalid(fault) => NoPage::Fault(fault),
        _ => NoPage::Later,
    }
}

/// Whether the namespace is on its way to another cluster, where the job goes on.
fn is_moving(refused: &Status) -> bool {
    status::decode_detail::<NamespaceNotActiveFailure>(refused).is_some()
        || status::decode_detail::<NamespaceUnavailableFailure>(refused).is_some()
}

/// Whether another attempt would end like this one.
fn is_final(code: Code) -> bool {
    matches!(
        code,
        Code::InvalidArgument
            | Code::FailedPrecondition
            | Code::AlreadyExists
            | Code::PermissionDenied
            | Code::Unimplemented
            | Code::OutOfRange
            | Code::DataLoss
    )
}
