//! Rules for two copies of a run that hold different events under the same ids and versions, for
//! example after a database was rolled back. One copy is discarded. These rules select the events
//! that only the discarded copy has and that must be reapplied to the other.
//!
//! Reapplication is deduplicated by run, event id and version, but here that key also names an
//! event of the kept copy. Such an event is therefore reapplied under a *content key*: version 0
//! and a negative event id that is derived from its content. Every cluster derives the same key,
//! so the event is reapplied once however often and from wherever it is sent.

use std::collections::{BTreeMap, BTreeSet};

use cluster_core::{
    BranchDigest, VersionItem, component::schedule::drop_finished_actions, request::is_reappliable,
};
use proto_ids::{EventId, FailoverVersion};
use proto_messages::temporal::api::history::v1::{
    HistoryEvent, WorkflowExecutionSignaledEventAttributes,
    WorkflowExecutionUpdateAcceptedEventAttributes, history_event::Attributes,
};

/// The events of one branch of one copy.
#[derive(Clone, Debug, Default)]
pub struct BranchCopy {
    /// The readable events, by rising event id. A damaged branch has gaps.
    pub events: Vec<HistoryEvent>,
    /// Whether the events match their stored digest. Otherwise any of them may be damaged.
    pub is_verified: bool,
}

/// The copy of a run that is kept.
#[derive(Clone, Copy, Debug)]
pub struct KeptCopy<'a> {
    /// Its known branches.
    pub branches: &'a [BranchCopy],
    /// Its buffered events.
    pub buffered: &'a [HistoryEvent],
    /// The event ids and versions of this run that were already reapplied.
    pub reapplied: &'a BTreeSet<(i64, i64)>,
    /// The failover version of the namespace.
    pub failover_version: FailoverVersion,
}

impl BranchCopy {
    /// The last readable event.
    pub fn last(&self) -> Option<VersionItem> {
        self.events.last().map(|event| VersionItem {
            event_id: event.event_id.into(),
            version: event.version.into(),
        })
    }

    /// Whether the branch has exactly this event.
    pub fn contains(&self, event: &HistoryEvent) -> bool {
        self.event(event.event_id)
            .is_some_and(|own| BranchDigest::is_same_event(own, event))
    }

    /// The first event that differs between two branches although its id and version are equal.
    pub fn first_difference(&self, other: &Self) -> Option<EventId> {
        let differs = |own: &&HistoryEvent| {
            other.event(own.event_id).is_some_and(|theirs| {
                theirs.version == own.version && !BranchDigest::is_same_event(own, theirs)
            })
        };
        let first = self.events.iter().find(differs);
        first.map(|event| event.event_id.into())
    }

    /// The first difference, if both events have the same time. They are then one event, and one
    /// copy is damaged even if it matches its digest: the digest may be younger than the damage.
    pub fn first_altered_event(&self, other: &Self) -> Option<EventId> {
        let time = |copy: &Self, id: EventId| copy.event(id.get()).map(|event| event.event_time);
        self.first_difference(other)
            .filter(|id| time(self, *id) == time(other, *id))
    }

    pub(crate) fn event(&self, event_id: i64) -> Option<&HistoryEvent> {
        let found = self.events.binary_search_by_key(&event_id, |e| e.event_id);
        found.ok().map(|at| &self.events[at])
    }

    /// Whether `event` of `other` and this branch's event of the same id are one event, of which
    /// one copy is damaged. Independent events differ in both time and attributes, and damage
    /// rarely changes both.
    fn has_damaged_twin(&self, event: &HistoryEvent, other: &Self) -> bool {
        let Some(own) = self
            .event(event.event_id)
            .filter(|own| own.version == event.version)
        else {
            return false;
        };
        let has_same_time = own.event_time == event.event_time;
        if self.is_verified && other.is_verified {
            return has_same_time
                && !BranchDigest::is_same_event(own, event)
                && self.first_difference(other) == Some(EventId::new(event.event_id));
        }
        has_same_time || own.attributes == event.attributes
    }

    /// Whether the branches hold independent events under the same id and version.
    fn diverges_from(&self, other: &Self) -> bool {
        self.events.iter().any(|own| {
            let theirs = other.event(own.event_id);
            theirs.is_some_and(|theirs| theirs.version == own.version)
                && !other.contains(own)
                && !other.has_damaged_twin(own, self)
        })
    }
}

impl KeptCopy<'_> {
    /// Returns the events of the discarded branches that must be reapplied, in their order, each
    /// with the id and version under which it is deduplicated.
    ///
    /// A branch that has not diverged is an ordinary losing branch. Its stream may deliver it too,
    /// so its events keep their ids, unless the active cluster can still write their version.
    pub fn missing_events(&self, discarded: &[BranchCopy]) -> Vec<HistoryEvent> {
        self.select(discarded, |branch| {
            !self.branches.iter().any(|kept| branch.diverges_from(kept))
        })
    }

    /// [`Self::missing_events`] for events that have no place in a branch of this run, or that
    /// failed a check. All of them get content keys.
    pub fn missing_by_content(&self, discarded: &[BranchCopy]) -> Vec<HistoryEvent> {
        self.select(discarded, |_| false)
    }

    fn select(
        &self,
        discarded: &[BranchCopy],
        is_ordinary: impl Fn(&BranchCopy) -> bool,
    ) -> Vec<HistoryEvent> {
        let mut known = BTreeSet::new();
        for branch in self.branches {
            let events = branch.events.iter().chain(self.buffered);
            known.extend(content_keys(events).map(|(key, _)| key));
        }
        let mut missing = Vec::new();
        for branch in discarded {
            let is_ordinary = is_ordinary(branch);
            let (mut events, mut ids) = (Vec::new(), Vec::new());
            for (key, event) in content_keys(&branch.events) {
                let is_twin = |kept: &BranchCopy| kept.has_damaged_twin(event, branch);
                let is_past = event.version < self.failover_version.get() && event.event_id > 0;
                let (event_id, version) = match is_ordinary && is_past {
                    true => (event.event_id, event.version),
                    false => (key, 0),
                };
                let is_present = self.branches.iter().any(is_twin)
                    || self.reapplied.contains(&(key, 0))
                    || self.reapplied.contains(&(event_id, version));
                if known.insert(key) && !is_present {
                    events.push(event.clone());
                    ids.push((event_id, version));
                }
            }
            // This needs the original event ids, and must not change the content keys.
            drop_finished_actions(&mut events, &branch.events);
            for (mut event, id) in events.into_iter().zip(ids) {
                (event.event_id, event.version) = id;
                missing.push(event);
            }
        }
        missing
    }
}

/// The reappliable events with the event ids of their content keys. Equal events without an id of
/// their own are numbered, so that each of them counts.
fn content_keys<'a>(
    events: impl IntoIterator<Item = &'a HistoryEvent>,
) -> impl Iterator<Item = (i64, &'a HistoryEvent)> {
    let mut occurrences: BTreeMap<BranchDigest, i64> = BTreeMap::new();
    let events = events.into_iter().filter(|event| is_reappliable(event));
    events.map(move |event| {
        let identity = request_identity(event).unwrap_or_else(|| {
            // A buffered event keeps its time, but gets its id and version when it is flushed.
            let mut content = HistoryEvent {
                event_time: event.event_time,
                attributes: event.attributes.clone(),
                ..HistoryEvent::default()
            };
            let digest = BranchDigest::EMPTY.extend(&content);
            let occurrence = occurrences.entry(digest).or_default();
            *occurrence += 1;
            content.event_id = *occurrence;
            content
        });
        let digest = BranchDigest::EMPTY.extend(&identity);
        let bytes = digest.as_bytes().iter().take(8);
        let bits = bytes.fold(0, |bits: i64, byte| (bits << 8) | i64::from(*byte));
        // Negative, and far from the ids that mark buffered and transient events.
        ((bits | i64::MIN) & !(1 << 62), event)
    })
}

/// An event that holds only the id by which a signal or an update is deduplicated, if it has one.
/// A client's retry has the same id and another time.
fn request_identity(event: &HistoryEvent) -> Option<HistoryEvent> {
    let request = match event.attributes.as_ref()? {
        Attributes::WorkflowExecutionSignaledEventAttributes(a) if !a.request_id.is_empty() => {
            let signal = WorkflowExecutionSignaledEventAttributes {
                request_id: a.request_id.clone(),
                ..Default::default()
            };
            return Some(HistoryEvent {
                attributes: Some(Attributes::WorkflowExecutionSignaledEventAttributes(signal)),
                ..HistoryEvent::default()
            });
        }
        Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(a) => &a.request,
        Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(a) => &a.accepted_request,
        _ => return None,
    };
    let update = WorkflowExecutionUpdateAcceptedEventAttributes {
        protocol_instance_id: request.as_ref()?.meta.as_ref()?.update_id.clone(),
        ..Default::default()
    };
    Some(HistoryEvent {
        attributes: Some(Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(
            update,
        )),
        ..HistoryEvent::default()
    })
}

#[cfg(test)]
mod tests {
    use proto_ids::Timestamp;
    use proto_messages::{
        temporal::api::{
            history::v1::WorkflowExecutionUpdateAdmittedEventAttributes,
            update::v1::{Meta, Request},
        },
        time,
    };

    use super::*;

    fn event(event_id: i64, at: i64, attributes: Attributes) -> HistoryEvent {
        HistoryEvent {
            event_id,
            version: 1,
            event_time: Some(time::to_proto(Timestamp::from_nanos(at))),
            attributes: Some(attributes),
            ..HistoryEvent::default()
        }
    }

    fn signal(event_id: i64, at: i64, name: &str, request_id: &str) -> HistoryEvent {
        let signal = WorkflowExecutionSignaledEventAttributes {
            signal_name: name.into(),
            request_id: request_id.into(),
            ..Default::default()
        };
        let signal = Attributes::WorkflowExecutionSignaledEventAttributes(signal);
        event(event_id, at, signal)
    }

    fn verified(events: &[HistoryEvent]) -> BranchCopy {
        BranchCopy {
            events: events.to_vec(),
            is_verified: true,
        }
    }

    fn missing(
        kept: &[HistoryEvent],
        discarded: BranchCopy,
        reapplied: &[(i64, i64)],
        failover_version: i64,
    ) -> Vec<(i64, i64)> {
        let kept = KeptCopy {
            branches: &[verified(kept)],
            buffered: &[],
            reapplied: &reapplied.iter().copied().collect(),
            failover_version: failover_version.into(),
        };
        let events = kept.missing_events(&[discarded]);
        events.iter().map(|e| (e.event_id, e.version)).collect()
    }

    #[test]
    fn events_in_both_copies_are_not_missing_at_other_ids() {
        let kept = [signal(3, 10, "buffered", ""), signal(4, 20, "retry", "r")];
        let discarded = [
            signal(3, 11, "retry", "r"),
            signal(4, 10, "buffered", ""),
            signal(5, 10, "buffered", ""),
        ];
        // Only the second of the two equal signals is missing.
        let found = missing(&kept, verified(&discarded), &[], 2);
        assert!(matches!(found[..], [(..-1_000, 0)]), "{found:?}");
        assert_eq!(missing(&kept, verified(&discarded), &found, 2), []);
    }

    #[test]
    fn an_update_is_identified_by_its_id() {
        let request = |update_id: &str| Request {
            meta: Some(Meta {
                update_id: update_id.into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let admitted = WorkflowExecutionUpdateAdmittedEventAttributes {
            request: Some(request("both")),
            ..Default::default()
        };
        let admitted = Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(admitted);
        let accepted = |update_id| {
            Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(
                WorkflowExecutionUpdateAcceptedEventAttributes {
                    accepted_request: Some(request(update_id)),
                    ..Default::default()
                },
            )
        };
        let kept = [event(3, 10, admitted)];
        let count = |id| missing(&kept, verified(&[event(3, 20, accepted(id))]), &[], 1).len();
        assert_eq!((count("both"), count("only here")), (0, 1));
    }

    #[test]
    fn a_damaged_event_is_not_reapplied() {
        let kept = [signal(3, 10, "pay 100", "")];
        // Between verified copies, only an equal time shows that the events are one event.
        for (damaged, count) in [
            (signal(3, 10, "pay 900", ""), 0),
            (signal(3, 99, "pay 100", ""), 1),
        ] {
            let mut discarded = verified(&[damaged]);
            assert_eq!(missing(&kept, discarded.clone(), &[], 1).len(), count);
            discarded.is_verified = false;
            assert_eq!(missing(&kept, discarded, &[], 1), []);
        }
    }

    #[test]
    fn an_ordinary_losing_branch_keeps_its_event_ids() {
        let longer = [signal(3, 10, "shared", ""), signal(4, 20, "late", "")];
        assert_eq!(missing(&longer[..1], verified(&longer), &[], 2), [(4, 1)]);
        assert_eq!(missing(&longer[..1], verified(&longer), &[(4, 1)], 2), []);
        // The active cluster is about to write its own event 4 of version 1.
        let found = missing(&longer[..1], verified(&longer), &[], 1);
        assert!(matches!(found[..], [(..-1_000, 0)]), "{found:?}");
    }
}
