//! Chooses the frontend for a call, from the last report of each. Pure.
//!
//! A report stays when its frontend stops responding. So a former active cluster that returns with an
//! old failover version does not take the route back, even if the new one is down.

mod distance;
mod frontends;
mod names;
#[cfg(test)]
mod tests;
mod updates;

use std::{cmp::Reverse, collections::BTreeSet, fmt, sync::Arc};

use cluster_rpc::channel::Address;
use proto_failover::meridian::gateway::v1::NamespaceRoute;

pub(crate) use self::frontends::{Contact, Frontend, Report};
use self::names::Names;
use crate::load::Load;

/// The namespace that a call is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Subject {
    Name(String),
    Id(String),
    /// Nexus endpoints, which any cluster can change once its peer has confirmed the change.
    Endpoints,
    /// None, or the request is malformed.
    AnyCluster,
}

/// What the gateway knows of the clusters. Its `Display` describes each frontend.
#[derive(Default)]
pub(crate) struct Routes {
    /// In the order of the configuration.
    frontends: Vec<Frontend>,
    names: Names,
}

/// Where an attempt is sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    pub address: Address,
    /// The configured `host:port` that leads to it.
    pub listed: Arc<str>,
    cluster: Arc<str>,
    /// Whether the frontend belongs to the active cluster. Otherwise it has to forward the call.
    pub is_active: bool,
    /// The version for which the frontend was chosen. `None` if the call has no known namespace.
    pub failover_version: Option<i64>,
}

impl Routes {
    pub(crate) fn frontends(&self) -> &[Frontend] {
        &self.frontends
    }

    pub(crate) fn name_conflicts(&self) -> &BTreeSet<String> {
        self.names.conflicts()
    }

    /// Returns the first frontend that can serve the call, or `None` if the call has to wait.
    pub(crate) fn target(&self, subject: &Subject) -> Option<Target> {
        if *subject == Subject::Endpoints {
            return self.for_endpoints(None);
        }
        let Some(route) = self.route(subject) else {
            // A cluster that has never responded may have the namespace. Another one would return
            // NOT_FOUND, which stops a worker for good.
            let (frontend, report) = self.responding().next()?;
            let is_safe = *subject == Subject::AnyCluster || self.knows_all();
            return is_safe.then(|| Target::new(frontend, report));
        };
        let replicas = self.responding().filter(|(_, report)| {
            // A cluster that has missed the failover would serve the call itself, and not forward it.
            report.by_id.get(&route.id).is_some_and(|own| {
                [&*report.cluster, &own.active_cluster].contains(&&*route.active_cluster)
            })
        });
        let is_active = |report: &Report| *report.cluster == *route.active_cluster;
        let (frontend, report) = replicas.min_by_key(|(_, report)| !is_active(report))?;
        let best = Target {
            is_active: is_active(report),
            failover_version: Some(route.failover_version),
            ..Target::new(frontend, report)
        };
        // The active cluster can return with an empty database. It would reject forwarded calls.
        // While a silent frontend has the namespace, the one that responds is another pair's namesake.
        let mut reports = self.frontends.iter().filter_map(|it| it.report.as_deref());
        let can_serve = best.is_active
            || reports.any(|it| is_active(it) && it.by_id.contains_key(&route.id))
            || !self.responding().any(|(_, report)| is_active(report));
        can_serve.then_some(best)
    }

    /// Chooses among the frontends that report the same as the target's. Two pairs can have the same
    /// cluster names, and a frontend can be late, so an equal name is not enough.
    ///
    /// They take turns, but one whose calls hang loses its turn.
    pub(crate) fn spread(&self, target: &Target, turn: usize) -> (Target, Option<Arc<Load>>) {
        let digest = self.report_of(target).map(|report| report.digest);
        let equal = || {
            let equal = self
                .responding()
                .filter(move |(_, it)| Some(it.digest) == digest);
            equal.map(|(frontend, _)| frontend)
        };
        let count = equal().count();
        let in_turn = equal().chain(equal()).skip(turn % count.max(1)).take(count);
        let Some(frontend) = in_turn.min_by_key(|it| it.load.rank()) else {
            return (target.clone(), None);
        };
        let chosen = Target {
            address: frontend.address.clone(),
            listed: frontend.listed.clone(),
            ..target.clone()
        };
        (chosen, Some(frontend.load.clone()))
    }

    /// Like [`Self::target`], for a call whose last attempt has failed at `failed`.
    pub(crate) fn next_target(&self, subject: &Subject, failed: Option<&Target>) -> Option<Target> {
        match subject {
            Subject::Endpoints => self.for_endpoints(failed),
            _ => self.target(subject),
        }
    }

    /// Prefers the first cluster, unless it may be cut off from its peer: it has missed a failover,
    /// or has just failed the call.
    fn for_endpoints(&self, failed: Option<&Target>) -> Option<Target> {
        let (frontend, report) = self.responding().min_by_key(|(_, report)| {
            let has_failed = failed.is_some_and(|failed| failed.cluster == report.cluster);
            (self.has_missed_failover(report), has_failed)
        })?;
        Some(Target::new(frontend, report))
    }

    fn has_missed_failover(&self, report: &Report) -> bool {
        let mut others = self.frontends.iter().filter_map(|one| one.report.as_ref());
        others.any(|other| other.is_ahead_of(report))
    }

    /// Whether the namespace has failed over since `target` was chosen.
    pub(crate) fn has_moved(&self, subject: &Subject, target: &Target) -> bool {
        if *subject == Subject::Endpoints {
            let report = self.report_of(target);
            return report.is_some_and(|report| self.has_missed_failover(report))
                && self
                    .for_endpoints(None)
                    .is_none_or(|it| it.cluster != target.cluster);
        }
        let versions = self.route(subject).zip(target.failover_version);
        versions.is_some_and(|(route, version)| route.failover_version != version)
    }

    /// Whether the target belongs to the cluster that is active now.
    pub(crate) fn is_active(&self, subject: &Subject, target: &Target) -> bool {
        let route = self.route(subject);
        route.is_some_and(|route| *route.active_cluster == *target.cluster)
    }

    /// A frontend that has left the list may still finish its calls.
    pub(crate) fn is_down(&self, target: &Target) -> bool {
        let frontend = self
            .frontends
            .iter()
            .find(|it| it.address == target.address);
        frontend.is_some_and(|it| matches!(it.contact, Contact::Down { .. }))
    }

    pub(crate) fn namespace_id(&self, subject: &Subject) -> Option<&str> {
        self.route(subject).map(|route| route.id.as_str())
    }

    /// Whether every cluster that can get the call recognizes its repeat by the call's id.
    pub(crate) fn recognizes_call_ids(&self, subject: &Subject) -> bool {
        if let Some(route) = self.route(subject) {
            return route.recognizes_call_ids;
        }
        let reports = self.frontends.iter().filter_map(|one| one.report.as_ref());
        let mut routes = reports.flat_map(|report| report.by_id.values()).peekable();
        routes.peek().is_some() && routes.all(|route| route.recognizes_call_ids)
    }

    /// Whether each frontend has responded or failed.
    pub(crate) fn has_tried_all(&self) -> bool {
        self.frontends
            .iter()
            .all(|one| one.contact != Contact::Pending)
    }

    /// Whether any cluster has responded since the gateway started.
    pub(crate) fn has_report(&self) -> bool {
        self.frontends.iter().any(|one| one.report.is_some())
    }

    pub(crate) fn is_any_up(&self) -> bool {
        self.responding().next().is_some()
    }

    /// The highest failover version wins, and among equal ones the first frontend's. Versions can be
    /// compared only within one namespace id.
    fn route(&self, subject: &Subject) -> Option<&NamespaceRoute> {
        let id = match subject {
            Subject::Name(name) => self.names.id_of(name)?,
            Subject::Id(id) => id,
            Subject::Endpoints | Subject::AnyCluster => return None,
        };
        let reports = self.frontends.iter().filter_map(|one| one.report.as_ref());
        let routes = reports.filter_map(|report| report.by_id.get(id));
        routes.min_by_key(|route| Reverse(route.failover_version))
    }

    fn report_of(&self, target: &Target) -> Option<&Report> {
        let frontend = self
            .frontends
            .iter()
            .find(|it| it.address == target.address);
        frontend?.report.as_deref()
    }

    fn responding(&self) -> impl Iterator<Item = (&Frontend, &Report)> {
        let up = self
            .frontends
            .iter()
            .filter(|one| one.contact == Contact::Up);
        up.filter_map(|one| Some((one, one.report.as_deref()?)))
    }
}

impl Target {
    fn new(frontend: &Frontend, report: &Report) -> Self {
        Self {
            address: frontend.address.clone(),
            listed: frontend.listed.clone(),
            cluster: report.cluster.clone(),
            is_active: false,
            failover_version: None,
        }
    }

    /// Whether it is a standby that has to forward the call.
    pub(crate) fn is_standby(&self) -> bool {
        !self.is_active && self.failover_version.is_some()
    }
}

impl fmt::Display for Routes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.frontends.iter().map(Frontend::to_string)).join("; "))
    }
}
