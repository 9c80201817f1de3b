//! Finds out that gossip has split the cluster, and which side must yield. Pure: the caller supplies
//! the rows and the time.
//!
//! Hosts that cannot gossip with each other each act as the whole cluster, and take its shards from
//! each other. They still share the database, where a row that keeps changing shows a live host.
//! Every host puts the [`Rank`] of its side into its row, and yields only to a higher one. So the
//! side with the highest rank never yields, however many sides there are.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use proto_ids::Timestamp;
use tokio::time::Instant;

use crate::member::{Member, Role};

/// Longer than gossip takes to declare a member dead, so both sides have published their new ranks.
pub(crate) const SETTLED_AFTER: Duration = Duration::from_secs(4);

/// How well a set of hosts could be the cluster. Compared field by field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    /// The number of different roles.
    pub(crate) roles: u8,
    pub(crate) hosts: u16,
    /// When the oldest host started.
    pub(crate) oldest: Reverse<u64>,
}

/// A member's row.
#[derive(Clone, Debug)]
pub struct Contact {
    /// The member as it started, with all of its roles.
    pub member: Member,
    /// The rank of the hosts that it reaches. `None` before release 0.6.0.
    pub rank: Option<Rank>,
    /// By the member's own clock.
    pub renewed_at: Timestamp,
}

/// The members that have a row, and that gossip does not reach.
#[derive(Default)]
pub(crate) struct Unreached(BTreeMap<String, Watched>);

struct Watched {
    contact: Contact,
    since: Instant,
    /// When the row was last seen to have changed.
    renewed: Option<Instant>,
    /// The same for the first change. A frozen host renews its row once before it rejoins.
    first_renewed: Option<Instant>,
}

impl Rank {
    pub(crate) fn of<'a>(members: impl IntoIterator<Item = &'a Member>) -> Self {
        let members = Vec::from_iter(members);
        let is_played = |role: &&Role| members.iter().any(|member| member.rpc(**role).is_some());
        let starts = members.iter().map(|member| member.incarnation);
        Self {
            roles: Role::ALL.iter().filter(is_played).count() as u8,
            hosts: u16::try_from(members.len()).unwrap_or(u16::MAX),
            oldest: Reverse(starts.min().unwrap_or(u64::MAX)),
        }
    }
}

impl Contact {
    /// Whether the member reaches no other one, and so renews its row more often.
    pub(crate) fn is_alone(&self) -> bool {
        self.rank.is_some_and(|rank| rank.hosts == 1)
    }

    fn outranks(&self, own: Rank) -> bool {
        own < self.rank.unwrap_or_else(|| Rank::of([&self.member]))
    }
}

impl Unreached {
    /// Takes the current rows of all unreached members.
    pub fn observe(&mut self, contacts: Vec<Contact>, now: Instant) {
        let mut before = std::mem::take(&mut self.0);
        for contact in contacts {
            let id = contact.member.id.clone();
            let watched = match before.remove(&id) {
                Some(known) if known.contact.renewed_at == contact.renewed_at => known,
                Some(known) => Watched {
                    contact,
                    since: known.since,
                    renewed: Some(now),
                    first_renewed: known.first_renewed.or(Some(now)),
                },
                None => Watched {
                    contact,
                    since: now,
                    renewed: None,
                    first_renewed: None,
                },
            };
            self.0.insert(id, watched);
        }
    }

    /// Returns a member that outranks `own`, has renewed its row for at least `proof`, and did so
    /// within the last `live_for`.
    pub fn superior(
        &self,
        own: Rank,
        proof: Duration,
        live_for: Duration,
        now: Instant,
    ) -> Option<&Member> {
        let is_live = |watched: &Watched| match (watched.first_renewed, watched.renewed) {
            (Some(first), Some(last)) => first + proof <= last && now < last + live_for,
            _ => false,
        };
        let mut all = self.0.values();
        let found = all.find(|watched| is_live(watched) && watched.contact.outranks(own))?;
        Some(&found.contact.member)
    }

    /// Returns the rows that outrank `own`, each with the time when it was first read.
    pub fn outranking(&self, own: Rank) -> impl Iterator<Item = (&Contact, Instant)> {
        let all = self
            .0
            .values()
            .map(|watched| (&watched.contact, watched.since));
        all.filter(move |(contact, _)| contact.outranks(own))
    }

    /// Whether some row has changed within the last `period`.
    pub fn has_live_member(&self, period: Duration, now: Instant) -> bool {
        let mut renewals = self.0.values().filter_map(|watched| watched.renewed);
        renewals.any(|at| now < at + period)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn host(started: u64, roles: &[Role]) -> Member {
        let at = ([127, 0, 0, 1], 1).into();
        Member {
            id: started.to_string(),
            gossip: at,
            roles: roles.iter().map(|role| (*role, at)).collect(),
            incarnation: started,
        }
    }

    #[test]
    fn roles_count_before_hosts_and_hosts_before_age() {
        let [first, second, third] = [1, 2, 3].map(|started| host(started, &[Role::History]));
        let ranks = [
            Rank::of([&second]),
            Rank::of([&first]),
            Rank::of([&second, &third]),
            Rank::of([&host(4, &Role::ALL)]),
        ];
        assert!(ranks.is_sorted_by(|lower, higher| lower < higher));
    }

    #[test]
    fn only_a_row_that_keeps_changing_is_a_reason_to_yield() {
        let own = Rank::of([&host(2, &Role::ALL)]);
        let start = Instant::now();
        let mut unreached = Unreached::default();
        let mut yields = |second: u32, renewed_at: i64| {
            let contact = Contact {
                member: host(1, &Role::ALL),
                rank: None,
                renewed_at: Timestamp::from_millis(renewed_at),
            };
            let now = start + SECOND * second;
            unreached.observe(vec![contact], now);
            unreached
                .superior(own, SETTLED_AFTER, 7 * SECOND, now)
                .is_some()
        };
        assert!(!yields(0, 1) && !yields(20, 1), "it is dead or frozen");
        assert!(!yields(21, 2), "it has thawed, and is about to rejoin");
        assert!(yields(26, 3) && yields(32, 3));
        assert!(!yields(33, 3), "it has died");
    }
}
