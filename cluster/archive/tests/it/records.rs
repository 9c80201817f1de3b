//! Visibility records of the namespace `ns`.

use cluster_archive::{Location, VisibilityArchive};
use namespaces::Namespace;
use proto_ids::Timestamp;
use schema_store::visibility::VisibilityRecord;

/// Starts this many minutes after 1970, and closes a day later.
pub fn record(kind: &str, minute: i64) -> VisibilityRecord {
    VisibilityRecord {
        namespace_id: "ns".into(),
        workflow_id: format!("{kind}-{minute}").into(),
        run_id: "run".into(),
        workflow_type: kind.into(),
        start_time: Timestamp::from_millis(60_000 * minute + 500),
        close_time: Timestamp::from_millis(60_000 * (minute + 1_440) + 500),
        ..Default::default()
    }
}

pub struct Records(Location, Namespace);

impl Records {
    pub fn at(location: Location) -> Self {
        let namespace = Namespace {
            id: "ns".into(),
            ..Namespace::default()
        };
        Self(location, namespace)
    }

    pub fn archive(&self) -> VisibilityArchive<'_> {
        VisibilityArchive {
            location: &self.0,
            namespace: &self.1,
        }
    }

    /// Returns the workflow ids on all pages.
    pub async fn list(&self, query: &str, page_size: usize) -> Vec<String> {
        let (mut ids, mut token) = (Vec::new(), bytes::Bytes::new());
        loop {
            let page = self.archive().list(query, page_size, &token).await.unwrap();
            ids.extend(page.records.iter().map(|row| row.workflow_id.to_string()));
            token = page.next_page_token;
            if token.is_empty() {
                return ids;
            }
        }
    }
}
