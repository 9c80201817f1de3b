//! The project's rules about itself, as checks that `cargo test` runs and `cargo xtask` prints.

pub mod checklists;
pub mod circles;
pub mod dist;
pub mod features;
pub mod jobs;
pub mod layers;
pub mod soak;
pub mod tidy;

use std::path::PathBuf;

// Makes `cargo xtask` share the build of its dependencies with the tests.
use xtask_features as _;

/// The workspace's root folder.
pub fn root() -> PathBuf {
    let here = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    here.parent().map(PathBuf::from).unwrap_or(here)
}
