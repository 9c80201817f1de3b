//! Detects that writes queue for the standby of a synchronous namespace.
//!
//! The threads then rest, although the pair has no capacity to spare. A long wait alone shows
//! nothing, because the standby may be far away, so it is compared with the wait under light load.

use std::{collections::HashMap, time::Duration};

use tokio::time::Instant;

use super::{Overload, busy::COUNTS_FOR};

/// With at most this many concurrent callers, a wait is taken to be free of queueing.
const LIGHT_LOAD: usize = 8;
/// With at least this many, a standby can count as saturated.
const HEAVY_LOAD: usize = 32;
/// A saturated standby takes this many times as long as under light load.
const SLOWDOWN: f64 = 3.0;
/// The weight of the newest wait in the moving averages.
const WEIGHT: f64 = 1.0 / 16.0;

/// The waits of this process, by standby cluster.
#[derive(Default)]
pub(super) struct Standbys {
    waits: HashMap<String, Waits>,
    saturated_at: Option<Instant>,
}

/// One caller's wait for a standby. Dropping it ends the wait.
pub struct StandbyWait<'a> {
    overload: &'a Overload,
    standby: &'a str,
    began: Instant,
}

#[derive(Default)]
struct Waits {
    callers: usize,
    /// Moving averages, in seconds.
    light: Option<f64>,
    recent: Option<f64>,
}

impl Overload {
    /// Records that a caller begins to wait for a confirmation of `standby`.
    pub fn standby_wait<'a>(&'a self, standby: &'a str) -> StandbyWait<'a> {
        let waits = &mut self.0.standbys.lock().waits;
        match waits.get_mut(standby) {
            Some(waits) => waits.callers += 1,
            None => waits.entry(standby.to_owned()).or_default().callers = 1,
        }
        StandbyWait {
            overload: self,
            standby,
            began: Instant::now(),
        }
    }
}

impl Standbys {
    /// Whether a standby was saturated in the last seconds.
    pub(super) fn is_any_saturated(&self) -> bool {
        (self.saturated_at).is_some_and(|at| at.elapsed() < COUNTS_FOR)
    }
}

impl Drop for StandbyWait<'_> {
    fn drop(&mut self) {
        let mut standbys = self.overload.0.standbys.lock();
        let waits = standbys.waits.get_mut(self.standby);
        if waits.is_some_and(|waits| waits.end(self.began.elapsed())) {
            standbys.saturated_at = Some(Instant::now());
        }
    }
}

impl Waits {
    /// Returns whether the standby is saturated.
    fn end(&mut self, waited: Duration) -> bool {
        let update = |average: &mut Option<f64>| {
            let average = average.get_or_insert(waited.as_secs_f64());
            *average += WEIGHT * (waited.as_secs_f64() - *average);
            *average
        };
        let recent = update(&mut self.recent);
        if self.callers <= LIGHT_LOAD {
            update(&mut self.light);
        }
        let is_saturated =
            HEAVY_LOAD <= self.callers && self.light.is_some_and(|light| SLOWDOWN * light < recent);
        self.callers -= 1;
        is_saturated
    }
}
