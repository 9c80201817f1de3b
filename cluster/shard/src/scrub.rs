//! The scrub: checks the stored rows of runs, bypassing the caches.
//!
//! A run is first checked without its lock, so an intact run costs clients nothing and does not
//! enter the cache. Anything that looks wrong is confirmed under the lock, because a concurrent
//! write or deletion can look the same.
//!
//! Damage to state and history is reported, and only another cluster's copy can repair it. Rows
//! that are derived from the state (current pointer, timers, visibility) are rebuilt here.

mod backfill;
mod damage;
mod dead_letters;
mod history;
mod page;
mod pointer;
mod run;
mod timers;
mod visibility;

pub use page::{Scrub, Scrubbed};
