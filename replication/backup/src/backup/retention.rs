//! Decides when a chain gets a new base, and what no restore needs any more. Pure.
//!
//! Nothing expires before an intact newer base can restore the whole retention. A backup that has
//! stopped, such as that of a deleted namespace, therefore stays as it is.

use std::time::Duration;

use namespaces::SHORTER_RETENTION_AFTER;
use proto_failover::meridian::backup::v1::{LogManifest, ShorterRetention};
use proto_ids::Timestamp;
use proto_messages::time::{duration_from_proto, duration_to_proto};
use replication_backup_log::{
    Catalog,
    chain::{Chain, has_loss, needed_segments, record_check},
    times,
};

/// Release 0.6.0 does not record its retention in the backup, so any other may be shorter.
pub(super) fn keep_unknown_for_a_day(manifest: &mut LogManifest, now: Timestamp) {
    if manifest.retention.is_none()
        && manifest.shorter_retention.is_none()
        && !manifest.chains.is_empty()
    {
        manifest.shorter_retention = Some(ShorterRetention {
            retention: None,
            from_time: times::to_wire(now.plus(SHORTER_RETENTION_AFTER)),
        });
    }
}

/// Records the retention that the namespace wants, and returns the one that is in force.
pub(super) fn apply(
    manifest: &mut LogManifest,
    wanted: Duration,
    is_immediate: bool,
    now: Timestamp,
) -> Duration {
    let in_force = match (&manifest.retention, &manifest.shorter_retention) {
        (None, Some(_)) => Duration::MAX,
        (retention, _) => duration_from_proto(retention.as_ref()),
    };
    let retention = Some(duration_to_proto(wanted));
    let known = (manifest.shorter_retention.take()).filter(|it| it.retention == retention);
    let from = known.map_or(now.plus(SHORTER_RETENTION_AFTER), |it| {
        times::from_wire(it.from_time)
    });
    if in_force <= wanted || is_immediate || from <= now {
        manifest.retention = retention;
        return wanted;
    }
    manifest.shorter_retention = Some(ShorterRetention {
        retention,
        from_time: times::to_wire(from),
    });
    in_force
}

pub(super) fn needs_base(chain: &Chain, interval: Duration, now: Timestamp) -> bool {
    chain.bases.last().is_none_or(|base| {
        has_loss(chain, chain.bases.len() - 1)
            || base.end_time.is_some() && interval <= now.since(times::from_wire(base.end_time))
    })
}

/// Drops whatever precedes the last intact base that can restore `cutoff`. `manifest` has the chains
/// before `current`.
pub(super) fn trim(manifest: &mut LogManifest, current: &mut Chain, cutoff: Timestamp) {
    // If the backup is behind, a base may have ended without being restorable yet.
    let cutoff = cutoff.min(times::from_wire(current.complete_time));
    let mut all = Catalog::of(manifest.clone());
    all.manifest.chains.push(current.clone());
    let mut first_needed = None;
    for (index, chain) in manifest.chains.iter_mut().chain([current]).enumerate() {
        // The earlier chains may have the only copy of the runs that a partial one is missing.
        if trim_bases(chain, cutoff.min(all.end_of(chain))) && !chain.is_partial {
            first_needed = Some((index, times::from_wire(chain.start_time)));
        }
    }
    if let Some((index, start)) = first_needed {
        let expired = manifest.chains.drain(..index).map(|chain| chain.chain_id);
        manifest.expired_chain_ids.extend(expired);
        (manifest.successions).retain(|it| start < times::from_wire(it.before_time));
        manifest.log_lost_time = None;
    }
}

/// Returns whether the chain has an intact base that ended by `cutoff`.
fn trim_bases(chain: &mut Chain, cutoff: Timestamp) -> bool {
    let kept = (0..chain.bases.len()).rfind(|index| {
        let end = chain.bases[*index].end_time;
        end.is_some() && times::from_wire(end) <= cutoff && !has_loss(chain, *index)
    });
    chain.bases.drain(..kept.unwrap_or(0));
    let first = needed_segments(chain).start;
    record_check(chain, 0..first, &[]);
    if kept.is_some() {
        chain.parts.retain(|part| first < part.end_segment);
        chain.settings.retain(|settings| first <= settings.segment);
    }
    kept.is_some()
}

#[cfg(test)]
mod tests {
    use proto_failover::meridian::backup::v1::{Base, Part, SegmentSpan};

    use super::*;

    fn first_kept(complete: i64, lost: Option<u64>, cutoff: i64) -> (u64, usize) {
        let at = Timestamp::from_millis;
        let base = |first_segment, end: Option<i64>| Base {
            first_segment,
            end_time: end.and_then(|end| times::to_wire(at(end))),
            ..Base::default()
        };
        let mut chain = Chain {
            bases: vec![base(0, Some(10)), base(4, Some(50)), base(9, None)],
            parts: vec![Part {
                end_segment: 10,
                ..Part::default()
            }],
            complete_time: times::to_wire(at(complete)),
            lost: Vec::from_iter(lost.map(|first_segment| SegmentSpan {
                first_segment,
                end_segment: first_segment + 1,
            })),
            ..Chain::default()
        };
        let mut manifest = LogManifest {
            chains: vec![Chain::default()],
            ..LogManifest::default()
        };
        trim(&mut manifest, &mut chain, at(cutoff));
        (needed_segments(&chain).start, manifest.chains.len())
    }

    #[test]
    fn a_base_is_dropped_only_when_an_intact_later_one_restores_the_whole_retention() {
        assert_eq!(first_kept(99, None, 9), (0, 1));
        assert_eq!(first_kept(99, None, 49), (0, 0));
        assert_eq!(first_kept(99, None, 500), (4, 0));
        assert_eq!(first_kept(49, None, 500), (0, 0), "it is not restorable");
        assert_eq!(first_kept(99, Some(5), 500), (0, 0), "it is not intact");
    }

    #[test]
    fn earlier_chains_expire_while_new_ones_keep_starting() {
        let at = |time| times::to_wire(Timestamp::from_millis(time));
        let chain = |start: i64| Chain {
            chain_id: start.to_string(),
            start_time: at(start),
            complete_time: at(start + 9),
            bases: vec![Base {
                end_time: at(start + 1),
                ..Base::default()
            }],
            ..Chain::default()
        };
        let mut manifest = LogManifest {
            chains: [10, 20, 30].map(chain).into(),
            ..LogManifest::default()
        };
        trim(&mut manifest, &mut chain(40), Timestamp::from_millis(30));
        assert_eq!(manifest.expired_chain_ids, ["10"]);
    }

    #[test]
    fn a_backup_of_the_previous_release_expires_nothing_for_a_day() {
        let mut manifest = LogManifest {
            chains: vec![Chain::default()],
            ..LogManifest::default()
        };
        let (minute, now) = (Duration::from_secs(60), Timestamp::from_millis(1));
        keep_unknown_for_a_day(&mut manifest, now);
        assert_eq!(apply(&mut manifest, minute, false, now), Duration::MAX);
        let tomorrow = now.plus(SHORTER_RETENTION_AFTER);
        assert_eq!(apply(&mut manifest, minute, false, tomorrow), minute);
    }

    #[test]
    fn a_shorter_retention_waits_a_day_and_can_be_taken_back() {
        let mut manifest = LogManifest::default();
        let mut days_kept = |days: u64, is_immediate, hour: i64| {
            let (wanted, now) = (Duration::from_secs(days * 86_400), hour * 3_600_000);
            let kept = apply(
                &mut manifest,
                wanted,
                is_immediate,
                Timestamp::from_millis(now),
            );
            kept.as_secs() / 86_400
        };
        assert_eq!(days_kept(90, false, 0), 90);
        assert_eq!([1, 24].map(|hour| days_kept(7, false, hour)), [90, 90]);
        assert_eq!(days_kept(90, false, 24), 90);
        assert_eq!([25, 49].map(|hour| days_kept(7, false, hour)), [90, 7]);
        assert_eq!(days_kept(1, true, 50), 1);
    }
}
