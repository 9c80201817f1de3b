//! Certificates are tested by what is served: real files, real handshakes.

mod handshake;
mod issuers;
mod issuing;
mod kinds;
