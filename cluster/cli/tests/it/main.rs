//! The commands against a server whose answers the test chooses.

mod escaping;
mod moves;
mod pair;
mod server;
mod status;
mod unreachable;
mod verify;
