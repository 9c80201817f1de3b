//! Workflows that are running when a fault begins, and whose worker survives it. The worker follows
//! the active cluster and retries its calls, so no task of these workflows may time out.

mod worker;

use std::{sync::Arc, time::Duration};

use proto_messages::temporal::api::enums::v1::UpdateWorkflowExecutionLifecycleStage as Stage;
use scenarios_load::{
    client::{Client, Whose},
    script::{Script, Step},
};
use tokio::time::{Instant, sleep};

use super::{
    FINISH,
    balancer::Balancer,
    clients::{Traffic, on_schedule},
};
use crate::{
    check::{RUNNING_PREFIX, RUNNING_WAIT},
    definition::Kind,
    oracle::Op,
};
use worker::Activity;

/// Heartbeat timeouts in seconds. A takeover outlasts the short ones.
const HEARTBEAT_TIMEOUTS: [u64; 5] = [2, 3, 4, 10, 20];

/// An isolated cluster fires no timer on a shard that a write has stalled, so they must cover many.
const QUEUED_ACTIVITIES: usize = 12;

/// Short enough that some task is always on its way to the worker over a slow link.
const START_INTERVAL: Duration = Duration::from_millis(250);

/// The wait of a workflow that lasts [`RUNNING_WAIT`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum ShortWait {
    Timer,
    Child,
    Update,
    Operation,
    RegionalActivity,
}

impl ShortWait {
    fn all(traffic: &Traffic) -> Vec<Self> {
        let mut all = vec![Self::Timer, Self::Child, Self::Update];
        if traffic.kinds.contains(&Kind::Caller) {
            all.push(Self::Operation);
        }
        if traffic.regional_worker {
            all.push(Self::RegionalActivity);
        }
        all
    }

    /// Returns the end of the workflow's id, and its steps.
    fn script(self) -> (String, Vec<Step>) {
        let timer = vec![Step::Timers(vec![RUNNING_WAIT.as_millis() as u64])];
        let (name, steps) = match self {
            Self::Timer => ("timer", timer),
            Self::Child => (
                "child",
                vec![Step::Children {
                    count: 1,
                    steps: timer,
                }],
            ),
            Self::Update => ("update", vec![Step::Updates(1)]),
            Self::Operation => ("operation", vec![Step::Operation(timer)]),
            Self::RegionalActivity => return (Activity::Regional.to_string(), Vec::new()),
        };
        (name.to_owned(), steps)
    }
}

/// Runs the workflows and their worker until the load stops and each workflow has closed.
pub(super) async fn run(traffic: Arc<Traffic>) {
    let balancer = Arc::new(Balancer::new(traffic.sides.clone()));
    let through = |n: u64, activity: Activity| {
        let id = format!("{RUNNING_PREFIX}{n}-{activity}");
        run_workflow(traffic.clone(), balancer.clone(), id, Vec::new())
    };
    let short_waits = ShortWait::all(&traffic);
    let start_short = |n: u64| {
        let (name, steps) = short_waits[n as usize % short_waits.len()].script();
        let id = format!("{RUNNING_PREFIX}{n}-{name}");
        run_workflow(traffic.clone(), balancer.clone(), id, steps)
    };
    let heartbeating = HEARTBEAT_TIMEOUTS.map(Activity::Heartbeating);
    let lasting = heartbeating
        .into_iter()
        .chain([Activity::Queued; QUEUED_ACTIVITIES])
        .chain([Activity::Silent]);
    let workflows = futures::future::join4(
        futures::future::join_all((0..).zip(lasting).map(|(n, activity)| through(n, activity))),
        on_schedule(&traffic.stop, Some(START_INTERVAL), |n| {
            through(n, Activity::Instant)
        }),
        on_schedule(&traffic.stop, Some(START_INTERVAL), start_short),
        query_after_failovers(&traffic, &balancer),
    );
    tokio::select! {
        biased;
        _ = workflows => {}
        () = balancer.follow() => {}
        () = worker::run(&balancer, &traffic.stop) => {}
        () = worker::run_regional(&balancer, &traffic.stop), if traffic.regional_worker => {}
    }
}

/// Without steps, the workflow runs the activity that its id names.
async fn run_workflow(
    traffic: Arc<Traffic>,
    balancer: Arc<Balancer>,
    id: String,
    steps: Vec<Step>,
) {
    let needs_update = steps.contains(&Step::Updates(1));
    let script = Script {
        steps,
        ..Default::default()
    };
    let input = &script.input(0);
    let id = &id;
    let oracle = &traffic.oracle;
    let started = balancer.call(|side| async move {
        let client = Client::new(
            side.client.connections().clone(),
            &side.namespace(),
            worker::QUEUE,
        );
        let begun = Instant::now();
        let run_id = client.start(id, id, input).await?;
        oracle.record(
            &side.cluster,
            Op::Start,
            id,
            &run_id,
            begun.elapsed(),
            Ok(()),
        );
        Ok(run_id)
    });
    let Ok(run_id) = &started.await else { return };
    if needs_update {
        update(&balancer, id).await;
    }
    // The checkers report a workflow that does not close.
    let closed = balancer
        .call(|side| async move { side.client.closing_event(id, run_id, Whose::Any).await });
    let _ = closed.await;
}

/// Sends the update until it has completed or is refused, as an SDK does.
async fn update(balancer: &Balancer, id: &str) {
    loop {
        let sent = balancer.call(|side| async move {
            (side.client)
                .update(id, id, RUNNING_WAIT, Stage::Completed)
                .await
        });
        if sent
            .await
            .ok()
            .is_none_or(|updated| updated.stage == Stage::Completed)
        {
            return;
        }
    }
}

/// After each failover, signals a workflow in the new active cluster and queries it in the old one.
/// The workflow is otherwise idle, so no unconfirmed write keeps the old cluster from responding.
async fn query_after_failovers(traffic: &Traffic, balancer: &Balancer) {
    const ID: &str = "idle-until-failover";
    let script = Script {
        steps: vec![Step::Until(FINISH.to_owned())],
        ..Default::default()
    };
    let mut old = balancer.active();
    traffic.start(old, ID, &script.input(0)).await;
    let mut failovers = 0;
    while !traffic.stop.is_cancelled() {
        sleep(START_INTERVAL).await;
        let new = balancer.active();
        if new == old {
            continue;
        }
        failovers += 1;
        traffic
            .signal(new, ID, &format!("failover-{failovers}"))
            .await;
        // The checker cannot order two calls of the same millisecond.
        sleep(Duration::from_millis(10)).await;
        traffic.query(old, ID).await;
        old = new;
    }
    traffic.signal(old, ID, FINISH).await;
}
