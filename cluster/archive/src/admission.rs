//! Decides which archival URIs a namespace may choose, and when a directory is created.
//!
//! A namespace's administrator chooses the URI, and the server writes to it with its own rights.
//! Only new URIs are confined, so stored ones keep working.

use std::{collections::BTreeSet, sync::Arc};

use namespaces::{Archival, Namespace};

use crate::{
    error::{ArchiveError, Result},
    names::is_reserved,
    policy::{Archives, ENABLED, Kind, Policy, Root},
};

impl Archives {
    /// Validates a change of settings, in which empty fields mean no change, and adds default URIs.
    /// Only a new or newly enabled archive is probed, so an outage blocks no other change.
    /// `others` are the cluster's other namespaces.
    pub async fn admit(
        &self,
        stored: &Archival,
        change: &mut Archival,
        others: &[Arc<Namespace>],
    ) -> Result<()> {
        let mut probes = Vec::new();
        for kind in Kind::ALL {
            let policy = self.policy(kind);
            let ((stored_state, stored_uri), (state, uri)) =
                (kind.setting(stored), kind.setting_mut(change));
            let enables = *state == ENABLED && stored_state != ENABLED;
            let is_new = !uri.is_empty() && uri != stored_uri;
            let sets_uri = policy.is_enabled && is_new;
            if sets_uri && !stored_uri.is_empty() {
                return Err(ArchiveError::Invalid(format!(
                    "the {kind} archival URI cannot be changed: the runs in {stored_uri} would become unreadable"
                )));
            }
            if let Some(cause) = is_new.then(|| objection(policy, uri, others)).flatten() {
                return Err(ArchiveError::Invalid(format!(
                    "cannot use the {kind} archival URI {uri:?}: {cause}"
                )));
            }
            if enables && uri.is_empty() {
                uri.push_str(if stored_uri.is_empty() {
                    &policy.default_uri
                } else {
                    stored_uri
                });
            }
            if enables || sets_uri {
                probes.push((kind, uri.clone()));
            }
        }
        for (kind, uri) in probes {
            let settings = others.iter().map(|other| &other.archival).chain([stored]);
            self.probe(kind, &uri, root_of(&uri, settings)).await?;
        }
        Ok(())
    }
}

/// A URI that a namespace has already names an existing archive. If that is missing, so is its volume.
fn root_of<'a>(uri: &str, settings: impl Iterator<Item = &'a Archival>) -> Root {
    let uri = normalize(uri);
    let known = settings.flat_map(|settings| Kind::ALL.map(|kind| kind.setting(settings)));
    let known = BTreeSet::from_iter(known);
    if known.iter().any(|(_, known)| normalize(known) == uri) {
        return Root::Existing;
    }
    let in_use = known.into_iter().filter(|(state, _)| *state == ENABLED);
    Root::New(in_use.map(|(_, uri)| uri.to_owned()).collect())
}

/// Returns why a namespace may not choose `uri`.
pub(crate) fn objection(policy: &Policy, uri: &str, others: &[Arc<Namespace>]) -> Option<String> {
    let uri = normalize(uri);
    if uri == normalize(&policy.default_uri) {
        return None;
    }
    let roots = &policy.allowed_roots;
    if !roots.is_empty() && !roots.iter().any(|root| uri.starts_with(&normalize(root))) {
        return Some(format!(
            "it is outside the cluster's allowedRoots ({})",
            roots.join(", ")
        ));
    }
    // Some file systems ignore case.
    let uri = uri.to_lowercase();
    let is_taken = |segment: &&str| {
        is_reserved(segment) || others.iter().any(|other| other.id.as_str() == *segment)
    };
    let segment = uri.split('/').skip(3).find(is_taken)?;
    Some(format!(
        "{segment:?} is another namespace's id, or a name that archives use for their files"
    ))
}

/// Whether two URIs are equal, or one is inside the other.
pub fn uris_overlap(one: &str, other: &str) -> bool {
    let (one, other) = (normalize(one), normalize(other));
    one.starts_with(&other) || other.starts_with(&one)
}

/// Decodes the URI, and ends it with one slash.
fn normalize(uri: &str) -> String {
    let decoded = percent_encoding::percent_decode_str(uri).decode_utf8_lossy();
    format!("{}/", decoded.trim_end_matches('/'))
}

#[cfg(test)]
mod tests;
