//! Connects the probe to the history, matching and worker hosts, and to the visibility store.

use std::sync::Arc;

use cluster_membership::{Member, Membership, Role};
use cluster_probe::{HostResponse, Probe, Targets};
use cluster_rpc::{Channels, HistoryClient, MatchingClient};
use cluster_runtime::{Metrics, Tasks};
use futures::future::BoxFuture;
use proto_ids::NamespaceId;
use proto_messages::{meridian::history::v1::ProbeHostResponse, time};
use schema_store::visibility::{VisibilityStore, query::Query};
use tonic::{Code, Status};
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

/// No namespace has this id, so counting its runs is cheap.
const NO_NAMESPACE: &str = "00000000-0000-0000-0000-000000000000";

/// The clients with which a frontend reaches the hosts.
pub(super) struct Hosts {
    pub(super) membership: Membership,
    pub(super) channels: Channels,
    pub(super) history: HistoryClient,
    pub(super) matching: MatchingClient,
    pub(super) visibility: Arc<dyn VisibilityStore>,
}

impl Targets for Hosts {
    fn ask(&self, role: Role, host: Arc<Member>) -> BoxFuture<'_, Result<HostResponse, String>> {
        Box::pin(async move { self.probe(role, &host).await })
    }

    fn read_visibility(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async {
            let (namespace, all) = (NamespaceId::new(NO_NAMESPACE), Query::default());
            let count = self.visibility.visibility_count(&namespace, &all).await;
            count.map(drop).map_err(|error| error.to_string())
        })
    }
}

impl Hosts {
    pub(super) fn start_probe(self, metrics: &Metrics, tasks: &Tasks) -> Probe {
        Probe::start(self.membership.clone(), self, metrics, tasks)
    }

    async fn probe(&self, role: Role, member: &Member) -> Result<HostResponse, String> {
        let response = match role {
            Role::History => self.history.probe_host(member).await,
            Role::Matching => self.matching.probe_host(member).await,
            Role::Worker | Role::Frontend => self.ping(role, member).await,
        };
        match response {
            Ok(response) => Ok(HostResponse {
                work_age: time::duration_from_proto(response.work_age.as_ref()),
                commit_time: time::duration_from_proto(response.commit_time.as_ref()),
                fault: Some(response.fault).filter(|fault| !fault.is_empty()),
                caveat: response.is_overloaded.then_some("is shedding load"),
                visibility_fault: Some(response.visibility_fault).filter(|fault| !fault.is_empty()),
                unconfirmed: response.unconfirmed_namespace_ids.into_iter().collect(),
                owned_shards: response.owned_shards,
                shard_count: response.shard_count,
            }),
            Err(status) if status.code() == Code::Unimplemented => Ok(HostResponse {
                caveat: Some("runs an older release, and only shows that it responds"),
                ..Default::default()
            }),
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
