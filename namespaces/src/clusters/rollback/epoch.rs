//! The database epoch of one host, and evidence of a rollback that is not stored yet.

use parking_lot::Mutex;
use proto_ids::mutant::{self, Mutant};
use tokio::sync::{Notify, watch};

/// The [`Rollback::epoch`](super::Rollback::epoch) to which a host's caches belong; 0 before the
/// first rollback.
///
/// Evidence names the epoch of the observation that it contradicts. It is void in a later epoch,
/// because the rollback that began that epoch covers it.
#[derive(Default)]
pub struct HostEpoch {
    current: watch::Sender<i64>,
    evidence: Mutex<Option<(i64, String)>>,
    pub(super) suspected: Notify,
    /// Held while this host records a rollback or reloads after one.
    pub(super) syncing: tokio::sync::Mutex<()>,
}

impl HostEpoch {
    /// Returns the epoch.
    pub fn get(&self) -> i64 {
        *self.current.borrow()
    }

    /// Changes when cached rows must be dropped. The registry has been reloaded by then.
    pub fn watch(&self) -> watch::Receiver<i64> {
        self.current.subscribe()
    }

    /// Notes that the database is missing something that this host saw in `epoch`.
    pub fn suspect(&self, epoch: i64, evidence: String) {
        let mut known = self.evidence.lock();
        let is_new = known.as_ref().is_none_or(|(of, _)| *of < epoch);
        if is_new && !mutant::is(Mutant::RollbackIgnored) {
            *known = Some((epoch, evidence));
            self.suspected.notify_one();
        }
    }

    /// Returns the evidence of this epoch. While there is any, the host must not commit.
    pub fn evidence(&self) -> Option<String> {
        let epoch = self.get();
        let known = self.evidence.lock();
        let current = known.as_ref().filter(|(of, _)| *of == epoch);
        current.map(|(_, evidence)| evidence.clone())
    }

    pub(super) fn advance(&self, epoch: i64) {
        self.current.send_replace(epoch);
    }
}
