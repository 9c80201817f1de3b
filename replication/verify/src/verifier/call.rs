//! The calls that a verifier returns, and the responses that it takes.

use std::sync::Arc;

use namespaces::Namespace;
use proto_ids::NamespaceId;
use proto_messages::meridian::record::v1::{VerificationPass, verification_pass::Kind as PassKind};
use proto_replication::meridian::replication::v1::{ComparedRun, RunStanding};
use tokio::time::Instant;

use super::{Priority, Verifier};
use crate::{error::ComparisonError, key::Key, scan::Listed};

pub(crate) enum Call {
    /// List the keys of a pass's next page.
    List(Page),
    /// Compare runs that have changed, or that a pass has listed.
    Compare(Comparison),
    /// Compare pending runs again.
    Recheck(Arc<Namespace>, Due),
}

pub(crate) enum Response {
    Listed(Page, Listed),
    Compared(Comparison, Result<Vec<ComparedRun>, ComparisonError>),
    Rechecked(NamespaceId, Result<Rechecked, ComparisonError>),
}

pub(crate) struct Page {
    /// The index of the pass in the record.
    pub(super) pass: usize,
    /// The available shards that the pass has left, with their cursors.
    pub scan: VerificationPass,
    pub per_host: usize,
}

pub(crate) struct Comparison {
    pub namespace: Arc<Namespace>,
    pub runs: Runs,
    pub priority: Priority,
    pub(super) source: Source,
}

pub(crate) enum Runs {
    /// Their owners read them.
    Keys(Vec<Key>),
    /// They have been read.
    States(Vec<RunStanding>),
}

/// Why runs are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Changes,
    Pass { index: usize, kind: PassKind },
}

/// The pending runs of one namespace that are due.
#[derive(Default)]
pub(crate) struct Due {
    /// Their present states are compared, the second list's with their stored bytes.
    pub plain: Vec<Key>,
    pub scrubbed: Vec<Key>,
    /// The states in which they were found to differ.
    pub sighted: Vec<RunStanding>,
}

pub(crate) struct Rechecked {
    /// The results of [`Due::sighted`].
    pub earlier: Vec<ComparedRun>,
    pub present: Vec<ComparedRun>,
}

impl Comparison {
    /// Whether the stored bytes are checked too.
    pub fn is_scrub(&self) -> bool {
        use PassKind::{Requested, Scheduled};
        matches!(
            self.source,
            Source::Pass {
                kind: Scheduled | Requested,
                ..
            }
        )
    }
}

impl Due {
    pub(super) fn add_present(&mut self, key: &Key, needs_scrub: bool) {
        let keys = if needs_scrub {
            &mut self.scrubbed
        } else {
            &mut self.plain
        };
        keys.push(key.clone());
    }

    pub(super) fn into_call(self, namespace: &Arc<Namespace>) -> Option<Call> {
        let is_empty = self.plain.is_empty() && self.scrubbed.is_empty() && self.sighted.is_empty();
        (!is_empty).then(|| Call::Recheck(namespace.clone(), self))
    }
}

impl Verifier {
    /// Takes a response, and returns the calls that follow from it.
    pub fn record(&mut self, response: Response, now: Instant) -> Vec<Call> {
        match response {
            Response::Listed(page, listed) => return self.record_page(&page, listed),
            Response::Compared(comparison, result) => self.record_compared(comparison, result, now),
            Response::Rechecked(id, result) => self.record_rechecked(id, result, now),
        }
        Vec::new()
    }
}
