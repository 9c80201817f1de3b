//! The HTTP client for stores and web servers: pooling, proxies, TLS, AWS request signing and the
//! error policy.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod aws;
mod client;
mod connector;
mod error;
mod proxy;
mod tls;
mod url;

pub use aws::{AwsCredential, AwsSigner, AwsVariables};
pub use client::{RESPONSE_BYTES_MAX, Transfer, WebClient};
pub use error::{FailureKind, WebError, is_too_large};
pub use proxy::Proxies;
pub use tls::{Tls, TlsOptions};
pub use url::without_credentials;
