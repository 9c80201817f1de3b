//! The tests of the crate, in one program.

mod admission_model;
mod storage;
