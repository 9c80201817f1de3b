//! A keyed job whose keys behave as their names say.

use super::*;
use crate::{KeyTask, KeyedJob, Placement};

const PERIOD: Duration = ms(100);

#[derive(Default)]
struct Script {
    /// `None` fails the listing.
    keys: Mutex<Option<Vec<&'static str>>>,
    rounds: Mutex<Vec<(&'static str, i64)>>,
    stopped: Mutex<Vec<&'static str>>,
}

struct Listing<const ON_ONE_HOST: bool> {
    script: Arc<Script>,
    wake: watch::Receiver<()>,
}

struct Named {
    key: &'static str,
    host: Arc<Host>,
    script: Arc<Script>,
}

impl<const ON_ONE_HOST: bool> KeyedJob for Listing<ON_ONE_HOST> {
    type Key = &'static str;

    const NAME: &'static str = "scripted";
    const PLACEMENT: Placement<&'static str> = if ON_ONE_HOST {
        Placement::OneHost("all")
    } else {
        Placement::ByKey(|key| (*key).to_owned())
    };

    async fn keys(&mut self, run: &Run) -> Option<Vec<&'static str>> {
        let keys = self.script.keys.lock().clone();
        if keys.is_none() {
            run.failed("the store is down");
        }
        keys
    }

    async fn woken(&mut self) {
        changed(&mut self.wake).await;
    }

    async fn stopped(&mut self, key: &&'static str, _: &Run) {
        self.script.stopped.lock().push(key);
    }
}

impl KeyTask for Named {
    async fn round(&mut self, run: &Run) -> Next {
        let now = self.host.now_millis();
        self.script.rounds.lock().push((self.key, now));
        sleep(RUN_TIME).await;
        match self.key {
            "fails" => run.failed("the bucket is gone"),
            "hangs" => std::future::pending().await,
            "panics" => panic!("injected"),
            "waits" => return Next::WhenWoken,
            _ => {}
        }
        Next::Period(PERIOD)
    }
}

impl Script {
    fn start<const ON_ONE_HOST: bool>(keys: &[&'static str]) -> (Arc<Host>, Arc<Self>) {
        let host = Host::new("me", &[]);
        let script = Arc::new(Self::default());
        script.list(&host, Some(keys));
        let (listed, wake) = (script.clone(), host.wake.subscribe());
        let (of_task, of_host) = (script.clone(), host.clone());
        host.jobs().spawn_keyed(
            move || Listing::<ON_ONE_HOST> {
                script: listed.clone(),
                wake: wake.clone(),
            },
            move |key| Named {
                key,
                host: of_host.clone(),
                script: of_task.clone(),
            },
        );
        (host, script)
    }

    fn list(&self, host: &Host, keys: Option<&[&'static str]>) {
        *self.keys.lock() = keys.map(<[_]>::to_vec);
        host.wake();
    }

    fn rounds_of(&self, key: &str) -> Vec<i64> {
        let rounds = self.rounds.lock();
        let own = rounds.iter().filter(|(of, _)| *of == key);
        own.map(|(_, time)| *time).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_that_hangs_delays_no_other_and_can_be_stopped() {
    let (host, script) = Script::start::<false>(&["hangs", "works", "waits"]);
    script.list(host.at(250).await, Some(&["waits"]));
    host.at(END).await;
    assert_eq!(script.rounds_of("works"), [0, 100, 200]);
    assert_eq!(script.rounds_of("waits"), [0, 250]);
    assert_eq!(*script.stopped.lock(), ["hangs", "works"]);
    assert_eq!(host.tasks.running(), 2);
}

#[tokio::test(start_paused = true)]
async fn the_job_fails_until_its_failing_key_is_gone() {
    for failing in ["fails", "panics"] {
        let (host, script) = Script::start::<false>(&["works"]);
        script.list(host.at(50).await, Some(&["works", failing]));
        // Neither another key nor a listing hides the failure.
        host.at(5_000).await.wake();
        let [success, error] = host.at(5_020).await.last_success_and_error();
        assert!(success == 50 && 50 < error, "{success} {error}");
        script.list(host.at(5_030).await, Some(&[]));
        assert_eq!(host.at(END).await.last_success_and_error()[0], 5_030);
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_listing_keeps_the_tasks() {
    let (host, script) = Script::start::<false>(&["works"]);
    script.list(host.at(50).await, None);
    assert_eq!(host.at(250).await.last_success_and_error(), [10, 50]);
    assert_eq!(script.rounds_of("works"), [0, 100, 200]);
}

#[tokio::test(start_paused = true)]
async fn tasks_follow_the_ring() {
    for start in [Script::start::<false>, Script::start::<true>] {
        let (host, script) = start(&["works"]);
        host.at(150).await.elect("other");
        host.at(1_000).await.elect("me");
        host.at(1_150).await;
        assert_eq!(script.rounds_of("works"), [0, 100, 1_000, 1_100]);
        assert_eq!(*script.stopped.lock(), ["works"]);
    }
}
