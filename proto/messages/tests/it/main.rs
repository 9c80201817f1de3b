//! The hand-written parts of the message crate.

mod aliases;
mod attributes;
mod batch;
mod datetime;
mod tags;
mod time;
mod token;
mod value;
