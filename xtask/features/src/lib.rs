//! Gives every test build the same features of third-party crates.
//!
//! Cargo selects features for the packages on its command line, so `cargo test -p X` would compile
//! its own variant of most dependencies. This crate depends on all of them, and the members
//! have it as a development dependency. `cargo xtask layers` checks the result.
//!
//! Since every test can use this crate, it also has [`skip`].

use std::io::Write;

/// Reports that the calling test cannot run, or runs only in part, because `missing` is absent.
///
/// # Panics
///
/// Panics if `MERIDIAN_NO_SKIPS` is set, as it is in CI.
#[track_caller]
pub fn skip(missing: &str) {
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    let is_allowed = std::env::var_os("MERIDIAN_NO_SKIPS").is_none();
    assert!(
        is_allowed,
        "{test} needs {missing}, and MERIDIAN_NO_SKIPS is set"
    );
    // The test harness hides `eprintln!` of a passing test, but not a direct write.
    let notice = format!("SKIPPED {test}: needs {missing}\n");
    let written = std::io::stderr().write_all(notice.as_bytes());
    written.expect("write the notice");
}
