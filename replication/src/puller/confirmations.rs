//! What one connection confirms to the active cluster of synchronous namespaces.
//!
//! An acknowledgement is not enough: it passes dead letters, it continues after this cluster has
//! become active, and one failing task holds it back for all namespaces.
//!
//! Invariant: this host's registry is at least as new as the registry of the host that applied any
//! finished task. [`PullStream::attempt`] ensures that for this connection's tasks, and [`load`] for
//! earlier and replayed ones. A task that was applied after a failover is therefore never confirmed
//! under the old version, which fences the old active cluster without clocks.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::BoxFuture;
use namespaces::Namespace;
use proto_ids::{
    NamespaceId, TaskId,
    mutant::{self, Mutant},
};
use proto_replication::{
    meridian::replication::v1::Confirmation,
    temporal::server::api::replication::v1::ReplicationTask,
};
use replication_peer::{dlq::PAGE_MAX, wire};
use schema_store::StoreError;
use tonic::metadata::MetadataMap;

use super::{
    lanes::Lanes,
    stream::{PullStream, Waiting},
};
use crate::confirmed_list::{self, ConfirmedList, SendersList, Versions};

/// How often the dead-letter queue is read again while it blocks a namespace.
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

/// By namespace, the first task of this stream that is in the dead-letter queue.
type DeadLetters = BTreeMap<NamespaceId, TaskId>;

pub(super) struct Confirmations<'a> {
    stream: &'a PullStream,
    /// The registry's synchronous namespaces, from which `tracked` was derived.
    synchronous: Arc<BTreeMap<NamespaceId, Arc<Namespace>>>,
    /// Those that the source has to get confirmed by this cluster, with their failover versions.
    tracked: Arc<Versions>,
    senders_list: SendersList,
    /// Their unfinished tasks. No set is empty.
    in_flight: BTreeMap<NamespaceId, BTreeSet<TaskId>>,
    /// Namespaces whose tasks below this id arrived before they were tracked.
    untracked_below: BTreeMap<NamespaceId, TaskId>,
    /// `None` until the queue has been read. Nothing is confirmed before that.
    dead_letters: Option<DeadLetters>,
    loading: Option<BoxFuture<'a, Result<DeadLetters, StoreError>>>,
    is_list_unsent: bool,
    urgency: Urgency,
}

/// When the next confirmation has to be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Urgency {
    /// With the next acknowledgement.
    None,
    /// With the next prompt acknowledgement.
    Soon,
    /// Immediately, because callers may wait for it.
    Now,
}

impl<'a> Confirmations<'a> {
    pub fn new(stream: &'a PullStream, headers: &MetadataMap) -> Self {
        Self {
            stream,
            synchronous: Arc::default(),
            tracked: Arc::default(),
            senders_list: SendersList::from_headers(headers, own_list(stream)),
            in_flight: BTreeMap::new(),
            untracked_below: BTreeMap::new(),
            dead_letters: None,
            loading: None,
            is_list_unsent: false,
            urgency: Urgency::None,
        }
    }

    pub fn urgency(&self, lanes: &Lanes) -> Urgency {
        match self.dead_letters.is_some() && lanes.received_below().is_some() {
            true => self.urgency,
            false => Urgency::None,
        }
    }

    /// Follows the registry. Call it before [`Self::current`].
    pub fn refresh(&mut self, lanes: &Lanes) {
        let deps = &self.stream.deps;
        let synchronous = deps.registry.synchronous();
        if Arc::ptr_eq(&synchronous, &self.synchronous) {
            return;
        }
        self.synchronous = synchronous;
        let mut tracked = own_list(self.stream).versions;
        if mutant::is(Mutant::OldVersionConfirmed) {
            Arc::make_mut(&mut tracked).extend(Versions::clone(&self.tracked));
        }
        if tracked == self.tracked {
            // Lets the host drop the equal, older copy.
            if !self.is_list_unsent && !tracked.is_empty() {
                self.senders_list.update(&tracked);
            }
            self.tracked = tracked;
            return;
        }
        let high = lanes.high_mark().map(|mark| mark.id).unwrap_or_default();
        let new = tracked.keys().filter(|id| !self.tracked.contains_key(*id));
        self.untracked_below
            .extend(new.map(|id| (id.clone(), high)));
        self.in_flight.retain(|id, _| tracked.contains_key(id));
        (self.tracked, self.is_list_unsent, self.urgency) = (tracked, true, Urgency::Now);
        // Once the queue has been read, `finish` notes each new dead letter. Only a removal needs
        // another read.
        let is_stale = (self.dead_letters.as_ref())
            .is_none_or(|known| known.keys().any(|id| self.tracked.contains_key(id)));
        if self.loading.is_none() && is_stale {
            self.start_loading(Duration::ZERO);
        }
    }

    /// Notes the new tasks of a message.
    pub fn receive(&mut self, tasks: &[ReplicationTask]) {
        if self.tracked.is_empty() {
            return;
        }
        let mut has_tracked = false;
        for task in tasks {
            let id = wire::namespace_id(task);
            if self.tracked.contains_key(&id) {
                has_tracked = true;
                let tasks = self.in_flight.entry(id).or_default();
                tasks.insert(task.source_task_id.into());
            }
        }
        // Otherwise the end of a task will send it.
        self.raise(match has_tracked || !self.in_flight.is_empty() {
            true => Urgency::Soon,
            false => Urgency::Now,
        });
    }

    /// Notes that a task is applied, or is in the dead-letter queue.
    pub fn finish(&mut self, done: &Waiting) {
        if self.tracked.is_empty() && !done.is_dead_letter {
            return;
        }
        let id = wire::namespace_id(&done.task);
        let task_id = TaskId::new(done.task.source_task_id);
        if let Some(tasks) = self.in_flight.get_mut(&id) {
            let was_first = tasks.first() == Some(&task_id);
            tasks.remove(&task_id);
            if tasks.is_empty() {
                self.in_flight.remove(&id);
            }
            if was_first {
                self.raise(Urgency::Now);
            }
        } else if !self.untracked_below.is_empty() {
            self.raise(Urgency::Soon);
        }
        if done.is_dead_letter && (self.dead_letters.is_some() || self.loading.is_some()) {
            if let Some(dead_letters) = &mut self.dead_letters {
                note(dead_letters, id, task_id);
            }
            // A read that is in flight may have missed the task.
            self.start_loading(RELOAD_INTERVAL);
        }
    }

    /// Returns when a read of the dead-letter queue has ended. Dropping the future loses nothing.
    pub async fn loaded(&mut self) {
        let Some(loading) = &mut self.loading else {
            return std::future::pending().await;
        };
        let loaded = loading.await;
        self.loading = None;
        match loaded {
            Ok(dead_letters) => {
                if dead_letters.keys().any(|id| self.tracked.contains_key(id)) {
                    self.start_loading(RELOAD_INTERVAL);
                }
                self.dead_letters = Some(dead_letters);
                self.raise(Urgency::Now);
            }
            Err(error) => {
                tracing::debug!(%error, "cannot read the dead-letter queue before confirming; retrying");
                self.start_loading(RELOAD_INTERVAL);
            }
        }
    }

    /// Returns the confirmation for the next acknowledgement, if any.
    pub fn current(&mut self, lanes: &Lanes) -> Option<Confirmation> {
        let dead_letters = self.dead_letters.as_ref()?;
        let (low, received_below) = (lanes.low_mark()?.id, lanes.received_below()?);
        if self.tracked.is_empty() && !self.is_list_unsent {
            return None;
        }
        self.untracked_below.retain(|_, below| low < *below);
        let mut unapplied = dead_letters.clone();
        for (id, tasks) in &self.in_flight {
            note(&mut unapplied, id.clone(), *tasks.first()?);
        }
        for id in self.untracked_below.keys() {
            note(&mut unapplied, id.clone(), low);
        }
        unapplied.retain(|id, _| self.tracked.contains_key(id));
        let (namespaces, changes) = match &self.senders_list {
            _ if !self.is_list_unsent => (None, None),
            SendersList::Known(old) => (None, Some(confirmed_list::changes(old, &self.tracked))),
            SendersList::Unknown | SendersList::Unsupported => {
                (Some(confirmed_list::whole(&self.tracked)), None)
            }
        };
        Some(Confirmation {
            namespaces,
            changes,
            received_below: received_below.get(),
            unapplied: (unapplied
                .iter()
                .map(|(id, first)| (id.to_string(), first.get())))
            .collect(),
        })
    }

    /// Notes that an acknowledgement was sent with the result of [`Self::current`].
    pub fn sent(&mut self, had_confirmation: bool) {
        if had_confirmation && std::mem::take(&mut self.is_list_unsent) {
            self.senders_list.update(&self.tracked);
        }
        if !self.is_list_unsent {
            self.urgency = Urgency::None;
        }
    }

    fn raise(&mut self, urgency: Urgency) {
        self.urgency = self.urgency.max(urgency);
    }

    fn start_loading(&mut self, delay: Duration) {
        self.loading = Some(Box::pin(load(self.stream, delay)));
    }
}

fn own_list(stream: &PullStream) -> ConfirmedList {
    let here = stream.deps.remotes.clusters().current_name();
    stream.confirmed_lists.get(&stream.cluster, &here)
}

fn note(firsts: &mut BTreeMap<NamespaceId, TaskId>, id: NamespaceId, task_id: TaskId) {
    let first = firsts.entry(id).or_insert(task_id);
    *first = task_id.min(*first);
}

/// Reads the stream's dead letters, and then the namespaces.
async fn load(stream: &PullStream, delay: Duration) -> Result<DeadLetters, StoreError> {
    tokio::time::sleep(delay).await;
    let shards = (stream.key.server.shard.get(), stream.key.client.shard.get());
    let (mut found, mut after) = (DeadLetters::new(), Some(0));
    while let Some(id) = after {
        let page = (stream.deps.dead_letters).read(stream.cluster.as_str(), id, PAGE_MAX);
        let page = page.await?;
        after = page.get(PAGE_MAX - 1).map(|last| last.id);
        let entries = page.iter().map(|stored| &stored.entry);
        let own = entries.filter(|entry| (entry.source_shard_id, entry.shard_id) == shards);
        for task in own.filter_map(|entry| entry.task.as_ref()) {
            note(
                &mut found,
                wire::namespace_id(task),
                task.source_task_id.into(),
            );
        }
    }
    stream.deps.registry.catch_up().await?;
    Ok(found)
}
