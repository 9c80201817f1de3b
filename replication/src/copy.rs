//! A shard's part of backups, restores and rehearsals: it exports runs, and builds them in a copy of
//! their namespace with the one event applier.
//!
//! A copy is filled in two passes. [`import`] stores histories, in any order of runs. An open run is
//! a zombie then, and no run has tasks. [`activate`] follows once all histories are complete, because
//! only then is it known which run of a workflow id is the current one.
//!
//! [`recreate`] puts one workflow back into its own namespace instead.
//!
//! `replication-backup` decides which runs are copied, and where their histories are cut.

mod activate;
mod export;
mod import;
mod recreate;
mod rehearsal;
mod transaction;

pub(crate) use self::{
    activate::activate, export::export, import::import, recreate::recreate, rehearsal::replays,
};
