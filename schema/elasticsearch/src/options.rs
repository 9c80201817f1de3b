//! How to reach the servers.

use schema_http::{AwsCredential, Tls};

/// The servers and the index.
pub struct Options {
    /// Base URLs without a trailing slash. The next one is used when one fails.
    pub urls: Vec<String>,
    /// The configured name. The index has the prefix `meridian_`, because Temporal's index and
    /// template under that name have another mapping.
    pub index: String,
    /// How requests are authenticated.
    pub authentication: Authentication,
    /// For `https` URLs.
    pub tls: Tls,
}

/// How requests are authenticated.
pub enum Authentication {
    /// Not at all, or by a client certificate.
    None,
    /// HTTP basic authentication.
    Basic {
        /// The user.
        username: String,
        /// The user's password.
        password: String,
    },
    /// AWS Signature Version 4.
    Aws {
        /// The region of the domain.
        region: String,
        /// `None` uses the credentials of the environment.
        key: Option<AwsCredential>,
    },
}
