//! Archived visibility records. Names are the only index, so a list reads records and filters them.

mod filter;
mod record;
mod scan;

use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, future::try_join_all, stream};
use namespaces::Namespace;
use proto_ids::Timestamp;
use schema_store::visibility::{VisibilityRecord, query::Column};
use tokio::time::Instant;

use self::{filter::Filter, scan::Scan};
use crate::{
    error::{ArchiveError, Result},
    location::Location,
    names::Exact,
};

const CONCURRENT_READS: usize = 16;
/// Keeps a response below gRPC's usual limit.
const PAGE_BYTES: usize = 2 << 20;
/// After this time a list returns a short page, rather than run into the caller's deadline.
const SCAN_TIME: Duration = Duration::from_secs(3);

/// The visibility records of one namespace.
pub struct VisibilityArchive<'a> {
    /// The archive.
    pub location: &'a Location,
    /// The namespace.
    pub namespace: &'a Namespace,
}

/// A page of a list. It may be short or empty although more runs follow.
#[derive(Debug, Default)]
pub struct ArchivedRuns {
    /// The matching runs, with custom search attributes under their fields.
    pub records: Vec<VisibilityRecord>,
    /// Empty on the last page.
    pub next_page_token: Bytes,
}

impl VisibilityArchive<'_> {
    /// Stores the record, whose custom search attributes have their public names.
    pub async fn put(&self, record: &VisibilityRecord) -> Result<()> {
        let data = Bytes::from(record::encode(record, self.namespace)?);
        let names = self.location.layout.visibility(record);
        let location = self.location.for_workflow(record.workflow_id.as_str());
        let puts = names
            .iter()
            .map(|name| self.put_or_keep(&location, name, &data));
        try_join_all(puts).await.map(drop)
    }

    /// A record is written when its run closes and again when it expires, by each cluster. A bucket
    /// that never replaces objects must not keep the run in the database for that.
    async fn put_or_keep(&self, location: &Location, name: &str, data: &Bytes) -> Result<()> {
        let refusal = match location.put(name, data.clone()).await {
            Err(refusal @ ArchiveError::Forbidden(_)) => refusal,
            result => return result,
        };
        let aliases = &self.namespace.custom_search_attribute_aliases;
        match location.get(name).await {
            Ok(Some(stored)) if stored == *data => Ok(()),
            // The name has the run id, so this is the same run: a losing branch, or Temporal's copy.
            Ok(Some(stored)) if record::decode(&stored, aliases).is_some() => {
                warn_of_kept_record(name, &refusal);
                Ok(())
            }
            Err(ArchiveError::Cold(_)) => Ok(()),
            _ => Err(refusal),
        }
    }

    /// Deletes the record of a losing branch of the same run, which closed at `close_time`.
    pub async fn delete_loser(
        &self,
        winner: &VisibilityRecord,
        close_time: Timestamp,
    ) -> Result<()> {
        let location = self.location.for_workflow(winner.workflow_id.as_str());
        let layout = location.layout;
        let kept = layout.visibility(winner);
        for name in layout.visibility(&VisibilityRecord {
            close_time,
            ..winner.clone()
        }) {
            if !kept.contains(&name) {
                match location.delete(&name).await {
                    Err(refusal @ ArchiveError::Forbidden(_)) => {
                        warn_of_kept_record(&name, &refusal)
                    }
                    result => result?,
                }
            }
        }
        Ok(())
    }

    /// Returns up to `size` runs that match the list filter.
    pub async fn list(&self, query: &str, size: usize, token: &[u8]) -> Result<ArchivedRuns> {
        let aliases = &self.namespace.custom_search_attribute_aliases;
        let filter = Filter::parse(query, aliases)?;
        let scan = Scan::new(self.location.layout, &self.namespace.id, &filter);
        let location = &match [Column::WorkflowId, Column::WorkflowType].map(|c| filter.required(c))
        {
            [Some(id), _] => self.location.for_workflow(id),
            [None, Some(kind)] => self
                .location
                .with_exact(Exact::WorkflowType(kind.to_owned())),
            [None, None] => self.location.clone(),
        };
        let mut after = match std::str::from_utf8(token) {
            Ok("") => scan.start(),
            Ok(name) if name.starts_with(&scan.prefix) => Some(name.to_owned()),
            _ => return Err(ArchiveError::page_token()),
        };
        let (mut page, mut bytes, began) = (ArchivedRuns::default(), 0, Instant::now());
        loop {
            let mut listing = scan.list(location, after.as_deref()).await?;
            let last = listing.names.last().filter(|_| listing.is_truncated);
            after = last.and_then(|name| scan.resume(name));
            listing.names.retain(|name| scan.admits(name));
            let read = |name: String| async move { (location.get(&name).await, name) };
            let mut objects = stream::iter(listing.names)
                .map(read)
                .buffered(CONCURRENT_READS);
            while let Some((data, name)) = objects.next().await {
                let Some(data) = data? else { continue };
                let Some(record) = record::decode(&data, aliases) else {
                    tracing::warn!(
                        object = name,
                        "skipping a damaged archived visibility record"
                    );
                    continue;
                };
                if filter.matches(&record) {
                    bytes += data.len();
                    page.records.push(record);
                }
                if size <= page.records.len() || PAGE_BYTES <= bytes || SCAN_TIME <= began.elapsed()
                {
                    page.next_page_token = name.into();
                    return Ok(page);
                }
            }
            if after.is_none() || SCAN_TIME <= began.elapsed() {
                page.next_page_token = after.unwrap_or_default().into();
                return Ok(page);
            }
        }
    }
}

fn warn_of_kept_record(object: &str, error: &ArchiveError) {
    tracing::warn!(object, %error, "the bucket keeps an earlier visibility record of a run");
}
