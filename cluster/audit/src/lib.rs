//! The audit log of a cluster: who changed what, from where and why.
//!
//! An action has its entry before anything is done, and a second one that tells how it ended: [`AuditLog::begin`] returns when the
//! first is stored, and an action whose entry cannot be stored is refused. So whatever happened has an entry, also when the
//! process dies in the middle; such an action has no second one. A common transaction would do the same for changes of
//! namespaces, and nothing for switchovers and repairs, which span many.
//!
//! Refused calls have one entry each, few at a time: a flood of them must not push out the rest.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod copies;
mod refusals;
mod trim;

use std::{sync::Arc, time::Duration};

use cluster_audit_entry::Entry;
pub use cluster_audit_entry::{IDENTITY_HEADER, Mark, Proof, REASON_HEADER};
use cluster_runtime::{
    AnyKey, Key, Settings,
    clock::SharedClock,
    task::{TaskKind, Tasks},
};
use schema_store::{
    StoreError,
    audit::{AuditRecord, AuditStore},
};
use tokio::sync::Mutex;

pub use self::copies::{COPIES, Copies};
use self::refusals::Refusals;

static RETENTION: Key<Duration> = Key::new(
    "system.auditLogRetention",
    Duration::from_secs(365 * 86_400),
    "How long audit log entries are kept. 0 means no limit.",
)
.if_zero(Duration::MAX);
static ENTRIES_MAX: Key<i64> = Key::new(
    "system.auditLogMaxEntries",
    100_000,
    "Maximum number of audit log entries. The oldest entries are deleted first. 0 means no limit.",
)
.if_not_positive(i64::MAX);
static RETENTION_MIN: Key<Duration> = Key::new(
    "system.auditLogMinRetention",
    Duration::from_secs(30 * 86_400),
    "How long audit log entries are kept regardless of their number, so that a flood of entries cannot evict them.",
);

/// All settings of this crate.
pub static SETTINGS: &[&dyn AnyKey] = &[&RETENTION, &ENTRIES_MAX, &RETENTION_MIN];

/// Tries of an append that others keep overtaking.
const TRIES: usize = 20;
/// Longest text of one field; the rest is cut off.
const TEXT_MAX: usize = 1_000;
/// Entries read at once.
const PAGE: usize = 500;
/// How often the log is looked at for what is too old.
const TRIM_EVERY: Duration = Duration::from_secs(3_600);

/// Who acts, from where, and why.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Actor {
    /// The name; empty when nothing is known.
    pub who: String,
    /// How it is known.
    pub proof: Proof,
    /// The address that the call came from.
    pub from: String,
    /// The reason that was given.
    pub why: String,
}

/// What is done, and to what.
#[derive(Clone, Debug, Default)]
pub struct Action {
    /// The name of the RPC, or of what the server does.
    pub what: String,
    /// The name or id of the namespace that it concerns; empty for the cluster as a whole.
    pub namespace: String,
    /// What it is done to.
    pub target: String,
    /// The target as it is, in short.
    pub before: String,
}

/// An action whose first entry is stored.
#[derive(Debug)]
#[must_use = "how it ends has to be told"]
pub struct Begun {
    id: i64,
    namespace: String,
}

/// The log. Cheap to clone.
#[derive(Clone)]
pub struct AuditLog(Arc<Inner>);

struct Inner {
    store: Arc<dyn AuditStore>,
    cluster: String,
    clock: SharedClock,
    settings: Settings,
    /// The newest line, as far as this process knows.
    newest: Mutex<Option<Mark>>,
    refusals: Refusals,
}

impl Actor {
    /// The server itself.
    pub fn server(why: impl Into<String>) -> Self {
        Self {
            who: "server".to_owned(),
            proof: Proof::Server,
            from: String::new(),
            why: why.into(),
        }
    }
}

impl AuditLog {
    /// The log in this store, of the cluster with this name.
    pub fn new(
        store: Arc<dyn AuditStore>,
        cluster: &str,
        clock: SharedClock,
        settings: Settings,
    ) -> Self {
        Self(Arc::new(Inner {
            store,
            cluster: cluster.to_owned(),
            clock,
            settings,
            newest: Mutex::default(),
            refusals: Refusals::default(),
        }))
    }

    /// Writes refusals, and removes what is too old, as long as the tasks run.
    pub fn start(&self, tasks: &Tasks) {
        let log = self.clone();
        tasks.spawn_restarting(TaskKind::Background, "audit-refusals", move || {
            let log = log.clone();
            async move { log.write_refusals().await }
        });
        let log = self.clone();
        tasks.spawn_restarting(TaskKind::Background, "audit-trim", move || {
            let log = log.clone();
            async move {
                loop {
                    if let Err(error) = log.trim().await {
                        tracing::warn!(%error, "cannot trim the audit log");
                    }
                    tokio::time::sleep(TRIM_EVERY).await;
                }
            }
        });
    }

    /// Notes what is about to be done. When this fails it must not be done.
    pub async fn begin(&self, actor: &Actor, action: Action) -> Result<Begun, StoreError> {
        let namespace = action.namespace.clone();
        let id = self.append(of(actor, action)).await?;
        Ok(Begun { id, namespace })
    }

    /// Notes how it ended: `None` when it was done, or else why not; and the target as it is now.
    pub async fn end(&self, begun: Begun, failed: Option<&str>, after: String) {
        let entry = Entry {
            ends: begun.id,
            namespace: begun.namespace,
            result: failed.unwrap_or("done").to_owned(),
            after,
            ..Default::default()
        };
        if let Err(error) = self.append(entry).await {
            tracing::warn!(entry = begun.id, %error, "cannot record the outcome of an action in the audit log");
        }
    }

    /// Lines after the one with this number, and the number of the newest of all.
    pub async fn read(&self, after: i64, limit: usize) -> Result<(Vec<String>, i64), StoreError> {
        let store = &self.0.store;
        let newest = store.audit_last().await?.map_or(0, |last| last.id);
        let records = store.audit_read(after, limit).await?;
        let line = |record: &AuditRecord| String::from_utf8_lossy(&record.data).into_owned();
        Ok((records.iter().map(line).collect(), newest))
    }

    async fn append(&self, entry: Entry) -> Result<i64, StoreError> {
        let mut entry = cut(entry);
        entry.cluster.clone_from(&self.0.cluster);
        let mut newest = self.0.newest.lock().await;
        for _ in 0..TRIES {
            // Taken: nothing is known for certain until the write has ended.
            let before = match newest.take() {
                Some(known) => known,
                None => self.newest().await?,
            };
            entry.id = before.id + 1;
            entry.previous = before.hash;
            entry.at = moment(self.0.clock.now_nanos());
            let line = entry.line();
            let mark = Mark::of(entry.id, line.as_bytes());
            let record = AuditRecord {
                id: entry.id,
                data: line.into(),
            };
            match self.0.store.audit_append(record.clone()).await {
                Ok(()) => {}
                Err(StoreError::Conflict(_)) => continue,
                Err(StoreError::Unknown(_)) => {
                    let there = self.0.store.audit_read(before.id, 1).await?;
                    if there.first() != Some(&record) {
                        continue;
                    }
                }
                Err(error) => return Err(error),
            }
            *newest = Some(mark);
            return Ok(entry.id);
        }
        Err(StoreError::Unavailable(
            "cannot append to the audit log: too many concurrent writers".to_owned(),
        ))
    }

    async fn newest(&self) -> Result<Mark, StoreError> {
        let last = self.0.store.audit_last().await?;
        Ok(last.map_or_else(Mark::default, |last| Mark::of(last.id, &last.data)))
    }
}

fn of(actor: &Actor, action: Action) -> Entry {
    Entry {
        what: action.what,
        namespace: action.namespace,
        target: action.target,
        before: action.before,
        who: actor.who.clone(),
        proof: actor.proof,
        from: actor.from.clone(),
        why: actor.why.clone(),
        ..Default::default()
    }
}

/// Texts come from callers, too.
fn cut(mut entry: Entry) -> Entry {
    for text in [
        &mut entry.who,
        &mut entry.what,
        &mut entry.namespace,
        &mut entry.target,
        &mut entry.why,
        &mut entry.before,
        &mut entry.result,
        &mut entry.after,
    ] {
        if let Some((at, _)) = text.char_indices().nth(TEXT_MAX) {
            text.truncate(at);
            text.push('…');
        }
    }
    entry
}

fn moment(nanos: i64) -> String {
    let at = jiff::Timestamp::from_nanosecond(i128::from(nanos));
    at.map_or_else(|_| String::new(), |at| format!("{at:.3}"))
}

#[cfg(test)]
mod tests;
