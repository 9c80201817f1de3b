//! Detects busy loops. Simulated time advances only while every task waits, so a task that spins
//! would stop the clock and hang the run.
//!
//! The simulation runs in its own thread. The calling thread compares that thread's CPU time with
//! the simulated clock. It counts CPU time, not wall time, so a loaded machine does not trigger it.
//! It adds no task or timer to the simulation, so a seed runs the same with and without it.
//!
//! The CPU time comes from `/proc`. On a system without `/proc` the watchdog never fires.

use std::{
    cell::RefCell,
    fmt,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock, mpsc},
    thread,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Wall time between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// CPU time that a cancelled simulation may use to stop before its thread is abandoned.
const STOP_CPU_MAX: Duration = Duration::from_secs(1);

/// The unit of CPU time in `/proc`; a constant of Linux's user interface.
const TICK: Duration = Duration::from_millis(10);

thread_local! {
    static OF_THREAD: RefCell<Arc<Watch>> = RefCell::default();
}

/// A simulation that used its CPU limit without advancing simulated time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BusyLoop {
    /// The simulated time at which the clock stopped.
    pub at: Duration,
    /// The CPU time that it was allowed to use at one instant.
    pub cpu_limit: Duration,
    /// True if the task never yields. Its thread cannot be stopped and occupies a core until the
    /// process exits.
    pub is_abandoned: bool,
}

/// State that a simulation shares with its watchdog.
#[derive(Default)]
pub(crate) struct Watch {
    /// The first and the latest reading of the simulated clock.
    clock: Mutex<Option<(Instant, Instant)>>,
    /// The `stat` file of the simulation's thread.
    stat: OnceLock<PathBuf>,
    pub(crate) cancel: CancellationToken,
}

impl fmt::Display for BusyLoop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let how = match self.is_abandoned {
            true => "without yielding",
            false => "and yields, but never waits",
        };
        write!(
            f,
            "busy loop: simulated time stayed at {:.3} s for {:?} of CPU time; a task spins {how}",
            self.at.as_secs_f64(),
            self.cpu_limit
        )
    }
}

impl Watch {
    /// Returns the state of this thread. Outside [`watched`], no watchdog reads it.
    pub(crate) fn of_thread() -> Arc<Self> {
        OF_THREAD.with_borrow(Arc::clone)
    }

    /// Publishes the simulated time. Call it from inside the simulation's runtime.
    pub(crate) fn record_time(&self) {
        let now = Instant::now();
        self.clock.lock().get_or_insert((now, now)).1 = now;
    }

    fn simulated_time(&self) -> Duration {
        let clock = *self.clock.lock();
        clock.map_or(Duration::ZERO, |(first, latest)| latest - first)
    }

    fn cpu_time(&self) -> Option<Duration> {
        cpu_time(self.stat.get()?)
    }
}

/// Returns the user and system time in the `stat` file of a process or thread in `/proc`.
pub fn cpu_time(stat: &Path) -> Option<Duration> {
    let stat = std::fs::read_to_string(stat).ok()?;
    // The name is in parentheses and may contain spaces. The times are fields 12 and 13 after it.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let mut ticks = || fields.next()?.parse::<u32>().ok();
    Some(TICK * (ticks()? + ticks()?))
}

/// Runs `job`, which calls [`run`](crate::run), in a new thread, and returns its result or panic.
///
/// # Errors
///
/// Fails if the thread uses `cpu_limit` of CPU time while simulated time stands still.
pub fn watched<T: Send + 'static>(
    cpu_limit: Duration,
    job: impl FnOnce() -> T + Send + 'static,
) -> Result<thread::Result<T>, BusyLoop> {
    let watch = Arc::new(Watch::default());
    let (running, finished) = mpsc::channel::<()>();
    let shared = watch.clone();
    let thread = thread::spawn(move || {
        // Dropped when the job returns or panics, which wakes the watchdog.
        let _running = running;
        if let Ok(task) = std::fs::read_link("/proc/thread-self") {
            let stat = Path::new("/proc").join(task).join("stat");
            shared.stat.get_or_init(|| stat);
        }
        OF_THREAD.set(shared);
        job()
    });
    let Some(at) = wait_for_stall(&watch, &finished, cpu_limit) else {
        return Ok(thread.join());
    };
    watch.cancel.cancel();
    let is_abandoned = wait_for_stall(&watch, &finished, STOP_CPU_MAX).is_some();
    Err(BusyLoop {
        at,
        cpu_limit,
        is_abandoned,
    })
}

/// Returns the simulated time at which the thread used `cpu_limit`, or `None` once it finishes.
fn wait_for_stall(
    watch: &Watch,
    finished: &mpsc::Receiver<()>,
    cpu_limit: Duration,
) -> Option<Duration> {
    // The simulated time, and the CPU time when it was first observed.
    let mut stall: Option<(Duration, Duration)> = None;
    while finished.recv_timeout(CHECK_INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
        let Some(cpu) = watch.cpu_time() else {
            continue;
        };
        let now = watch.simulated_time();
        match stall {
            Some((at, since)) if at == now => {
                if cpu.saturating_sub(since) >= cpu_limit {
                    return Some(at);
                }
            }
            _ => stall = Some((now, cpu)),
        }
    }
    None
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use tokio::time::sleep;

    use super::*;

    const LIMIT: Duration = Duration::from_millis(200);
    const START: Duration = Duration::from_secs(7);

    /// Spawns the task after seven simulated seconds and waits for it.
    fn check(task: impl Future<Output = ()> + Send + 'static) -> Result<(), BusyLoop> {
        let simulation = async {
            sleep(START).await;
            tokio::spawn(task).await.expect("the task does not panic");
        };
        let result = watched(LIMIT, || crate::run(1, simulation))?;
        result.expect("no panic").expect("the run completes");
        Ok(())
    }

    fn busy_loop(is_abandoned: bool) -> Result<(), BusyLoop> {
        Err(BusyLoop {
            at: START,
            cpu_limit: LIMIT,
            is_abandoned,
        })
    }

    #[test]
    fn a_task_that_yields_in_a_loop_is_stopped() {
        let result = check(async {
            loop {
                tokio::task::yield_now().await;
            }
        });
        assert_eq!(result, busy_loop(false));
    }

    #[test]
    fn a_task_that_sleeps_until_a_past_deadline_is_stopped() {
        let result = check(async {
            let deadline = Instant::now();
            loop {
                tokio::time::sleep_until(deadline).await;
            }
        });
        assert_eq!(result, busy_loop(false));
    }

    #[test]
    fn a_task_that_never_yields_is_abandoned() {
        static IS_RELEASED: AtomicBool = AtomicBool::new(false);
        let result = check(async {
            while !IS_RELEASED.load(Ordering::Relaxed) {
                std::hint::spin_loop();
            }
        });
        IS_RELEASED.store(true, Ordering::Relaxed);
        assert_eq!(result, busy_loop(true));
    }

    #[test]
    fn a_thread_that_gets_no_cpu_is_not_a_busy_loop() {
        assert_eq!(check(async { thread::sleep(LIMIT * 5) }), Ok(()));
    }

    #[test]
    fn cpu_time_is_unlimited_while_simulated_time_advances() {
        let result = check(async {
            let watch = Watch::of_thread();
            while watch.cpu_time().expect("the thread's CPU time") < LIMIT * 4 {
                sleep(Duration::from_millis(1)).await;
            }
        });
        assert_eq!(result, Ok(()));
    }
}
