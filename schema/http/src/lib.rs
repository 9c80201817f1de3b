//! The transport of stores that speak HTTP: a pooled client, and AWS request signing.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod aws;
mod client;
mod connector;
mod failure;
mod tls;

pub use aws::{AwsCredential, AwsSigner, AwsVariables};
pub use client::{Client, HttpError};
pub use failure::FailureKind;
pub use tls::{Tls, TlsOptions};
