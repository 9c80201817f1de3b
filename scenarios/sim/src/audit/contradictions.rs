//! Recognizes a copy that a restored cluster is about to lose.

use cluster_core::MutableState;

use super::Stored;

impl Stored<'_> {
    /// Whether this restored cluster has continued a run past its forgotten end, which `reader` has,
    /// and a stored task will still reveal that. The reader then rightly discards the new events.
    pub(super) fn awaits_replacement(
        &self,
        run: &MutableState,
        reader: &Stored<'_>,
        all: &[Stored<'_>],
    ) -> bool {
        let key = &run.key;
        let has_ended =
            |copy: &MutableState| !copy.is_running() && copy.last_version() == run.last_version();
        let mut others = all
            .iter()
            .filter(|other| other.cluster.name != self.cluster.name);
        self.cluster.is_incomplete
            && reader.run(key).is_some_and(has_ended)
            && others.any(|other| {
                self.unacknowledged(key, other).next().is_some()
                    || other.unacknowledged(key, self).next().is_some()
            })
    }
}
