//! Switchovers and forced failovers as stored operations.
//!
//! The frontend that receives the request is the [`coordinator`], and the only writer of the
//! operation's record. The record describes the move but never decides it: the namespace row does.
//! So nothing resumes an operation whose coordinator died.

pub(crate) mod conclusion;
pub(crate) mod coordinator;
pub(crate) mod journal;
pub(crate) mod log;
pub(crate) mod loss_limits;
pub(crate) mod store;
pub(crate) mod unrecorded;
