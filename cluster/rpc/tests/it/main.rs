//! The crate against itself: real listeners and real channels on port 0.

mod limits;
mod nexus;
mod routing;
mod serving;
mod slow_links;
mod web;
