//! A running member can withdraw from rings, so that other members take its keys.
//!
//! It gossips as a later incarnation with fewer roles, which every release understands.

use std::collections::BTreeMap;

use crate::member::Role;

/// Why a member withdraws. The causes begin and end independently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// Gossip does not reach live members.
    Split,
    /// It cannot use the database, but another member can.
    Database,
}

/// The rings that a member leaves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Withdrawal {
    /// The roles of those rings.
    pub roles: Vec<Role>,
    /// The evidence and the remedy, for an operator.
    pub reason: String,
}

pub(crate) type Withdrawals = BTreeMap<Cause, Withdrawal>;
