//! What the standing verification keeps besides its verifier.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use proto_ids::NamespaceId;
use proto_messages::meridian::record::v1::VerificationRecord;
use tokio::time::Instant;

use super::{
    context::{Context, ScopedTask},
    meters::Known,
};
use crate::{driver::Driver, verifier::Backoff};

/// The standing verification against one remote cluster. One task owns it, so a stored record never
/// has a position whose changes are still being compared.
pub(super) struct Standing {
    pub context: Arc<Context>,
    pub driver: Driver,
    /// The record in the store, and when this task wrote it.
    pub saved: VerificationRecord,
    pub saved_at: Option<Instant>,
    pub backfills: BTreeMap<NamespaceId, Backfill>,
    /// Chooses the namespace that is named in the request for the remote cluster's progress.
    pub probe_index: usize,
    /// Set while the remote cluster is known not to report its progress.
    pub skip_probes_until: Option<Instant>,
    /// When runs were replaced during the last minute.
    pub replacements: Vec<Instant>,
}

/// The backfills of one namespace.
#[derive(Default)]
pub(super) struct Backfill {
    pub job: Option<ScopedTask>,
    pub progress: Arc<Mutex<Known>>,
    pub next: Backoff,
}
