//! The steps of a drill: what the operator does and what goes wrong.

mod action;
mod entry;
mod overload;
mod told;
mod words;

pub use action::Action;
pub use entry::{Line, Step};
pub use overload::OverloadStep;
pub use words::{
    Certificates, Damage, Ends, Flow, Replacement, Share, SharedStart, StoreCalls, StoredRow,
    SwitchoverStep, Untrusted, Way, WitnessFault,
};
