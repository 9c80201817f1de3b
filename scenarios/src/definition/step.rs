//! The steps of a drill: what the operator does and what goes wrong.

mod action;
mod buffered_signals;
mod entry;
mod moving;
mod overload;
mod told;
mod words;

pub use action::Action;
pub use buffered_signals::BufferedSignalsStep;
pub use entry::{Line, Step};
pub use moving::{MovePhase, MoveStep};
pub use overload::OverloadStep;
pub use words::{
    Certificates, Damage, Ends, Flow, Replacement, Share, SharedStart, StoreCalls, StoredRow,
    SwitchoverStep, Untrusted, Way, WitnessFault,
};
