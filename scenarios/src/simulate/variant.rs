//! What a seed makes of a drill, and how a failing seed is made smaller.

use std::{collections::BTreeSet, fmt};

use cluster_runtime::Random;
use serde::Serialize;

use crate::{
    definition::{Action, Drill, Kind},
    fault::troubles::{self, Trouble},
};

/// Orders per second, at most.
const ORDERS_MAX: f64 = 5.0;

/// Other things than orders and carts per second, at least; before the rate of the short form.
const MIX_MIN: f64 = 1.0;

/// The smallest part of load and time that is tried.
const PART_MIN: f64 = 0.125;

/// How much less than the whole of a seed is run. It prints as the flags that ask for it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Reduction {
    /// The troubles that are left out.
    pub(crate) without: BTreeSet<usize>,
    /// Factor on all rates.
    pub(crate) load: f64,
    /// Factor on the time of `run` steps and of their troubles.
    pub(crate) time: f64,
}

impl Default for Reduction {
    fn default() -> Self {
        Self {
            without: BTreeSet::new(),
            load: 1.0,
            time: 1.0,
        }
    }
}

impl fmt::Display for Reduction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.without.is_empty() {
            let numbers: Vec<_> = self.without.iter().map(usize::to_string).collect();
            write!(f, " --without {}", numbers.join(","))?;
        }
        for (flag, factor) in [("load", self.load), ("time", self.time)] {
            if factor < 1.0 {
                write!(f, " --{flag} {factor}")?;
            }
        }
        Ok(())
    }
}

/// The drill as a seed runs it, and its troubles.
pub(super) fn of_seed(drill: &Drill, seed: u64, less: &Reduction) -> (Drill, Vec<Trouble>) {
    let mut drill = drill.clone();
    drill.name = format!("{}-{seed}", drill.name);
    // A random crash can lose a task on its way to the worker, which then rightly times out.
    if drill.benchmark || drill.workload.running {
        (drill.short.rate, drill.short.time) = (less.load, less.time);
        return (drill, Vec::new());
    }
    widen(&mut drill, &Random::seeded(seed.rotate_left(32)));
    let troubles = troubles::of_seed(seed, &drill.clone().shortened(), &less.without);
    // More seeds find more than more load does.
    let rate = (ORDERS_MAX / drill.workload.orders_per_second).min(drill.short.rate);
    drill.short.rate = rate * less.load;
    drill.short.time *= less.time;
    (
        drill,
        troubles.into_iter().map(|t| t.scaled(less.time)).collect(),
    )
}

/// Adds to the standard workload whatever else applications do. Each seed takes some of it: that finds more than a little
/// of everything each time (Groce et al., "Swarm Testing", 2012). A drill that names its mix keeps it.
fn widen(drill: &mut Drill, random: &Random) {
    let is_steady = !drill
        .steps
        .iter()
        .any(|step| upsets_schedules(&step.action));
    let load = &mut drill.workload;
    load.mix_per_second = load.mix_per_second.max(MIX_MIN);
    if !load.mix.is_empty() {
        return;
    }
    load.mix = Kind::ALL.to_vec();
    load.mix
        .rotate_left(random.number() as usize % Kind::ALL.len());
    let is_drawn = || random.number().is_multiple_of(4);
    if is_drawn() {
        load.updates_per_second = load.updates_per_second.max(2.0);
    }
    if is_drawn() && is_steady {
        load.schedules = load.schedules.max(1);
    }
    load.heartbeats |= is_drawn();
}

/// Schedules rightly leave out the hours that a clock skips, and are still catching up when a drill ends that had a slow store.
/// Their judge knows neither.
fn upsets_schedules(action: &Action) -> bool {
    match action {
        Action::SetClock { .. } | Action::HurtStore { slow: Some(_), .. } => true,
        Action::Switchover { meanwhile, .. } => meanwhile.as_deref().is_some_and(upsets_schedules),
        _ => false,
    }
}

/// Reduces a seed for as long as it still fails: troubles by halves and then one by one, then load, then time.
pub(super) fn shrink(troubles: usize, mut still_fails: impl FnMut(&Reduction) -> bool) {
    let mut least = Reduction::default();
    let mut left: Vec<usize> = (0..troubles).collect();
    let mut size = left.len().div_ceil(2);
    while size > 0 {
        let mut at = 0;
        while at < left.len() {
            let end = (at + size).min(left.len());
            let mut tried = least.clone();
            tried.without.extend(&left[at..end]);
            if still_fails(&tried) {
                left.drain(at..end);
                least = tried;
            } else {
                at = end;
            }
        }
        size /= 2;
    }
    let factors: [fn(&mut Reduction) -> &mut f64; 2] = [|r| &mut r.load, |r| &mut r.time];
    for factor in factors {
        while *factor(&mut least) > PART_MIN {
            let mut tried = least.clone();
            *factor(&mut tried) /= 2.0;
            if !still_fails(&tried) {
                break;
            }
            least = tried;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shrinking_keeps_only_what_the_failure_needs() {
        let mut least = Reduction::default();
        shrink(7, |tried| {
            let has = |trouble| !tried.without.contains(&trouble);
            let fails = has(2) && has(5) && tried.load >= 0.25 && tried.time >= 0.5;
            if fails {
                least = tried.clone();
            }
            fails
        });
        assert_eq!(
            least.to_string(),
            " --without 0,1,3,4,6 --load 0.25 --time 0.5"
        );
    }
}
