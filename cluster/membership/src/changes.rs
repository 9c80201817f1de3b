//! The hosts that are missing, have withdrawn or have just restarted. Pure: the caller supplies the
//! time.
//!
//! A ring closes around a failed host within seconds, and then looks healthy. This record lets the
//! status still name that host. It needs no database, which may be what has failed.

use std::{collections::BTreeMap, fmt, net::SocketAddr, sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::Member;

/// Gossip does not distinguish a failed host from one that was removed, so both are forgotten.
const MISSING_SHOWN_FOR: Duration = Duration::from_secs(600);
const RESTART_SHOWN_FOR: Duration = Duration::from_secs(30);

/// What has happened to one host. It displays as a sentence for an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostChange {
    address: SocketAddr,
    state: State,
    age: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Working,
    Restarted,
    Withdrawn,
    Missing,
}

/// The hosts that this process has seen, by their gossip address.
#[derive(Default)]
pub(crate) struct Changes {
    hosts: BTreeMap<SocketAddr, Host>,
}

struct Host {
    /// Changes with each start.
    id: String,
    /// The most roles that this process has had.
    role_count: usize,
    state: State,
    since: Instant,
}

impl Changes {
    /// Takes all members that gossip reaches.
    pub fn observe(&mut self, members: &[Arc<Member>], now: Instant) {
        let mut before = std::mem::take(&mut self.hosts);
        for member in members {
            let mut host = match before.remove(&member.gossip) {
                Some(host) if host.id == member.id => host,
                Some(_) => Host::new(member, State::Restarted, now),
                None => Host::new(member, State::Working, now),
            };
            host.role_count = host.role_count.max(member.roles.len());
            if member.roles.is_empty() || member.roles.len() < host.role_count {
                host.enter(State::Withdrawn, now);
            } else if host.state != State::Restarted {
                host.enter(State::Working, now);
            }
            self.hosts.insert(member.gossip, host);
        }
        for (address, mut host) in before {
            host.enter(State::Missing, now);
            if host.is_shown(now) {
                self.hosts.insert(address, host);
            }
        }
    }

    pub fn list(&self, now: Instant) -> Vec<HostChange> {
        let shown = self.hosts.iter().filter(|(_, host)| host.is_shown(now));
        shown
            .map(|(address, host)| HostChange {
                address: *address,
                state: host.state,
                age: now.saturating_duration_since(host.since),
            })
            .collect()
    }
}

impl Host {
    fn new(member: &Member, state: State, since: Instant) -> Self {
        Self {
            id: member.id.clone(),
            role_count: member.roles.len(),
            state,
            since,
        }
    }

    fn enter(&mut self, state: State, now: Instant) {
        if self.state != state {
            self.state = state;
            self.since = now;
        }
    }

    fn is_shown(&self, now: Instant) -> bool {
        match self.state {
            State::Working => false,
            State::Restarted => now < self.since + RESTART_SHOWN_FOR,
            State::Withdrawn => true,
            State::Missing => now < self.since + MISSING_SHOWN_FOR,
        }
    }
}

impl fmt::Display for HostChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.age.as_secs();
        write!(f, "host {} ", self.address)?;
        match self.state {
            State::Working => write!(f, "works"),
            State::Restarted => write!(f, "restarted {seconds} s ago"),
            State::Missing => write!(f, "shut down or stopped responding {seconds} s ago"),
            // Gossip does not carry the cause.
            State::Withdrawn => write!(
                f,
                "gave up its work {seconds} s ago, because it cannot use the database or reach \
                 another host; see its /health/ready"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Role;

    fn member(id: &str, role_count: usize) -> Arc<Member> {
        let gossip = ([10, 0, 0, 1], 6933).into();
        let roles = Role::ALL[..role_count].iter().map(|role| (*role, gossip));
        Arc::new(Member {
            id: id.to_owned(),
            gossip,
            roles: roles.collect(),
            incarnation: 1,
        })
    }

    /// Returns what is shown some time after a sequence of views.
    fn shown(views: &[Option<Arc<Member>>], after: Duration) -> Option<State> {
        let now = Instant::now();
        let mut changes = Changes::default();
        for view in views {
            changes.observe(view.as_slice(), now);
        }
        changes.list(now + after).pop().map(|change| change.state)
    }

    #[test]
    fn a_missing_host_is_shown_until_it_returns_or_is_forgotten() {
        let views = [Some(member("a", 4)), None, Some(member("a", 4))];
        assert_eq!(shown(&views[..2], RESTART_SHOWN_FOR), Some(State::Missing));
        assert_eq!(shown(&views[..2], MISSING_SHOWN_FOR), None);
        assert_eq!(shown(&views, Duration::ZERO), None);
    }

    #[test]
    fn a_withdrawal_is_shown_while_it_lasts() {
        let views = [4, 1, 4].map(|roles| Some(member("a", roles)));
        assert_eq!(
            shown(&views[..2], MISSING_SHOWN_FOR),
            Some(State::Withdrawn)
        );
        assert_eq!(shown(&views, Duration::ZERO), None);
        assert_eq!(
            shown(&[Some(member("a", 0))], Duration::ZERO),
            Some(State::Withdrawn)
        );
    }

    #[test]
    fn a_restart_with_fewer_services_is_no_withdrawal() {
        let views = [Some(member("a", 4)), Some(member("b", 1))];
        assert_eq!(shown(&views, Duration::ZERO), Some(State::Restarted));
        assert_eq!(shown(&views, RESTART_SHOWN_FOR), None);
    }
}
