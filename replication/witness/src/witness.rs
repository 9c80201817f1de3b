//! Registers and heartbeats in the witness. The values are JSON, so `etcdctl` can show them.

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use bytes::Bytes;
use cluster_rpc::Channels;
use cluster_runtime::{Settings, terminal::shell_option};
use namespaces::{Namespace, Refusal, Revoker};
use replication_witness_rules::{Heartbeat, Lineage, Register, database_of};
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    client::{Client, KEY_PREFIX},
    error::WitnessError,
    wire::{self, Put, RangeRequest, RangeResponse, StatusResponse, TxnRequest, TxnResponse},
};

/// A revocation is repeated after a conflict, and at another member after a failure.
const REVOKE_ATTEMPTS: usize = 3;

/// The witness of this cluster. Cheap to clone.
#[derive(Clone)]
pub struct Witness(Arc<Client>);

/// Keys of the witness at one moment.
#[derive(Debug)]
pub struct Snapshot {
    /// The witness that responded.
    pub lineage: Lineage,
    prefix: String,
    values: BTreeMap<String, Bytes>,
}

/// One key as it was read.
#[derive(Clone, Debug)]
pub struct Read<T> {
    /// `None` if the key is missing, or if its value cannot be decoded.
    pub value: Option<T>,
    key: String,
    bytes: Option<Bytes>,
}

/// Why a register still says "in sync", or may.
#[derive(Debug, thiserror::Error)]
enum RevokeError {
    #[error("the witness shows that the standby has taken over")]
    TakenOver,
    #[error("its register in the witness keeps changing")]
    Conflict,
    #[error(transparent)]
    Witness(#[from] WitnessError),
}

impl Snapshot {
    /// Returns the register of a namespace.
    pub fn register(&self, namespace_id: &str) -> Read<Register> {
        self.read(register_key(&self.prefix, namespace_id))
    }

    /// Returns the heartbeat of the cluster with this name and database.
    ///
    /// Deployments that share a witness can have the same cluster names. The first database keeps the
    /// key of the name, and every other has a key of its own, so that none overwrites another.
    pub fn heartbeat(&self, cluster: &str, database: &str) -> Read<Heartbeat> {
        let named = self.heartbeat_by_name(cluster);
        match &named.value {
            Some(found) if database_of(&found.session) != database => {
                self.read(format!("{}/{database}", named.key))
            }
            _ => named,
        }
    }

    /// Returns the heartbeat under a cluster's name, which is the only key that release 0.5.0 uses.
    pub fn heartbeat_by_name(&self, cluster: &str) -> Read<Heartbeat> {
        self.read(format!("{}clusters/{cluster}", self.prefix))
    }

    fn read<T: DeserializeOwned>(&self, key: String) -> Read<T> {
        let bytes = self.values.get(&key).cloned();
        let value = bytes.as_ref().and_then(|b| serde_json::from_slice(b).ok());
        Read { value, key, bytes }
    }
}

impl Witness {
    /// `default_address` applies unless a live setting names the witness.
    pub fn new(settings: Settings, channels: Channels, default_address: String) -> Self {
        Self(Arc::new(Client::new(settings, channels, default_address)))
    }

    /// Returns the configured address, which is empty without a witness.
    pub fn address(&self) -> String {
        self.0.address()
    }

    /// Returns the address of each member.
    pub fn members(&self) -> Vec<String> {
        self.0.members()
    }

    /// Reads all registers and heartbeats.
    pub async fn snapshot(&self) -> Result<Snapshot, WitnessError> {
        let range = self.range(|prefix| RangeRequest::prefix(prefix.as_bytes()));
        let mut snapshot = range.await?;
        // After the linearizable read, the member has every entry that was committed before it.
        if snapshot.lineage.term != 0 {
            let status = (self.0).call_or(wire::STATUS, (), Some(StatusResponse::default()));
            snapshot.lineage.index = status.await?.raft_index;
        }
        Ok(snapshot)
    }

    /// Calls one member, which needs no quorum to respond, and returns the witness that it belongs to.
    pub async fn ping(&self) -> Result<Lineage, WitnessError> {
        let range = self.range(|prefix| RangeRequest {
            key: prefix.into(),
            range_end: Vec::new(),
            serializable: true,
        });
        Ok(range.await?.lineage)
    }

    /// Writes `value` and returns the key as it then is, or `None` if it has changed since `read`.
    pub async fn replace<T: Serialize>(
        &self,
        read: &Read<T>,
        value: T,
    ) -> Result<Option<Read<T>>, WitnessError> {
        let bytes = Bytes::from(serde_json::to_vec(&value)?);
        let put = Put {
            key: read.key.clone(),
            value: bytes.clone(),
        };
        let request = TxnRequest::compare_and_set(read.bytes.clone(), put);
        let response: TxnResponse = self.0.call(wire::TXN, request).await?;
        Ok(response.succeeded.then(|| Read {
            value: Some(value),
            key: read.key.clone(),
            bytes: Some(bytes),
        }))
    }

    async fn range(
        &self,
        request: impl FnOnce(&str) -> RangeRequest,
    ) -> Result<Snapshot, WitnessError> {
        let prefix = match self.0.settings.get(&KEY_PREFIX).trim_end_matches('/') {
            "" => "meridian/".to_owned(),
            prefix => format!("{prefix}/"),
        };
        let response: RangeResponse = self.0.call(wire::RANGE, request(&prefix)).await?;
        let values = BTreeMap::from_iter(response.kvs.into_iter().map(|kv| (kv.key, kv.value)));
        let header = response.header.unwrap_or_default();
        Ok(Snapshot {
            lineage: Lineage {
                id: header.cluster_id,
                term: header.raft_term,
                index: 0,
            },
            prefix,
            values,
        })
    }

    async fn try_revoke(&self, before: &Namespace, after: &Namespace) -> Result<(), RevokeError> {
        let id = before.id.as_str();
        let snapshot = self.range(|prefix| RangeRequest {
            key: register_key(prefix, id).into(),
            ..Default::default()
        });
        let read = snapshot.await?.register(id);
        let wanted = (after.failover_version.get(), after.active_cluster.as_str());
        let revoked = Register::revoked(read.value.as_ref(), before.failover_version.get(), wanted);
        let revoked = revoked.ok_or(RevokeError::TakenOver)?;
        if self.replace(&read, revoked).await?.is_some() {
            Ok(())
        } else {
            Err(RevokeError::Conflict)
        }
    }
}

#[async_trait]
impl Revoker for Witness {
    async fn revoke(&self, before: &Namespace, after: &Namespace) -> Result<(), Refusal> {
        let mut attempts = 0;
        let cause = loop {
            attempts += 1;
            match self.try_revoke(before, after).await {
                Ok(()) => return Ok(()),
                Err(RevokeError::Conflict | RevokeError::Witness(_))
                    if attempts < REVOKE_ATTEMPTS => {}
                Err(cause) => break cause,
            }
        };
        Err(Refusal::Precondition(format!(
            "namespace {} has automatic failover, and {cause}. To act without the witness, make \
             sure that the other cluster is stopped, and run `meridian auto disable {} \
             --override-witness`",
            before.name,
            shell_option("--namespace", before.name.as_str())
        )))
    }
}

fn register_key(prefix: &str, namespace_id: &str) -> String {
    format!("{prefix}namespaces/{namespace_id}")
}
