//! The pure core: workflow state and its rules.
//!
//! A request or an event batch goes in; events, tasks and a state change come out. There is no I/O, no
//! clock, no randomness and no async here: `now`, ids and limits are arguments. Live execution, replay,
//! reset and replication share the one applier in `apply`, so they cannot diverge.
//!
//! Laws, each a property test: replay equals live; the same input gives the same bytes; derived tasks are
//! among the rebuilt ones; event ids are gapless and versions never fall.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod component;
pub mod context;
pub mod cron;
pub mod mutable_state;
pub mod payload;
mod receipts;
pub mod record;
pub mod request;
pub mod retry;
pub mod task;
pub mod transition;
pub mod version;

mod apply;
mod branch_digest;
mod cache_epoch;
mod chasm;
mod command;
mod decision;
mod describe;
mod event;
mod failure_chain;
mod invariants;
mod item;
mod limits;
mod message;
mod pending_tasks;
mod recreate;
mod replica;
mod reset;
mod snapshot;
mod sync;
mod transition_history;
mod unwritten;
mod view;
mod worker_cache;

pub use branch_digest::BranchDigest;
pub use cache_epoch::{CacheEpoch, Rewind};
pub use component::start::Start;
pub use context::{DecisionContext, DefaultRetry, IdSeed, Limits, OtherNamespace};
pub use event::BUFFERED;
pub use failure_chain::shorten_in_batch;
pub use item::ItemKey;
pub use limits::{DELETION_REASON, PARENT_CLOSE_REASON, RESETTER, SERVER, VERSION_CONFLICT};
pub use message::{MessageAnswer, MessageEnd};
pub use mutable_state::MutableState;
pub use receipts::RemoteReceipts;
pub use record::{ItemRow, RecordError};
pub use recreate::Recreation;
pub use request::Request;
pub use reset::Reset;
pub use snapshot::{NoSnapshot, TRANSIENT_EVENT};
pub use sync::NonHistoryState;
pub use task::{Task, TaskKind};
pub use transition::{
    Applied, Corrupt, Delta, Durability, EventBatch, NewRun, Refusal, Reply, Transition,
};
pub use unwritten::BufferedEvents;
pub use version::{BranchToken, VersionHistories, VersionHistory, VersionItem};
pub use view::WORKFLOW_ARCHETYPE;
