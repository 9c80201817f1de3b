//! The job that runs plans. Each frontend has one, and the hash ring selects the one that works.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cluster_jobs::{Election, Job, Jobs, Next, Run};
use cluster_runtime::{TaskKind, Tasks};
use namespaces::Clusters;
use parking_lot::Mutex;
use proto_failover::meridian::failover::v1::{Plan, PlanStep};
use tokio::{
    sync::mpsc,
    time::{sleep, timeout},
};

use super::{schedule, step::StepRunner};
use crate::{context::FailoverDeps, error::FailoverError};

/// How soon a change that was made on another frontend is noticed.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Results that arrive within this time share one write of the plan.
const BATCH_DELAY: Duration = Duration::from_millis(25);
const RING_KEY: &str = "failover-plans";

#[derive(Clone)]
struct Coordinator {
    /// A step moves a namespace as an operator's request does, so it needs the whole service.
    deps: Arc<FailoverDeps>,
    clusters: Clusters,
    election: Election,
    tasks: Tasks,
    /// The plans that this process is running.
    driven: Arc<Mutex<BTreeSet<String>>>,
}

/// The work on a step: its index, and the step before and after.
type Report = (usize, PlanStep, PlanStep);

pub(crate) fn start(deps: Arc<FailoverDeps>, clusters: Clusters, jobs: &Jobs) {
    let coordinator = Coordinator {
        deps,
        clusters,
        election: jobs.election().clone(),
        tasks: jobs.tasks().clone(),
        driven: Arc::default(),
    };
    jobs.spawn(move || coordinator.clone());
}

impl Job for Coordinator {
    const NAME: &'static str = "failover-plans";
    const RING_KEY: Option<&'static str> = Some(RING_KEY);

    fn first_run(&self) -> Next {
        Next::WhenWokenOrAfter(POLL_INTERVAL)
    }

    async fn run(&mut self, run: &Run) -> Next {
        if !self.clusters.remotes().is_empty() {
            match self.deps.plans.active().await {
                Ok(active) => active
                    .into_iter()
                    .for_each(|(name, activated)| self.spawn(name, activated)),
                Err(error) => run.failed(error),
            }
        }
        Next::WhenWokenOrAfter(POLL_INTERVAL)
    }

    async fn woken(&mut self) {
        self.deps.plans.activated.notified().await;
    }
}

impl Coordinator {
    fn spawn(&self, name: String, activated: i64) {
        if !self.driven.lock().insert(name.clone()) {
            return;
        }
        let this = self.clone();
        self.tasks
            .spawn(TaskKind::Background, "failover-plan", async move {
                if this.drive(&name).await {
                    // After a failure, the next poll tries again.
                    let _ = this
                        .deps
                        .plans
                        .deactivate(&name, activated, this.deps.now())
                        .await;
                }
                this.driven.lock().remove(&name);
            });
    }

    /// Runs a plan. Returns true when it is idle, and false if another frontend has taken over.
    async fn drive(&self, name: &str) -> bool {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        let (mut busy, mut reports) = (BTreeSet::new(), Vec::new());
        while self.election.owns(RING_KEY) {
            match self.save(name, &reports).await {
                Ok(plan) if schedule::is_idle(&plan) => return true,
                Ok(plan) => {
                    for (index, ..) in reports.drain(..) {
                        busy.remove(&index);
                    }
                    for index in schedule::work(&plan)
                        .into_iter()
                        .filter(|index| busy.insert(*index))
                    {
                        let (before, sender) = (plan.steps[index].clone(), sender.clone());
                        let runner = StepRunner::new(self.deps.clone(), &plan, before.clone());
                        self.tasks
                            .spawn(TaskKind::Background, "failover-plan-step", async move {
                                // If the plan has stopped, its next run repeats the work.
                                let _ = sender.send((index, before, runner.run().await));
                            });
                    }
                }
                Err(FailoverError::PlanNotFound(_)) => return true,
                Err(error) => {
                    tracing::warn!(plan = name, %error, "cannot store the plan's progress; retrying")
                }
            }
            if let Ok(Some(report)) = timeout(POLL_INTERVAL / 4, receiver.recv()).await {
                reports.push(report);
                sleep(BATCH_DELAY).await;
                reports.extend(std::iter::from_fn(|| receiver.try_recv().ok()));
            }
        }
        false
    }

    /// Stores the reports, and the moves that start next.
    async fn save(&self, name: &str, reports: &[Report]) -> Result<Plan, FailoverError> {
        let change = |plan: &mut Plan| {
            for (index, before, after) in reports {
                schedule::record(plan, *index, before, after);
            }
            schedule::advance(plan, self.deps.now());
            Ok(())
        };
        self.deps.plans.update(name, change).await
    }
}
