//! Chooses the frontend for a call, from the last report of each. Pure.
//!
//! A report stays when its frontend stops responding. So a former active cluster that returns with an
//! old failover version does not take the route back, even if the new one is down.

use std::{cmp::Reverse, fmt, sync::Arc};

use proto_failover::meridian::gateway::v1::{ClusterRoutes, NamespaceRoute};
use proto_ids::maps::HashMap;

#[cfg(test)]
mod tests;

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
pub(crate) struct Routes {
    /// In the order of the configuration.
    pub frontends: Vec<Frontend>,
}

/// One of the configured addresses.
pub(crate) struct Frontend {
    pub address: String,
    pub contact: Contact,
    pub report: Option<Report>,
}

/// The result of the last request for a frontend's routes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Contact {
    Pending,
    Up,
    Down { cause: String },
}

/// A cluster's routes, indexed.
pub(crate) struct Report {
    cluster: String,
    by_name: HashMap<String, Arc<NamespaceRoute>>,
    by_id: HashMap<String, Arc<NamespaceRoute>>,
}

/// Where an attempt is sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    /// An index into [`Routes::frontends`].
    pub frontend: usize,
    /// Whether the frontend belongs to the active cluster. Otherwise it has to forward the call.
    pub is_active: bool,
    /// The version for which the frontend was chosen. `None` if the call has no known namespace.
    pub failover_version: Option<i64>,
}

impl Routes {
    pub(crate) fn new(addresses: &[String]) -> Self {
        let frontends = addresses.iter().map(|address| Frontend {
            address: address.clone(),
            contact: Contact::Pending,
            report: None,
        });
        Self {
            frontends: frontends.collect(),
        }
    }

    /// Returns `None` if the call has to wait.
    pub(crate) fn target(&self, subject: &Subject) -> Option<Target> {
        if *subject == Subject::Endpoints {
            return self.for_endpoints(None);
        }
        let Some(route) = self.route(subject) else {
            // A cluster that has never responded may have the namespace. Another one would return
            // NOT_FOUND, which stops a worker for good.
            let knows_all = self.frontends.iter().all(|one| one.report.is_some());
            let (frontend, _) = self.responding().next()?;
            return (knows_all || *subject == Subject::AnyCluster).then_some(Target {
                frontend,
                is_active: false,
                failover_version: None,
            });
        };
        let replicas = self.responding().filter(|(_, report)| {
            // A cluster that has missed the failover would serve the call itself, and not forward it.
            report.by_id.get(&route.id).is_some_and(|own| {
                [&report.cluster, &own.active_cluster].contains(&&route.active_cluster)
            })
        });
        let targets = replicas.map(|(frontend, report)| Target {
            frontend,
            is_active: report.cluster == route.active_cluster,
            failover_version: Some(route.failover_version),
        });
        let best = targets.min_by_key(|target| !target.is_active)?;
        // The active cluster can return with an empty database. It would reject forwarded calls.
        let responds = self
            .responding()
            .any(|(_, report)| report.cluster == route.active_cluster);
        (best.is_active || !responds).then_some(best)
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
        let failed = failed.and_then(|failed| self.frontends[failed.frontend].report.as_ref());
        let (frontend, _) = self.responding().min_by_key(|(_, report)| {
            let has_failed = failed.is_some_and(|failed| failed.cluster == report.cluster);
            (self.has_missed_failover(report), has_failed)
        })?;
        Some(Target {
            frontend,
            is_active: false,
            failover_version: None,
        })
    }

    fn has_missed_failover(&self, report: &Report) -> bool {
        let others = self.frontends.iter().filter_map(|one| one.report.as_ref());
        others.flat_map(|other| other.by_id.values()).any(|route| {
            let own = report.by_id.get(&route.id);
            own.is_some_and(|own| own.failover_version < route.failover_version)
        })
    }

    /// Whether the namespace has failed over since `target` was chosen.
    pub(crate) fn has_moved(&self, subject: &Subject, target: &Target) -> bool {
        if *subject == Subject::Endpoints {
            let report = self.frontends[target.frontend].report.as_ref();
            return report.is_some_and(|report| self.has_missed_failover(report))
                && self.for_endpoints(None).as_ref() != Some(target);
        }
        let versions = self.route(subject).zip(target.failover_version);
        versions.is_some_and(|(route, version)| route.failover_version != version)
    }

    /// Whether the target belongs to the cluster that is active now.
    pub(crate) fn is_active(&self, subject: &Subject, target: &Target) -> bool {
        let both = self
            .route(subject)
            .zip(self.frontends[target.frontend].report.as_ref());
        both.is_some_and(|(route, report)| route.active_cluster == report.cluster)
    }

    pub(crate) fn is_up(&self, target: &Target) -> bool {
        self.frontends[target.frontend].contact == Contact::Up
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

    /// The highest failover version wins, and among equal ones the first frontend's.
    fn route(&self, subject: &Subject) -> Option<&NamespaceRoute> {
        let reported = self
            .frontends
            .iter()
            .filter_map(|one| one.report.as_ref()?.route(subject));
        reported.min_by_key(|route| {
            // A silent cluster can still list a namespace that was deleted and registered again. Local
            // namespaces of one name have different data, so their calls must never change clusters.
            let exists = route.is_global
                && self
                    .responding()
                    .any(|(_, report)| report.by_id.contains_key(&route.id));
            Reverse((exists, route.failover_version))
        })
    }

    fn responding(&self) -> impl Iterator<Item = (usize, &Report)> {
        let up = self
            .frontends
            .iter()
            .enumerate()
            .filter(|(_, one)| one.contact == Contact::Up);
        up.filter_map(|(index, one)| Some((index, one.report.as_ref()?)))
    }
}

impl Target {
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

impl fmt::Display for Frontend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(report) = &self.report {
            write!(f, "{} at ", report.cluster)?;
        }
        match &self.contact {
            Contact::Pending => write!(f, "{}: connecting", self.address),
            Contact::Up => write!(f, "{}: up", self.address),
            Contact::Down { cause, .. } => write!(f, "{}: {cause}", self.address),
        }
    }
}

impl Report {
    fn route(&self, subject: &Subject) -> Option<&NamespaceRoute> {
        let route = match subject {
            Subject::Name(name) => self.by_name.get(name),
            Subject::Id(id) => self.by_id.get(id),
            Subject::Endpoints | Subject::AnyCluster => None,
        };
        route.map(Arc::as_ref)
    }
}

impl From<ClusterRoutes> for Report {
    fn from(routes: ClusterRoutes) -> Self {
        let all = Vec::from_iter(routes.namespaces.into_iter().map(Arc::new));
        Self {
            cluster: routes.cluster,
            by_name: all
                .iter()
                .map(|one| (one.name.clone(), one.clone()))
                .collect(),
            by_id: all.into_iter().map(|one| (one.id.clone(), one)).collect(),
        }
    }
}
