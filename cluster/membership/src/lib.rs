//! Membership of the cluster, and the member that owns a key. Members find each other through rows in
//! the store and keep each other in sight by gossip (SWIM). This crate maps keys to members; what a key
//! stands for, and who may act on it, is decided elsewhere: the store's fences are the arbiter of
//! ownership, a ring is only everybody's best guess.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod changes;
mod contacts;
mod discovery;
mod gossip;
mod member;
mod membership;
mod node;
mod ring;
mod roster;
mod seal;
mod split;
mod wire;
mod withdrawal;

pub use changes::HostChange;
pub use contacts::{ContactError, Contacts, StoreContacts};
pub use gossip::Timing;
pub use member::{Member, Role, UnknownRole};
pub use membership::{Join, Membership, TooFew};
pub use ring::Ring;
pub use roster::{HostEntry, Roster};
pub use seal::{KeySource, Keys};
pub use split::{Contact, Rank};
pub use wire::WireError;
pub use withdrawal::{Cause, Withdrawal};
