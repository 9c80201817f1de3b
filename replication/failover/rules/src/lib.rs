//! The order of the steps that move a namespace or change its protection. Pure.
//!
//! Each [`Procedure`] is a function of the results so far, and [`next`] returns its next step. The
//! executor in `replication-failover` performs that step, and appends the result.
//!
//! | Procedure | Runs in | Purpose |
//! |---|---|---|
//! | [`Request`] | The addressed cluster | An operator's or a plan's switchover, forced failover or recovery |
//! | [`Handover`] | The active cluster | The part of a switchover that pauses writes |
//! | [`Decision`] | The surviving cluster | An automatic takeover, or continuing alone |
//! | [`Guarantee`] | The active cluster | The phases of synchronous replication |
//! | [`Arming`] | The active cluster | Arms automatic failover |
//!
//! A procedure can stop after any step, and nothing resumes it. Safety rests on the namespace's row:
//! each [`Write`] is a compare-and-set, and a handover has a deadline, at which another job ends it.
//!
//! A [`Relocation`] takes a namespace to other clusters. One of its steps is a [`Request`].

mod handover;
mod procedure;
mod protection;
mod relocation;
mod request;
mod write;

pub use handover::{Handover, HandoverAction};
pub use procedure::{Ending, Flow, Mode, Procedure, Replay, Status, Step, StepResult, next};
pub use protection::{Arming, ArmingAction, Decision, DecisionAction, Guarantee, GuaranteeAction};
pub use relocation::{Relocation, RelocationStage, RelocationStep};
pub use request::{Kind, Request, RequestAction};
pub use write::{Active, Pause, Row, Write};
