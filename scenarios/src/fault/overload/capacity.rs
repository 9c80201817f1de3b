//! Measures how much computing the machine offers a cluster, so that throughputs from two periods
//! can be compared on a noisy machine.
//!
//! Capacity is the available cores times their speed. A core is available if the cluster uses it or
//! if it is idle: other programs reduce the capacity, but a cluster that stops working does not.
//! The speed comes from timing a fixed computation, because a CPU second on a shared host does up
//! to a third less work while a neighbour uses the same physical core.

use std::{
    collections::BTreeMap,
    hint::black_box,
    path::PathBuf,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

/// The pause between two speed samples.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);

/// The size of the fixed computation. It is short enough to be preempted rarely.
const SAMPLE_KEYS: u32 = 300;

/// The unit of times in `/proc/stat`; a constant of Linux's user interface.
const TICKS_PER_SECOND: f64 = 100.0;

/// Samples the CPU speed in a background thread until it is dropped.
pub(super) struct CapacityMeter {
    pids: Vec<u32>,
    speed: Arc<Mutex<Speed>>,
}

/// The meter's counters at one instant.
#[derive(Clone, Copy)]
pub(super) struct Reading {
    at: Instant,
    /// CPU seconds that the cluster used or that were idle; `None` if `/proc` cannot be read.
    available_seconds: Option<f64>,
    speed: Speed,
}

#[derive(Clone, Copy, Default)]
struct Speed {
    /// The sum of all samples, each in computations per second.
    sum: f64,
    samples: u32,
}

/// What the machine offered during a period.
#[derive(Clone, Copy, Debug)]
pub(super) struct Capacity {
    /// Cores that the cluster used or that were idle.
    pub(super) cores: f64,
    /// Fixed computations per second on one core.
    pub(super) speed: f64,
}

impl CapacityMeter {
    /// Starts measuring for the cluster with these processes.
    pub(super) fn start(pids: Vec<u32>) -> Self {
        let speed = Arc::new(Mutex::new(Speed::default()));
        let shared = Arc::downgrade(&speed);
        thread::spawn(move || {
            while let Some(speed) = shared.upgrade() {
                let sample = sample_speed();
                let mut total = speed.lock();
                total.sum += sample;
                total.samples += 1;
                drop(total);
                thread::sleep(SAMPLE_INTERVAL);
            }
        });
        Self { pids, speed }
    }

    pub(super) fn read(&self) -> Reading {
        let used = self.pids.iter().map(|pid| {
            let stat = PathBuf::from(format!("/proc/{pid}/stat"));
            scenarios_sim::cpu_time(&stat).map(|time| time.as_secs_f64())
        });
        let idle = std::fs::read_to_string("/proc/stat").ok();
        Reading {
            at: Instant::now(),
            available_seconds: used.chain([idle.and_then(|s| idle_seconds(&s))]).sum(),
            speed: *self.speed.lock(),
        }
    }

    /// Returns the mean capacity since an earlier reading, or `None` if it is unknown.
    pub(super) fn since(&self, earlier: Reading) -> Option<Capacity> {
        // A simulated cluster has no processes, and its result must not depend on the machine.
        if self.pids.is_empty() {
            return None;
        }
        let now = self.read();
        let available = now.available_seconds? - earlier.available_seconds?;
        let samples = now.speed.samples - earlier.speed.samples;
        (available > 0.0 && samples > 0).then(|| Capacity {
            cores: available / (now.at - earlier.at).as_secs_f64(),
            speed: (now.speed.sum - earlier.speed.sum) / f64::from(samples),
        })
    }
}

impl Capacity {
    /// Returns this capacity as a fraction of another.
    pub(super) fn relative_to(self, other: Self) -> f64 {
        (self.cores * self.speed) / (other.cores * other.speed)
    }
}

/// Times a computation that allocates, formats and compares, as a server does.
fn sample_speed() -> f64 {
    let started = Instant::now();
    let keys = (0..SAMPLE_KEYS).map(|n| n.wrapping_mul(2_654_435_761).to_string());
    drop(black_box(keys.zip(0u32..).collect::<BTreeMap<_, _>>()));
    1.0 / started.elapsed().as_secs_f64()
}

/// Returns the idle and I/O wait time of all cores, from the text of `/proc/stat`.
fn idle_seconds(stat: &str) -> Option<f64> {
    let mut fields = stat.strip_prefix("cpu ")?.split_whitespace().skip(3);
    let mut ticks = || fields.next()?.parse::<f64>().ok();
    Some((ticks()? + ticks()?) / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_time_includes_io_wait_and_excludes_steal() {
        let stat = "cpu  900 10 80 250 50 0 7 400 0 0\ncpu0 1 2 3 4 5 6 7 8 9 10\n";
        assert_eq!(idle_seconds(stat), Some(3.0));
        assert_eq!(idle_seconds("intr 5"), None);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_running_process_has_capacity_and_a_missing_one_has_none() {
        let running = CapacityMeter::start(vec![std::process::id()]);
        let missing = CapacityMeter::start(vec![u32::MAX]);
        let (first, first_missing) = (running.read(), missing.read());
        let capacity = loop {
            if let Some(capacity) = running.since(first) {
                break capacity;
            }
            assert!(first.at.elapsed() < Duration::from_secs(30), "no reading");
        };
        assert!(capacity.cores > 0.0 && capacity.speed > 0.0, "{capacity:?}");
        assert!(missing.since(first_missing).is_none());
    }
}
