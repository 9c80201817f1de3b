//! The HTTP client, for the services that call web servers outside the cluster.

pub use schema_http::{Proxies, WebClient, WebError, is_too_large, without_credentials};
