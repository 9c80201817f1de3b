//! The keys that tokens are signed with, by their ids.

use std::{path::PathBuf, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use cluster_audit::{Action, Actor, AuditLog};
use cluster_rpc::web::WebClient;
use jsonwebtoken::{
    Algorithm, DecodingKey,
    jwk::{Jwk, JwkSet, PublicKeyUse},
};
use proto_ids::maps::HashMap;
use tokio::{sync::Mutex, time::Instant};

use crate::fetch::Source;

/// Tokens with unknown keys have the sources read again, but not more often.
const PAUSE: Duration = Duration::from_secs(10);

/// A key that signatures are checked with.
pub(crate) struct Key {
    pub(crate) key: DecodingKey,
    /// The only algorithm that it is for, when the source says so.
    pub(crate) algorithm: Option<Algorithm>,
}

/// All keys known. Clones share them.
#[derive(Clone)]
pub(crate) struct Keys(Arc<Inner>);

struct Inner {
    sources: Vec<Source>,
    trust: Vec<PathBuf>,
    web: WebClient,
    known: ArcSwap<HashMap<String, Arc<Key>>>,
    read: Mutex<Read>,
    audit: AuditLog,
}

/// When the sources were read last, and the keys that each gave when it last answered.
struct Read {
    at: Option<Instant>,
    keys: Vec<Vec<Jwk>>,
}

impl Keys {
    pub(crate) fn new(
        sources: Vec<Source>,
        trust: Vec<PathBuf>,
        web: WebClient,
        audit: AuditLog,
    ) -> Self {
        let keys = vec![Vec::new(); sources.len()];
        Self(Arc::new(Inner {
            sources,
            trust,
            web,
            known: ArcSwap::default(),
            read: Mutex::new(Read { at: None, keys }),
            audit,
        }))
    }

    /// Reads all sources. Of one that fails, the keys known so far stay.
    pub(crate) async fn refresh(&self) {
        self.read(&mut *self.0.read.lock().await).await;
    }

    /// The key with this id. One that is not known may be new. When any key changes, all are replaced by new values.
    pub(crate) async fn find(&self, id: &str) -> Option<Arc<Key>> {
        let known = || self.0.known.load().get(id).cloned();
        if let Some(key) = known() {
            return Some(key);
        }
        let mut read = self.0.read.lock().await;
        if read.at.is_none_or(|at| at.elapsed() >= PAUSE) {
            self.read(&mut read).await;
        }
        known()
    }

    async fn read(&self, read: &mut Read) {
        let mut found = read.keys.clone();
        for (source, keys) in self.0.sources.iter().zip(&mut found) {
            let text = source.read(&self.0.web, &self.0.trust).await;
            match text.and_then(|text| Ok(serde_json::from_slice::<JwkSet>(&text)?)) {
                Ok(set) => *keys = set.keys,
                Err(error) => {
                    tracing::error!(?source, %error, "cannot load the token signing keys; keeping the previous keys");
                }
            }
            keys.sort_by(|a, b| a.common.key_id.cmp(&b.common.key_id));
        }
        read.at = Some(Instant::now());
        if found == read.keys {
            return;
        }
        let known = found.iter().flatten().filter_map(usable).collect();
        self.0.known.store(Arc::new(known));
        let action = Action {
            what: "ChangeTokenKeys".to_owned(),
            before: ids(&read.keys),
            ..Default::default()
        };
        let actor = Actor::server("their sources say so");
        self.0.audit.happened(&actor, action, ids(&found));
        read.keys = found;
    }
}

fn ids(keys: &[Vec<Jwk>]) -> String {
    let ids = keys
        .iter()
        .flatten()
        .filter_map(|key| key.common.key_id.as_deref());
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
        id,
        Arc::new(Key {
            key: key.ok()?,
            algorithm,
        }),
    ))
}
