//! The chains of a backup, and which of them restores a given time.

use std::collections::BTreeMap;

use proto_failover::meridian::backup::v1::{Base, Manifest};
use proto_ids::{NamespaceId, Timestamp};

use super::{names, objects::Objects};
use crate::{
    error::{Error, Result},
    times,
};

/// A listing is repeated this often if a manifest in it has been replaced since.
const LISTINGS_MAX: usize = 3;

/// The manifests of a backup.
#[derive(Default)]
pub(crate) struct Catalog {
    /// The most advanced manifest of each chain, by failover version and then by start time.
    pub chains: Vec<Manifest>,
    /// The names of all manifests, by chain id. A chain has several after its writer has changed.
    pub manifests: BTreeMap<String, Vec<String>>,
    /// The error of each chain that has no intact manifest, by chain id.
    pub damaged: BTreeMap<String, String>,
}

/// The times that a backup can restore, inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Restorable {
    pub earliest: Timestamp,
    pub latest: Timestamp,
}

/// The times between two chains, exclusive. A restore of one of them may be missing runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Gap {
    /// The last time that the earlier chain restores.
    pub after: Timestamp,
    /// The end of the later chain's first base.
    pub before: Timestamp,
}

impl Catalog {
    pub async fn read(objects: &Objects) -> Result<Self> {
        for _ in 0..LISTINGS_MAX {
            if let Some(catalog) = Self::read_once(objects).await? {
                return Ok(catalog);
            }
        }
        Err(Error::Unavailable(
            "the backup's manifests keep changing".to_owned(),
        ))
    }

    async fn read_once(objects: &Objects) -> Result<Option<Self>> {
        let mut catalog = Self::default();
        for name in objects.store.list(names::MANIFESTS).await? {
            let Some(chain_id) = names::chain_of_manifest(&name).map(str::to_owned) else {
                continue;
            };
            match objects.get::<Manifest>(&name).await {
                Ok(None) => return Ok(None),
                Ok(Some(manifest)) if is_valid(&manifest, &chain_id) => catalog.add(manifest),
                Ok(Some(_)) => {
                    let cause = format!("the object {name} names objects outside its chain");
                    catalog.damaged.insert(chain_id.clone(), cause);
                }
                Err(Error::Damaged(cause)) => {
                    catalog.damaged.insert(chain_id.clone(), cause);
                }
                Err(error) => return Err(error),
            }
            catalog.manifests.entry(chain_id).or_default().push(name);
        }
        for chain in &catalog.chains {
            catalog.damaged.remove(&chain.chain_id);
        }
        Ok(Some(catalog))
    }

    /// Adds a manifest, unless its chain has a more advanced one.
    pub fn add(&mut self, manifest: Manifest) {
        let progress = |chain: &Manifest| times::from_wire(chain.complete_time);
        let mut chains = self.chains.iter_mut();
        match chains.find(|chain| chain.chain_id == manifest.chain_id) {
            Some(known) if progress(&manifest) < progress(known) => {}
            Some(known) => *known = manifest,
            None => self.chains.push(manifest),
        }
        let order = |chain: &Manifest| (chain.failover_version, times::from_wire(chain.start_time));
        self.chains.sort_by_key(order);
    }

    /// Fails if the storage has a backup of another namespace, whose chains retention would delete.
    pub fn check_owner(&self, id: &NamespaceId) -> Result<()> {
        match (self.chains.iter()).find(|chain| chain.namespace_id != id.as_str()) {
            Some(other) => Err(Error::Refused(format!(
                "the URI has the backup of another namespace ({}, with ID {}); choose another URI",
                other.namespace, other.namespace_id
            ))),
            None => Ok(()),
        }
    }

    /// Returns `None` until a chain has all runs.
    pub fn restorable(&self) -> Option<Restorable> {
        let usable = self.usable();
        Some(Restorable {
            earliest: times::from_wire(usable.first()?.bases.first()?.end_time),
            latest: self.end_of(usable.last()?),
        })
    }

    /// Returns the chain and the base from which a restore of `at` starts.
    ///
    /// A time between two chains takes the later one. Its base has whole histories, so only the runs
    /// that were deleted before that base ended are missing.
    pub fn select(&self, at: Timestamp) -> Option<(&Manifest, &Base)> {
        let range = self.restorable()?;
        if !(range.earliest..=range.latest).contains(&at) {
            return None;
        }
        let usable = self.usable();
        let started = usable
            .iter()
            .rposition(|chain| times::from_wire(chain.start_time) <= at);
        let mut candidates = usable[started.unwrap_or(0)..].iter();
        let chain = *candidates.find(|chain| at <= self.end_of(chain))?;
        let has_ended =
            |base: &&Base| base.end_time.is_some() && times::from_wire(base.end_time) <= at;
        let base = chain
            .bases
            .iter()
            .rfind(has_ended)
            .or(chain.bases.first())?;
        Some((chain, base))
    }

    /// Returns the gaps, oldest first. [`Catalog::select`] takes a base that ended later for their times.
    pub fn gaps(&self) -> Vec<Gap> {
        let usable = self.usable();
        let gaps = usable.windows(2).filter_map(|pair| {
            let started = times::from_wire(pair[1].start_time);
            Some(Gap {
                after: self.end_of(pair[0]).min(millisecond_before(started)),
                before: times::from_wire(pair[1].bases.first()?.end_time),
            })
        });
        gaps.collect()
    }

    /// Returns the latest time that a chain can restore. A deposed cluster advances its chain until
    /// it learns of the failover, but does not have the writes of its successor.
    pub fn end_of(&self, chain: &Manifest) -> Timestamp {
        let failovers = self.chains.iter().flat_map(|other| &other.failovers);
        let later = failovers.filter(|failover| chain.failover_version < failover.version);
        let times = later.map(|failover| times::from_wire(failover.time));
        let known = times.filter(|time| !time.is_zero());
        let ends = known.map(millisecond_before);
        ends.fold(times::from_wire(chain.complete_time), Timestamp::min)
    }

    fn usable(&self) -> Vec<&Manifest> {
        let is_usable = |chain: &&Manifest| {
            let end = chain.bases.first().and_then(|base| base.end_time);
            end.is_some() && times::from_wire(end) <= self.end_of(chain)
        };
        self.chains.iter().filter(is_usable).collect()
    }
}

fn millisecond_before(time: Timestamp) -> Timestamp {
    Timestamp::from_millis(time.millis() - 1)
}

fn is_valid(manifest: &Manifest, chain_id: &str) -> bool {
    manifest.chain_id == chain_id
        && manifest
            .parts
            .iter()
            .all(|part| names::is_id(&part.writer_id))
}

#[cfg(test)]
mod tests {
    use proto_failover::meridian::backup::v1::Failover;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_millis(second * 1_000)
    }

    /// `bases` are the seconds at which they ended.
    fn chain(version: i64, start: i64, bases: &[Option<i64>], complete: i64) -> Manifest {
        let base = |(index, end): (u64, &Option<i64>)| Base {
            first_segment: index,
            end_time: end.and_then(|end| times::to_wire(at(end))),
        };
        Manifest {
            chain_id: format!("{version}-{start}"),
            failover_version: version,
            start_time: times::to_wire(at(start)),
            complete_time: times::to_wire(at(complete)),
            bases: (0..).zip(bases).map(base).collect(),
            ..Manifest::default()
        }
    }

    fn catalog(chains: impl IntoIterator<Item = Manifest>) -> Catalog {
        let mut catalog = Catalog::default();
        chains.into_iter().for_each(|chain| catalog.add(chain));
        catalog
    }

    fn selected(catalog: &Catalog, second: i64) -> Option<(i64, u64)> {
        let (chain, base) = catalog.select(at(second))?;
        Some((chain.failover_version, base.first_segment))
    }

    #[test]
    fn a_restore_starts_at_the_last_base_that_had_ended() {
        let catalog = catalog([chain(1, 5, &[Some(10), Some(50), None], 90)]);
        let found = [9, 10, 49, 50, 90, 91].map(|second| selected(&catalog, second));
        let expected = [
            None,
            Some((1, 0)),
            Some((1, 0)),
            Some((1, 1)),
            Some((1, 1)),
            None,
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn the_chain_after_a_failover_covers_the_gap_and_overrides_a_deposed_cluster() {
        let new = chain(2, 40, &[Some(45)], 70);
        let stopped = catalog([new.clone(), chain(1, 5, &[Some(10)], 30)]);
        assert_eq!(
            [30, 35].map(|s| selected(&stopped, s)),
            [Some((1, 0)), Some((2, 0))]
        );
        let deposed = catalog([new, chain(1, 5, &[Some(10)], 90)]);
        let found = [35, 60, 80].map(|second| selected(&deposed, second));
        assert_eq!(found, [Some((1, 0)), Some((2, 0)), None]);
    }

    #[test]
    fn a_deposed_cluster_restores_no_time_after_the_failover() {
        let successor = |base_end| Manifest {
            failovers: vec![Failover {
                version: 2,
                time: times::to_wire(at(33)),
            }],
            ..chain(2, 40, &[base_end], 70)
        };
        let deposed = chain(1, 5, &[Some(10)], 90);
        let scanning = catalog([deposed.clone(), successor(None)]);
        assert_eq!(
            [32, 35].map(|s| selected(&scanning, s)),
            [Some((1, 0)), None]
        );
        let complete = catalog([deposed, successor(Some(45))]);
        assert_eq!(
            [32, 35].map(|s| selected(&complete, s)),
            [Some((1, 0)), Some((2, 0))]
        );
    }

    #[test]
    fn the_gaps_are_the_times_whose_base_ended_later() {
        let catalog = catalog([
            chain(1, 5, &[Some(10)], 30),
            chain(2, 32, &[None], 36),
            chain(3, 40, &[Some(45), Some(60)], 75),
            chain(3, 70, &[Some(80)], 90),
        ]);
        let gaps = catalog.gaps();
        assert_eq!(gaps.len(), 2);
        for time in (10..=90).map(at) {
            let (_, base) = catalog.select(time).unwrap();
            let is_in_gap = gaps.iter().any(|gap| gap.after < time && time < gap.before);
            assert_eq!(
                is_in_gap,
                time < times::from_wire(base.end_time),
                "{time:?}"
            );
        }
    }

    #[test]
    fn a_chain_without_all_runs_restores_nothing() {
        let unfinished = [chain(2, 40, &[None], 70), chain(3, 80, &[Some(85)], 84)];
        assert_eq!(catalog(unfinished.clone()).restorable(), None);
        let mut catalog = catalog(unfinished);
        catalog.add(chain(1, 5, &[Some(10)], 30));
        assert_eq!(catalog.restorable().map(|range| range.latest), Some(at(30)));
    }
}
