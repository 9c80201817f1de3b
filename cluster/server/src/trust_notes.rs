//! Mistakes in the frontend's trust that are valid configurations: `server --check` prints them, and
//! a start logs them.

use std::collections::BTreeSet;

use certs::Store;

use crate::{config::NodeConfig, tls::listening};

/// Describes the issuers that match no CA, and the revocation lists without effect.
///
/// Files that cannot be loaded are skipped, because loading them for use reports that.
pub(crate) async fn find(config: &NodeConfig) -> Vec<String> {
    let groups = config.tls.frontend.iter().chain(&config.tls.peer);
    let servers = groups.flat_map(|group| group.host_overrides.values().chain([&group.server]));
    let mut subjects = BTreeSet::new();
    let mut notes = BTreeSet::new();
    for server in servers {
        if let Ok(store) = Store::open(listening(server)).await
            && let Some((_, issuers)) = store.server().config_for(None)
        {
            subjects.extend(issuers.subjects());
            notes.extend(store.warnings().await);
        }
    }
    if let Some(options) = &config.authorization {
        notes.extend(options.unmatched_issuers(&Vec::from_iter(subjects)));
    }
    Vec::from_iter(notes)
}
