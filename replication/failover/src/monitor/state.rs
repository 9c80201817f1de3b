//! The observations of one cluster, and the rule that says whether it is up. Pure: the caller
//! supplies the time.

use std::{collections::BTreeMap, time::Duration};

use replication_witness_rules::{Health, Heartbeat};
use tokio::time::Instant;

/// What this host has observed of a cluster.
#[derive(Default)]
pub(super) struct PeerState {
    signals: BTreeMap<Signal, History>,
    heartbeat: Option<Heartbeat>,
    /// Whether it has reported on its services since this host started.
    has_responded: bool,
}

/// A kind of observation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Signal {
    /// Its heartbeat in the witness.
    Heartbeat,
    /// Its report on the services that run workflows. A cluster that has returned on an empty
    /// database does not have the namespace, so its response is a miss.
    Services,
    /// Whether it responds and can commit, which is all that a handover needs.
    Commits,
}

/// How much evidence a caller needs before it treats a cluster as down.
pub(crate) struct Patience {
    /// All of them must fail.
    pub(super) signals: &'static [Signal],
    /// A signal fails by silence after this long without a message, and this many misses.
    silence: Duration,
    misses: u32,
    /// The time from the first to the last of the bad observations, of either kind.
    confirmation: Duration,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Liveness {
    /// A signal has neither worked nor failed since its observation began.
    Unknown,
    Up,
    /// The last observation of every signal was bad, but that is not enough evidence yet.
    Suspect,
    /// With the evidence.
    Down(String),
}

struct History {
    observed_at: Instant,
    /// The last message, or the start of the observation.
    received_at: Instant,
    misses: u32,
    /// From the last message.
    health: Health,
    /// The first of the latest consecutive misses and outages.
    bad_since: Option<Instant>,
    /// Whether a message is known to have been sent during the observation.
    has_current_message: bool,
}

impl Patience {
    /// A plan has no witness, and forcing its failovers can lose writes, so it confirms even an
    /// outage that the cluster itself reports.
    pub const PLAN: Self = Self {
        signals: &[Signal::Commits],
        silence: Duration::ZERO,
        misses: 1,
        confirmation: Duration::from_secs(2),
    };

    /// For automatic failover, a broken link or a missing witness alone is not enough.
    pub fn automatic(silence: Duration) -> Self {
        Self {
            signals: &[Signal::Heartbeat, Signal::Services],
            silence,
            // A frontend that was itself frozen, or cut off from the witness, has seen no misses.
            misses: 3,
            // The cluster's probe has already waited before it reports an outage.
            confirmation: Duration::ZERO,
        }
    }
}

impl PeerState {
    /// Takes the health in a message, or `None` for a miss.
    pub fn observe(&mut self, signal: Signal, health: Option<Health>, now: Instant) {
        let history = self
            .signals
            .entry(signal)
            .or_insert_with(|| History::new(now));
        self.has_responded |= signal == Signal::Services && health.is_some();
        history.has_current_message |= health.is_some();
        history.add(health, now);
    }

    /// Takes the cluster's heartbeat from a successful read of the witness.
    pub fn observe_heartbeat(&mut self, heartbeat: Option<Heartbeat>, now: Instant) {
        let health = heartbeat.as_ref().map(|heartbeat| heartbeat.health.clone());
        if self.age(Signal::Heartbeat, now).is_none() {
            // The first heartbeat can be of any age. Only a change shows that it is current.
            let mut history = History::new(now);
            history.add(health, now);
            self.signals.insert(Signal::Heartbeat, history);
        } else if heartbeat == self.heartbeat {
            self.observe(Signal::Heartbeat, None, now);
        } else {
            self.observe(Signal::Heartbeat, health, now);
        }
        self.heartbeat = heartbeat;
    }

    /// Drops a signal's observations, which are valid only while they continue.
    pub fn forget(&mut self, signal: Signal) {
        self.signals.remove(&signal);
    }

    /// Whether this host has called the cluster, and every call has failed.
    pub fn has_never_responded(&self) -> bool {
        !self.has_responded && self.signals.contains_key(&Signal::Services)
    }

    /// Returns how long ago a signal was last observed.
    pub fn age(&self, signal: Signal, now: Instant) -> Option<Duration> {
        Some(now.saturating_duration_since(self.signals.get(&signal)?.observed_at))
    }

    /// Returns for how long a signal's silence has exceeded the patience.
    pub fn overdue_for(
        &self,
        signal: Signal,
        patience: &Patience,
        now: Instant,
    ) -> Option<Duration> {
        self.signals.get(&signal)?.overdue_for(patience, now)
    }

    pub fn liveness(&self, patience: &Patience, now: Instant) -> Liveness {
        let mut failures = Vec::new();
        let mut has_good_signal = false;
        for signal in patience.signals {
            let Some(history) = self.signals.get(signal) else {
                return Liveness::Unknown;
            };
            match history.failure(*signal, patience, now) {
                Some(failure) => failures.push(failure),
                None if !history.has_current_message => return Liveness::Unknown,
                None => has_good_signal |= history.bad_since.is_none(),
            }
        }
        if has_good_signal {
            Liveness::Up
        } else if failures.len() < patience.signals.len() {
            Liveness::Suspect
        } else {
            Liveness::Down(failures.join("; "))
        }
    }
}

impl History {
    fn new(now: Instant) -> Self {
        Self {
            observed_at: now,
            received_at: now,
            misses: 0,
            health: Health::Serving,
            bad_since: None,
            has_current_message: false,
        }
    }

    fn add(&mut self, health: Option<Health>, now: Instant) {
        self.observed_at = now;
        self.bad_since = match health {
            Some(Health::Serving) => None,
            Some(Health::Outage(_)) | None => self.bad_since.or(Some(now)),
        };
        match health {
            Some(health) => {
                self.received_at = now;
                self.misses = 0;
                self.health = health;
            }
            None => self.misses = self.misses.saturating_add(1),
        }
    }

    fn overdue_for(&self, patience: &Patience, now: Instant) -> Option<Duration> {
        if self.misses < patience.misses {
            return None;
        }
        now.saturating_duration_since(self.received_at)
            .checked_sub(patience.silence)
    }

    fn failure(&self, signal: Signal, patience: &Patience, now: Instant) -> Option<String> {
        if self.observed_at < self.bad_since? + patience.confirmation {
            return None;
        }
        let name = match signal {
            Signal::Heartbeat => "heartbeat",
            Signal::Services | Signal::Commits => "response",
        };
        let silence = now.saturating_duration_since(self.received_at);
        if self.overdue_for(patience, now).is_some() {
            return Some(format!("no {name} for {:.1} s", silence.as_secs_f64()));
        }
        match &self.health {
            Health::Serving => None,
            Health::Outage(cause) => Some(format!("its {name} reports that {cause}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Observes one round at each of these seconds.
    fn liveness(rounds: &[u64], beats: bool, response: Option<Health>) -> Liveness {
        let start = Instant::now();
        let mut state = PeerState::default();
        let mut now = start;
        for &second in rounds {
            now = start + Duration::from_secs(second);
            let heartbeat = beats.then(|| Heartbeat {
                count: second,
                health: response.clone().unwrap_or_default(),
                ..Default::default()
            });
            state.observe_heartbeat(heartbeat, now);
            state.observe(Signal::Services, response.clone(), now);
        }
        state.liveness(&Patience::automatic(Duration::from_secs(4)), now)
    }

    fn is_down(rounds: &[u64], beats: bool, response: Option<Health>) -> bool {
        matches!(liveness(rounds, beats, response), Liveness::Down(_))
    }

    #[test]
    fn a_heartbeat_is_unknown_until_it_changes_or_times_out() {
        let responds = || Some(Health::Serving);
        assert_eq!(liveness(&[1], true, responds()), Liveness::Unknown);
        assert_eq!(liveness(&[1, 2], true, responds()), Liveness::Up);
        assert_eq!(
            liveness(&[0, 1, 2, 3], false, responds()),
            Liveness::Unknown
        );
        assert_eq!(liveness(&[0, 1, 2, 3, 4], false, responds()), Liveness::Up);
    }

    #[test]
    fn only_misses_since_the_start_mean_that_a_cluster_has_never_responded() {
        let now = Instant::now();
        let mut state = PeerState::default();
        assert!(!state.has_never_responded());
        state.observe(Signal::Services, None, now);
        assert!(state.has_never_responded());
        state.observe(Signal::Services, Some(Health::Serving), now);
        state.forget(Signal::Services);
        state.observe(Signal::Services, None, now);
        assert!(!state.has_never_responded());
    }

    #[test]
    fn one_working_source_is_enough() {
        assert!(is_down(&[0, 1, 2, 3, 4], false, None));
        assert!(!is_down(&[0, 1, 2, 3, 4], true, None));
        assert!(!is_down(&[0, 1, 2, 3, 4], false, Some(Health::Serving)));
    }

    #[test]
    fn silence_needs_both_time_and_attempts_but_an_outage_needs_neither() {
        assert!(!is_down(&[0, 1, 2, 3], false, None));
        assert!(!is_down(&[0, 60], false, None));
        assert!(is_down(
            &[1],
            true,
            Some(Health::Outage("no matching host is running".into()))
        ));
    }

    #[test]
    fn a_plan_needs_two_seconds_of_bad_observations_without_a_good_one() {
        let start = Instant::now();
        let mut state = PeerState::default();
        let mut observe = |second, health| {
            let now = start + Duration::from_secs(second);
            state.observe(Signal::Commits, health, now);
            state.liveness(&Patience::PLAN, now)
        };
        let outage = || Some(Health::Outage("no host commits".into()));
        assert_eq!(observe(0, None), Liveness::Unknown);
        assert_eq!(observe(1, Some(Health::Serving)), Liveness::Up);
        assert_eq!(observe(9, None), Liveness::Suspect);
        assert_eq!(observe(10, outage()), Liveness::Suspect);
        assert!(matches!(observe(11, outage()), Liveness::Down(_)));
        assert!(matches!(observe(12, None), Liveness::Down(_)));
        assert_eq!(observe(13, Some(Health::Serving)), Liveness::Up);
    }
}
