//! Drives the workloads of one cluster: starts workflows in a closed or an open loop, feeds them, and
//! waits for each result.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use proto_messages::temporal::api::{
    common::v1::Payloads,
    enums::v1::{EventType, UpdateWorkflowExecutionLifecycleStage as Stage},
    history::v1::{HistoryEvent, history_event::Attributes},
};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::{BenchArgs, Window, Workload, beside, observe::Observer, report::Section};
use crate::{
    client::{Client, Whose},
    measure::{Recorder, Timed},
    worker::{Worker, WorkerOptions},
};

/// Workflows an open loop may have outstanding; past it the server is hopelessly behind and further
/// starts are counted as failed rather than piling up in memory.
const OUTSTANDING_MAX: usize = 20_000;

/// How long workflows in flight may take after the measured part.
const DRAIN: Duration = Duration::from_secs(10);

/// The start delay of the workload `sleepers`.
const SLEEP: Duration = Duration::from_secs(365 * 86_400);

/// State that all starters share.
struct Drive {
    /// One for each task queue; workflows go to them in turn.
    clients: Vec<Client>,
    observer: Arc<Observer>,
    recorder: Arc<Recorder>,
    input: Payloads,
    /// If set, a workflow counts once it is started.
    start_delay: Option<Duration>,
    signals: u32,
    updates: u32,
    queries: u32,
    verify_every: u64,
    prefix: String,
    next: AtomicU64,
    stop: CancellationToken,
}

/// Runs one workload and returns what was measured.
pub(super) async fn drive(
    args: &BenchArgs,
    workload: Workload,
    window: Window,
    client: Client,
    queue: &str,
) -> anyhow::Result<Section> {
    let is_scheduled = workload == Workload::Schedules;
    let observer = Arc::new(Observer::new(window.recorder.clone(), is_scheduled));
    let clients = match workload {
        Workload::Breadth => beside::breadth(args, &client).await?,
        _ => vec![client.clone()],
    };
    let workers: Vec<_> = clients
        .iter()
        .map(|client| worker(args, workload, client, &observer))
        .collect();
    let only_in = |wanted, count| if workload == wanted { count } else { 0 };
    let drive = Arc::new(Drive {
        clients,
        observer,
        recorder: window.recorder.clone(),
        input: workload.script(args).input(args.input_bytes),
        start_delay: (workload == Workload::Sleepers).then_some(SLEEP),
        signals: only_in(Workload::Signals, args.signals) + only_in(Workload::Queries, 1),
        updates: only_in(Workload::Updates, args.updates),
        queries: only_in(Workload::Queries, args.queries),
        verify_every: args.verify_every,
        prefix: queue.to_owned(),
        next: AtomicU64::new(0),
        stop: CancellationToken::new(),
    });
    let mut starters = JoinSet::new();
    let lists = beside::list(
        args.list.clone(),
        args.list_rate,
        client.clone(),
        window.recorder.clone(),
    );
    let lists = drive.stop.clone().run_until_cancelled_owned(lists);
    starters.spawn(async { lists.await.unwrap_or_default() });
    match args.rate {
        _ if is_scheduled => {
            if let Err(error) = beside::create_schedules(args, &client, &drive.input).await {
                beside::delete_schedules(args, &client).await?;
                return Err(error);
            }
        }
        Some(rate) => {
            starters.spawn(drive.clone().open_loop(rate));
        }
        None => {
            for _ in 0..args.in_flight {
                starters.spawn(drive.clone().closed_loop());
            }
        }
    }
    let (before, after) = window.watch(args.workflows).await;
    drive.stop.cancel();
    let drained = async { while starters.join_next().await.is_some() {} };
    if tokio::time::timeout(DRAIN, drained).await.is_err() {
        window
            .progress
            .suspend(|| eprintln!("some workflows were still open {DRAIN:?} after the run"));
    }
    starters.abort_all();
    if is_scheduled {
        beside::delete_schedules(args, &client).await?;
    }
    futures::future::join_all(workers.into_iter().map(Worker::stop)).await;
    window.progress.finish_and_clear();
    let declined = drive.observer.eager_declined();
    anyhow::ensure!(
        workload != Workload::EagerSequence || declined == 0,
        "the server did not dispatch {declined} activities eagerly, which w3-eager requires; \
         enable system.enableActivityEagerExecution"
    );
    Ok(Section::new(args, &window, &before, &after))
}

/// A worker for the client's task queue.
fn worker(
    args: &BenchArgs,
    workload: Workload,
    client: &Client,
    observer: &Arc<Observer>,
) -> Worker {
    let (workflow_pollers, activity_pollers, is_sticky) = match workload {
        Workload::Breadth => (1, 1, false),
        _ => (
            args.workflow_pollers,
            args.activity_pollers,
            !args.no_sticky,
        ),
    };
    let options = WorkerOptions {
        workflow_pollers,
        activity_pollers,
        sticky: is_sticky.then_some(Duration::from_secs(10)),
        ..WorkerOptions::new(client.namespace(), client.queue(), "meridian-bench-worker")
    };
    Worker::start(client.connections().clone(), options, observer.clone())
}

impl Drive {
    async fn closed_loop(self: Arc<Self>) {
        while !self.stop.is_cancelled() {
            if !self.one(Instant::now()).await {
                // A refused start must not become a tight loop against a server in trouble.
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    }

    async fn open_loop(self: Arc<Self>, rate: f64) {
        let begun = Instant::now();
        let mut outstanding = JoinSet::new();
        for n in 0u64.. {
            let due = begun + Duration::from_secs_f64(n as f64 / rate);
            let wait = tokio::time::sleep_until(due.into());
            if self.stop.run_until_cancelled(wait).await.is_none() {
                break;
            }
            while outstanding.try_join_next().is_some() {}
            if outstanding.len() >= OUTSTANDING_MAX {
                self.recorder
                    .failed("not sent", tonic::Code::ResourceExhausted);
                continue;
            }
            let this = self.clone();
            outstanding.spawn(async move { this.one(due).await });
        }
        while outstanding.join_next().await.is_some() {}
    }

    /// One workflow from start to result; false when a call failed.
    async fn one(&self, intended: Instant) -> bool {
        let n = self.next.fetch_add(1, Ordering::Relaxed);
        let id = format!("{}-{n}", self.prefix);
        self.observer.starting(&id, intended);
        let client = &self.clients[n as usize % self.clients.len()];
        let started = (client.start_after(self.start_delay, &id, &id, &self.input)).await;
        let mut run = match started {
            Ok(run) => run,
            Err(status) => {
                self.observer.forget(&id);
                self.recorder
                    .failed("StartWorkflowExecution", status.code());
                return false;
            }
        };
        self.recorder.time(Timed::StartRpc, intended.elapsed());
        if self.start_delay.is_some() {
            self.observer.forget(&id);
            self.recorder.completed();
            return true;
        }
        self.observer.started(&id);
        if !self.feed(client, &id).await {
            return false;
        }
        match self.last_event(client, &id, &mut run).await {
            Ok(event) if event.event_type() == EventType::WorkflowExecutionCompleted => {
                self.recorder.time(Timed::StartToResult, intended.elapsed());
                self.recorder.completed();
                self.verify(client, n, &id, &run).await;
                true
            }
            Ok(event) => {
                tracing::warn!(workflow_id = id, event = ?event.event_type(), "not completed");
                self.recorder.failed("result", tonic::Code::Aborted);
                false
            }
            Err(status) => {
                self.recorder
                    .failed("GetWorkflowExecutionHistory", status.code());
                false
            }
        }
    }

    /// Follows a workflow to the end of its last run, and counts the runs before it.
    async fn last_event(
        &self,
        client: &Client,
        id: &str,
        run: &mut String,
    ) -> Result<HistoryEvent, tonic::Status> {
        loop {
            let event = client.closing_event(id, run, Whose::Any).await?;
            let Some(Attributes::WorkflowExecutionContinuedAsNewEventAttributes(next)) =
                &event.attributes
            else {
                return Ok(event);
            };
            run.clone_from(&next.new_execution_run_id);
            self.recorder.completed();
        }
    }

    /// Sends a workflow its queries, and the signals and updates that it waits for; false when a call failed.
    async fn feed(&self, client: &Client, id: &str) -> bool {
        for _ in 0..self.queries {
            let begun = Instant::now();
            if let Err(status) = client.query_signals(id).await {
                self.recorder.failed("QueryWorkflow", status.code());
                return false;
            }
            self.recorder.time(Timed::QueryRpc, begun.elapsed());
        }
        for k in 0..self.signals {
            let begun = Instant::now();
            let request = format!("{id}-{k}");
            match client.signal(id, "load", &request).await {
                Ok(()) => self.recorder.time(Timed::SignalRpc, begun.elapsed()),
                Err(status) => {
                    self.recorder
                        .failed("SignalWorkflowExecution", status.code());
                    return false;
                }
            }
        }
        for k in 0..self.updates {
            let begun = Instant::now();
            let update = format!("{k}");
            let updated = client.update(id, &update, Duration::ZERO, Stage::Completed);
            let ended = updated.await.map(|updated| updated.stage);
            match ended {
                Ok(Stage::Completed) => self.recorder.time(Timed::UpdateRpc, begun.elapsed()),
                other => {
                    let code = other.map_or_else(|s| s.code(), |_| tonic::Code::DeadlineExceeded);
                    self.recorder.failed("UpdateWorkflowExecution", code);
                    return false;
                }
            }
        }
        true
    }

    async fn verify(&self, client: &Client, n: u64, id: &str, run: &str) {
        if self.verify_every == 0 || !n.is_multiple_of(self.verify_every) {
            return;
        }
        if let Err(error) = client.verify_completed(id, run).await {
            tracing::warn!(
                workflow_id = id,
                error = format!("{error:#}"),
                "wrong history"
            );
            self.recorder.failed("verification", tonic::Code::DataLoss);
        }
    }
}
