//! The state of a standalone activity, beside that which every pending activity has.

use std::ops::Deref;

use proto_messages::meridian::record::v1::StandaloneActivity;

/// The standalone activity that a run is, if it is one.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OwnActivity(pub(super) Option<Box<StandaloneActivity>>);

impl Deref for OwnActivity {
    type Target = Option<Box<StandaloneActivity>>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}
