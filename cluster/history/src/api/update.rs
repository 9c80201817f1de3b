//! Updates: a file per RPC, and the wait that both share.

mod execute;
mod poll;
mod wait;

pub use self::{
    execute::{answer, update},
    poll::poll,
    wait::{Waited, abandoned, wait},
};
