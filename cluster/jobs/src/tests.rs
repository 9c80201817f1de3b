//! Scripted jobs on a paused clock. All times are milliseconds since the start of the test.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use cluster_membership::{Member, Ring};
use cluster_runtime::{Clock, Metrics, Tasks, retry::Policy};
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};

use crate::{Election, Job, Jobs, Next, Run, changed};

mod keyed;

/// Every run takes this long.
const RUN_TIME: Duration = ms(10);
const END: u64 = 1_000_000;

type Step = fn(&Run) -> Next;

/// One host, called "me", with one job.
struct Host {
    start: Instant,
    ring: watch::Sender<Arc<Ring>>,
    wake: watch::Sender<()>,
    metrics: Metrics,
    tasks: Tasks,
    /// The job is idle after the last step.
    steps: Mutex<VecDeque<Step>>,
    runs: Mutex<Vec<i64>>,
    not_elected: Mutex<Vec<i64>>,
}

/// With a key, the job first runs after 100 ms. Without one, ring changes wake it.
struct Scripted<const HAS_KEY: bool> {
    host: Arc<Host>,
    wake: watch::Receiver<()>,
}

const ELECTED: bool = true;
const EVERY_HOST: bool = false;

impl Host {
    fn start<const HAS_KEY: bool>(owner: &str, steps: &[Step]) -> Arc<Self> {
        let host = Self::new(owner, steps);
        let shared = host.clone();
        host.jobs().spawn(move || Scripted::<HAS_KEY> {
            host: shared.clone(),
            wake: shared.wake.subscribe(),
        });
        host
    }

    fn new(owner: &str, steps: &[Step]) -> Arc<Self> {
        Arc::new(Self {
            start: Instant::now(),
            ring: watch::Sender::new(ring_of(owner)),
            wake: watch::Sender::new(()),
            metrics: Metrics::new(),
            tasks: Tasks::new("test"),
            steps: Mutex::new(steps.iter().copied().collect()),
            runs: Mutex::default(),
            not_elected: Mutex::default(),
        })
    }

    fn jobs(self: &Arc<Self>) -> Jobs {
        let election = Election {
            host_id: "me".into(),
            ring: self.ring.subscribe(),
        };
        Jobs::new(election, self.clone(), &self.metrics, &self.tasks)
    }

    async fn at(&self, time: u64) -> &Self {
        sleep_until(self.start + ms(time)).await;
        self
    }

    fn wake(&self) {
        self.wake.send_replace(());
    }

    fn elect(&self, owner: &str) {
        self.ring.send_replace(ring_of(owner));
    }

    fn runs(&self) -> Vec<i64> {
        self.runs.lock().clone()
    }

    fn last_success_and_error(&self) -> [i64; 2] {
        let text = self.metrics.text();
        ["success", "error"].map(|kind| {
            let series =
                format!("meridian_job_last_{kind}_timestamp_seconds{{task=\"scripted\"}} ");
            let value = text.lines().find_map(|line| line.strip_prefix(&series));
            (value.unwrap().parse::<f64>().unwrap() * 1e3).round() as i64
        })
    }
}

impl Clock for Host {
    fn now_nanos(&self) -> i64 {
        self.start.elapsed().as_nanos() as i64
    }
}

impl<const HAS_KEY: bool> Job for Scripted<HAS_KEY> {
    const NAME: &'static str = "scripted";
    const RING_KEY: Option<&'static str> = if HAS_KEY { Some("key") } else { None };
    const WAKES_ON_RING_CHANGE: bool = !HAS_KEY;

    fn first_run(&self) -> Next {
        if HAS_KEY {
            Next::After(ms(100))
        } else {
            Next::Now
        }
    }

    async fn run(&mut self, run: &Run) -> Next {
        self.host.runs.lock().push(self.host.now_millis());
        sleep(RUN_TIME).await;
        let step = self.host.steps.lock().pop_front();
        step.map_or(Next::WhenWoken, |step| step(run))
    }

    async fn woken(&mut self) {
        changed(&mut self.wake).await;
    }

    fn not_elected(&mut self) {
        self.host.not_elected.lock().push(self.host.now_millis());
    }
}

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn ring_of(id: &str) -> Arc<Ring> {
    Arc::new(Ring::new([Arc::new(Member {
        id: id.to_owned(),
        gossip: ([127, 0, 0, 1], 1).into(),
        roles: Vec::new(),
        incarnation: 1,
    })]))
}

#[tokio::test(start_paused = true)]
async fn each_run_schedules_the_next() {
    let steps: &[Step] = &[
        |_| Next::Now,
        |_| Next::After(ms(100)),
        |_| Next::Period(ms(100)),
        |_| Next::Period(ms(5)),
        |_| Next::WhenWokenOrAfter(ms(100)),
        |_| Next::After(Duration::MAX),
    ];
    let host = Host::start::<EVERY_HOST>("other", steps);
    assert_eq!(host.at(END).await.runs(), [0, 10, 120, 220, 230, 340]);
}

#[tokio::test(start_paused = true)]
async fn long_pauses_end_on_the_beat_and_never_late() {
    let second: Step = |_| Next::After(ms(1_000));
    let steps: &[Step] = &[second, |_| Next::After(ms(700)), second, second];
    let host = Host::start::<EVERY_HOST>("me", steps);
    assert_eq!(host.at(END).await.runs(), [0, 1_000, 1_710, 2_500, 3_500]);
}

#[tokio::test(start_paused = true)]
async fn backoff_grows_to_its_limit_and_resets() {
    let retry: Step = |_| {
        Next::Backoff(Policy {
            jitter: 0.0,
            ..Policy::exponential(ms(1_000), ms(2_000))
        })
    };
    let host = Host::start::<EVERY_HOST>("me", &[retry, retry, retry, |_| Next::Now, retry]);
    let seconds = Vec::from_iter(host.at(END).await.runs().iter().map(|time| time / 1_000));
    assert_eq!(seconds, [0, 1, 3, 5, 5, 6]);
}

#[tokio::test(start_paused = true)]
async fn wake_ups_are_not_lost_and_do_not_shorten_a_fixed_pause() {
    let wake_ups: [fn(&Host); 2] = [Host::wake, |host| host.elect("other")];
    for wake in wake_ups {
        let steps: &[Step] = &[
            |_| Next::WhenWokenOrAfter(ms(900)),
            |_| Next::After(ms(100)),
        ];
        let host = Host::start::<EVERY_HOST>("me", steps);
        // During a run, twice during the fixed pause, and while idle.
        for time in [5, 50, 60, 500] {
            wake(host.at(time).await);
        }
        assert_eq!(host.at(END).await.runs(), [0, 10, 120, 130, 500]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_closed_channel_wakes_no_job() {
    let (_, mut closed) = watch::channel(());
    assert!(
        tokio::time::timeout(ms(END), changed(&mut closed))
            .await
            .is_err()
    );
}

#[tokio::test(start_paused = true)]
async fn only_the_owner_of_the_key_runs_the_job() {
    let periodic: Step = |_| Next::Period(ms(500));
    let host = Host::start::<ELECTED>("other", &[periodic, periodic, |_| Next::Now]);
    host.at(500).await.wake();
    host.at(1_000).await.elect("me");
    // A ring change that leaves the key here neither shortens nor restarts the pause.
    host.at(1_200).await.elect("me");
    host.at(1_700).await.elect("other");
    host.at(3_000).await.elect("me");
    // The run in flight completes, but no other follows.
    host.at(3_105).await.elect("other");
    assert_eq!(host.at(END).await.runs(), [1_100, 1_600, 3_100]);
    assert_eq!(*host.not_elected.lock(), [0, 1_700, 3_110]);
}

#[tokio::test(start_paused = true)]
async fn a_failure_is_exported_and_keeps_the_period() {
    const PERIOD: Next = Next::Period(ms(500));
    let fail: Step = |run| {
        run.failed("the store is down");
        run.skipped();
        PERIOD
    };
    let skip: Step = |run| {
        run.skipped();
        PERIOD
    };
    let host = Host::start::<EVERY_HOST>("me", &[|_| PERIOD, fail, skip]);
    assert_eq!(host.at(100).await.last_success_and_error(), [10, 0]);
    assert_eq!(host.at(1_100).await.last_success_and_error(), [10, 510]);
    assert_eq!(host.at(END).await.last_success_and_error(), [1_510, 510]);
}

#[tokio::test(start_paused = true)]
async fn a_job_survives_a_panic_and_stops_with_its_group() {
    let host = Host::start::<EVERY_HOST>("me", &[|_| panic!("injected")]);
    assert_eq!(host.at(END).await.runs().len(), 2);
    assert!(host.tasks.shutdown(ms(1)).await);
}
