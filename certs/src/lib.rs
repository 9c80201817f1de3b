//! Transport security: who this process is, whom it trusts, and how both change while it runs. Files
//! are checked before anything of them is used; what is published can be handshaken with, and before
//! the first publication every handshake fails. Nothing here knows gRPC or what a peer may do.

mod digest;
mod error;
mod expiry;
mod identity;
pub mod issue;
mod issuers;
mod p521;
mod provider;
mod receiver;
mod revocation_list;
pub mod revoke;
mod served;
mod server_verifier;
mod source;
mod store;
mod verifier;
pub mod verify;

pub use digest::digest;
pub use error::CertError;
pub use expiry::Expiry;
pub use issue::{Issued, Leaf};
pub use issuers::Issuers;
pub use provider::provider;
pub use receiver::{ClientTls, ServerTls};
pub use revocation_list::RevocationList;
pub use served::Served;
pub use server_verifier::ServerVerifier;
pub use source::{ClientAuth, Identity, Pem, Protocols, Source};
pub use store::{Reload, Store};
pub use verify::Peer;
