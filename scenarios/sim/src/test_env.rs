//! The clock and network of a test: the machine's, or the simulator's after [`simulate`].

use std::{
    cell::OnceCell,
    net::SocketAddr,
    time::{Duration, SystemTime},
};

use cluster_runtime::{Env, network::Listening};

use crate::{Bucket, Link, Simulation};

const SEED: u64 = 1;

thread_local! {
    // Each test has its own thread.
    static SIMULATION: OnceCell<Simulation> = const { OnceCell::new() };
}

/// Runs the rest of the test on the simulator's clock and network, where waiting takes no time.
///
/// Call it once, at the start of a `#[tokio::test]`.
///
/// Omit it if the test needs TLS, a real socket or several threads. Simulated time stands still while
/// code runs, so also omit it if the test limits how long the server computes, polls without
/// sleeping, or needs consecutive writes to have different times.
pub fn simulate() {
    tokio::time::pause();
    SIMULATION.with(|simulation| {
        simulation.get_or_init(|| Simulation::new(SEED, None).expect("no trace file is opened"));
    });
}

/// Returns the environment for one more server or client.
pub fn env() -> Env {
    SIMULATION.with(|simulation| match simulation.get() {
        Some(simulation) => simulation.env("test"),
        None => Env::system(),
    })
}

/// Reads the servers' wall clock.
pub fn wall_time() -> SystemTime {
    let nanos = env()
        .clock
        .now_nanos()
        .try_into()
        .expect("a time after 1970");
    SystemTime::UNIX_EPOCH + Duration::from_nanos(nanos)
}

/// Listens on a free port that the servers can reach.
pub async fn listen_on_free_port() -> Box<dyn Listening> {
    let any = ([127, 0, 0, 1], 0).into();
    env().network.listen(any).await.expect("a free port")
}

/// Opens a route to a server that the test can disturb. Needs [`simulate`].
pub fn link(target: SocketAddr) -> Link {
    SIMULATION.with(|simulation| simulation.get().expect("a simulated test").link(target))
}

/// Starts an empty bucket. Needs [`simulate`].
pub async fn bucket() -> Bucket {
    let simulation = SIMULATION.with(|simulation| simulation.get().cloned());
    let bucket = simulation.expect("a simulated test").bucket().await;
    bucket.expect("a free port")
}
