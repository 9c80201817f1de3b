//! A cluster that gets a namespace later than at its registration is partial: streams bring it what is written from then on, and
//! nothing of what was there before. It stays so until a comparison of all runs has found nothing lacking.

use proto_ids::ClusterName;

use crate::{
    namespace::Namespace,
    rules::change::{Change, Stamp},
};

/// The namespace once `by` has found that this cluster lacks none of its runs; `None` when that says nothing new. Of other
/// clusters than the active one and the one whose past is awaited it is not known that they have more than this one.
pub fn filled(before: &Namespace, by: &ClusterName, stamp: Stamp) -> Option<Change> {
    let awaited = before.lacks_past_of.as_ref()?;
    (by == awaited || before.is_active_in(by)).then(|| Change {
        namespace: without_mark(before, stamp),
        publish: None,
    })
}

/// An active cluster waits no longer for one that has been taken out of the namespace: what it has is all there is.
pub(super) fn give_up_the_gone(namespace: &mut Namespace, here: &ClusterName) {
    let awaited = namespace.lacks_past_of.as_ref();
    if namespace.is_active_in(here) && awaited.is_some_and(|awaited| !namespace.lives_in(awaited)) {
        namespace.lacks_past_of = None;
    }
}

/// The namespace of a cluster that is partial no more.
pub(super) fn without_mark(before: &Namespace, stamp: Stamp) -> Namespace {
    Namespace {
        lacks_past_of: None,
        notification_version: stamp.notification_version,
        ..before.clone()
    }
}
