//! The slots of a task queue with a concurrency limit. Pure.
//!
//! An activity holds a slot while history reports its attempt as started, and while a poll has a
//! *ticket* to start it. History reports the start before it settles the ticket, so the count never
//! falls below the number of started attempts.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use namespaces::ConcurrencyLimits;
use proto_ids::maps::HashMap;
use proto_messages::meridian::{
    history::v1::{SlotTicket, slot_change::Change},
    taskqueue::v1::SlotHolder,
};

/// A ticket that is not settled this long after its call has ended may never have reached history.
const SETTLED_WITHIN: Duration = Duration::from_millis(500);

/// Names an activity, which has at most one started attempt.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct ActivityKey {
    workflow_id: String,
    run_id: String,
    scheduled_event_id: i64,
}

#[derive(Debug)]
struct Holder {
    fairness_key: Arc<str>,
    /// Set while history reports its attempt.
    started: Option<Started>,
    tickets: u32,
}

#[derive(Debug)]
struct Started {
    activity_id: String,
    is_paused: bool,
}

#[derive(Debug)]
struct Ticket {
    activity: ActivityKey,
    call_ended_at: Option<Instant>,
}

/// Which waiting tasks may have become dispatchable.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Freed {
    /// Those of these keys, and those that waited only for the limit of the whole queue.
    Keys(Vec<Arc<str>>),
    /// Any, because the limits or the session have changed.
    All,
}

/// The slots in use, shared by all versions of the task queue.
#[derive(Debug)]
pub(crate) struct Slots {
    limits: ConcurrencyLimits,
    /// `None` while the started attempts are unknown. Nothing is dispatched then.
    session_id: Option<u64>,
    holders: HashMap<ActivityKey, Holder>,
    by_key: HashMap<Arc<str>, u32>,
    keys_at_limit: usize,
    tickets: BTreeMap<u64, Ticket>,
    last_ticket: u64,
    freed: Option<Freed>,
}

impl ActivityKey {
    fn of(holder: &SlotHolder) -> Self {
        Self {
            workflow_id: holder.workflow_id.clone(),
            run_id: holder.run_id.clone(),
            scheduled_event_id: holder.scheduled_event_id,
        }
    }
}

impl Slots {
    pub(crate) fn new(limits: ConcurrencyLimits) -> Self {
        Self {
            limits,
            session_id: None,
            holders: HashMap::default(),
            by_key: HashMap::default(),
            keys_at_limit: 0,
            tickets: BTreeMap::new(),
            last_ticket: 0,
            freed: None,
        }
    }

    pub(crate) fn limits(&self) -> ConcurrencyLimits {
        self.limits
    }

    /// Changes the limits. Attempts above a lower limit keep their slots.
    pub(crate) fn set_limits(&mut self, limits: ConcurrencyLimits) {
        if self.limits != limits {
            self.limits = limits;
            let full = self.by_key.keys().filter(|key| self.is_key_full(key));
            self.keys_at_limit = full.count();
            self.freed = Some(Freed::All);
        }
    }

    /// Replaces the count with the attempts that all shards have reported in a new session. The
    /// tickets of earlier sessions can start nothing any more.
    pub(crate) fn begin_session(&mut self, id: u64, started: Vec<SlotHolder>) {
        *self = Self::new(self.limits);
        for holder in started {
            self.apply(Change::Taken(holder));
        }
        self.session_id = Some(id);
        self.freed = Some(Freed::All);
    }

    /// Stops dispatch until the next session.
    pub(crate) fn end_session(&mut self) {
        self.session_id = None;
    }

    /// Returns the slots in use; `None` without a session.
    pub(crate) fn in_use(&self) -> Option<usize> {
        self.session_id.map(|_| self.holders.len())
    }

    pub(crate) fn keys_at_limit(&self) -> usize {
        self.keys_at_limit
    }

    /// Whether the task queue as a whole may start another attempt.
    pub(crate) fn has_free_slot(&self) -> bool {
        let is_below_limit = |in_use| self.limits.total.is_none_or(|it| in_use < it as usize);
        self.in_use().is_some_and(is_below_limit)
    }

    pub(crate) fn is_key_full(&self, key: &str) -> bool {
        let in_use = || self.by_key.get(key).copied().unwrap_or(0);
        (self.limits.per_key).is_some_and(|limit| limit.get() <= in_use())
    }

    /// Takes a slot for a task that a poll is about to start. The caller has checked the limits.
    pub(crate) fn reserve(&mut self, task: SlotHolder) -> SlotTicket {
        debug_assert!(self.has_free_slot() && !self.is_key_full(&task.fairness_key));
        let activity = ActivityKey::of(&task);
        self.hold(activity.clone(), &task.fairness_key).tickets += 1;
        self.last_ticket += 1;
        let ticket = Ticket {
            activity,
            call_ended_at: None,
        };
        self.tickets.insert(self.last_ticket, ticket);
        SlotTicket {
            session_id: self.session_id.unwrap_or_default(),
            number: self.last_ticket,
            lowest_open: *self.tickets.keys().next().unwrap_or(&self.last_ticket),
        }
    }

    /// Takes back a ticket that was never sent to history.
    pub(crate) fn cancel(&mut self, ticket: SlotTicket) {
        if self.session_id == Some(ticket.session_id) {
            self.settle(ticket.number);
        }
    }

    /// Notes that the call with this ticket has returned, or was cancelled.
    pub(crate) fn note_call_ended(&mut self, ticket: SlotTicket, now: Instant) {
        if self.session_id == Some(ticket.session_id)
            && let Some(open) = self.tickets.get_mut(&ticket.number)
        {
            open.call_ended_at = Some(now);
        }
    }

    /// Whether a ticket holds a slot that only a new session can free safely.
    pub(crate) fn has_lost_ticket(&self, now: Instant) -> bool {
        let mut ended = self.tickets.values().filter_map(|it| it.call_ended_at);
        ended.any(|at| at + SETTLED_WITHIN < now)
    }

    /// Takes a report of the current session.
    pub(crate) fn apply(&mut self, change: Change) {
        match change {
            Change::Taken(holder) => self.note_started(holder),
            Change::Freed(holder) => {
                self.release(&ActivityKey::of(&holder), |it| it.started = None)
            }
            Change::SettledTicket(number) => self.settle(number),
        }
    }

    /// Returns what was freed since the last call.
    pub(crate) fn take_freed(&mut self) -> Option<Freed> {
        self.freed.take()
    }

    /// Returns some holders, beginning with those of the key that has the most.
    pub(crate) fn holders(&self, count_max: usize) -> Vec<SlotHolder> {
        let mut all = Vec::from_iter(&self.holders);
        all.sort_unstable_by_key(|(activity, holder)| {
            let key = &holder.fairness_key;
            (Reverse(self.by_key.get(key)), key, *activity)
        });
        let first = all.into_iter().take(count_max);
        Vec::from_iter(first.map(|(activity, holder)| {
            SlotHolder {
                workflow_id: activity.workflow_id.clone(),
                run_id: activity.run_id.clone(),
                scheduled_event_id: activity.scheduled_event_id,
                fairness_key: holder.fairness_key.to_string(),
                activity_id: holder
                    .started
                    .as_ref()
                    .map(|it| it.activity_id.clone())
                    .unwrap_or_default(),
                is_paused: holder.started.as_ref().is_some_and(|it| it.is_paused),
            }
        }))
    }

    fn settle(&mut self, number: u64) {
        if let Some(ticket) = self.tickets.remove(&number) {
            self.release(&ticket.activity, |holder| holder.tickets -= 1);
        }
    }

    /// Gives an activity a slot of this key, unless it has one.
    fn hold(&mut self, activity: ActivityKey, fairness_key: &str) -> &mut Holder {
        if !self.holders.contains_key(&activity) {
            self.count_up(fairness_key.into());
        }
        self.holders.entry(activity).or_insert_with(|| Holder {
            fairness_key: fairness_key.into(),
            started: None,
            tickets: 0,
        })
    }

    fn note_started(&mut self, reported: SlotHolder) {
        let holder = self.hold(ActivityKey::of(&reported), &reported.fairness_key);
        holder.started = Some(Started {
            activity_id: reported.activity_id,
            is_paused: reported.is_paused,
        });
        // The slot may have been taken for an earlier attempt or an outdated task, under another key.
        if *holder.fairness_key != reported.fairness_key {
            let key = Arc::<str>::from(reported.fairness_key);
            let earlier = std::mem::replace(&mut holder.fairness_key, key.clone());
            self.count_up(key);
            self.count_down(earlier);
        }
    }

    /// Frees an activity's slot if it is neither started nor about to be.
    fn release(&mut self, activity: &ActivityKey, change: impl FnOnce(&mut Holder)) {
        let Some(holder) = self.holders.get_mut(activity) else {
            return;
        };
        change(holder);
        if holder.started.is_none() && holder.tickets == 0 {
            let key = holder.fairness_key.clone();
            self.holders.remove(activity);
            self.count_down(key);
        }
    }

    fn count_up(&mut self, key: Arc<str>) {
        let was_full = self.is_key_full(&key);
        *self.by_key.entry(key.clone()).or_default() += 1;
        self.keys_at_limit += usize::from(!was_full && self.is_key_full(&key));
    }

    fn count_down(&mut self, key: Arc<str>) {
        let was_full = self.is_key_full(&key);
        match self.by_key.get_mut(&key) {
            Some(count) if 1 < *count => *count -= 1,
            _ => drop(self.by_key.remove(&key)),
        }
        let has_room_again = was_full && !self.is_key_full(&key);
        self.keys_at_limit -= usize::from(has_room_again);
        if let Freed::Keys(keys) = self.freed.get_or_insert(Freed::Keys(Vec::new()))
            && has_room_again
        {
            keys.push(key);
        }
    }
}

#[cfg(test)]
mod tests;
