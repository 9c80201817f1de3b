//! The keys that one issuer signs tokens with, by their ids.

use std::{
    path::PathBuf,
    sync::{Arc, Weak},
    time::Duration,
};

use arc_swap::{ArcSwap, ArcSwapOption};
use cluster_audit::{Action, Actor, AuditLog};
use cluster_rpc::web::{WebClient, WebError};
use cluster_runtime::task::{TaskKind, Tasks};
use jsonwebtoken::{
    Algorithm, DecodingKey,
    jwk::{Jwk, JwkSet, PublicKeyUse},
};
use proto_ids::maps::HashMap;
use schema_store::record::RecordStore;
use tokio::{sync::Mutex, time::Instant};

use crate::{fetch::Source, stored_keys::StoredKeys};

/// Tokens with unknown keys have the sources read again, but not more often.
const PAUSE: Duration = Duration::from_secs(10);
/// How long a start waits for a source whose last keys are stored.
const START_WAIT: Duration = Duration::from_secs(2);

/// Where an issuer's keys are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyOptions {
    /// JSON Web Key Sets.
    pub sources: Vec<Source>,
    /// The CAs of the sources on the web. Empty means those that this machine trusts.
    pub trust: Vec<PathBuf>,
    /// A file with a bearer token for the sources, which is read for each request.
    pub token_file: Option<PathBuf>,
    /// How often the sources are read again.
    pub refresh_interval: Option<Duration>,
}

impl KeyOptions {
    /// Returns the files that reading the keys needs.
    pub fn files(&self) -> impl Iterator<Item = &PathBuf> {
        let sources = self.sources.iter().filter_map(|source| match source {
            Source::File(path) => Some(path),
            Source::Web(_) => None,
        });
        sources.chain(&self.trust).chain(&self.token_file)
    }
}

/// What the keys of every issuer need.
pub(crate) struct KeyDeps {
    pub web: WebClient,
    pub store: Arc<dyn RecordStore>,
    pub audit: AuditLog,
    pub tasks: Tasks,
}

/// A key that signatures are checked with.
pub(crate) struct Key {
    pub(crate) id: String,
    pub(crate) key: DecodingKey,
    /// The only algorithm that it is for, when the source says so.
    pub(crate) algorithm: Option<Algorithm>,
}

/// All keys known. Clones share them.
#[derive(Clone)]
pub(crate) struct Keys(Arc<Inner>);

struct Inner {
    options: KeyOptions,
    web: WebClient,
    audit: AuditLog,
    known: ArcSwap<HashMap<String, Arc<Key>>>,
    /// Why the last read of a source failed.
    error: ArcSwapOption<String>,
    reads: Mutex<Reads>,
}

struct Reads {
    last_time: Option<Instant>,
    sources: Vec<SourceState>,
    /// Those from which `known` was built.
    published: Vec<Jwk>,
}

struct SourceState {
    source: Source,
    stored: Option<StoredKeys>,
    /// From its last response, or from the store. `None` until either has returned keys.
    keys: Option<Vec<Jwk>>,
}

impl Keys {
    /// Reads the keys and keeps them fresh until the last clone is dropped. With `stored_as`, the
    /// database keeps them under that name.
    pub(crate) async fn start(
        options: KeyOptions,
        stored_as: Option<&str>,
        deps: &KeyDeps,
    ) -> Self {
        let mut sources = Vec::from_iter(options.sources.iter().map(|source| SourceState {
            stored: stored_as.and_then(|name| StoredKeys::of(&deps.store, name, source)),
            source: source.clone(),
            keys: None,
        }));
        for source in &mut sources {
            source.load_stored().await;
        }
        let is_stored = sources.iter().all(|source| source.keys.is_some());
        let keys = Self(Arc::new(Inner {
            options,
            web: deps.web.clone(),
            audit: deps.audit.clone(),
            known: ArcSwap::default(),
            error: ArcSwapOption::empty(),
            reads: Mutex::new(Reads {
                last_time: None,
                sources,
                published: Vec::new(),
            }),
        }));
        // The source comes first, because it may have withdrawn a stored key.
        if !is_stored {
            keys.refresh().await;
        } else if tokio::time::timeout(START_WAIT, keys.refresh())
            .await
            .is_err()
        {
            let error = "the source did not respond when this frontend started".to_owned();
            keys.0.error.store(Some(Arc::new(error)));
            keys.publish(&mut *keys.0.reads.lock().await);
        }
        if let Some(interval) = keys.0.options.refresh_interval {
            let inner = Arc::downgrade(&keys.0);
            let refresh = refresh_every(interval, inner);
            (deps.tasks).spawn(TaskKind::Background, "token-keys", refresh);
        }
        keys
    }

    pub(crate) fn options(&self) -> &KeyOptions {
        &self.0.options
    }

    /// Sorted.
    pub(crate) fn ids(&self) -> Vec<String> {
        let mut ids = Vec::from_iter(self.0.known.load().keys().cloned());
        ids.sort_unstable();
        ids
    }

    pub(crate) fn error(&self) -> Option<String> {
        self.0.error.load().as_deref().cloned()
    }

    /// When any key changes, all are replaced by new values.
    pub(crate) fn known(&self, id: &str) -> Option<Arc<Key>> {
        self.0.known.load().get(id).cloned()
    }

    /// Reads the sources for a key that is not known, because it may be new.
    pub(crate) async fn find(&self, id: &str) -> Option<Arc<Key>> {
        let mut reads = self.0.reads.lock().await;
        if reads.last_time.is_none_or(|at| at.elapsed() >= PAUSE) {
            self.read(&mut reads).await;
        }
        self.known(id)
    }

    async fn refresh(&self) {
        self.read(&mut *self.0.reads.lock().await).await;
    }

    /// Reads all sources. Of one that fails, the keys known so far stay.
    async fn read(&self, reads: &mut Reads) {
        let mut failure = None;
        for state in &mut reads.sources {
            if let Err(error) = state.read(&self.0.web, &self.0.options).await {
                let source = &state.source;
                tracing::error!(?source, %error, "cannot load the token signing keys; keeping the previous keys");
                failure = Some(Arc::new(format!("cannot read {source:?}: {error}")));
                state.load_stored().await;
            }
        }
        reads.last_time = Some(Instant::now());
        self.0.error.store(failure);
        self.publish(reads);
    }

    fn publish(&self, reads: &mut Reads) {
        let found = reads.sources.iter().flat_map(|source| &source.keys);
        let found = Vec::from_iter(found.flatten().cloned());
        if found == reads.published {
            return;
        }
        let known = found.iter().filter_map(usable).collect();
        self.0.known.store(Arc::new(known));
        let action = Action {
            what: "ChangeTokenKeys".to_owned(),
            before: ids(&reads.published),
            ..Default::default()
        };
        let actor = Actor::server("their sources say so");
        self.0.audit.happened(&actor, action, ids(&found));
        reads.published = found;
    }
}

impl SourceState {
    async fn read(&mut self, web: &WebClient, options: &KeyOptions) -> Result<(), WebError> {
        let document = self.source.read(web, options).await?;
        self.keys = Some(parse(&document)?);
        if let Some(stored) = &self.stored
            && let Err(error) = stored.save(document).await
        {
            tracing::debug!(%error, "cannot store the token signing keys; the next refresh retries");
        }
        Ok(())
    }

    /// Never replaces keys from the source, because the stored ones can be older.
    async fn load_stored(&mut self) {
        if self.keys.is_none()
            && let Some(stored) = &self.stored
            && let Ok(Some(document)) = stored.load().await
        {
            self.keys = parse(&document).ok();
        }
    }
}

async fn refresh_every(interval: Duration, inner: Weak<Inner>) {
    loop {
        tokio::time::sleep(interval).await;
        let Some(inner) = inner.upgrade() else {
            return;
        };
        Keys(inner).refresh().await;
    }
}

/// Sorts the keys, so that another order is no change.
fn parse(document: &[u8]) -> serde_json::Result<Vec<Jwk>> {
    let mut keys = serde_json::from_slice::<JwkSet>(document)?.keys;
    keys.sort_by(|a, b| a.common.key_id.cmp(&b.common.key_id));
    Ok(keys)
}

fn ids(keys: &[Jwk]) -> String {
    let ids = keys.iter().filter_map(|key| key.common.key_id.as_deref());
    ids.collect::<Vec<_>>().join(", ")
}

/// A key that signatures can be checked with, and its id.
fn usable(key: &Jwk) -> Option<(String, Arc<Key>)> {
    let id = key.common.key_id.clone()?;
    let is_other = |of: &PublicKeyUse| *of != PublicKeyUse::Signature;
    if key.common.public_key_use.as_ref().is_some_and(is_other) {
        return None;
    }
    let algorithm = match key.common.key_algorithm {
        Some(named) => Some(named.to_string().parse().ok()?),
        None => None,
    };
    let key = DecodingKey::from_jwk(key);
    let key = key
        .inspect_err(|error| tracing::warn!(id, %error, "ignoring an unusable token signing key"));
    Some((
        id.clone(),
        Arc::new(Key {
            id,
            key: key.ok()?,
            algorithm,
        }),
    ))
}
