//! Turns the responses of a service's hosts into its state. Pure: the caller supplies the time.
//!
//! One failure ends SERVING, because "ready" must rest on observed work. DOWN takes several seconds
//! and several attempts, because a failover may follow from it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use proto_failover::meridian::failover::v1::{ServiceReport, ServingReport, ServingState};
use tokio::time::Instant;

/// A host without work for this long is slow.
const SLOW_AFTER: Duration = Duration::from_millis(2_500);
/// A host without work for this long has failed.
pub(crate) const FAILED_AFTER: Duration = Duration::from_secs(4);
/// It must also have missed this many rounds. A frontend that was itself frozen has started none.
const ROUNDS_MIN: u32 = 3;
/// Shards that stay unserved for this many rounds are an outage. The other hosts need about half of
/// that time to take the shards of a failed host.
const UNSERVED_ROUNDS_MAX: u32 = 10;

/// A healthy database commits in milliseconds, also across availability zones.
const SLOW_COMMIT: Duration = Duration::from_millis(250);
/// A history host does not commit again if its last commit is this recent.
const RECENT: Duration = Duration::from_millis(500);

/// The services without which no workflow runs.
pub(crate) const ESSENTIAL: [&str; 2] = ["history", "matching"];
/// The service that stands for the visibility store. It has one host, with an empty id.
pub(crate) const VISIBILITY: &str = "visibility";

/// Returns the service whose outage makes the cluster count as down.
pub fn outage(report: &ServingReport) -> Option<&ServiceReport> {
    essential(report).find(|service| service.state() == ServingState::Down)
}

/// Returns a service that keeps some workflows from running.
pub fn failure(report: &ServingReport) -> Option<&ServiceReport> {
    outage(report).or_else(|| essential(report).find(|service| is_failing(service)))
}

/// Returns the history service if calls to it would wait.
pub fn stall(report: &ServingReport) -> Option<&ServiceReport> {
    (report.services.iter()).find(|service| service.service == ESSENTIAL[0] && service.is_stalled)
}

/// Whether some of the service's work fails.
pub fn is_failing(service: &ServiceReport) -> bool {
    service.is_stalled || !matches!(service.state(), ServingState::Serving | ServingState::Slow)
}

fn essential(report: &ServingReport) -> impl Iterator<Item = &ServiceReport> {
    (report.services.iter()).filter(|service| ESSENTIAL.contains(&service.service.as_str()))
}

/// A host's response to the probe.
#[derive(Clone, Debug, Default)]
pub struct HostResponse {
    /// How long ago the host last completed the probe's work.
    pub work_age: Duration,
    /// How long the fastest of its last few commits took.
    pub commit_time: Duration,
    /// What it cannot do at the moment.
    pub fault: Option<String>,
    /// Why it counts as slow although it works, such as "is shedding load".
    pub caveat: Option<&'static str>,
    /// Why it cannot write visibility rows.
    pub visibility_fault: Option<String>,
    /// The ids of the synchronous namespaces whose writes have waited seconds for their standby.
    pub unconfirmed: BTreeSet<String>,
    /// The shards that it serves.
    pub owned_shards: u32,
    /// The shards of the cluster. 0 if the host does not report its shards.
    pub shard_count: u32,
}

/// What is known about one service.
pub(crate) struct Service {
    name: &'static str,
    /// The latest work of any host, including those that have left.
    any: Work,
    hosts: BTreeMap<String, Host>,
    unserved: Option<Unserved>,
    /// Since when some host has reported each namespace as unconfirmed.
    pub(crate) unconfirmed: BTreeMap<String, Instant>,
}

#[derive(Clone, Copy)]
struct Work {
    /// The last work, or the beginning of the observation.
    at: Instant,
    /// The rounds that have started since.
    rounds: u32,
}

/// A period in which some shards have had no working owner.
#[derive(Clone, Copy)]
struct Unserved {
    /// The fewest such shards in the period.
    shards: u32,
    /// The rounds since that number last fell.
    rounds: u32,
}

struct Host {
    work: Work,
    /// The latest response, and when it arrived.
    last: Option<(Instant, Result<HostResponse, String>)>,
}

impl Work {
    fn has_stopped(self, now: Instant) -> bool {
        ROUNDS_MIN <= self.rounds && self.at + FAILED_AFTER <= now
    }

    fn is_stalled(self, now: Instant) -> bool {
        ROUNDS_MIN - 1 <= self.rounds && self.at + SLOW_AFTER <= now
    }

    fn observe(&mut self, at: Instant) {
        // The same commit is reported with slightly different times, because responses are delayed.
        const JITTER: Duration = Duration::from_millis(250);
        if self.at + JITTER < at {
            self.rounds = 0;
        }
        self.at = self.at.max(at);
    }
}

impl Service {
    pub(crate) fn new(name: &'static str, now: Instant) -> Self {
        Self {
            name,
            any: Work { at: now, rounds: 0 },
            hosts: BTreeMap::new(),
            unserved: None,
            unconfirmed: BTreeMap::new(),
        }
    }

    /// The first visibility fault that a host has reported.
    pub(crate) fn visibility_fault(&self) -> Option<String> {
        let responses = self.hosts.values().filter_map(|host| host.last.as_ref());
        let mut responses = responses.filter_map(|(_, response)| response.as_ref().ok());
        responses.find_map(|response| response.visibility_fault.clone())
    }

    /// Follows the ring. `ids` are sorted.
    pub(crate) fn set_hosts(&mut self, ids: &[&str], now: Instant) {
        if !self
            .hosts
            .keys()
            .map(String::as_str)
            .eq(ids.iter().copied())
        {
            // Shards move with the ring, so others may be unserved now, as in a rolling restart.
            self.unserved = None;
        }
        self.hosts.retain(|id, _| ids.contains(&id.as_str()));
        for id in ids {
            let work = Work { at: now, rounds: 0 };
            let new = || Host { work, last: None };
            self.hosts.entry((*id).to_owned()).or_insert_with(new);
        }
    }

    pub(crate) fn begin_round(&mut self, now: Instant) {
        self.unserved = match (self.unserved_shards(now), self.unserved) {
            (0, _) => None,
            (shards, Some(period)) if period.shards <= shards => Some(Unserved {
                rounds: period.rounds.saturating_add(1),
                ..period
            }),
            (shards, _) => Some(Unserved { shards, rounds: 0 }),
        };
        let hosts = self.hosts.values_mut().map(|host| &mut host.work);
        for work in hosts.chain([&mut self.any]) {
            work.rounds = work.rounds.saturating_add(1);
        }
    }

    pub(crate) fn observe(
        &mut self,
        id: &str,
        response: Result<HostResponse, String>,
        now: Instant,
    ) {
        let Some(host) = self.hosts.get_mut(id) else {
            return;
        };
        if let Some(at) = (response.as_ref().ok()).and_then(|r| now.checked_sub(r.work_age)) {
            host.work.observe(at);
            self.any.observe(at);
        }
        host.last = Some((now, response));
        let responses = self
            .hosts
            .values()
            .filter_map(|host| host.last.as_ref()?.1.as_ref().ok());
        let ids = responses.flat_map(|response| &response.unconfirmed);
        let since = |id: &String| (id.clone(), *self.unconfirmed.get(id).unwrap_or(&now));
        self.unconfirmed = ids.map(since).collect();
    }

    /// Counts the shards without a working owner. The hosts' faults do not show all of them: a host
    /// reports missing shards only after it has noticed that their owner left the ring.
    fn unserved_shards(&self, now: Instant) -> u32 {
        let responses = self.hosts.values().filter_map(Host::response);
        let count = responses.map(|response| response.shard_count).min();
        let working = self
            .hosts
            .values()
            .filter(|host| !host.work.has_stopped(now));
        let served = working
            .filter_map(Host::response)
            .map(|response| response.owned_shards);
        served.fold(count.unwrap_or(0), u32::saturating_sub)
    }

    /// With `since`, a host that has not worked since then is degraded.
    pub(crate) fn report(&self, now: Instant, since: Option<Instant>) -> ServiceReport {
        let role = self.name;
        let states = self.hosts.iter().map(|(id, host)| {
            let (mut state, mut cause) = host.state(now);
            if state < ServingState::Degraded && since.is_some_and(|at| !host.has_worked_since(at))
            {
                (state, cause) = (ServingState::Degraded, "has done no new work".to_owned());
            }
            match role {
                VISIBILITY => (state, format!("the visibility store {cause}")),
                _ => (state, format!("{role} host {id} {cause}")),
            }
        });
        let (mut state, mut cause) = match states.rev().max_by_key(|(state, _)| *state) {
            None => (ServingState::Degraded, format!("no {role} host is running")),
            Some((ServingState::Serving, _)) => (ServingState::Serving, String::new()),
            Some(worst) => worst,
        };
        if let unserved @ 1.. = self.unserved_shards(now) {
            if state < ServingState::Degraded {
                state = ServingState::Degraded;
                cause = format!("no {role} host serves {unserved} of the shards");
            }
            if self
                .unserved
                .is_some_and(|period| UNSERVED_ROUNDS_MAX <= period.rounds)
            {
                state = ServingState::Down;
            }
        }
        if self.any.has_stopped(now) && state != ServingState::Serving {
            state = ServingState::Down;
        }
        ServiceReport {
            service: role.to_string(),
            state: state.into(),
            cause,
            is_stalled: state == ServingState::Down
                || self.hosts.values().any(|host| host.work.is_stalled(now)),
        }
    }
}

impl Host {
    fn response(&self) -> Option<&HostResponse> {
        self.last.as_ref()?.1.as_ref().ok()
    }

    fn has_worked_since(&self, start: Instant) -> bool {
        let has_responded = self.last.as_ref().is_some_and(|(at, _)| start <= *at);
        has_responded && start <= self.work.at + RECENT
    }

    fn state(&self, now: Instant) -> (ServingState, String) {
        use ServingState::{Degraded, Serving, Slow};
        let (responded_at, response) = match &self.last {
            None => return (Degraded, "has not responded yet".to_owned()),
            Some((_, Err(error))) => return (Degraded, format!("failed: {error}")),
            Some((at, Ok(response))) => (*at, response),
        };
        if let Some(fault) = &response.fault {
            return (Degraded, fault.clone());
        }
        let idle = now.saturating_duration_since(self.work.at);
        if idle < SLOW_AFTER {
            return match response.caveat {
                Some(caveat) => (Slow, caveat.to_owned()),
                None if SLOW_COMMIT <= response.commit_time => {
                    let millis = response.commit_time.as_millis();
                    (
                        Slow,
                        format!("needs {millis} ms for a commit, so the database is slow"),
                    )
                }
                None => (Serving, String::new()),
            };
        }
        let seconds = idle.as_secs();
        let cause = match now < responded_at + SLOW_AFTER && RECENT < response.work_age {
            true => format!("has waited {seconds} s for the database to commit"),
            false => format!("has not responded for {seconds} s"),
        };
        let state = if self.work.has_stopped(now) {
            Degraded
        } else {
            Slow
        };
        (state, cause)
    }
}

#[cfg(test)]
mod tests {
    use ServingState::{Degraded, Down, Serving, Slow};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    struct Observed {
        service: Service,
        now: Instant,
    }

    type Response = Option<Result<HostResponse, String>>;

    fn worked(seconds_ago: u32) -> Response {
        Some(Ok(HostResponse {
            work_age: SECOND * seconds_ago,
            ..Default::default()
        }))
    }

    impl Observed {
        /// Two hosts that have just worked.
        fn new() -> Self {
            let now = Instant::now();
            let service = Service::new("history", now);
            let mut observed = Self { service, now };
            assert_eq!(
                observed.round(&[("a", worked(0)), ("b", worked(0))]),
                Serving
            );
            observed
        }

        /// One second passes, and these hosts are in the ring. `None` is silence.
        fn round(&mut self, hosts: &[(&str, Response)]) -> ServingState {
            self.now += SECOND;
            let ids = Vec::from_iter(hosts.iter().map(|(id, _)| *id));
            self.service.set_hosts(&ids, self.now);
            self.service.begin_round(self.now);
            for (id, response) in hosts {
                if let Some(response) = response {
                    self.service.observe(id, response.clone(), self.now);
                }
            }
            self.service.report(self.now, None).state()
        }

        fn cause(&self) -> String {
            self.service.report(self.now, None).cause
        }
    }

    #[test]
    fn silent_hosts_are_down_after_four_seconds_and_recover_at_once() {
        let mut o = Observed::new();
        let states = [(); 4].map(|()| o.round(&[("a", None), ("b", None)]));
        assert_eq!(states, [Serving, Serving, Slow, Down]);
        assert_eq!(o.cause(), "history host a has not responded for 4 s");
        assert_eq!(o.round(&[("a", worked(0)), ("b", worked(0))]), Serving);
    }

    #[test]
    fn a_hung_database_is_named() {
        let mut o = Observed::new();
        let states = [1, 2, 3, 4].map(|age| o.round(&[("a", worked(age)), ("b", worked(age))]));
        assert_eq!(states, [Serving, Serving, Slow, Down]);
        assert_eq!(
            o.cause(),
            "history host a has waited 4 s for the database to commit"
        );
    }

    #[test]
    fn slow_commits_and_shedding_are_never_down() {
        let mut o = Observed::new();
        for age in [1, 2, 3].repeat(5) {
            assert!(o.round(&[("a", worked(age)), ("b", worked(age))]) <= Slow);
        }
        let shedding = Some(Ok(HostResponse {
            caveat: Some("is shedding load"),
            ..Default::default()
        }));
        for _ in 0..10 {
            assert_eq!(o.round(&[("a", shedding.clone())]), Slow);
        }
        assert_eq!(o.cause(), "history host a is shedding load");
    }

    #[test]
    fn replacing_a_host_is_never_down() {
        let mut o = Observed::new();
        let refused = Some(Err("connection refused".to_owned()));
        for _ in 0..10 {
            assert_eq!(
                o.round(&[("a", worked(0)), ("b", refused.clone())]),
                Degraded
            );
        }
        assert_eq!(o.cause(), "history host b failed: connection refused");
        assert_eq!(o.round(&[("a", worked(0))]), Serving);
        // Even the only host may be replaced, if that is quick.
        assert_eq!(o.round(&[]), Degraded);
        assert_eq!(o.round(&[("c", None)]), Degraded);
        assert_eq!(o.round(&[("c", worked(0))]), Serving);
    }

    fn owns(owned_shards: u32) -> Response {
        Some(Ok(HostResponse {
            owned_shards,
            shard_count: 8,
            ..Default::default()
        }))
    }

    #[test]
    fn shards_that_stay_unserved_are_an_outage_unless_their_number_falls() {
        let mut o = Observed::new();
        for owned in [0, 1, 2] {
            for _ in 0..UNSERVED_ROUNDS_MAX {
                assert_eq!(o.round(&[("a", owns(5)), ("b", owns(owned))]), Degraded);
            }
        }
        let states = [(); 2].map(|()| o.round(&[("a", owns(5)), ("b", owns(2))]));
        assert_eq!(states, [Degraded, Down]);
        assert_eq!(o.cause(), "no history host serves 1 of the shards");
        assert_eq!(o.round(&[("a", owns(5)), ("b", owns(3))]), Serving);
    }

    #[test]
    fn the_shards_of_a_host_that_left_count_until_another_serves_them() {
        let mut o = Observed::new();
        assert_eq!(o.round(&[("a", owns(5)), ("b", owns(3))]), Serving);
        assert_eq!(o.round(&[("a", None)]), Degraded);
        // Host a has not noticed yet that b left.
        assert_eq!(o.round(&[("a", owns(5))]), Degraded);
        assert_eq!(o.cause(), "no history host serves 3 of the shards");
        assert_eq!(o.round(&[("a", owns(8))]), Serving);
        // A host of an earlier release may serve the rest.
        assert_eq!(o.round(&[("a", owns(5)), ("c", worked(0))]), Serving);
    }

    #[test]
    fn the_database_is_not_blamed_for_a_frozen_host() {
        let mut o = Observed::new();
        let response = HostResponse {
            work_age: RECENT,
            ..Default::default()
        };
        o.round(&[("a", Some(Ok(response)))]);
        assert_eq!([(); 2].map(|()| o.round(&[("a", None)])), [Serving, Slow]);
        assert_eq!(o.cause(), "history host a has not responded for 2 s");
    }

    #[test]
    fn an_empty_ring_is_down_after_four_seconds() {
        let mut o = Observed::new();
        assert_eq!(
            [(); 4].map(|()| o.round(&[])),
            [Degraded, Degraded, Degraded, Down]
        );
        assert_eq!(o.cause(), "no history host is running");
    }

    #[test]
    fn one_silent_host_stalls_calls_before_it_counts_as_failed() {
        let mut o = Observed::new();
        let stalls = [(); 3].map(|()| {
            o.round(&[("a", worked(0)), ("b", None)]);
            o.service.report(o.now, None).is_stalled
        });
        assert_eq!(stalls, [false, false, true]);
    }

    #[test]
    fn a_fresh_report_ignores_earlier_work() {
        let mut o = Observed::new();
        let start = o.now + SECOND;
        let mut fresh = |hosts: &[(&str, Response)]| {
            assert_eq!(o.round(hosts), Serving);
            o.service.report(o.now, Some(start)).state()
        };
        assert_eq!(fresh(&[("a", worked(0)), ("b", None)]), Degraded);
        assert_eq!(fresh(&[("a", worked(0)), ("b", worked(2))]), Degraded);
        assert_eq!(fresh(&[("a", worked(0)), ("b", worked(0))]), Serving);
    }

    #[test]
    fn a_frontend_that_was_frozen_blames_nobody() {
        let mut o = Observed::new();
        o.round(&[("a", worked(0)), ("b", worked(0))]);
        o.now += 60 * SECOND;
        assert_eq!(o.round(&[("a", None), ("b", None)]), Slow);
        assert!(!o.service.report(o.now, None).is_stalled);
    }
}
