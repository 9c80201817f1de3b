//! Connects a command to a frontend with the options of the `temporal` CLI. The operator commands
//! and the benchmark share this crate.
//!
//! Flags override environment variables, which override the profile in the configuration file.

mod connect;
mod environment;
mod flags;
mod profile;
mod reach;
mod tls;
mod toml_hint;

use std::collections::BTreeSet;

use cluster_runtime::terminal;
use parking_lot::Mutex;

pub use connect::Connection;
pub use environment::{Environment, isolate};
pub use flags::{ClientFlags, DEFAULT_ADDRESS, DEFAULT_NAMESPACE, Flag, TlsFiles};
pub use profile::Profile;
pub use reach::Unreachable;
pub use toml_hint::no_break_space_hint;

fn warn(message: &str) {
    print_once(&format!("warning: {message}"));
}

/// Prints a line once per process, because a command may open several connections.
fn print_once(message: &str) {
    static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if PRINTED.lock().insert(message.to_owned()) {
        eprintln!("{}", terminal::escape(message));
    }
}
