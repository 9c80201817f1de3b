//! The rows of the service that Nexus calls over HTTP become.

use crate::{Rpc, kinds::*};

#[rustfmt::skip] // a table
pub(crate) const RPCS: &[Rpc] = &[
    served("DispatchNexusTask",      DISPATCH),
    served("CompleteNexusOperation", COMPLETE_OPERATION),
];
