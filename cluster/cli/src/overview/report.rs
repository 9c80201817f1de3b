//! The JSON form of `meridian status`.

use proto_failover::meridian::failover::v1::{self as wire, Availability, Protection};
use serde::Serialize;

use super::backups::{Backup, NamespaceCopy};
use crate::{
    automatic::Problem,
    grpc_error,
    operations::kind_name,
    output::{self, enum_name},
    readiness::Readiness,
};

#[derive(Serialize)]
pub(super) struct Report {
    /// The cluster that has responded.
    pub cluster: String,
    pub is_protected: bool,
    pub clusters: Vec<Cluster>,
    pub witness: Option<Witness>,
    /// Those of the responding cluster.
    pub gateways: Vec<Gateway>,
    pub namespaces: Vec<Namespace>,
    pub backups: Vec<Backup>,
    pub copies: Vec<NamespaceCopy>,
    pub problems: Vec<Problem>,
    pub last_event: Option<Event>,
    pub events_error: Option<String>,
    /// The flags with which the operator has reached the cluster.
    #[serde(skip)]
    pub connection: String,
}

#[derive(Serialize)]
pub(super) struct Cluster {
    pub name: String,
    pub state: String,
    pub error: Option<String>,
    pub hosts: Vec<Host>,
    pub gateways: Vec<String>,
    certificates: Vec<Certificate>,
}

#[derive(Serialize)]
pub(super) struct Host {
    pub address: String,
    pub services: Vec<String>,
}

#[derive(Serialize)]
struct Certificate {
    name: String,
    expiry_time: Option<String>,
}

#[derive(Serialize)]
pub(super) struct Gateway {
    pub name: String,
    is_connected: bool,
    /// Unset before 0.7.0.
    pub release: Option<String>,
    certificate_expiry_time: Option<String>,
    last_seen_time: Option<String>,
}

#[derive(Serialize)]
pub(super) struct Witness {
    pub address: String,
    pub error: Option<String>,
}

#[derive(Serialize)]
pub(super) struct Namespace {
    pub namespace: String,
    pub active: String,
    /// These two are unset before 0.7.0.
    availability: Option<String>,
    pub availability_detail: Option<String>,
    #[serde(skip)]
    pub wire_availability: Availability,
    pub configured: String,
    pub current: String,
    pub is_protected: bool,
    pub cause: Option<String>,
    pub remedy: Option<String>,
    pub standbys: Vec<Readiness>,
    /// As in `meridian auto status`.
    pub automatic_state: Option<String>,
    pub automatic_detail: Option<String>,
}

#[derive(Serialize)]
pub(super) struct Event {
    /// For `meridian failover show`.
    id: String,
    pub namespace: String,
    pub kind: String,
    pub from: String,
    pub to: String,
    pub outcome: String,
    pub actor: String,
    pub reason: Option<String>,
    pub detail: Option<String>,
    start_time: Option<String>,
    pub age_ms: u64,
}

impl From<wire::GetStatusResponse> for Report {
    fn from(response: wire::GetStatusResponse) -> Self {
        Self {
            cluster: response.cluster,
            // A cluster that has lost its database has no namespace either.
            is_protected: !response.namespaces.is_empty()
                && response.namespaces.iter().all(|one| one.is_protected),
            clusters: response.clusters.into_iter().map(Cluster::from).collect(),
            gateways: response.gateways.into_iter().map(Gateway::from).collect(),
            witness: response.witness.map(|witness| Witness {
                address: witness.address,
                error: sentence(&witness.error),
            }),
            namespaces: response
                .namespaces
                .into_iter()
                .map(Namespace::from)
                .collect(),
            backups: response.backups.into_iter().map(Backup::from).collect(),
            copies: response
                .copies
                .into_iter()
                .map(NamespaceCopy::from)
                .collect(),
            problems: response.problems.into_iter().map(Problem::from).collect(),
            last_event: response.last_operation.map(Event::from),
            connection: String::new(),
            events_error: sentence(&response.operations_error),
        }
    }
}

impl From<wire::ClusterStatus> for Cluster {
    fn from(cluster: wire::ClusterStatus) -> Self {
        let hosts = cluster.hosts.into_iter().map(|host| Host {
            address: host.address,
            services: host.services,
        });
        let certificates = cluster
            .certificates
            .into_iter()
            .map(|certificate| Certificate {
                expiry_time: output::moment(certificate.expiry_time.as_ref()),
                name: certificate.name,
            });
        Self {
            name: cluster.name,
            state: match cluster.serving {
                Some(report) => enum_name(report.state().as_str_name(), "SERVING_STATE_"),
                None => "unknown".to_owned(),
            },
            error: sentence(&cluster.error),
            hosts: hosts.collect(),
            gateways: cluster.gateways,
            certificates: certificates.collect(),
        }
    }
}

impl From<wire::GatewayStatus> for Gateway {
    fn from(status: wire::GatewayStatus) -> Self {
        let expiry = (status.report.as_ref()).and_then(|it| it.certificate_expiry_time);
        Self {
            name: status.name,
            is_connected: status.is_connected,
            release: status.report.map(|it| it.release),
            certificate_expiry_time: output::moment(expiry.as_ref()),
            last_seen_time: output::moment(status.seen_time.as_ref()),
        }
    }
}

impl From<wire::NamespaceStatus> for Namespace {
    fn from(status: wire::NamespaceStatus) -> Self {
        let name = |protection: Protection| enum_name(protection.as_str_name(), "PROTECTION_");
        let automatic = status.automatic.as_ref();
        Self {
            availability: Some(status.availability())
                .filter(|it| *it != Availability::Unspecified)
                .map(|it| enum_name(it.as_str_name(), "AVAILABILITY_")),
            availability_detail: sentence(&status.availability_detail),
            wire_availability: status.availability(),
            configured: name(status.configured()),
            current: name(status.current()),
            automatic_state: automatic
                .map(|one| enum_name(one.state().as_str_name(), "AUTOMATIC_STATE_")),
            automatic_detail: automatic.and_then(|one| sentence(&one.detail)),
            namespace: status.namespace,
            active: status.active_cluster,
            is_protected: status.is_protected,
            cause: sentence(&status.cause),
            remedy: sentence(&status.remedy),
            standbys: status.standbys.into_iter().map(Readiness::from).collect(),
        }
    }
}

impl From<wire::Operation> for Event {
    fn from(operation: wire::Operation) -> Self {
        let outcome = enum_name(operation.outcome().as_str_name(), "OUTCOME_");
        let request = operation.request.unwrap_or_default();
        Self {
            id: operation.id,
            kind: kind_name(&request),
            namespace: request.namespace,
            from: operation.source_cluster,
            to: request.target_cluster,
            outcome,
            actor: operation.actor,
            reason: Some(request.reason).filter(|reason| !reason.is_empty()),
            detail: sentence(&operation.detail),
            start_time: output::moment(operation.start_time.as_ref()),
            age_ms: output::ago(operation.start_time.as_ref())
                .unwrap_or_default()
                .as_millis() as u64,
        }
    }
}

/// Returns a text of the server, unless it is empty.
fn sentence(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| grpc_error::reword(text))
}
