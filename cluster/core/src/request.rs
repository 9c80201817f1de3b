//! Requests to an existing run. Each is a type of the component that answers it.

mod fire;
mod handle;
mod reapply;

pub use fire::Fire;
pub(crate) use reapply::reapply_event;
pub use reapply::{Reapply, is_reappliable};

use crate::{Refusal, decision::Decision};

/// A request, as the component answers it that owns the type.
pub trait Decide: Send + 'static {
    /// Refuses the request, or writes its events and changes the state. The run is open.
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal>;
}

/// What a request does.
type Deciding = dyn FnOnce(&mut Decision<'_>) -> Result<(), Refusal> + Send;

/// Any request.
pub struct Request(Box<Deciding>);

impl<R: Decide> From<R> for Request {
    fn from(request: R) -> Self {
        Self(Box::new(|decision| request.decide(decision)))
    }
}
