//! Makes a client's change of a synchronous namespace wait until the other cluster has merged it, and
//! keeps synchronous replication away from clusters that would ignore it.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use proto_ids::{ClusterName, FailoverVersion, FormatLevel, NamespaceId};
use tokio::time::{sleep, timeout};

use super::{ChangeNote, Changed, Manager, Request};
use crate::{
    AUTOMATIC_FAILOVER_KEY, DURABILITY_KEY, Namespace,
    error::Refusal,
    message::Outbox,
    rules::{Authority, EndpointChange, Transition},
};

const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Reads from other clusters.
#[async_trait]
pub trait PeerVersions: Send + Sync {
    /// Returns the failover version that `cluster` has stored now, or `None` if the call fails.
    async fn failover_version(
        &self,
        cluster: &ClusterName,
        id: &NamespaceId,
    ) -> Option<FailoverVersion>;
}

/// What a manager needs to serve a client, and to wait for the other cluster.
#[derive(Clone)]
pub(super) struct Confirming {
    outbox: Outbox,
    peers: Arc<dyn PeerVersions>,
    authority: Authority,
    /// Set if the call has an entry in the audit log.
    note: Option<ChangeNote>,
    /// Set if a gateway has sent the call, and may send it again.
    call_id: Option<u64>,
}

impl Manager {
    /// Returns the same manager for clients' requests. Its changes of a synchronous namespace return
    /// only when the other cluster has merged them under the same failover version.
    ///
    /// It has the lowest authority, until [`Self::for_client`] raises it.
    #[must_use]
    pub fn confirming(&self, outbox: Outbox, peers: Arc<dyn PeerVersions>) -> Self {
        Self(
            self.0.clone(),
            self.1.clone(),
            Some(Confirming {
                outbox,
                peers,
                authority: Authority::Tenant {
                    may_fail_over: false,
                },
                note: None,
                call_id: None,
            }),
        )
    }

    /// Returns the same manager for a client with this authority. A change fills the note.
    #[must_use]
    pub fn for_client(&self, authority: Authority, note: Option<ChangeNote>) -> Self {
        let mut manager = self.clone();
        if let Some(client) = &mut manager.2 {
            client.authority = authority;
            client.note = note;
        }
        manager
    }

    /// Returns the same manager for one call of a gateway. It makes at most one change, which
    /// leaves a receipt.
    #[must_use]
    pub fn for_call(&self, call_id: Option<u64>) -> Self {
        let mut manager = self.clone();
        if let Some(client) = &mut manager.2 {
            client.call_id = call_id;
        }
        manager
    }

    pub(super) fn call_id(&self) -> Option<u64> {
        self.2.as_ref()?.call_id
    }

    /// Returns `None` if no entry in the audit log describes this manager's changes.
    pub(super) fn change_note(&self) -> Option<ChangeNote> {
        match &self.2 {
            Some(client) => client.note.clone(),
            None => self.1.is_some().then(ChangeNote::default),
        }
    }

    pub(super) fn authority(&self) -> Authority {
        self.2
            .as_ref()
            .map_or(Authority::Server, |client| client.authority)
    }

    /// Waits until the other cluster of a synchronous namespace has merged every change that is stored
    /// here, and checks that it has the same failover version. A change does that by itself. Call it
    /// before a response that rests on the stored namespace without changing it.
    pub async fn confirm(&self, namespace: &Namespace) -> Result<(), Refusal> {
        let (Some(confirming), Some(standby)) = (&self.2, namespace.confirming_standby()) else {
            return Ok(());
        };
        let other = if *standby == self.0.clusters.current_name() {
            &namespace.active_cluster
        } else {
            standby
        };
        let merged = async {
            self.until_acknowledged(&confirming.outbox, other).await?;
            let version = confirming.peers.failover_version(other, &namespace.id);
            Some(self.is_same_line(namespace, version.await?).await)
        };
        let is_confirmed = async {
            tokio::select! {
                biased;
                Some(is_kept) = merged => is_kept,
                () = self.0.registry.until_alone(namespace) => true,
                // No confirmation will come. A repeat of the call finds out what the takeover has kept.
                () = self.0.registry.until_taken_over(namespace) => false,
            }
        };
        let limit = namespace.without_standby().confirmation();
        if Box::pin(timeout(limit, is_confirmed)).await == Ok(true) {
            return Ok(());
        }
        Err(Refusal::Unconfirmed {
            namespace: namespace.name.to_string(),
            cluster: other.to_string(),
        })
    }

    /// Also waits if nothing was written or the request was rejected. It may repeat an unconfirmed
    /// request, and have found that request's change.
    pub(super) async fn await_confirmation(
        &self,
        request: &Request<'_>,
        result: &Result<Changed, Refusal>,
    ) -> Result<(), Refusal> {
        if self.2.is_none() || request.works_without_peer() {
            return Ok(());
        }
        match result {
            Ok(Changed::Written(namespace) | Changed::Unchanged(namespace)) => {
                self.confirm(namespace).await
            }
            Ok(Changed::Ignored)
            | Err(Refusal::Contended | Refusal::Store(_) | Refusal::NeedsClusterAdmin(_)) => Ok(()),
            Err(_) => {
                for namespace in self.0.registry.all() {
                    if request.rejection_rests_on(&namespace) {
                        self.confirm(&namespace).await?;
                    }
                }
                Ok(())
            }
        }
    }

    /// Whether a peer that has acknowledged the namespace's changes under `version` keeps them. It
    /// does after a switchover, but a cluster that has taken over acknowledges and ignores them.
    async fn is_same_line(&self, namespace: &Namespace, version: FailoverVersion) -> bool {
        if version <= namespace.failover_version {
            return true;
        }
        loop {
            match self.0.registry.by_id(&namespace.id) {
                Some(now) if now.failover_version < version => sleep(POLL_INTERVAL).await,
                now => {
                    return now.is_some_and(|now| now.rewind_version == namespace.rewind_version);
                }
            }
        }
    }

    async fn until_acknowledged(&self, outbox: &Outbox, cluster: &ClusterName) -> Option<()> {
        let cluster = self.0.clusters.get(cluster)?;
        let (last, mut acknowledged) = outbox.position(&cluster, "").await.ok()?;
        while acknowledged < last {
            sleep(POLL_INTERVAL).await;
            (_, acknowledged) = outbox.position(&cluster, "").await.ok()?;
        }
        Some(())
    }

    /// Rejects a new standby unless it and the active cluster support synchronous replication.
    pub(super) fn check_synchronous(
        &self,
        before: Option<&Namespace>,
        after: &Namespace,
    ) -> Result<(), Refusal> {
        let value = |namespace: &Namespace| namespace.data.get(DURABILITY_KEY).cloned();
        let standby = after.synchronous().and_then(|sync| sync.standby);
        let Some(standby) = standby.filter(|_| before.and_then(value) != value(after)) else {
            return Ok(());
        };
        let clusters = &self.0.clusters;
        for name in [&after.active_cluster, standby] {
            let level = match *name == clusters.current_name() {
                true => Some(clusters.format_level()),
                false => (clusters.get(name)).and_then(|c| Some(c.release.as_ref()?.format_level)),
            };
            let cause = match level {
                Some(level) if FormatLevel::V5 <= level => continue,
                Some(level) => format!("is at format level {level}"),
                None => "runs Temporal, or has not reported its release yet".to_owned(),
            };
            return Err(Refusal::Precondition(format!(
                "synchronous replication needs Meridian 0.5.0 or later at format level 5, but \
                 cluster {name} {cause}"
            )));
        }
        Ok(())
    }
}

impl Request<'_> {
    fn works_without_peer(&self) -> bool {
        match self {
            Self::Update(_, wanted) => {
                // A change of policy takes effect through the witness.
                let is_policy = wanted.data.keys().eq([AUTOMATIC_FAILOVER_KEY]);
                wanted.transition != Transition::None || is_policy
            }
            Self::Merge(..) | Self::MergeTaskQueue(..) => true,
            _ => false,
        }
    }

    /// Whether a rejection of a client's request can follow from an outdated or unconfirmed state
    /// of this namespace.
    fn rejection_rests_on(&self, namespace: &Namespace) -> bool {
        match self {
            Self::Update(name, wanted) => {
                // An operator who tries to continue without the standby needs the actual reason.
                let is_about_standby =
                    wanted.data.contains_key(DURABILITY_KEY) || !wanted.clusters.is_empty();
                **name == namespace.name && !is_about_standby
            }
            Self::Deprecate(name) | Self::CreateRule(name, ..) | Self::DeleteRule(name, _) => {
                **name == namespace.name
            }
            Self::Delete(id, _) | Self::Deployments(id, ..) => **id == namespace.id,
            Self::TaskQueue(wanted, _) => wanted.namespace == namespace.name.as_str(),
            Self::Endpoint(_, EndpointChange::Create(wanted)) => {
                let endpoints = namespace.nexus_endpoints.values();
                endpoints
                    .filter_map(|kept| kept.spec.as_ref())
                    .any(|spec| spec.name == wanted.name)
            }
            Self::Endpoint(id, _) => namespace.nexus_endpoints.contains_key(*id),
            // A namespace whose writes wait exists in both clusters.
            Self::Create(..) => false,
            // A copy is local until it is resumed.
            Self::CreateCopy(_) | Self::AdvanceCopy(..) => false,
            // No client sends these.
            Self::DropReplica(_)
            | Self::Wiped(_)
            | Self::RememberDeletion(_)
            | Self::Filled(..)
            | Self::SettleEndpoint
            | Self::CallbackKey(_)
            | Self::Merge(..)
            | Self::MergeTaskQueue(..) => false,
        }
    }
}
