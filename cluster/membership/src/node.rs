//! A member as the gossip protocol knows it: distinguished by its gossip address, and of two at the same
//! address the later incarnation is the living one.

use std::{net::SocketAddr, ops::Deref, sync::Arc};

use foca::Identity;

use crate::{Member, Role};

/// A member, cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node(Arc<Member>);

impl Node {
    pub(crate) fn new(member: Member) -> Self {
        Self(Arc::new(member))
    }

    pub(crate) fn member(&self) -> Arc<Member> {
        self.0.clone()
    }

    /// The next incarnation, which replaces this one in every member's view.
    pub(crate) fn successor(&self, roles: Vec<(Role, SocketAddr)>) -> Self {
        Self::new(Member {
            incarnation: self.incarnation.saturating_add(1_000_000_000),
            roles,
            ..(*self.0).clone()
        })
    }
}

impl Deref for Node {
    type Target = Member;

    fn deref(&self) -> &Member {
        &self.0
    }
}

impl Identity for Node {
    type Addr = SocketAddr;

    /// A member that was declared dead in error comes back as a later incarnation. Later by a second: incarnations begin as
    /// times, and one that started with a clock behind that of its predecessor is declared dead until it has passed that one.
    fn renew(&self) -> Option<Self> {
        Some(self.successor(self.roles.clone()))
    }

    fn addr(&self) -> SocketAddr {
        self.gossip
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        (self.incarnation, &self.id) > (adversary.incarnation, &adversary.id)
    }
}
