//! Generates messages, clients and servers from `proto/internal` and Temporal's public API.
//!
//! Only build scripts use this crate. It contains no `.proto` file, so editing one recompiles only
//! that file's `Layer` and the layers above it.

#![cfg(feature = "generate")]

mod allocations;
mod descriptors;
mod layer;
mod messages;
mod services;

use std::{env, error::Error, path::PathBuf};

pub use layer::Layer;
pub use messages::generate_messages;
pub use services::generate_services;

/// The result of a build script.
pub type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

fn env_path(variable: &str) -> Result<PathBuf> {
    let path = env::var_os(variable).ok_or_else(|| format!("{variable} is not set"))?;
    Ok(path.into())
}
