//! Request ids of signals as another cluster's state tells them. Before 1.32, Temporal Server does not write them into events.

use proto_ids::EventId;

use super::record::KIND;
use crate::{Delta, Limits, MutableState, VersionItem, item::ItemKey};

impl MutableState {
    /// Takes over the request ids of a state with this branch; `None` when nothing changed. Those of another branch do not count:
    /// its signals have yet to be reapplied.
    pub fn sync_signal_request_ids(
        &mut self,
        branch: &[VersionItem],
        ids: Vec<String>,
        limits: &Limits,
    ) -> Option<Delta> {
        if self.versions.current().items[..] != *branch {
            return None;
        }
        self.checked("request ids of signals", |ms| {
            let mut delta = Delta::default();
            let can_be =
                |id: &String| (1..=limits.id_length).contains(&id.len()) && !id.contains('\0');
            let signals = usize::try_from(ms.execution_info.signal_count).unwrap_or_default();
            for id in ids.into_iter().filter(can_be).take(signals) {
                if !ms.signal_request_ids.contains(&id) {
                    delta.items.insert(ItemKey::text(KIND, &id));
                    ms.signal_request_ids.0.insert(id, EventId::default());
                }
            }
            delta.items.first()?;
            ms.break_transitions(&delta.items);
            Some(delta)
        })
    }
}
