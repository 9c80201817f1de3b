//! The Worker Deployments of a namespace: their state, changes, merge rule and task routing.
//!
//! Every host caches the [`Deployments`] with their namespace, and `namespaces` stores and
//! replicates them. There is no I/O or clock here.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod overrides;
pub mod version;

mod deployments;
mod editor;
mod error;
mod import;
mod merge;
mod records;
mod route;
mod view;

pub use deployments::Deployments;
pub use editor::{Caller, Editor, Limits};
pub use error::Error;
pub use records::{DeploymentRecord, Records, Shared};
pub use route::Route;
pub use version::Version;
pub use view::{DeploymentView, VersionView};

#[cfg(test)]
mod tests;
