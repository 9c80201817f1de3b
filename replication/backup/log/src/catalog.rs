//! Reads what a backup has: its newest manifest, and the chains of release 0.6.0 until the log has
//! replaced them.

use std::collections::BTreeMap;

use cluster_archive::ArchiveError;
use proto_failover::meridian::backup::v1::LogManifest;
use proto_ids::NamespaceId;

use crate::{Result, chain::Chain, keys::KeyFile, names, objects::Objects, times};

/// The newest manifests that may be damaged before the log counts as unreadable.
const DAMAGED_MAX: usize = 20;
/// A listing is repeated this often if release 0.6.0 has replaced an object in it since.
const LISTINGS_MAX: usize = 3;

/// The state of a backup.
#[derive(Clone, Default)]
pub struct Catalog {
    /// The newest intact one. Its number is 0 if there is none.
    pub manifest: LogManifest,
    /// The key that has encrypted it, if it was read from the storage.
    pub manifest_key_id: Option<String>,
    /// The highest number in the log.
    pub newest_number: u64,
    /// Whether release 0.6.0 has written the last chain since that manifest.
    pub has_older_writer: bool,
    /// Why the backup may have more than this.
    pub damage: Vec<String>,
}

impl Catalog {
    /// Reads the backup. It is empty if there is none.
    pub async fn read(objects: &Objects) -> Result<Self> {
        let mut catalog = Self::default();
        for number in Self::newest_numbers(objects).await?.take(DAMAGED_MAX) {
            catalog.newest_number = catalog.newest_number.max(number);
            let name = names::manifest(number);
            match objects.open::<LogManifest>(&name).await {
                Ok(Some((manifest, key))) if is_valid(&manifest, number) => {
                    catalog.manifest = manifest;
                    catalog.manifest_key_id = key.map(|key| key.id());
                    break;
                }
                Ok(None) => catalog.damage.push(format!("the object {name} is missing")),
                Ok(_) => catalog.damage.push(misleading(&name)),
                Err(ArchiveError::Damaged(cause)) => catalog.damage.push(cause),
                Err(error) => return Err(error),
            }
        }
        if catalog.manifest.is_exclusive {
            return Ok(catalog);
        }
        for _ in 0..LISTINGS_MAX {
            if let Some(older) = OlderChains::read(objects).await? {
                catalog.merge(older);
                return Ok(catalog);
            }
        }
        Err(ArchiveError::Unavailable(
            "the backup's manifests keep changing".to_owned(),
        ))
    }

    /// The state after a writer has appended this manifest.
    pub fn of(manifest: LogManifest) -> Self {
        Self {
            newest_number: manifest.number,
            manifest,
            ..Self::default()
        }
    }

    /// Lists the numbers of the newest manifests, in descending order.
    pub async fn newest_numbers(objects: &Objects) -> Result<impl Iterator<Item = u64> + use<>> {
        let names = objects.store.page(names::LOG, None).await?.names;
        Ok((names.into_iter()).filter_map(|name| names::parse_manifest(&name)))
    }

    /// Oldest first.
    pub fn chains(&self) -> &[Chain] {
        &self.manifest.chains
    }

    /// Returns the ids of the keys that its segments and its manifest need, oldest first.
    pub fn key_ids(&self) -> Vec<&str> {
        let parts = self.chains().iter().flat_map(|chain| &chain.parts);
        let mut ids = Vec::new();
        for id in parts.map(|part| &part.key_id).chain(&self.manifest_key_id) {
            if !id.is_empty() && !ids.contains(&id.as_str()) {
                ids.push(id);
            }
        }
        ids
    }

    /// Fails unless the file has all of those keys.
    pub async fn check_keys(&self, keys: &KeyFile) -> Result<()> {
        for id in self.key_ids() {
            keys.find(id, "the backup").await?;
        }
        Ok(())
    }

    /// Fails if the storage has a backup of another namespace, whose chains retention would delete.
    pub fn check_owner(&self, id: &NamespaceId) -> Result<()> {
        match (self.chains().iter()).find(|chain| chain.namespace_id != id.as_str()) {
            Some(other) => Err(ArchiveError::Invalid(format!(
                "the URI has the backup of another namespace ({}, with ID {}); choose another URI",
                other.namespace, other.namespace_id
            ))),
            None => Ok(()),
        }
    }

    fn merge(&mut self, older: OlderChains) {
        if older.has_barrier && self.manifest.number == 0 {
            // Those chains ended when the log began, and their segments may have expired since.
            let lost = format!("the folder {} has no intact manifest", names::LOG);
            return self.damage.push(lost);
        }
        let (chains, expired) = (&mut self.manifest.chains, &self.manifest.expired_chain_ids);
        let mut advanced = Vec::new();
        let listed = Vec::from_iter(older.chains.iter().map(|chain| chain.chain_id.clone()));
        for chain in older.chains {
            let id = chain.chain_id.clone();
            if !expired.contains(&id) && add_if_ahead(chains, chain) {
                advanced.push(id);
            }
        }
        if !advanced.is_empty() {
            chains.sort_by_key(|it| (it.failover_version, times::from_wire(it.start_time)));
        }
        self.has_older_writer = (chains.last()).is_some_and(|it| advanced.contains(&it.chain_id));
        if self.has_older_writer {
            // It deletes the objects of the chains that have expired, and leaves the log alone.
            chains.retain(|it| {
                listed.contains(&it.chain_id) || older.damaged.contains_key(&it.chain_id)
            });
        }
        for (id, cause) in older.damaged {
            if !expired.contains(&id) && chains.iter().all(|chain| chain.chain_id != id) {
                self.damage.push(cause);
            }
        }
    }
}

/// The objects in which release 0.6.0 describes its chains. A chain can have several.
#[derive(Default)]
struct OlderChains {
    chains: Vec<Chain>,
    /// The causes by chain id.
    damaged: BTreeMap<String, String>,
    has_barrier: bool,
}

impl OlderChains {
    /// Returns `None` if an object was replaced after the listing.
    async fn read(objects: &Objects) -> Result<Option<Self>> {
        let mut older = Self::default();
        let mut listed = objects.store.list(names::CHAINS).await?;
        older.has_barrier = listed.remove(names::BARRIER);
        for name in listed {
            let Some(chain_id) = names::parse_chain(&name) else {
                continue;
            };
            let cause = match objects.get::<Chain>(&name).await {
                Ok(None) => return Ok(None),
                Ok(Some(chain)) if chain.chain_id == chain_id && has_safe_names(&chain) => {
                    older.chains.push(chain);
                    continue;
                }
                Ok(Some(_)) => misleading(&name),
                Err(ArchiveError::Damaged(cause)) => cause,
                Err(error) => return Err(error),
            };
            older.damaged.insert(chain_id.to_owned(), cause);
        }
        Ok(Some(older))
    }
}

fn add_if_ahead(chains: &mut Vec<Chain>, chain: Chain) -> bool {
    let progress = |chain: &Chain| times::from_wire(chain.complete_time);
    match chains.iter_mut().find(|it| it.chain_id == chain.chain_id) {
        Some(known) if progress(&chain) <= progress(known) => return false,
        Some(known) => *known = chain,
        None => chains.push(chain),
    }
    true
}

fn is_valid(manifest: &LogManifest, number: u64) -> bool {
    manifest.number == number
        && !manifest.chains.is_empty()
        && manifest.chains.iter().all(has_safe_names)
        && manifest.expired_chain_ids.iter().all(|id| names::is_id(id))
}

fn has_safe_names(chain: &Chain) -> bool {
    names::is_id(&chain.chain_id) && chain.parts.iter().all(|part| names::is_id(&part.writer_id))
}

fn misleading(name: &str) -> String {
    format!("the object {name} names objects outside the backup")
}
