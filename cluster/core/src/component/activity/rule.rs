//! Workflow rules pause activities: they are asked when a worker is about to get an attempt, and when one has failed.

use std::{fmt::Debug, sync::Arc};

use proto_ids::Timestamp;

use super::{ActivityInfo, Pause};
use crate::MutableState;

/// Which activities a rule means. A pure function of its arguments.
pub trait Condition: Debug + Send + Sync {
    /// Whether it means this one.
    fn holds(&self, run: &MutableState, activity: &ActivityInfo) -> bool;
}

/// A workflow rule of the namespace.
#[derive(Clone, Debug)]
pub struct Rule {
    /// Which activities it pauses.
    pub condition: Arc<dyn Condition>,
    /// What they tell of their pause, but for its time.
    pub pause: Pause,
    /// It pauses nothing after this.
    pub expires: Option<Timestamp>,
}
