//! Observes whether this cluster can run workflows.
//!
//! Once a second, a frontend asks every history host to commit, every matching host to dispatch a
//! task, every worker host to respond, and the visibility store to count. docs/internals/probe.md
//! has the design.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod rules;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cluster_membership::{Member, Membership, Role};
use cluster_runtime::{Metrics, TaskKind, Tasks};
use futures::{
    StreamExt,
    future::{BoxFuture, join_all},
    stream::FuturesUnordered,
};
use parking_lot::Mutex;
use proto_failover::meridian::failover::v1::{ServiceReport, ServingReport, ServingState};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout, timeout_at};

use rules::{ESSENTIAL, FAILED_AFTER, Service, VISIBILITY};
pub use rules::{HostResponse, failure, is_failing, outage, stall};

const ROUND_INTERVAL: Duration = Duration::from_secs(1);
/// A host that stops working counts as failing within this time.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(3);
const CONFIRM_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The services that have hosts, with the essential ones first. Visibility follows them.
const ROLES: [Role; 3] = [Role::History, Role::Matching, Role::Worker];
const SERVICES: usize = ROLES.len() + 1;

/// How the probe reaches what it observes.
pub trait Targets: Send + Sync + 'static {
    /// Probes one host in one role.
    fn ask(&self, role: Role, host: Arc<Member>) -> BoxFuture<'_, Result<HostResponse, String>>;

    /// Makes a cheap query of the visibility store.
    fn read_visibility(&self) -> BoxFuture<'_, Result<(), String>>;
}

/// The probe of one frontend. Clones share their state.
#[derive(Clone)]
pub struct Probe(Arc<Inner>);

struct Inner {
    membership: Membership,
    targets: Box<dyn Targets>,
    services: Mutex<[Service; SERVICES]>,
    /// When the last round for [`Probe::fresh_report`] began. It is locked during a round.
    fresh_round: tokio::sync::Mutex<Option<Instant>>,
    /// Locked while [`Probe::confirmed_report`] probes the hosts, so that its callers share rounds.
    confirming: tokio::sync::Mutex<()>,
}

/// Sets `meridian_service_state` for a service.
pub fn export_state(metrics: &Metrics, service: &str, state: ServingState) {
    let gauges = metrics.gauges(
        "meridian_service_state",
        "State of each service, as this frontend observes it: 1 serving, 2 slow, 3 degraded, 4 down.",
        &["service"],
    );
    gauges.with_label_values(&[service]).set(state as i64);
}

impl Probe {
    /// Starts probing in a task of the group.
    pub fn start(
        membership: Membership,
        targets: impl Targets,
        metrics: &Metrics,
        tasks: &Tasks,
    ) -> Self {
        let [history, matching, worker] = ROLES.map(Role::as_str);
        let names = [history, matching, worker, VISIBILITY];
        let probe = Self(Arc::new(Inner {
            membership,
            targets: Box::new(targets),
            services: Mutex::new(names.map(|name| Service::new(name, Instant::now()))),
            fresh_round: Default::default(),
            confirming: Default::default(),
        }));
        let (running, metrics) = (probe.clone(), metrics.clone());
        tasks.spawn_restarting(TaskKind::Background, "probe", move || {
            running.clone().run(metrics.clone())
        });
        probe
    }

    /// Returns what has been observed so far.
    pub fn report(&self) -> ServingReport {
        self.report_since(None)
    }

    /// Returns for how long history hosts have reported that a namespace's writes wait for its standby.
    pub fn unconfirmed_for(&self, namespace_id: &str) -> Option<Duration> {
        let [history, ..] = &*self.0.services.lock();
        history.unconfirmed.get(namespace_id).map(Instant::elapsed)
    }

    /// Probes again, so that the report has a fault that has just begun, and not one that has just
    /// ended. Takes at most three seconds.
    pub async fn confirmed_report(&self) -> ServingReport {
        let start = Instant::now();
        let services = self.report().services;
        if services
            .iter()
            .any(|s| is_failing(s) && s.state() != ServingState::Down)
        {
            let _ = timeout(ROUND_INTERVAL, self.ask_all()).await;
        }
        let _ = timeout_at(start + CONFIRM_TIMEOUT, self.until_confirmed(start)).await;
        self.report()
    }

    /// Returns when each service with hosts has worked since `start`, or is failing.
    async fn until_confirmed(&self, start: Instant) {
        let is_confirmed = || {
            let now = Instant::now();
            let confirmed = self.with_services(|service| {
                is_failing(&service.report(now, None))
                    || !is_failing(&service.report(now, Some(start)))
            });
            !confirmed[..ROLES.len()].contains(&false)
        };
        let ask = async {
            let _turn = self.0.confirming.lock().await;
            if !is_confirmed() {
                self.ask_hosts(&ROLES).await;
            }
        };
        // The periodic rounds decide about a host that does not respond, or cannot commit.
        let wait = || async {
            while !is_confirmed() {
                sleep(CONFIRM_POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = ask => wait().await,
            () = wait() => {}
        }
    }

    /// Reports on history and matching by the work that they do from now on. Concurrent callers
    /// share rounds. Takes at most two seconds.
    pub async fn fresh_report(&self) -> ServingReport {
        let start = Instant::now();
        let mut last = self.0.fresh_round.lock().await;
        if last.is_none_or(|last| last < start) {
            let began = Instant::now();
            let _ = timeout(ROUND_INTERVAL, self.ask_hosts(&ROLES[..ESSENTIAL.len()])).await;
            *last = Some(began);
        }
        let mut report = self.report_since(Some(start));
        report.services.truncate(ESSENTIAL.len());
        report
    }

    fn report_since(&self, since: Option<Instant>) -> ServingReport {
        let now = Instant::now();
        let services = self.with_services(|service| service.report(now, since));
        let states = services.iter().map(|report| match report.state() {
            ServingState::Down if !ESSENTIAL.contains(&report.service.as_str()) => {
                ServingState::Degraded
            }
            state => state,
        });
        ServingReport {
            state: states.max().unwrap_or_default().into(),
            services: services.into(),
            host_changes: self
                .0
                .membership
                .host_changes()
                .iter()
                .map(ToString::to_string)
                .collect(),
        }
    }

    /// Rounds overlap, so that a response counts even if it takes longer than the interval.
    async fn run(self, metrics: Metrics) {
        let mut ticks = interval(ROUND_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut rounds = FuturesUnordered::new();
        let mut known = [ServingState::Unspecified; SERVICES];
        loop {
            tokio::select! {
                biased;
                Some(_) = rounds.next() => {}
                _ = ticks.tick() => {
                    self.with_services(|service| service.begin_round(Instant::now()));
                    rounds.push(timeout(FAILED_AFTER, self.ask_all()));
                }
            }
            for (report, known) in self.report().services.iter().zip(&mut known) {
                let before = std::mem::replace(known, report.state());
                if before != report.state() {
                    export_state(&metrics, &report.service, report.state());
                    log_change(report, before);
                }
            }
        }
    }

    async fn ask_all(&self) {
        let visibility = async {
            let read = self.0.targets.read_visibility().await;
            let [history, .., visibility] = &mut *self.0.services.lock();
            let response = read.map(|()| HostResponse {
                fault: history.visibility_fault(),
                ..Default::default()
            });
            visibility.observe("", response, Instant::now());
        };
        tokio::join!(self.ask_hosts(&ROLES), visibility);
    }

    /// `roles` is a prefix of [`ROLES`].
    async fn ask_hosts(&self, roles: &[Role]) {
        self.with_services(|_| ());
        let mut calls = Vec::new();
        for (index, role) in roles.iter().copied().enumerate() {
            for member in self.0.membership.ring(role).members().cloned() {
                calls.push(async move {
                    let name = host_name(&member);
                    let response = self.0.targets.ask(role, member).await;
                    self.0.services.lock()[index].observe(&name, response, Instant::now());
                });
            }
        }
        join_all(calls).await;
    }

    /// Visits each service, after updating its hosts from the ring.
    fn with_services<T>(&self, visit: impl FnMut(&mut Service) -> T) -> [T; SERVICES] {
        let (mut services, now) = (self.0.services.lock(), Instant::now());
        for (service, role) in services.iter_mut().zip(ROLES) {
            let ring = self.0.membership.ring(role);
            let names = BTreeSet::from_iter(ring.members().map(|member| host_name(member)));
            service.set_hosts(&Vec::from_iter(names.iter().map(String::as_str)), now);
        }
        services[ROLES.len()].set_hosts(&[""], now);
        services.each_mut().map(visit)
    }
}

/// Operators know a host by its address. The start of its id differs after a restart.
fn host_name(member: &Member) -> String {
    format!("{} ({:.8})", member.gossip, member.id)
}

fn log_change(report: &ServiceReport, before: ServingState) {
    let (service, cause) = (&report.service, &report.cause);
    match (before, report.state()) {
        (_, ServingState::Down) => tracing::warn!(service, cause, "a service is down"),
        (ServingState::Down, _) => tracing::info!(service, "a service works again"),
        _ => {}
    }
}
