use std::num::NonZeroU32;

use super::*;

fn holder(workflow_id: &str, fairness_key: &str) -> SlotHolder {
    SlotHolder {
        workflow_id: workflow_id.into(),
        fairness_key: fairness_key.into(),
        ..Default::default()
    }
}

fn limits(total: u32, per_key: u32) -> ConcurrencyLimits {
    ConcurrencyLimits {
        total: Some(total),
        per_key: NonZeroU32::new(per_key),
    }
}

fn in_session(total: u32, per_key: u32) -> Slots {
    let mut slots = Slots::new(limits(total, per_key));
    assert!(!slots.has_free_slot(), "the count is unknown");
    slots.begin_session(7, Vec::new());
    assert_eq!(slots.take_freed(), Some(Freed::All));
    slots
}

#[test]
fn a_slot_is_held_from_the_ticket_until_both_it_and_the_attempt_have_ended() {
    let mut slots = in_session(1, 0);
    let ticket = slots.reserve(holder("a", ""));
    for change in [
        Change::Taken(holder("a", "")),
        Change::SettledTicket(ticket.number),
    ] {
        slots.apply(change);
        assert_eq!((slots.in_use(), slots.take_freed()), (Some(1), None));
    }
    slots.apply(Change::Freed(holder("a", "")));
    assert_eq!(slots.take_freed(), Some(Freed::Keys(Vec::new())));
    assert!(slots.has_free_slot());
}

#[test]
fn the_late_end_of_an_attempt_does_not_free_the_slot_of_the_next_one() {
    let mut slots = in_session(2, 0);
    slots.apply(Change::Taken(holder("a", "")));
    slots.reserve(holder("a", ""));
    slots.apply(Change::Freed(holder("a", "")));
    assert_eq!(slots.in_use(), Some(1));
}

#[test]
fn a_ticket_of_an_earlier_session_frees_nothing() {
    let mut slots = in_session(1, 0);
    let old = slots.reserve(holder("a", ""));
    slots.begin_session(8, Vec::new());
    assert_eq!(slots.reserve(holder("b", "")).number, old.number);
    slots.cancel(old);
    assert!(!slots.has_free_slot());
}

#[test]
fn a_ticket_that_history_never_settles_is_lost() {
    let mut slots = in_session(1, 0);
    let ticket = slots.reserve(holder("a", ""));
    let now = Instant::now();
    assert!(!slots.has_lost_ticket(now + 10 * SETTLED_WITHIN));
    slots.note_call_ended(ticket, now);
    assert!(!slots.has_lost_ticket(now));
    assert!(slots.has_lost_ticket(now + 2 * SETTLED_WITHIN));
}

#[test]
fn an_attempt_counts_for_the_key_that_history_reports() {
    let mut slots = in_session(9, 1);
    slots.apply(Change::Taken(holder("a", "old")));
    slots.apply(Change::Taken(holder("a", "new")));
    assert_eq!(slots.take_freed(), Some(Freed::Keys(vec!["old".into()])));
    let outdated = slots.reserve(holder("a", "old"));
    slots.cancel(outdated);
    assert!(slots.is_key_full("new") && !slots.is_key_full("old"));
    assert_eq!(slots.keys_at_limit(), 1);
    slots.set_limits(limits(9, 2));
    assert_eq!(slots.keys_at_limit(), 0);
}
