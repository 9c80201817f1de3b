//! Merges a message without stamps, from Temporal or from a cluster below format level 3.
//!
//! Such a sender replaces its whole record when it receives a higher config version, and adds one to
//! the version with each change of its own. A value that differs from this cluster's is therefore
//! either a change by the sender or a change that the sender is missing. The versions show which.

use bytes::Bytes;

use super::{
    Remote,
    registers::{Register, Registers, fingerprint},
    values::{self, Values},
};

/// Applies the sender's changes. `own` has this cluster's values.
///
/// Returns false if the sender has not changed any setting since a message that was merged earlier.
pub(super) fn merge(registers: &mut Registers, own: &Values, remote: &Remote<'_>) -> bool {
    let version = remote.namespace.config_version;
    let merged = &mut registers.unstamped_versions;
    let last = match remote.source {
        Some(source) => merged.get(source.as_str()),
        None => merged.values().max(),
    };
    if last.is_some_and(|last| version <= *last) {
        return false;
    }
    if let Some(source) = remote.source {
        merged.insert(source.to_string(), version);
    }
    let theirs = values::of(remote.namespace);
    let differing = values::differing(own, &theirs);
    for key in differing.iter().filter(|key| remote.covers(key)) {
        let (register, value) = (registers.entry(key), theirs.get(key));
        if is_later_change(register, value, remote) {
            let register = registers.set(key, value.cloned(), remote.namespace, remote.source);
            register.stamp.is_tagged = false;
        } else if !register.is_base() && register.stamp.missed_through < version {
            register.stamp.missed_through = version;
        }
    }
    true
}

/// Returns true if the sender's `value` replaces the different one in `ours`.
fn is_later_change(ours: &Register, value: Option<&Bytes>, remote: &Remote<'_>) -> bool {
    let (stamp, theirs) = (&ours.stamp, remote.namespace);
    let (version, failover_version) = (theirs.config_version, theirs.failover_version.get());
    if ours.is_base() {
        return (stamp.revision, ours.value.as_ref()) < (version, value);
    }
    if failover_version < stamp.failover_version {
        return false;
    }
    // A sender that had accepted a record since it last missed the change would have skipped a version.
    let is_still_missing = 0 < stamp.missed_through && version <= stamp.missed_through + 1;
    if stamp.revision < version && !is_still_missing {
        return true;
    }
    let is_by_active = remote.source.is_some_and(|s| theirs.is_active_in(s));
    let outranks = stamp.failover_version < failover_version
        || (is_by_active && stamp.active_revision < stamp.revision);
    outranks && !stamp.replaced.contains(&fingerprint(value))
}
