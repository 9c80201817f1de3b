//! The job that runs plans. Each frontend has one, and the hash ring selects the one that works.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cluster_jobs::{Jobs, KeyTask, KeyedJob, Next, Placement, Run};
use cluster_runtime::{TaskKind, Tasks};
use namespaces::Clusters;
use proto_failover::meridian::failover::v1::{Plan, PlanStep};
use tokio::{sync::mpsc, time::sleep};

use super::{schedule, step::StepRunner, store::PlanStore};
use crate::{context::FailoverDeps, error::FailoverError};

/// How soon a plan that was activated on another frontend is noticed.
const LIST_INTERVAL: Duration = Duration::from_secs(2);
/// How soon any other change to a running plan is noticed.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Results that arrive within this time share one write of the plan.
const BATCH_DELAY: Duration = Duration::from_millis(25);

#[derive(Clone)]
struct Coordinator {
    plans: PlanStore,
    clusters: Clusters,
}

/// The task of one active plan.
struct PlanTask {
    /// A step moves a namespace as an operator's request does, so it needs the whole service.
    deps: Arc<FailoverDeps>,
    tasks: Tasks,
    name: String,
    /// Absent while the plan is idle.
    execution: Option<Execution>,
}

/// The work on a plan, from its activation until it is idle.
struct Execution {
    /// Read before the plan, so that a later activation keeps the plan in the index.
    activation: i64,
    /// The steps that are in flight, or whose results are not stored yet.
    busy: BTreeSet<usize>,
    results: Vec<StepResult>,
    sender: mpsc::UnboundedSender<StepResult>,
    receiver: mpsc::UnboundedReceiver<StepResult>,
}

struct StepResult {
    index: usize,
    before: PlanStep,
    after: PlanStep,
}

pub(crate) fn start(deps: Arc<FailoverDeps>, clusters: Clusters, jobs: &Jobs) {
    let coordinator = Coordinator {
        plans: deps.plans.clone(),
        clusters,
    };
    let tasks = jobs.tasks().clone();
    jobs.spawn_keyed(
        move || coordinator.clone(),
        move |name| PlanTask {
            deps: deps.clone(),
            tasks: tasks.clone(),
            name: name.clone(),
            execution: None,
        },
    );
}

impl KeyedJob for Coordinator {
    type Key = String;

    const NAME: &'static str = "failover-plans";
    const PLACEMENT: Placement<String> = Placement::OneHost("failover-plans");

    async fn keys(&mut self, run: &Run) -> Option<Vec<String>> {
        if self.clusters.remotes().is_empty() {
            // No plan can start, and those that are running end by themselves.
            return None;
        }
        let active = self.plans.active().await;
        active.inspect_err(|error| run.failed(error)).ok()
    }

    fn first_listing(&self) -> Next {
        self.next_listing()
    }

    fn next_listing(&self) -> Next {
        Next::WhenWokenOrAfter(LIST_INTERVAL)
    }

    async fn woken(&mut self) {
        self.plans.activated.notified().await;
    }
}

impl KeyTask for PlanTask {
    async fn round(&mut self, run: &Run) -> Next {
        self.advance().await.unwrap_or_else(|error| {
            tracing::warn!(plan = self.name, %error, "cannot store the plan's progress; retrying");
            run.failed(error);
            Next::After(POLL_INTERVAL)
        })
    }

    async fn woken(&mut self) {
        let Some(execution) = &mut self.execution else {
            return std::future::pending().await;
        };
        let result = execution.receiver.recv().await;
        execution.results.extend(result);
    }
}

impl PlanTask {
    async fn advance(&mut self) -> Result<Next, FailoverError> {
        let plans = &self.deps.plans;
        let execution = match &mut self.execution {
            Some(execution) => execution,
            idle => match plans.activation(&self.name).await? {
                Some(activation) => idle.insert(Execution::new(activation)),
                None => return Ok(Next::WhenWoken),
            },
        };
        match execution.save(&self.deps, &self.name).await {
            Ok(plan) if !schedule::is_idle(&plan) => {
                execution.start_steps(&plan, &self.deps, &self.tasks);
                Ok(Next::WhenWokenOrAfter(POLL_INTERVAL))
            }
            Ok(_) | Err(FailoverError::PlanNotFound(_)) => {
                let activation = execution.activation;
                self.execution = None;
                plans
                    .deactivate(&self.name, activation, self.deps.now())
                    .await?;
                Ok(Next::WhenWoken)
            }
            Err(error) => Err(error),
        }
    }
}

impl Execution {
    fn new(activation: i64) -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        Self {
            activation,
            busy: BTreeSet::new(),
            results: Vec::new(),
            sender,
            receiver,
        }
    }

    /// Stores the steps' results, and the moves that start next.
    async fn save(&mut self, deps: &FailoverDeps, name: &str) -> Result<Plan, FailoverError> {
        if !self.results.is_empty() {
            sleep(BATCH_DELAY).await;
        }
        let arrived = std::iter::from_fn(|| self.receiver.try_recv().ok());
        self.results.extend(arrived);
        let change = |plan: &mut Plan| {
            for result in &self.results {
                schedule::record(plan, result.index, &result.before, &result.after);
            }
            schedule::advance(plan, deps.now());
            Ok(())
        };
        let plan = deps.plans.update(name, change).await?;
        for result in self.results.drain(..) {
            self.busy.remove(&result.index);
        }
        Ok(plan)
    }

    /// A step outlasts this task, so that losing the election interrupts no move.
    fn start_steps(&mut self, plan: &Plan, deps: &Arc<FailoverDeps>, tasks: &Tasks) {
        for index in schedule::work(plan) {
            if !self.busy.insert(index) {
                continue;
            }
            let before = plan.steps[index].clone();
            let runner = StepRunner::new(deps.clone(), plan, before.clone());
            let sender = self.sender.clone();
            tasks.spawn(TaskKind::Background, "failover-plan-step", async move {
                let after = runner.run().await;
                // If the plan's task has stopped, its successor repeats the work.
                let _ = sender.send(StepResult {
                    index,
                    before,
                    after,
                });
            });
        }
    }
}
