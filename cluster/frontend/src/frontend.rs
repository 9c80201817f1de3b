//! The context that all RPCs of one frontend share.

use std::sync::Arc;

use cluster_archive::LiveArchives;
use cluster_audit::{AuditLog, Copies};
use cluster_membership::Membership;
use cluster_rpc::gateway;
use cluster_rpc::{HistoryClient, MatchingClient, ReplicationClient};
use cluster_runtime::{Overload, Random, Settings, clock::SharedClock};
use namespaces::{Clusters, Manager, Outbox, ReconnectedWorkers, Registry};
use proto_ids::Release;
use schema_store::visibility::VisibilityStore;
use tonic::metadata::MetadataMap;

use crate::{
    failover_hooks::FailoverHooks, health::Readiness, limits::Limits, metrics::FrontendMetrics,
    quota::Quota, redirect::ForwardingPolicy, registrations::Registrations,
    remotes::RemoteFrontends,
};

/// Information about the installation.
#[derive(Clone, Debug, Default)]
pub struct About {
    /// The name of the store behind workflows.
    pub persistence_store: String,
    /// The name of the store behind lists.
    pub visibility_store: String,
    /// Whether custom search attributes can use more fields than the SQL stores index.
    pub indexes_every_field: bool,
}

/// The context of all RPCs.
pub(crate) struct Host {
    pub(crate) registry: Registry,
    pub(crate) manager: Manager,
    pub(crate) clusters: Clusters,
    pub(crate) audit: AuditLog,
    pub(crate) audit_copies: Copies,
    pub(crate) visibility: Arc<dyn VisibilityStore>,
    pub(crate) archives: LiveArchives,
    pub(crate) outbox: Outbox,
    pub(crate) history: HistoryClient,
    pub(crate) matching: MatchingClient,
    pub(crate) history_hosts: ReplicationClient,
    pub(crate) remotes: RemoteFrontends,
    pub(crate) membership: Membership,
    pub(crate) failover_hooks: Arc<dyn FailoverHooks>,
    pub(crate) policy: ForwardingPolicy,
    pub(crate) is_authorized: bool,
    pub(crate) readiness: Readiness,
    pub(crate) about: About,
    pub(crate) release: Arc<Release>,
    pub(crate) overload: Overload,
    pub(crate) settings: Settings,
    pub(crate) metrics: FrontendMetrics,
    pub(crate) quota: Quota,
    pub(crate) registrations: Registrations,
    pub(crate) reconnected_workers: ReconnectedWorkers,
    pub(crate) ids: Ids,
    pub(crate) clock: SharedClock,
}

/// Makes ids for requests that bring none, and for polls.
#[derive(Clone, Debug)]
pub(crate) struct Ids(pub(crate) Random);

/// Returns the id for a request that has none; see [`Ids::for_call`].
pub(crate) type NewId<'a> = &'a dyn Fn() -> String;

impl Ids {
    pub(crate) fn make(&self) -> String {
        self.0.uuid().to_string()
    }

    /// Returns an id that a request is missing. All attempts of a gateway's call get the same one.
    pub(crate) fn for_call(&self, headers: &MetadataMap) -> String {
        match gateway::attempt_in(headers).and_then(gateway::call_id_of) {
            Some(call_id) => uuid::Uuid::from_u128(call_id).to_string(),
            None => self.make(),
        }
    }
}

impl Host {
    /// The manager for a client's call, which applies the call once if a gateway repeats it.
    pub(crate) fn manager_for(&self, headers: &MetadataMap) -> Manager {
        let call_id = gateway::attempt_in(headers).map(|attempt| attempt.call_id_low);
        self.manager.for_call(call_id.filter(|id| *id != 0))
    }

    /// The limits of a namespace, by name.
    pub(crate) fn limits<'a>(&'a self, namespace: &'a str) -> Limits<'a> {
        Limits::new(&self.settings, namespace)
    }
}
