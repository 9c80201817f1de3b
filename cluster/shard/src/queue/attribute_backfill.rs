//! Makes search attributes searchable in runs that carried them before they were registered.
//!
//! A registered attribute is stored and indexed under its field, such as `Keyword01`. Release 0.1.0
//! accepted any name and stored the value under that name. Stored runs are never changed: the
//! visibility row maps such names to fields each time it is built ([`index_by_field`]). When the
//! attributes of a namespace change, each shard scans its runs once and adds a visibility task to
//! the affected ones. The task goes through the visibility queue like any other, so its row cannot
//! overwrite a newer one.
//!
//! The same scan moves the values of an attribute that lost its field to another attribute when two
//! clusters merged their settings. Such values are tagged with the attribute's name.
//!
//! The first scan of a namespace also rewrites the rows that 0.2.0 indexed differently: those with a
//! Text value, or with a Datetime value outside the range of nanosecond keys.
//!
//! A scan is recorded after its tasks are durable. The next owner of the shard repeats a scan that
//! was interrupted. A host of release 0.2.0 writes rows without the mapping, so scans from before
//! format level 3 are repeated once the cluster reaches that level.

use std::{sync::Arc, time::Duration};

use cluster_core::MutableState;
use cluster_runtime::{TaskKind, retry};
use futures::future::try_join_all;
use namespaces::Namespace;
use proto_ids::{
    FormatLevel, NamespaceId, RunKey, ShardId,
    maps::{HashMap, HashSet},
};
use proto_messages::{
    attributes::{self, Aliases, SearchAttributeValue, TypedSearchAttributes},
    temporal::api::common::v1::Payload,
};
use schema_store::queue::QueueStore;

use crate::{
    error::{ReadError, ShardError},
    shard::Shard,
};

/// Runs that are listed at once.
const PAGE: usize = 64;

/// The cost of reading one run, as a share of the cost of replicating one.
const READ_COST: f64 = 0.25;

const BACKOFF: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(100), Duration::from_secs(10));

/// The namespaces that one scan covers.
type Namespaces = HashMap<NamespaceId, Arc<Namespace>>;

/// The scans of one shard.
struct Backfill<'s> {
    shard: &'s Shard,
    store: &'s dyn QueueStore,
    /// The durable queue whose consumer positions record the scans. It has no messages.
    queue: String,
}

/// Moves the values that `run` stores under a registered name to that name's field in `row`.
///
/// A value that the run has set in the field itself is newer and wins. A value of the wrong type is
/// not indexed.
pub(crate) fn index_by_field(
    run: &MutableState,
    aliases: &Aliases,
    row: &mut TypedSearchAttributes,
) {
    index_by_tag(run, aliases, row);
    for (name, field, payload) in stored_by_name(run, aliases) {
        let value = attributes::type_of(field)
            .and_then(|kind| SearchAttributeValue::from_payload(kind, payload).ok()?);
        if let Some(value) = value {
            row.entry(field.to_owned()).or_insert(value);
        }
        if row.contains_key(field) {
            row.remove(name);
        }
    }
}

/// Moves the tagged values that `run` stores outside their attribute's field to that field in `row`.
fn index_by_tag(run: &MutableState, aliases: &Aliases, row: &mut TypedSearchAttributes) {
    let stored = run.execution_info.search_attributes.as_ref();
    let Some(stored) = stored.filter(|_| has_misplaced_value(run, aliases)) else {
        return;
    };
    for key in aliases.misplaced(stored) {
        row.remove(key);
    }
    let mut resolved = stored.clone();
    aliases.resolve_tags(&mut resolved);
    let values = attributes::decode(&resolved).into_iter();
    row.extend(values.filter(|(field, _)| aliases.name(field).is_some()));
}

fn has_misplaced_value(run: &MutableState, aliases: &Aliases) -> bool {
    let stored = run.execution_info.search_attributes.as_ref();
    stored.is_some_and(|stored| aliases.misplaced(stored).next().is_some())
}

/// Returns the values that `run` stores, or `None` if none of them is tagged.
fn values_if_tagged(run: &MutableState) -> Option<TypedSearchAttributes> {
    let stored = run.execution_info.search_attributes.as_ref()?;
    attributes::has_tags(stored).then(|| attributes::decode(stored))
}

/// Returns name, field and value of each registered attribute that `run` stores under its name.
fn stored_by_name<'a>(
    run: &'a MutableState,
    aliases: &'a Aliases,
) -> impl Iterator<Item = (&'a str, &'a str, &'a Payload)> {
    let stored = run.execution_info.search_attributes.iter();
    let stored = stored.flat_map(|attributes| &attributes.indexed_fields);
    stored.filter_map(|(name, payload)| Some((name.as_str(), aliases.field(name)?, payload)))
}

/// Returns true if a row that release 0.2.0 wrote for `run` differs from the row of this release.
fn has_outdated_index(run: &MutableState) -> bool {
    let stored = run.execution_info.search_attributes.as_ref();
    let values = stored.map(attributes::decode).unwrap_or_default();
    values.values().any(|value| match value {
        SearchAttributeValue::Text(_) => true,
        SearchAttributeValue::Datetime(at) => !at.has_nanosecond_key(),
        _ => false,
    })
}

/// Returns the key that records that the namespace's outdated rows were rewritten.
fn upgrade_key(namespace: &Namespace) -> String {
    format!("{}/upgraded", namespace.id)
}

/// Returns the key under which scans for the namespace's current attributes are recorded.
fn scan_key(namespace: &Namespace) -> String {
    let aliases = namespace.custom_search_attribute_aliases.iter();
    let aliases: String = aliases
        .flat_map(|(field, name)| [field, "\0", name, "\0"])
        .collect();
    let hash = farmhash::fingerprint64(aliases.as_bytes());
    format!("{}/{hash:016x}", namespace.id)
}

/// Returns the queue in which a shard records its scans.
pub(crate) fn scan_queue(level: FormatLevel, shard: ShardId) -> String {
    format!("search-attribute-backfill/{level}/{shard}")
}

/// Returns true if the namespace's current attributes have no scan that is still valid.
///
/// An attribute can be removed and registered again, and rows written in between are missing its
/// field. A scan therefore expires with the next configuration change if it, or a later scan,
/// found affected runs. Other namespaces are scanned once for each set of attributes.
pub(crate) async fn needs_scan(
    store: &dyn QueueStore,
    queue: &str,
    namespace: &Namespace,
) -> Result<bool, ShardError> {
    let Some(scanned) = store.queue_ack_get(queue, &scan_key(namespace)).await? else {
        return Ok(true);
    };
    if scanned >= namespace.config_version {
        return Ok(false);
    }
    let found = store.queue_ack_get(queue, namespace.id.as_str()).await?;
    Ok(found.is_some_and(|found| found >= scanned))
}

impl Shard {
    /// Starts the task that scans this shard whenever search attributes are registered.
    pub(super) fn start_attribute_backfill(&self) {
        let shard = self.clone();
        let tasks = &self.0.host.deps.tasks;
        tasks.spawn_restarting(TaskKind::Background, "attribute-backfill", move || {
            let shard = shard.clone();
            async move {
                tokio::select! {
                    biased;
                    () = shard.lost() => {}
                    () = shard.follow_format_level() => {}
                }
            }
        });
    }

    async fn follow_format_level(&self) {
        let clusters = &self.0.host.deps.clusters;
        let mut changed = clusters.watch();
        let is_mixed = || clusters.format_level() < FormatLevel::V3;
        if is_mixed() {
            let backfill = Backfill::new(self, FormatLevel::V2);
            let raised = async { while is_mixed() && changed.changed().await.is_ok() {} };
            tokio::select! {
                biased;
                () = raised => {}
                () = backfill.follow_attributes() => return,
            }
        }
        let backfill = Backfill::new(self, FormatLevel::V3);
        backfill.follow_attributes().await;
    }
}

impl<'s> Backfill<'s> {
    fn new(shard: &'s Shard, level: FormatLevel) -> Self {
        Self {
            shard,
            store: &*shard.0.host.deps.store.queue,
            queue: scan_queue(level, shard.id()),
        }
    }

    /// Returns only when the shard is lost.
    async fn follow_attributes(&self) {
        let registry = &self.shard.0.host.deps.registry;
        let mut changed = registry.watch_paced();
        let mut checked = Namespaces::default();
        loop {
            let mut current = registry.all();
            current.retain(|n| n.custom_search_attribute_aliases.iter().next().is_some());
            let is_changed = |n: &&Arc<Namespace>| {
                (checked.get(&n.id)).is_none_or(|known| known.config_version != n.config_version)
            };
            let candidates: Vec<_> = current.iter().filter(is_changed).cloned().collect();
            let is_retried = |error: &_| {
                self.shard
                    .may_retry(error, "search attribute backfill failed")
            };
            let backfill = retry::retry(&BACKOFF, is_retried, || self.backfill(&candidates));
            if backfill.await.is_err() {
                return;
            }
            checked = current.into_iter().map(|n| (n.id.clone(), n)).collect();
            changed.changed().await;
        }
    }

    /// Scans the shard once for all the candidates that need a scan, and records the scan.
    async fn backfill(&self, candidates: &[Arc<Namespace>]) -> Result<(), ShardError> {
        let mut due = Namespaces::default();
        let mut outdated = HashSet::default();
        for namespace in candidates {
            if needs_scan(self.store, &self.queue, namespace).await? {
                let key = upgrade_key(namespace);
                if self.store.queue_ack_get(&self.queue, &key).await?.is_none() {
                    outdated.insert(namespace.id.clone());
                }
                due.insert(namespace.id.clone(), namespace.clone());
            }
        }
        if due.is_empty() {
            return Ok(());
        }
        self.scan(&due, &outdated).await?;
        for namespace in due.values() {
            if outdated.contains(&namespace.id) {
                self.record_version(&upgrade_key(namespace), namespace)
                    .await?;
            }
            self.record_version(&scan_key(namespace), namespace).await?;
        }
        Ok(())
    }

    async fn scan(
        &self,
        due: &Namespaces,
        outdated: &HashSet<NamespaceId>,
    ) -> Result<(), ShardError> {
        let mut reindexed: HashMap<NamespaceId, usize> = HashMap::default();
        let mut after = None;
        loop {
            let limit = self.shard.background_turn(READ_COST, PAGE).await;
            let page = self.shard.runs(after, limit).await?;
            let checks = page
                .iter()
                .map(|run| self.affected_namespace(run, due, outdated));
            let affected = try_join_all(checks).await?;
            let mut tasks = Vec::new();
            for (run, namespace) in page.iter().zip(affected) {
                let Some(namespace) = namespace else { continue };
                let count = reindexed.entry(namespace.id.clone()).or_default();
                if *count == 0 {
                    self.record_version(namespace.id.as_str(), namespace)
                        .await?;
                    tracing::info!(shard = %self.shard.id(), namespace = %namespace.name,
                        "search attribute backfill started");
                }
                *count += 1;
                tasks.push(self.shard.add_visibility_task(run.clone()));
            }
            try_join_all(tasks).await?;
            if page.len() < limit {
                break;
            }
            after = page.last().cloned();
        }
        for (id, runs) in reindexed {
            tracing::info!(shard = %self.shard.id(), namespace = %due[&id].name, runs,
                "search attribute backfill finished");
        }
        Ok(())
    }

    /// Returns the run's namespace if it is due and the run's row has to be written again.
    async fn affected_namespace<'a>(
        &self,
        run: &RunKey,
        due: &'a Namespaces,
        outdated: &HashSet<NamespaceId>,
    ) -> Result<Option<&'a Arc<Namespace>>, ShardError> {
        let Some(namespace) = due.get(&run.namespace_id) else {
            return Ok(None);
        };
        let aliases = &namespace.custom_search_attribute_aliases;
        let is_affected = |run: &MutableState| {
            stored_by_name(run, aliases).next().is_some()
                || has_misplaced_value(run, aliases)
                || (outdated.contains(&namespace.id) && has_outdated_index(run))
        };
        let inspect = |run: &MutableState| (is_affected(run), values_if_tagged(run));
        match self.shard.glance(run, inspect).await {
            Ok((false, Some(values))) => {
                let is_current = self.is_indexed(run, aliases, &values).await?;
                Ok((!is_current).then_some(namespace))
            }
            Ok((is_affected, _)) => Ok(is_affected.then_some(namespace)),
            Err(ReadError::NotFound) => Ok(None),
            // Adding the task moves the run to the dead-letter queue, so it blocks no other run.
            Err(ReadError::Shard(ShardError::Corrupt(_))) => Ok(Some(namespace)),
            Err(ReadError::Shard(error)) => Err(error),
        }
    }

    /// Returns true if the run's row has exactly the registered fields that `values` has. A row
    /// that was written while a tagged value was misplaced does not.
    async fn is_indexed(
        &self,
        run: &RunKey,
        aliases: &Aliases,
        values: &TypedSearchAttributes,
    ) -> Result<bool, ShardError> {
        let store = &self.shard.0.host.deps.store.visibility;
        let row = store.visibility_get(&run.namespace_id, &run.run_id).await?;
        Ok(row.is_some_and(|row| {
            let mut fields = aliases.iter().map(|(field, _)| field);
            fields.all(|f| row.search_attributes.contains_key(f) == values.contains_key(f))
        }))
    }

    /// Stores the namespace's configuration version under `key`.
    async fn record_version(&self, key: &str, namespace: &Namespace) -> Result<(), ShardError> {
        let (store, queue) = (self.store, self.queue.as_str());
        let recorded = store.queue_ack_set(queue, key, namespace.config_version);
        Ok(recorded.await?)
    }
}
