//! Observes whether this cluster can run workflows.
//!
//! Once a second, a frontend asks every history host to commit, every matching host to dispatch a
//! task, and every worker host to respond. docs/internals/probe.md has the design.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod rules;

use std::{sync::Arc, time::Duration};

use cluster_membership::{Member, Membership, Role};
use cluster_runtime::{Metrics, TaskKind, Tasks};
use futures::{
    StreamExt,
    future::{BoxFuture, join_all},
    stream::FuturesUnordered,
};
use parking_lot::Mutex;
use proto_failover::meridian::failover::v1::{ServiceReport, ServingReport, ServingState};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

pub use rules::HostResponse;
use rules::{FAILED_AFTER, Service};

const ROUND_INTERVAL: Duration = Duration::from_secs(1);
const ROLES: [Role; 3] = [Role::History, Role::Matching, Role::Worker];

/// Probes one host in one role.
pub type AskHost = Box<
    dyn Fn(Role, Arc<Member>) -> BoxFuture<'static, Result<HostResponse, String>> + Send + Sync,
>;

/// The probe of one frontend. Clones share their state.
#[derive(Clone)]
pub struct Probe(Arc<Inner>);

struct Inner {
    membership: Membership,
    ask: AskHost,
    services: Mutex<[Service; 3]>,
}

impl Probe {
    /// Starts probing in a task of the group.
    pub fn start(membership: Membership, ask: AskHost, metrics: &Metrics, tasks: &Tasks) -> Self {
        let services = Mutex::new(ROLES.map(|role| Service::new(role, Instant::now())));
        let probe = Self(Arc::new(Inner {
            membership,
            ask,
            services,
        }));
        let (running, metrics) = (probe.clone(), metrics.clone());
        tasks.spawn_restarting(TaskKind::Background, "probe", move || {
            running.clone().run(metrics.clone())
        });
        probe
    }

    /// Returns what has been observed so far.
    pub fn report(&self) -> ServingReport {
        let now = Instant::now();
        let services = self.with_services(|service| service.report(now));
        let states = services.iter().map(|report| match report.state() {
            // Workflows run without worker hosts.
            ServingState::Down if report.service == Role::Worker.as_str() => ServingState::Degraded,
            state => state,
        });
        ServingReport {
            state: states.max().unwrap_or_default().into(),
            services: services.into(),
        }
    }

    /// Probes again unless every service is working or down, so that a fault that has just ended is
    /// not reported. Takes at most a second.
    pub async fn confirmed_report(&self) -> ServingReport {
        let services = self.report().services;
        if services.iter().any(|s| s.state() == ServingState::Degraded) {
            let _ = timeout(ROUND_INTERVAL, self.ask_all()).await;
        }
        self.report()
    }

    /// Rounds overlap, so that a response counts even if it takes longer than the interval.
    async fn run(self, metrics: Metrics) {
        let gauges = metrics.gauges(
            "meridian_service_state",
            "State of each service, as this frontend's probe observes it: 1 serving, 2 slow, 3 degraded, 4 down.",
            &["service"],
        );
        let mut ticks = interval(ROUND_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut rounds = FuturesUnordered::new();
        let mut was_down = [false; 3];
        loop {
            tokio::select! {
                biased;
                Some(_) = rounds.next() => {}
                _ = ticks.tick() => {
                    self.with_services(Service::begin_round);
                    rounds.push(timeout(FAILED_AFTER, self.ask_all()));
                }
            }
            for (report, was_down) in self.report().services.iter().zip(&mut was_down) {
                let gauge = gauges.with_label_values(&[&report.service]);
                gauge.set(report.state.into());
                log_change(report, was_down);
            }
        }
    }

    async fn ask_all(&self) {
        let mut calls = Vec::new();
        for (index, role) in ROLES.into_iter().enumerate() {
            for member in self.0.membership.ring(role).members().cloned() {
                calls.push(async move {
                    let response = (self.0.ask)(role, member.clone()).await;
                    self.0.services.lock()[index].observe(&member.id, response, Instant::now());
                });
            }
        }
        join_all(calls).await;
    }

    /// Visits each service, after updating its hosts from the ring.
    fn with_services<T>(&self, mut visit: impl FnMut(&mut Service) -> T) -> [T; 3] {
        self.0.services.lock().each_mut().map(|service| {
            let ring = self.0.membership.ring(service.role());
            let ids = Vec::from_iter(ring.members().map(|member| member.id.as_str()));
            service.set_hosts(&ids, Instant::now());
            visit(service)
        })
    }
}

fn log_change(report: &ServiceReport, was_down: &mut bool) {
    let (service, cause) = (&report.service, &report.cause);
    let is_down = report.state() == ServingState::Down;
    match (std::mem::replace(was_down, is_down), is_down) {
        (false, true) => tracing::warn!(service, cause, "a service is down"),
        (true, false) => tracing::info!(service, "a service works again"),
        _ => {}
    }
}
