//! Which configuration and certificates each host has loaded.
//!
//! Replacing a CA fails calls unless every host has finished one phase before the next begins.
//! Operators cannot reach every host, so each host stores its list, and any frontend returns them all.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_jobs::{Job, Jobs, Next, Run};
use cluster_membership::{Membership, Role, Roster};
use proto_failover::meridian::failover::v1::{HostFiles, LoadedFiles};
use schema_store::{StoreError, record::RecordStore};
use tokio::time::Instant;

use crate::records::Records;

const COLLECTION: &str = "host-files";
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Another host deletes the record of one that is frozen, and a database restore loses it.
const REWRITE_INTERVAL: Duration = Duration::from_secs(60);
const HOSTS_MAX: usize = 1_000;

/// Stores the list of this host whenever it changes.
#[derive(Clone)]
pub struct HostFilesPublisher {
    /// Where the list is stored.
    pub store: Arc<dyn RecordStore>,
    /// This host's member id.
    pub host: String,
    /// The hosts whose records are kept.
    pub roster: Roster,
    /// Returns the current list, in a stable order.
    pub loaded: Arc<dyn Fn() -> LoadedFiles + Send + Sync>,
}

struct Publish {
    publisher: HostFilesPublisher,
    records: Records<LoadedFiles>,
    stored: Option<(LoadedFiles, Instant)>,
}

impl HostFilesPublisher {
    /// Starts the job. The host must be in the roster already.
    pub fn start(self, jobs: &Jobs) {
        jobs.spawn(move || Publish {
            publisher: self.clone(),
            records: Records::new(self.store.clone(), COLLECTION),
            stored: None,
        });
    }
}

impl Publish {
    async fn publish(&mut self) -> Result<(), StoreError> {
        let loaded = (self.publisher.loaded)();
        match &self.stored {
            Some((stored, at)) if *stored == loaded && at.elapsed() < REWRITE_INTERVAL => {
                return Ok(());
            }
            Some(_) => {}
            None => self.delete_former_hosts().await?,
        }
        self.records.put(&self.publisher.host, &loaded).await?;
        self.stored = Some((loaded, Instant::now()));
        Ok(())
    }

    async fn delete_former_hosts(&self) -> Result<(), StoreError> {
        // A host joins the roster before it writes its record. Reading in the opposite order
        // therefore cannot take a starting host for a former one.
        let records = self.records.list("", None, HOSTS_MAX).await?;
        let hosts = self.publisher.roster.hosts().await?;
        for (id, _) in records {
            if !hosts.iter().any(|host| host.member.id == id) {
                self.records.delete(&id).await?;
            }
        }
        Ok(())
    }
}

impl Job for Publish {
    const NAME: &'static str = "host-files";

    async fn run(&mut self, run: &Run) -> Next {
        if let Err(error) = self.publish().await {
            run.failed(error);
        }
        Next::After(CHECK_INTERVAL)
    }
}

/// Lists the hosts in this cluster's rings, with their files.
pub(crate) async fn list(
    store: Arc<dyn RecordStore>,
    membership: &Membership,
) -> Result<Vec<HostFiles>, StoreError> {
    let records = Records::<LoadedFiles>::new(store, COLLECTION);
    let mut loaded = BTreeMap::from_iter(records.list("", None, HOSTS_MAX).await?);
    let mut hosts = BTreeMap::new();
    for role in Role::ALL {
        for member in membership.ring(role).members() {
            let host = hosts.entry(member.id.clone()).or_insert_with(|| HostFiles {
                address: member.gossip.to_string(),
                services: Vec::new(),
                loaded: loaded.remove(&member.id),
            });
            host.services.push(role.to_string());
        }
    }
    Ok(hosts.into_values().collect())
}
