//! A machine room in one thread: processes of the real server over a simulated network, simulated stores, simulated
//! wall clocks and simulated time. Whatever is left to chance is drawn from one seed, so a run can be had again.
//!
//! Time is tokio's paused clock: it stands still while anything can run, and then jumps to the next timer. So a run
//! has to be driven by [`run`], and nothing in it may wait for a thread or a socket of the machine.
//!
//! A process that is killed leaves nothing behind but its store: its tasks are aborted, its connections break, and what
//! still runs of it reaches neither network nor store.

mod audit;
mod bucket;
mod clock;
mod logs;
mod network;
mod panics;
mod replicated;
mod server;
mod store;
pub mod test_env;
mod trace;
mod watchdog;
mod witness;

use std::{net::SocketAddr, path::Path, sync::Arc};

use cluster_runtime::{Random, SharedNetwork};
use proto_ids::maps::Order;
use tokio::time::Instant;

pub use audit::{
    Audited, at_rest, audit,
    branches::{Branches, stored_branches},
};
pub use bucket::Bucket;
pub use clock::HostClock;
pub use cluster_server::check_settings;
pub use logs::log_to;
pub use network::{Link, Way};
pub use panics::panics;
pub use replicated::is_replicated;
pub use schema_store::memory::{MemoryStore, RowDamage, RowKey, RunRow};
pub use server::{Server, ServerPlan};
pub use store::{Disk, StoreCall, StoreFaults};
pub use trace::{Activity, TraceDigest};
pub use watchdog::{BusyLoop, cpu_time, watched};
pub use witness::Witness;

use network::Hub;
use trace::Trace;
use watchdog::Watch;

/// Everything that the simulated processes of a run share. Cheap to clone.
#[derive(Clone)]
pub struct Simulation(Arc<Shared>);

struct Shared {
    begun: Instant,
    random: Random,
    trace: Arc<Trace>,
    hub: Arc<Hub>,
}

impl Simulation {
    /// An empty machine room. Made within [`run`]. The trace of what happens is written to a file, if one is named.
    pub fn new(seed: u64, trace: Option<&Path>) -> std::io::Result<Self> {
        let random = Random::seeded(seed);
        random.clone().set_for_thread();
        Order::set_for_thread(random.number());
        let trace = Arc::new(Trace::new(trace)?);
        let hub = Hub::new(random.clone(), trace.clone());
        Ok(Self(Arc::new(Shared {
            begun: Instant::now(),
            random,
            trace,
            hub,
        })))
    }

    /// The randomness that everything is drawn from.
    pub fn random(&self) -> &Random {
        &self.0.random
    }

    /// The network as clients of the servers see it.
    pub fn outside(&self) -> SharedNetwork {
        self.0.hub.host("clients").network()
    }

    /// A way to `target` that can be cut, for those who are given its address.
    pub fn link(&self, target: SocketAddr) -> Link {
        Link::open(&self.0.hub, target)
    }

    /// What happened so far, to be compared with another run.
    pub fn trace(&self) -> TraceDigest {
        self.0.trace.digest()
    }

    /// Counts the messages and store calls so far.
    pub fn activity(&self) -> Activity {
        *self.0.trace.activity.lock()
    }

    /// The right time, as a wall clock that nobody sets.
    pub fn clock(&self) -> HostClock {
        HostClock::new(self.0.begun)
    }

    /// A port that no process has; none is given twice.
    pub fn free_port(&self) -> u16 {
        self.0.hub.free_port()
    }
}

/// Runs a future in simulated time, from one thread. What tokio leaves to chance comes from the seed. What panicked
/// meanwhile is told by [`panics`], on the same thread.
pub fn run<T>(seed: u64, future: impl Future<Output = T>) -> std::io::Result<T> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_time().start_paused(true);
    #[cfg(tokio_unstable)]
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
    #[cfg(not(tokio_unstable))]
    let _ = seed;
    // The paused clock advances only while the runtime is parked.
    let (watch, clock) = (Watch::of_thread(), Watch::of_thread());
    builder.on_thread_unpark(move || clock.record_time());
    let runtime = builder.build()?;
    panics::collect();
    // Boxed, so that the wrappers do not copy a large future onto the stack.
    let future = Box::pin(future);
    let ended = runtime.block_on(async {
        watch.record_time();
        watch.cancel.run_until_cancelled(future).await
    });
    // What is left of killed processes waits for what never comes.
    runtime.shutdown_background();
    ended.ok_or_else(|| std::io::Error::other("the watchdog stopped a busy loop"))
}
