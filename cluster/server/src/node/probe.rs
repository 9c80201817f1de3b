//! Connects the probe to the history, matching and worker hosts.

use std::sync::Arc;

use cluster_membership::{Member, Membership, Role};
use cluster_probe::{HostResponse, Probe};
use cluster_rpc::{Channels, HistoryClient, MatchingClient};
use cluster_runtime::{Metrics, Tasks};
use proto_messages::{meridian::history::v1::ProbeHostResponse, time};
use tonic::{Code, Status};
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

/// The clients with which a frontend reaches the hosts.
pub(super) struct Hosts {
    pub(super) membership: Membership,
    pub(super) channels: Channels,
    pub(super) history: HistoryClient,
    pub(super) matching: MatchingClient,
}

impl Hosts {
    pub(super) fn start_probe(self, metrics: &Metrics, tasks: &Tasks) -> Probe {
        let (membership, hosts) = (self.membership.clone(), Arc::new(self));
        let ask: cluster_probe::AskHost = Box::new(move |role, member| {
            let hosts = hosts.clone();
            Box::pin(async move { hosts.ask(role, &member).await })
        });
        Probe::start(membership, ask, metrics, tasks)
    }

    async fn ask(&self, role: Role, member: &Member) -> Result<HostResponse, String> {
        let response = match role {
            Role::History => self.history.probe_host(member).await,
            Role::Matching => self.matching.probe_host(member).await,
            Role::Worker | Role::Frontend => self.ping(role, member).await,
        };
        match response {
            Ok(response) => Ok(HostResponse {
                work_age: time::duration_from_proto(response.work_age.as_ref()),
                fault: Some(response.fault).filter(|fault| !fault.is_empty()),
                is_overloaded: response.is_overloaded,
            }),
            // During an upgrade from 0.4.0, a host can only show that it responds.
            Err(status) if status.code() == Code::Unimplemented => Ok(HostResponse::default()),
            Err(status) => Err(status.message().to_owned()),
        }
    }

    async fn ping(&self, role: Role, member: &Member) -> Result<ProbeHostResponse, Status> {
        if let Some(address) = member.rpc(role).filter(|_| !self.membership.is_me(member)) {
            let mut client = HealthClient::new(self.channels.get(address)?);
            client.check(HealthCheckRequest::default()).await?;
        }
        Ok(ProbeHostResponse::default())
    }
}
