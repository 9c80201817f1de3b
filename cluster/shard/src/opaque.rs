//! Hides a field's type from the compiler's proofs of `Send` and `Sync`.

use std::{borrow::Borrow, ops::Deref};

/// A value behind a trait object, at the cost of a virtual call for each access.
///
/// A shard contains queues that contain the shard. The compiler cannot cache a proof about such a
/// cycle, and would repeat it for every future that holds a shard. That would add about half to
/// the build time of `replication`.
pub(crate) struct Opaque<T>(Box<dyn Borrow<T> + Send + Sync>);

impl<T: Send + Sync + 'static> Opaque<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(Box::new(value))
    }
}

impl<T> Deref for Opaque<T> {
    type Target = T;

    fn deref(&self) -> &T {
        (*self.0).borrow()
    }
}
