//! The clients: orders in an open loop, each with its signal, and carts that are signalled all the
//! time. A call that fails is repeated with the same request id until it is acknowledged, on the other
//! side too unless clients stay with theirs, as a service that must get its order through does.

use std::{sync::Arc, time::Duration};

use proto_messages::temporal::api::common::v1::Payloads;
use scenarios_load::{
    client::Client,
    script::{Script, Step},
};
use tokio::{task::JoinSet, time::Instant};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

use super::{Side, api, heartbeats, interventions, mix, running, schedules, updates};
use crate::{
    definition::{Drill, Kind, SharedStart, Span},
    oracle::{Op, Oracle, repeatable},
};

/// How long a client goes on repeating one call.
pub(super) const PATIENCE: Duration = Duration::from_secs(90);

/// How long it waits between attempts.
pub(super) const BETWEEN: Duration = Duration::from_millis(100);

/// All clients of a live drill together retry at most this often, so that they do not worsen an overload.
const LIVE_RETRY_INTERVAL: Duration = Duration::from_millis(40);

/// The signal that ends long-lived workflows.
pub(crate) const FINISH: &str = "finish";

/// All clients of a drill.
pub(crate) struct Traffic {
    pub(super) sides: Vec<Side>,
    /// Indexes of the sides with clients.
    pub(super) homes: Vec<usize>,
    stay: bool,
    orders_per_second: f64,
    cart_signals_per_second: f64,
    pub(super) carts: Vec<String>,
    pub(super) updates_per_second: f64,
    shared_every: u64,
    shared_starts: Vec<SharedStart>,
    order: Payloads,
    pub(super) oracle: Oracle,
    pub(super) stop: CancellationToken,
    pub(super) interventions_per_second: f64,
    pub(super) mix_per_second: f64,
    pub(super) kinds: Vec<Kind>,
    heartbeats: bool,
    running: bool,
    pub(super) regional_worker: bool,
    all_rpcs: bool,
    live_retries: tokio::sync::Mutex<()>,
    /// How many schedules each client has.
    pub(super) schedules: u32,
}

impl Traffic {
    pub(super) fn new(drill: &Drill, sides: Vec<Side>, oracle: Oracle) -> Self {
        let load = &drill.workload;
        let homes = drill
            .client_sides()
            .iter()
            .filter_map(|name| sides.iter().position(|s| s.cluster == *name))
            .collect();
        let millis = |t: &Span| u64::try_from(t.get().as_millis()).unwrap_or(u64::MAX);
        let timers = load.order_timers.iter().map(millis).collect();
        let mut steps = vec![
            Step::Activities(load.order_activities),
            Step::Timers(timers),
        ];
        steps.extend(load.order_last_activity.map(|t| Step::Lasting(millis(&t))));
        steps.push(Step::Signals(1));
        Self {
            sides,
            homes,
            stay: load.clients_stay,
            orders_per_second: load.orders_per_second,
            cart_signals_per_second: load.cart_signals_per_second,
            carts: (0..load.carts).map(|n| format!("cart-{n}")).collect(),
            updates_per_second: load.updates_per_second,
            shared_every: u64::from(load.shared_order_every),
            shared_starts: load.shared_starts.clone(),
            order: Script {
                steps,
                ..Default::default()
            }
            .input(128),
            oracle,
            stop: CancellationToken::new(),
            interventions_per_second: load.interventions_per_second,
            // Worker programs play orders and carts only.
            mix_per_second: match load.worker_command.is_empty() {
                true => load.mix_per_second,
                false => 0.0,
            },
            kinds: match load.mix.is_empty() {
                true => Kind::ALL.to_vec(),
                false => load.mix.clone(),
            },
            heartbeats: load.heartbeats,
            running: load.running,
            regional_worker: load.regional_worker,
            live_retries: Default::default(),
            all_rpcs: load.all_rpcs,
            schedules: load.schedules,
        }
    }

    /// Starts the carts on the side that is active first.
    pub(super) async fn open_carts(&self) -> anyhow::Result<()> {
        let script = Script {
            steps: vec![Step::Until(FINISH.to_owned())],
            ..Default::default()
        }
        .input(0);
        for cart in &self.carts {
            let started = self.start(0, cart, &script).await;
            anyhow::ensure!(started.is_some(), "cart {cart} could not be started");
        }
        Ok(())
    }

    /// Tells the carts to end.
    pub(super) async fn close_carts(&self) {
        let home = self.homes.first().copied().unwrap_or_default();
        for cart in &self.carts {
            // Its own name for each, since names of signals identify them in histories; the script
            // looks for the bare name, which therefore is sent to each workflow once.
            self.signal(home, cart, FINISH).await;
        }
    }

    /// Begins the loops of all clients.
    pub(super) fn run(self: Arc<Self>) -> JoinSet<()> {
        let mut loops = JoinSet::new();
        for (n, home) in self.homes.iter().enumerate() {
            loops.spawn(self.clone().order_loop(n, *home));
            loops.spawn(self.clone().cart_loop(n, *home));
            loops.spawn(interventions::run(self.clone(), n, *home));
            loops.spawn(updates::run(self.clone(), n, *home));
            loops.spawn(mix::run(self.clone(), n, *home));
            loops.spawn(schedules::run(self.clone(), n, *home));
            if self.all_rpcs {
                loops.spawn(api::run(self.clone(), n, *home));
            }
            let lanes = if self.heartbeats {
                heartbeats::AT_ONCE
            } else {
                0
            };
            for lane in 0..lanes {
                let nth = n * heartbeats::AT_ONCE + lane;
                loops.spawn(heartbeats::run(self.clone(), nth, *home));
            }
        }
        if self.running {
            loops.spawn(running::run(self.clone()));
        }
        loops
    }

    /// Lets what was begun be finished, and begins nothing more.
    pub(super) fn stop(&self) {
        self.stop.cancel();
    }

    async fn order_loop(self: Arc<Self>, n: usize, home: usize) {
        let gap = self.gap(self.orders_per_second);
        let order = |k: u64| {
            let k = k + 1;
            let is_shared = self.shared_every > 0 && k.is_multiple_of(self.shared_every);
            let (id, how) = match is_shared {
                true => {
                    let mut ways = self.shared_starts.iter().copied().cycle();
                    let how = ways.nth((k / self.shared_every) as usize);
                    (format!("order-shared-{k}"), how)
                }
                false => (format!("order-{}-{k}", self.sides[home].cluster), None),
            };
            self.clone()
                .one_order(n, home, id, how.unwrap_or(SharedStart::Plain))
        };
        on_schedule(&self.stop, gap, order).await;
    }

    /// Between two things of one client, when all together do so many a second; `None` when they do nothing.
    pub(super) fn gap(&self, per_second: f64) -> Option<Duration> {
        let gap = self.homes.len() as f64 / per_second;
        (per_second > 0.0).then(|| Duration::from_secs_f64(gap))
    }

    /// An order: start it and, a little later, signal it.
    async fn one_order(self: Arc<Self>, n: usize, home: usize, id: String, how: SharedStart) {
        if !self.begin(how, home, &id, &self.order).await {
            return;
        }
        // Spread over the workflow's life, and never the same on two sides.
        let pause = Duration::from_millis(100 + (id.len() as u64 * 37 + n as u64 * 211) % 900);
        tokio::time::sleep(pause).await;
        self.signal(home, &id, &format!("paid-{id}-{n}")).await;
    }

    async fn cart_loop(self: Arc<Self>, n: usize, home: usize) {
        if self.carts.is_empty() {
            return;
        }
        let gap = self.gap(self.cart_signals_per_second);
        let item = |k: u64| {
            let this = self.clone();
            async move {
                let cart = &this.carts[k as usize % this.carts.len()];
                this.signal(home, cart, &format!("item-{n}-{k}")).await;
            }
        };
        on_schedule(&self.stop, gap, item).await;
    }

    /// Starts a workflow, repeating until acknowledged; its run. `None` when it exists already or
    /// patience ended.
    pub(super) async fn start(&self, home: usize, id: &str, input: &Payloads) -> Option<String> {
        self.start_by(home, id, input, |side| side.client.clone())
            .await
    }

    /// The same, by clients of another task queue.
    pub(super) async fn start_by(
        &self,
        home: usize,
        id: &str,
        input: &Payloads,
        client: impl Fn(&Side) -> Client,
    ) -> Option<String> {
        let request = &format!("{id}@{}", self.sides[home].cluster);
        let client = &client;
        let started = self.insist(home, |at| async move {
            let side = &self.sides[at];
            let begun = Instant::now();
            let outcome = client(side).start(id, request, input).await;
            let run = outcome.as_deref().unwrap_or_default();
            let known = outcome.as_ref().map(|_| ());
            self.oracle
                .record(&side.cluster, Op::Start, id, run, begun.elapsed(), known);
            outcome
        });
        match started.await {
            Ok(run) => Some(run),
            // Somebody else's order of the same id; on this side it is a signal's target all the same.
            Err(status) if status.code() == Code::AlreadyExists => Some(String::new()),
            Err(_) => None,
        }
    }

    /// Signals a workflow, repeating until acknowledged.
    pub(crate) async fn signal(&self, home: usize, id: &str, name: &str) {
        let op = Op::Signal {
            name: name.to_owned(),
        };
        self.repeat(home, id, &op).await;
    }

    /// Queries a workflow once, because no response is promised.
    pub(super) async fn query(&self, at: usize, id: &str) {
        let side = &self.sides[at];
        let begun = Instant::now();
        let outcome = side.client.query_signals(id).await;
        let op = Op::Query {
            signals: outcome.as_ref().copied().unwrap_or_default(),
        };
        let known = outcome.as_ref().map(drop);
        self.oracle
            .record(&side.cluster, op, id, "", begun.elapsed(), known);
    }

    /// Makes a call until it is acknowledged or refused for good.
    pub(super) async fn repeat(&self, home: usize, id: &str, op: &Op) {
        let called = self.insist(home, |at| async move {
            let side = &self.sides[at];
            let begun = Instant::now();
            let outcome = attempt(&side.client, id, op).await;
            let known = outcome.as_ref().copied();
            self.oracle
                .record(&side.cluster, op.clone(), id, "", begun.elapsed(), known);
            outcome
        });
        // A refusal: closed already, or lost with its start.
        let _ = called.await;
    }

    /// Makes a call until it is acknowledged, refused for good, or patience ends: next time on the other side, unless clients
    /// stay with theirs. `call` is given the side by its index.
    pub(super) async fn insist<T, F>(
        &self,
        home: usize,
        call: impl Fn(usize) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<T, Status>>,
    {
        let deadline = Instant::now() + PATIENCE;
        // A standby cannot forward a call that only a client certificate authorizes.
        let may_retry = |status: &Status| {
            repeatable(status)
                || self.sides[home].is_live && status.code() == Code::PermissionDenied
        };
        let mut at = home;
        loop {
            match call(at).await {
                Err(status) if may_retry(&status) && Instant::now() < deadline => {
                    at = self.elsewhere(home, at);
                }
                ended => return ended,
            }
            if self.sides[home].is_live {
                let _turn = self.live_retries.lock().await;
                tokio::time::sleep(LIVE_RETRY_INTERVAL).await;
            }
            tokio::time::sleep(BETWEEN).await;
        }
    }

    /// Where to try next.
    pub(super) fn elsewhere(&self, home: usize, at: usize) -> usize {
        if self.stay {
            home
        } else {
            (at + 1) % self.sides.len()
        }
    }
}

/// Begins one thing after the other until it is stopped, then waits for all that was begun. Nothing without a gap.
pub(super) async fn on_schedule<F>(
    stop: &CancellationToken,
    gap: Option<Duration>,
    thing: impl Fn(u64) -> F,
) where
    F: Future<Output = ()> + Send + 'static,
{
    let Some(gap) = gap else { return };
    let mut every = tokio::time::interval(gap);
    let mut open = JoinSet::new();
    for nth in 0.. {
        if stop.run_until_cancelled(every.tick()).await.is_none() {
            break;
        }
        open.spawn(thing(nth));
        while open.try_join_next().is_some() {}
    }
    while open.join_next().await.is_some() {}
}

/// One attempt of a call that may be repeated: what it carries makes the repetition harmless.
async fn attempt(client: &Client, id: &str, op: &Op) -> Result<(), Status> {
    match op {
        Op::Signal { name } => client.signal(id, name, &format!("{id}/{name}")).await,
        Op::Cancel { reason } => client.cancel(id, reason, reason).await,
        Op::Terminate { reason } => client.terminate(id, reason).await,
        Op::Start
        | Op::Delete
        | Op::Effect { .. }
        | Op::LimitedAttempt { .. }
        | Op::SlotsLeft { .. }
        | Op::Query { .. }
        | Op::Schedule { .. }
        | Op::Request { .. }
        | Op::AcceptUpdate { .. }
        | Op::CompleteUpdate { .. }
        | Op::Reset { .. }
        | Op::WorkflowTask { .. }
        | Op::Activity { .. }
        | Op::Heartbeat { .. }
        | Op::Attempt { .. } => Err(Status::invalid_argument(format!(
            "a {} cannot be retried this way",
            op.name()
        ))),
    }
}
