//! Gives every test build the same features of third-party crates.
//!
//! Cargo selects features for the packages on its command line, so `cargo test -p X` would compile
//! its own variant of most dependencies. This empty crate depends on all of them, and the members
//! have it as a development dependency. `cargo xtask layers` checks the result.
