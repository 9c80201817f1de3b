//! Which times a backup can restore, and from which chain and base. Pure.

use std::time::Duration;

use proto_failover::meridian::backup::v1::{self as wire, Base, GapCause};
use proto_ids::Timestamp;

use crate::{
    catalog::Catalog,
    chain::{Chain, has_loss},
    times::{self, millisecond_after, millisecond_before},
};

/// A restore also reads the changes of this long after its time. A slow commit, or a host whose
/// clock is behind, can put an earlier event among them.
pub const READ_AHEAD: Duration = Duration::from_secs(30);

/// The times that a backup can restore, inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restorable {
    /// The first.
    pub earliest: Timestamp,
    /// The last.
    pub latest: Timestamp,
}

/// Times, exclusive, of which a restore is incomplete or fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// [`Timestamp::ZERO`] if the beginning is unknown.
    pub after: Timestamp,
    /// The first time after the gap.
    pub before: Timestamp,
    /// Never unspecified.
    pub cause: GapCause,
}

impl From<&Gap> for wire::Gap {
    fn from(gap: &Gap) -> Self {
        Self {
            after_time: times::to_wire(gap.after).filter(|_| !gap.after.is_zero()),
            before_time: times::to_wire(gap.before),
            cause: gap.cause.into(),
        }
    }
}

impl Catalog {
    /// Returns the times for which it names segments, or `None` until a chain has all runs.
    pub fn restorable(&self) -> Option<Restorable> {
        let usable = self.usable();
        Some(Restorable {
            earliest: times::from_wire(usable.first()?.bases.first()?.end_time),
            latest: self.end_of(usable.last()?),
        })
    }

    /// Like [`Self::restorable`], without the times at either end whose segments are lost.
    pub fn confirmed(&self) -> Option<Restorable> {
        let mut range = self.restorable()?;
        let mut losses = self.gaps();
        losses.retain(|gap| gap.cause == GapCause::LostObjects);
        let contains = |gap: &Gap, time| gap.after < time && time < gap.before;
        for gap in &losses {
            if contains(gap, range.earliest) {
                range.earliest = gap.before;
            }
        }
        for gap in losses.iter().rev() {
            if contains(gap, range.latest) {
                range.latest = gap.after;
            }
        }
        (range.earliest <= range.latest).then_some(range)
    }

    /// Returns the chain and the base from which a restore of `at` starts.
    ///
    /// A time between two chains takes the later one. Its base has whole histories, so only the runs
    /// that were deleted before that base ended are missing.
    pub fn select(&self, at: Timestamp) -> Option<(&Chain, &Base)> {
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

    /// Returns the gaps by their beginning. Those of different causes can overlap.
    pub fn gaps(&self) -> Vec<Gap> {
        let usable = self.usable();
        let between = usable.windows(2).filter_map(|pair| {
            let started = times::from_wire(pair[1].start_time);
            Some(Gap {
                after: self.end_of(pair[0]).min(millisecond_before(started)),
                before: times::from_wire(pair[1].bases.first()?.end_time),
                cause: GapCause::NewChain,
            })
        });
        let mut gaps = Vec::from_iter(between);
        gaps.extend(usable.iter().flat_map(|chain| self.losses(chain)));
        gaps.extend(self.manifest.log_lost_time.map(|time| Gap {
            after: Timestamp::ZERO,
            before: times::from_wire(Some(time)),
            cause: GapCause::LostObjects,
        }));
        let contested = (self.manifest.successions.iter()).filter(|it| it.is_concurrent);
        gaps.extend(contested.map(|succession| Gap {
            after: times::from_wire(succession.after_time),
            before: times::from_wire(succession.before_time),
            cause: GapCause::OtherWriter,
        }));
        gaps.sort_by_key(|gap| gap.after);
        gaps
    }

    /// Returns the latest time that a chain can restore. A deposed cluster advances its chain until
    /// it learns of the failover, but does not have the writes of its successor.
    pub fn end_of(&self, chain: &Chain) -> Timestamp {
        let is_earlier = |other: &&Chain| other.chain_id != chain.chain_id;
        let successors = self.chains().iter().skip_while(is_earlier).skip(1);
        let failovers = successors.flat_map(|other| &other.failovers);
        let later = failovers.filter(|failover| chain.failover_version < failover.version);
        let times = later.map(|failover| times::from_wire(failover.time));
        let known = times.filter(|time| !time.is_zero());
        let ends = known.map(millisecond_before);
        ends.fold(times::from_wire(chain.complete_time), Timestamp::min)
    }

    /// A lost segment affects the restores from its base, and those from earlier bases that read
    /// ahead into it.
    fn losses(&self, chain: &Chain) -> Vec<Gap> {
        let end_of = |index: usize| Some(times::from_wire(Some(chain.bases.get(index)?.end_time?)));
        let mut gaps = Vec::<Gap>::new();
        for (index, base) in chain.bases.iter().enumerate() {
            if !has_loss(chain, index) {
                continue;
            }
            let after = match base.changes_after {
                Some(time) => times::from_wire(Some(time)).minus(READ_AHEAD),
                None => millisecond_before(end_of(index.saturating_sub(1)).unwrap_or_default()),
            };
            let after = after.max(millisecond_before(end_of(0).unwrap_or_default()));
            let before = end_of(index + 1).unwrap_or(millisecond_after(self.end_of(chain)));
            match gaps.last_mut() {
                Some(last) if after < last.before => last.before = before,
                _ => gaps.push(Gap {
                    after,
                    before,
                    cause: GapCause::LostObjects,
                }),
            }
        }
        gaps
    }

    fn usable(&self) -> Vec<&Chain> {
        let is_usable = |chain: &&Chain| {
            let end = chain.bases.first().and_then(|base| base.end_time);
            end.is_some() && times::from_wire(end) <= self.end_of(chain)
        };
        self.chains().iter().filter(is_usable).collect()
    }
}

#[cfg(test)]
mod tests {
    use proto_failover::meridian::backup::v1::{Failover, LogManifest, Part, SegmentSpan};

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_millis(second * 1_000)
    }

    /// `bases` are the seconds at which they ended.
    fn chain(version: i64, start: i64, bases: &[Option<i64>], complete: i64) -> Chain {
        let base = |(index, end): (u64, &Option<i64>)| Base {
            first_segment: index,
            end_time: end.and_then(|end| times::to_wire(at(end))),
            ..Base::default()
        };
        Chain {
            chain_id: format!("{version}-{start}"),
            failover_version: version,
            start_time: times::to_wire(at(start)),
            complete_time: times::to_wire(at(complete)),
            bases: (0..).zip(bases).map(base).collect(),
            ..Chain::default()
        }
    }

    fn catalog(chains: impl IntoIterator<Item = Chain>) -> Catalog {
        let mut chains = Vec::from_iter(chains);
        chains.sort_by_key(|chain| chain.failover_version);
        Catalog::of(LogManifest {
            chains,
            ..LogManifest::default()
        })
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
        let successor = |base_end| Chain {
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
        catalog
            .manifest
            .chains
            .insert(0, chain(1, 5, &[Some(10)], 30));
        assert_eq!(catalog.restorable().map(|range| range.latest), Some(at(30)));
    }

    #[test]
    fn a_lost_segment_withdraws_the_times_until_an_intact_base() {
        let confirmed = |lost: u64, bases: &[Option<i64>]| {
            let mut chain = chain(1, 5, bases, 900);
            for (base, start) in chain.bases.iter_mut().skip(1).zip([265, 565]) {
                base.changes_after = times::to_wire(at(start));
            }
            chain.parts = vec![Part {
                end_segment: 3,
                ..Part::default()
            }];
            chain.lost = vec![SegmentSpan {
                first_segment: lost,
                end_segment: lost + 1,
            }];
            let catalog = catalog([chain]);
            let range = catalog.confirmed();
            let seconds = |time: Timestamp| time.millis() / 1_000;
            let gaps = catalog.gaps().into_iter();
            (
                range.map(|range| (seconds(range.earliest), seconds(range.latest))),
                Vec::from_iter(gaps.map(|gap| (seconds(gap.after), seconds(gap.before)))),
            )
        };
        let three = [Some(10), Some(300), Some(600)];
        assert_eq!(confirmed(0, &three), (Some((300, 900)), vec![(9, 300)]));
        assert_eq!(confirmed(1, &three), (Some((10, 900)), vec![(235, 600)]));
        assert_eq!(confirmed(2, &three), (Some((10, 535)), vec![(535, 900)]));
        assert_eq!(confirmed(0, &[Some(10), None]).0, None);
    }
}
