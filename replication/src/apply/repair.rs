//! The repair of a run whose copies have diverged, or whose local copy is damaged or has
//! unconfirmed writes.

mod commit;
mod decision;
mod kept_copy;
mod limiter;
mod local_copy;
mod mismatch;
mod remote_copy;
mod replace;
mod request;
mod unconfirmed;

pub use limiter::RepairLimiter;
