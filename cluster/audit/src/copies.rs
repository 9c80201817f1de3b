//! Replication of audit logs: each cluster keeps a copy of what the others logged, so that it outlives them. A copy has the
//! lines byte for byte, except for those about namespaces that the two clusters do not share. It lies in a durable queue of its
//! own, so that no cluster can write to the log of another. Lines come at least once.

use std::sync::Arc;

use cluster_audit_entry::{Entry, Mark};
use cluster_runtime::Settings;
use schema_store::{StoreError, queue::QueueStore};

use crate::{AuditLog, ENTRIES_MAX, PAGE, moment};

/// How the names of the queues with copies begin; the cluster follows.
pub const COPIES: &str = "audit-log-of/";

/// An action has its entry before it is done, and may be the one that shares its namespace: it gets this long to do so.
const UNDECIDED_NANOS: i64 = 2_000_000_000;

/// More than any line that a log writes.
const LINE_BYTES_MAX: usize = 64 << 10;

/// The copies that this cluster has of the logs of others. Cheap to clone.
#[derive(Clone)]
pub struct Copies {
    queues: Arc<dyn QueueStore>,
    settings: Settings,
}

impl AuditLog {
    /// A page of the lines after this one that a cluster may have, and the last line that was looked at. If this log has no
    /// such line, since it was trimmed, wiped or restored, the page begins with the oldest.
    pub async fn read_for_copy(
        &self,
        after: &Mark,
        is_shared: impl Fn(&str) -> bool,
    ) -> Result<(Vec<String>, Mark), StoreError> {
        let store = &self.0.store;
        let mut records = store.audit_read(after.id.max(1) - 1, PAGE).await?;
        match records.first() {
            Some(first) if Mark::of(first.id, &first.data) == *after => drop(records.remove(0)),
            _ => records = store.audit_read(0, PAGE).await?,
        }
        let now = self.0.clock.now_nanos();
        let lately = moment(now.saturating_sub(UNDECIDED_NANOS))
            ..=moment(now.saturating_add(UNDECIDED_NANOS));
        let (mut lines, mut through) = (Vec::new(), after.clone());
        for record in records {
            let line = String::from_utf8_lossy(&record.data).into_owned();
            // Lines from before the database was adopted have another cluster's name.
            match Entry::parse(&line)
                .ok()
                .filter(|entry| entry.cluster == self.0.cluster)
            {
                Some(entry) if entry.namespace.is_empty() || is_shared(&entry.namespace) => {
                    lines.push(line)
                }
                Some(entry) if lately.contains(&entry.at) => break,
                _ => {}
            }
            through = Mark::of(record.id, &record.data);
        }
        Ok((lines, through))
    }
}

impl Copies {
    /// Those in this store.
    pub fn new(queues: Arc<dyn QueueStore>, settings: Settings) -> Self {
        Self { queues, settings }
    }

    /// The line that was copied last from a cluster; the default before the first.
    pub async fn newest(&self, cluster: &str) -> Result<Mark, StoreError> {
        let last = self.queues.queue_last_id(&queue(cluster)).await?;
        let (lines, _) = self.read(cluster, last.max(1) - 1, 1).await?;
        let mark = |line: &String| Some(Mark::of(Entry::parse(line).ok()?.id, line.as_bytes()));
        Ok(lines.first().and_then(mark).unwrap_or_default())
    }

    /// Appends a page that a cluster sent, and drops the oldest lines beyond the most entries of a log. `Invalid`, with nothing
    /// added, if it is no page of that cluster's log.
    pub async fn add(&self, cluster: &str, lines: Vec<String>) -> Result<(), StoreError> {
        let is_its_own = |line: &String| {
            line.len() <= LINE_BYTES_MAX
                && !line.contains(['\n', '\r'])
                && Entry::parse(line).is_ok_and(|entry| entry.cluster == cluster)
        };
        if lines.len() > PAGE || !lines.iter().all(is_its_own) {
            let text = format!("cluster {cluster} sent an invalid page of its audit log");
            return Err(StoreError::Invalid(text));
        }
        let (queue, mut newest) = (queue(cluster), 0);
        for line in lines {
            newest = self.queues.queue_enqueue(&queue, line.into()).await?;
        }
        let too_many = newest - self.settings.get(&ENTRIES_MAX).max(1);
        if too_many > 0 {
            self.queues.queue_delete(&queue, 1, too_many).await?;
        }
        Ok(())
    }

    /// Lines of a copy after a position in it (0 at first), and the position of the last of them.
    pub async fn read(
        &self,
        cluster: &str,
        after: i64,
        limit: usize,
    ) -> Result<(Vec<String>, i64), StoreError> {
        let messages = self
            .queues
            .queue_read(&queue(cluster), after, limit)
            .await?;
        let lines = messages
            .iter()
            .map(|m| String::from_utf8_lossy(&m.data).into_owned());
        Ok((
            lines.collect(),
            messages.last().map_or(after, |last| last.id),
        ))
    }
}

fn queue(cluster: &str) -> String {
    format!("{COPIES}{cluster}")
}
