//! Laws of two clusters that take turns, do not always know it, and get each other's tasks late, twice and in any order:
//!
//! 1. They end with the same runs, histories, branches and state.
//! 2. One run of the workflow id is current, the same in both, and no other is executed.
//! 3. While no worker ends a run and none is started anew: every signal, update and callback that either of them acknowledged is in that run, once.

use std::collections::BTreeSet;

use cluster_core::{
    MutableState, Request,
    component::{
        signal::{Attach, Signal},
        update::{self, UpdateStage},
        workflow_task::{CompleteWorkflowTask, StartWorkflowTask},
    },
};
use cluster_runtime::Settings;
use proptest::prelude::*;
use prost::Name;
use proto_messages::temporal::api::{
    command::v1::{Command, command::Attributes as CommandAttributes},
    common::v1::{
        Callback,
        callback::{Nexus, Variant},
    },
    enums::v1::{CommandType, EventType},
    history::v1::history_event::Attributes,
    protocol::v1::Message,
    update::v1::{Acceptance, Input, Meta, Outcome, Response},
    workflowservice::v1::RespondWorkflowTaskCompletedRequest,
};
use proto_replication::meridian::replication::v1::ApplyRequest;
use replication::sender::{BY_STATE, MULTIPLE_BATCHES};
use replication_peer::{digest::same, wire};

use crate::{
    forms::Stream,
    resets::reset_to,
    two_clusters::{continue_as_new, digest},
    world::{Cluster, World, key, namespace, outline},
};

const NAMES: [&str; 2] = ["west", "east"];
const WEST: usize = 0;
const EAST: usize = 1;

#[derive(Clone, Debug)]
enum Step {
    /// The standby takes over, and the other does not hear of it.
    FailOver,
    /// A cluster hears who is active, and gets these of the other's tasks, counted from the last.
    Deliver(usize, Vec<u8>),
    /// To the current run of a cluster, if that takes itself for active.
    At(usize, Act),
}

#[derive(Clone, Debug)]
enum Act {
    Signal,
    /// A start with a callback, which attaches itself if the run is open.
    Start,
    /// A request with a callback for one of a few updates.
    Update(u8),
    /// A worker takes the task: what comes now is buffered.
    Poll,
    /// A worker accepts the updates that it is asked, completes those that it had accepted, and ends the task.
    Work,
    /// The same, and it ends the run.
    Complete,
    ContinueAsNew,
    /// To one of its workflow tasks.
    Reset(u8),
}

#[derive(Clone, Copy, Debug)]
enum Form {
    Events,
    JoinedEvents,
    State,
}

fn steps(ends: u32) -> impl Strategy<Value = Vec<Step>> {
    let act = prop_oneof![
        6 => Just(Act::Signal),
        4 => Just(Act::Start),
        6 => (0_u8..3).prop_map(Act::Update),
        2 => Just(Act::Poll),
        8 => Just(Act::Work),
        3 => (0_u8..4).prop_map(Act::Reset),
        ends => Just(Act::Complete),
        ends => Just(Act::ContinueAsNew),
    ];
    let step = prop_oneof![
        2 => Just(Step::FailOver),
        2 => (0_usize..2, prop::collection::vec(0_u8..8, 0..5)).prop_map(|(to, tasks)| Step::Deliver(to, tasks)),
        14 => (0_usize..2, act).prop_map(|(side, act)| Step::At(side, act)),
    ];
    prop::collection::vec(step, 1..40)
}

fn form() -> impl Strategy<Value = Form> {
    prop_oneof![
        Just(Form::Events),
        Just(Form::JoinedEvents),
        Just(Form::State)
    ]
}

struct Play {
    world: World,
    /// The failover version that each cluster knows.
    versions: [i64; 2],
    runs: BTreeSet<String>,
    /// Names of signals, ids of updates, and where callbacks lead.
    acknowledged: BTreeSet<String>,
    has_ended_a_run: bool,
    names: u32,
}

fn owner(version: i64) -> usize {
    usize::from(version % 10 == 2)
}

fn callback(url: &str) -> Callback {
    let nexus = Nexus {
        url: url.to_owned(),
        ..Default::default()
    };
    Callback {
        variant: Some(Variant::Nexus(nexus)),
        ..Default::default()
    }
}

fn url(callback: &Callback) -> String {
    match &callback.variant {
        Some(Variant::Nexus(nexus)) => nexus.url.clone(),
        other => panic!("{other:?}"),
    }
}

fn meta(update_id: &str) -> Option<Meta> {
    Some(Meta {
        update_id: update_id.to_owned(),
        ..Default::default()
    })
}

/// A request whose callback leads to its id.
pub fn update_request(update_id: &str, request_id: &str) -> update::Request {
    update::Request {
        meta: meta(update_id),
        input: Some(Input {
            name: "set".to_owned(),
            ..Default::default()
        }),
        request_id: request_id.to_owned(),
        completion_callbacks: vec![callback(request_id)],
        ..Default::default()
    }
}

fn message<M: Name>(update_id: &str, body: &M) -> Message {
    Message {
        id: format!("{update_id}/{}", M::NAME),
        protocol_instance_id: update_id.to_owned(),
        body: Some(prost_types::Any {
            type_url: format!("type.googleapis.com/{}", M::full_name()),
            value: body.encode_to_vec(),
        }),
        ..Default::default()
    }
}

/// What a worker says to the updates of a run whose task it has.
fn answers(run: &MutableState) -> Vec<Message> {
    let sent = run.updates_in_flight.iter().filter(|update| update.sent);
    let in_history = run
        .updates
        .values()
        .filter(|update| update.admitted_event_id.get() >= 0);
    let ids = sent
        .map(|update| &update.update_id)
        .chain(in_history.map(|update| &update.update_id));
    let answer = |id: &String| match run.update_stage(id) {
        UpdateStage::Admitted => {
            let accepted = Acceptance {
                accepted_request_message_id: format!("{id}/request"),
                accepted_request_sequencing_event_id: 1,
                accepted_request: None,
            };
            Some(message(id, &accepted))
        }
        UpdateStage::Accepted => {
            let (meta, outcome) = (meta(id), Some(Outcome::default()));
            Some(message(id, &Response { meta, outcome }))
        }
        _ => None,
    };
    ids.collect::<BTreeSet<_>>()
        .into_iter()
        .filter_map(answer)
        .collect()
}

impl Play {
    fn cluster(&self, side: usize) -> &Cluster {
        [&self.world.west, &self.world.east][side]
    }

    fn latest(&self) -> i64 {
        self.versions[WEST].max(self.versions[EAST])
    }

    fn learn(&mut self, side: usize, version: i64) {
        self.versions[side] = version;
        let known = namespace(NAMES[owner(version)], version);
        self.cluster(side).registry.set(vec![known]);
    }

    fn name(&mut self, kind: &str) -> String {
        self.names += 1;
        format!("{kind}-{}", self.names)
    }

    fn run_id(&mut self) -> String {
        self.names += 1;
        // Not in the order in which they are made.
        format!(
            "{:08x}-4c9c-4f6a-9a6c-d4c1a5b0e001",
            self.names.reverse_bits()
        )
    }

    async fn step(&mut self, step: &Step) {
        match step {
            Step::FailOver => {
                let version = self.latest() + [1, 9][owner(self.latest())];
                self.learn(owner(version), version);
            }
            Step::Deliver(to, tasks) => {
                let pick = |count: usize| {
                    tasks
                        .iter()
                        .map(|back| count - 1 - usize::from(*back) % count)
                        .collect()
                };
                self.deliver(*to, pick).await;
            }
            Step::At(side, act) if owner(self.versions[*side]) == *side => {
                self.act(*side, act).await
            }
            Step::At(..) => {}
        }
    }

    /// Nothing is ever acknowledged, so all that the other cluster wrote is there to pick from.
    async fn deliver(&mut self, to: usize, pick: impl FnOnce(usize) -> Vec<usize>) {
        self.learn(to, self.latest());
        let tasks = Stream::all(self.cluster(1 - to), self.cluster(to)).await;
        if tasks.is_empty() {
            return;
        }
        self.runs.extend(
            tasks
                .iter()
                .map(|task| wire::run_key(task).run_id.to_string()),
        );
        for at in pick(tasks.len()) {
            let request = ApplyRequest {
                shard_id: 1,
                source_cluster: NAMES[1 - to].into(),
                task: Some(tasks[at].clone()),
                ..Default::default()
            };
            if let Err(status) = self.cluster(to).client.apply(request).await {
                // It comes again, and by the last time the worker has answered.
                assert!(
                    status.message().contains("the same update is in flight"),
                    "{status:?}"
                );
            }
        }
    }

    /// Whether the run took the request.
    async fn ask(&self, side: usize, run: &str, request: impl Into<Request>) -> bool {
        let (shard, key) = (self.cluster(side).shard("wf").await, key("wf", run));
        let asked = shard.update(&key, |run, ctx| Ok((run.handle(request, ctx)?, ())));
        asked.await.is_ok()
    }

    async fn read<T>(&self, side: usize, run: &str, look: impl FnOnce(&MutableState) -> T) -> T {
        let found = self.cluster(side).read("wf", run, look).await;
        found.unwrap_or_else(|| panic!("{} lacks {run}", NAMES[side]))
    }

    async fn act(&mut self, side: usize, act: &Act) {
        let run = &self.cluster(side).current("wf").await.unwrap();
        match act {
            Act::Signal => {
                let name = self.name("signal");
                let signal = Signal {
                    name: name.clone(),
                    request_id: name.clone(),
                    ..Default::default()
                };
                if self.ask(side, run, signal).await {
                    self.acknowledged.insert(name);
                }
            }
            Act::Start if self.read(side, run, MutableState::is_running).await => {
                let name = self.name("callback");
                let attach = Attach {
                    request_id: name.clone(),
                    callbacks: vec![callback(&name)],
                    ..Default::default()
                };
                if self.ask(side, run, attach).await {
                    self.acknowledged.insert(name);
                }
            }
            Act::Start => {
                self.has_ended_a_run = true;
                self.start(side).await;
            }
            Act::Update(n) => self.update(side, run, &format!("update-{n}")).await,
            Act::Poll => self.poll(side, run).await,
            Act::Work => self.work(side, run, None).await,
            Act::Complete => {
                let complete = CommandAttributes::CompleteWorkflowExecutionCommandAttributes(
                    Default::default(),
                );
                let command = Command {
                    command_type: CommandType::CompleteWorkflowExecution.into(),
                    attributes: Some(complete),
                    ..Default::default()
                };
                self.work(side, run, Some(command)).await;
            }
            Act::ContinueAsNew => self.work(side, run, Some(continue_as_new())).await,
            Act::Reset(n) => {
                let events = self.cluster(side).history("wf", run).await;
                let ends = events
                    .iter()
                    .filter(|e| e.event_type() == EventType::WorkflowTaskCompleted);
                let first = events
                    .get(1)
                    .filter(|e| e.event_type() == EventType::WorkflowTaskScheduled);
                let points: Vec<_> = ends.map(|e| e.event_id).chain(first.map(|_| 3)).collect();
                let Some(finish) = points.into_iter().cycle().nth(usize::from(*n)) else {
                    return;
                };
                let new_run = self.run_id();
                reset_to(self.cluster(side), run, finish, &new_run).await;
            }
        }
    }

    async fn start(&mut self, side: usize) {
        let (run, name) = (self.run_id(), self.name("callback"));
        self.cluster(side)
            .start_with("wf", &run, vec![callback(&name)])
            .await;
        self.acknowledged.insert(name);
    }

    async fn update(&mut self, side: usize, run: &str, id: &str) {
        let name = self.name("callback");
        let request = update_request(id, &name);
        // The first request for an update is answered when a worker has accepted it.
        let is_accepted = self
            .read(side, run, |run| {
                run.update_stage(id) == UpdateStage::Accepted
            })
            .await;
        if self.ask(side, run, request).await && is_accepted {
            self.acknowledged.insert(name);
        }
    }

    async fn poll(&self, side: usize, run: &str) {
        let task = self
            .read(side, run, |run| run.execution_info.workflow_task.clone())
            .await;
        let Some(task) = task else { return };
        let request = StartWorkflowTask {
            scheduled_event_id: task.scheduled_event_id,
            attempt: 0,
            request_id: format!("poll-{}", task.scheduled_event_id),
            identity: "worker".to_owned(),
            priority: None,
        };
        self.ask(side, run, request).await;
    }

    async fn work(&mut self, side: usize, run: &str, end: Option<Command>) {
        self.has_ended_a_run |= end.is_some();
        self.poll(side, run).await;
        let look = |run: &MutableState| {
            let task = run.execution_info.workflow_task.clone();
            (task, answers(run), run.updates_in_flight.to_vec())
        };
        let (Some(task), messages, waiting) = self.read(side, run, look).await else {
            return;
        };
        let request = CompleteWorkflowTask {
            scheduled_event_id: task.scheduled_event_id,
            started_event_id: task.started_event_id,
            attempt: task.attempt,
            request: Box::new(RespondWorkflowTaskCompletedRequest {
                messages,
                commands: end.into_iter().collect(),
                ..Default::default()
            }),
            queries_pending: false,
            cache_epoch: Default::default(),
        };
        self.ask(side, run, request).await;
        for update in waiting {
            let stage = self
                .read(side, run, |run| run.update_stage(&update.update_id))
                .await;
            if stage == UpdateStage::Accepted {
                let callbacks = update.request.completion_callbacks.iter().map(url);
                self.acknowledged
                    .extend(callbacks.chain([update.update_id]));
            }
        }
    }

    /// Both get all of the other's tasks, until that makes no new ones.
    async fn exchange(&mut self, order: &[u8]) {
        let shuffled = |count: usize| {
            let mut all: Vec<_> = (0..count).collect();
            all.sort_by_key(|at| order.get(*at).copied().unwrap_or(u8::MAX));
            all
        };
        for _ in 0..10 {
            let before = self.rows().await;
            self.deliver(WEST, shuffled).await;
            self.deliver(EAST, shuffled).await;
            if self.rows().await == before {
                return;
            }
        }
        panic!("the clusters never stop writing");
    }

    async fn rows(&self) -> usize {
        let mut rows = 0;
        for side in [WEST, EAST] {
            let shard = self.cluster(side).shard("wf").await;
            let end = *shard.replication_watermark().borrow();
            rows += shard
                .replication_read(0.into(), end, 10_000)
                .await
                .unwrap()
                .len();
        }
        rows
    }

    /// Laws 1 and 2. Returns the current run.
    async fn check_agreement(&self) -> String {
        let (west, east) = (&self.world.west, &self.world.east);
        let current = west.current("wf").await.unwrap();
        assert_eq!(east.current("wf").await.as_ref(), Some(&current));
        for run in &self.runs {
            let look = |ms: &MutableState| {
                let is_executed = ms.is_running() && !ms.execution_info.zombie;
                assert_eq!(is_executed, ms.is_running() && *run == current, "{run}");
                let ends = ms
                    .versions
                    .histories
                    .iter()
                    .filter_map(|branch| branch.last());
                let ends: BTreeSet<_> = ends.map(|last| (last.event_id, last.version)).collect();
                let callbacks = ms.callbacks.values().map(|c| (url(&c.callback), c.state));
                (ends, callbacks.collect::<Vec<_>>())
            };
            assert_eq!(
                self.read(WEST, run, look).await,
                self.read(EAST, run, look).await,
                "{run}"
            );
            assert_eq!(west.history("wf", run).await, east.history("wf", run).await);
            assert!(
                same(
                    &digest(west, "wf", run).await,
                    &digest(east, "wf", run).await
                ),
                "the states of {run} differ"
            );
        }
        current
    }

    /// Law 3.
    async fn check_acknowledged(&self, run: &str) {
        let callbacks =
            |run: &MutableState| run.callbacks.values().map(|c| url(&c.callback)).collect();
        let mut has: Vec<String> = self.read(WEST, run, callbacks).await;
        let events = self.world.west.history("wf", run).await;
        let update_id = |request: &Option<update::Request>| Some(request.clone()?.meta?.update_id);
        has.extend(
            events
                .iter()
                .filter_map(|event| match event.attributes.as_ref()? {
                    Attributes::WorkflowExecutionSignaledEventAttributes(a) => {
                        Some(a.signal_name.clone())
                    }
                    Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(a) => {
                        update_id(&a.request)
                    }
                    Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(a) => {
                        update_id(&a.accepted_request)
                    }
                    _ => None,
                }),
        );
        for name in &self.acknowledged {
            let times = has.iter().filter(|has| *has == name).count();
            assert_eq!(times, 1, "{name} in {run}: {:?}", outline(&events));
        }
    }
}

/// Plays the steps, delivers what is left in an order, and checks the laws.
fn check(form: Form, steps: &[Step], order: &[u8]) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.unwrap().block_on(async {
        let mut play = Play {
            world: World::new(1, 1).await,
            versions: [1, 1],
            runs: BTreeSet::new(),
            acknowledged: BTreeSet::new(),
            has_ended_a_run: false,
            names: 0,
        };
        for side in [WEST, EAST] {
            let settings = Settings::of([
                (BY_STATE.name(), matches!(form, Form::State)),
                (MULTIPLE_BATCHES.name(), matches!(form, Form::JoinedEvents)),
            ]);
            play.cluster(side).settings.publish(settings.published());
        }
        play.start(WEST).await;
        play.deliver(EAST, |_| vec![0]).await;
        for step in steps {
            play.step(step).await;
        }
        play.exchange(order).await;
        // Events that are buffered get their place when the run goes on.
        let active = owner(play.latest());
        for act in [Act::Signal, Act::Work, Act::Work] {
            play.act(active, &act).await;
        }
        play.exchange(order).await;
        let current = play.check_agreement().await;
        if !play.has_ended_a_run {
            play.check_acknowledged(&current).await;
        }
    });
}

fn order() -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(any::<u8>(), 0..24)
}

proptest! {
    // PROPTEST_RNG_SEED and PROPTEST_CASES look further.
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), failure_persistence: None, max_shrink_iters: 400, ..ProptestConfig::with_cases(48) })]

    #[test]
    fn what_either_cluster_acknowledged_is_in_the_current_run_once(form in form(), steps in steps(0), order in order()) {
        check(form, &steps, &order);
    }

    #[test]
    fn clusters_agree_however_runs_end_and_tasks_arrive(form in form(), steps in steps(2), order in order()) {
        check(form, &steps, &order);
    }
}

#[test]
fn an_update_that_the_loser_accepted_is_not_left_to_a_request_in_the_winners_memory() {
    for winner in [Act::Signal, Act::Poll] {
        let steps = [
            Step::FailOver,
            Step::At(WEST, Act::Update(0)),
            Step::At(WEST, Act::Work),
            Step::At(EAST, Act::Update(0)),
            Step::At(EAST, winner),
        ];
        check(Form::Events, &steps, &[]);
    }
}

#[test]
fn a_signal_to_a_run_that_the_other_side_had_reset_reaches_the_new_run() {
    let steps = [
        Step::FailOver,
        Step::At(WEST, Act::Reset(0)),
        Step::At(EAST, Act::Signal),
        Step::FailOver,
        Step::At(WEST, Act::Signal),
    ];
    check(Form::Events, &steps, &[]);
}

#[test]
fn a_signal_that_the_resetting_side_had_not_heard_of_reaches_the_new_run() {
    let steps = [
        Step::FailOver,
        Step::At(WEST, Act::Signal),
        Step::At(EAST, Act::Reset(0)),
        Step::FailOver,
        Step::At(WEST, Act::Signal),
        Step::FailOver,
        Step::At(EAST, Act::Signal),
        Step::FailOver,
    ];
    for order in [&[][..], &[9, 8, 7, 6]] {
        check(Form::Events, &steps, order);
    }
}

#[test]
fn what_a_run_had_that_is_terminated_for_another_reaches_that_one_whoever_is_active() {
    for heard in [vec![], vec![Step::Deliver(WEST, vec![0])]] {
        let apart = vec![
            Step::FailOver,
            Step::At(WEST, Act::Reset(0)),
            Step::At(WEST, Act::Signal),
            Step::At(EAST, Act::Signal),
        ];
        let steps = [apart, heard, vec![Step::FailOver]].concat();
        check(Form::Events, &steps, &[]);
    }
}

#[test]
fn the_active_side_delivers_to_the_run_that_has_just_taken_the_place() {
    let steps = [
        Step::At(WEST, Act::Reset(0)),
        Step::At(WEST, Act::Signal),
        Step::FailOver,
        Step::FailOver,
        Step::At(EAST, Act::Work),
        Step::Deliver(WEST, vec![0]),
        Step::FailOver,
        Step::FailOver,
    ];
    check(Form::State, &steps, &[0, 0, 14, 0]);
}

#[test]
fn a_successor_is_weighed_against_the_run_that_took_the_place_in_the_same_task() {
    let steps = [
        Step::FailOver,
        Step::FailOver,
        Step::At(WEST, Act::Signal),
        Step::FailOver,
        Step::Deliver(EAST, vec![0]),
        Step::FailOver,
        Step::At(EAST, Act::Reset(0)),
        Step::At(WEST, Act::Work),
        Step::At(WEST, Act::Signal),
        Step::FailOver,
        Step::At(WEST, Act::ContinueAsNew),
    ];
    check(Form::JoinedEvents, &steps, &[]);
}

#[test]
fn a_callback_that_is_delivered_before_its_update_is_not_lost() {
    let steps = [
        Step::FailOver,
        Step::FailOver,
        Step::At(EAST, Act::Signal),
        Step::At(EAST, Act::Update(0)),
        Step::At(EAST, Act::Work),
        Step::At(EAST, Act::Update(0)),
        Step::At(WEST, Act::Signal),
        Step::FailOver,
        Step::Deliver(WEST, vec![4]),
        Step::FailOver,
    ];
    check(Form::State, &steps, &[0, 0, 88, 0]);
}

#[cfg(debug_assertions)]
#[test]
fn the_laws_catch_deliberate_defects() {
    use proto_ids::mutant::Mutant;
    let steps = [
        Step::FailOver,
        Step::At(WEST, Act::Signal),
        Step::At(EAST, Act::Signal),
    ];
    check(Form::Events, &steps, &[]);
    for mutant in [Mutant::NeverReapplied, Mutant::ReappliedTwice] {
        Mutant::set_for_thread(Some(mutant));
        let checked = std::panic::catch_unwind(|| check(Form::Events, &steps, &[]));
        Mutant::set_for_thread(None);
        assert!(checked.is_err(), "{mutant:?}");
    }
}
