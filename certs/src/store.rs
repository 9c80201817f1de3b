//! Loads, validates, then publishes; again and again. An invalid replacement is refused and logged, and
//! what was valid before stays in use: a half-written file never takes a listener down.

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, SystemTime},
};

use arc_swap::ArcSwap;
use rustls_pki_types::CertificateRevocationListDer;
use tokio::sync::Mutex;

use crate::{
    CertError, ClientTls, Expiry, Issuers, Pem, RevocationList, ServerTls, Source, digest,
    expiry::unix_seconds,
    identity::{Content, Material, parse_revoked},
};

/// One source, and what it was last good for. Clones are the same store.
#[derive(Clone)]
pub struct Store(Arc<StoreInner>);

/// The result of a reload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reload {
    /// The files are as they were.
    Unchanged,
    /// New content was found valid and counts for every new connection from now on.
    Published,
}

struct StoreInner {
    source: Source,
    server: ServerTls,
    client: ClientTls,
    expiries: ArcSwap<Vec<Expiry>>,
    digests: ArcSwap<Vec<(PathBuf, String)>>,
    revocation_lists: ArcSwap<Vec<RevocationList>>,
    /// Held through a reload, so that two of them publish in the order in which they read.
    seen: Mutex<Seen>,
}

#[derive(Default)]
struct Seen {
    published: Option<Content>,
    /// When the published content must be checked again, because a CA expires or becomes valid.
    changes_at: Option<i64>,
    warnings: Vec<String>,
    /// The revocation lists from before this process started.
    remembered: Vec<RevocationList>,
    /// Refused content is reported once, not at every look.
    complaint: Option<String>,
}

impl Store {
    /// How often to look, for [`Store::watch`].
    pub const LOOK_EVERY: Duration = Duration::from_secs(3);

    /// A store that has published nothing: every handshake fails until a reload succeeds.
    pub fn closed(source: Source) -> Self {
        Self(Arc::new(StoreInner {
            source,
            server: ServerTls::default(),
            client: ClientTls::default(),
            expiries: ArcSwap::default(),
            digests: ArcSwap::default(),
            revocation_lists: ArcSwap::default(),
            seen: Mutex::default(),
        }))
    }

    /// A store whose files are valid now.
    pub async fn open(source: Source) -> Result<Self, CertError> {
        let store = Self::closed(source);
        store.reload_now().await?;
        Ok(store)
    }

    /// The TLS configuration of listeners; stays empty when the source names no identity.
    pub fn server(&self) -> ServerTls {
        self.0.server.clone()
    }

    /// The settings a client connects with; stays empty when the source names no authority.
    pub fn client(&self) -> ClientTls {
        self.0.client.clone()
    }

    /// Describes the revocation lists in use that probably do not have the intended effect.
    pub async fn warnings(&self) -> Vec<String> {
        self.0.seen.lock().await.warnings.clone()
    }

    /// The ends of all certificates in use.
    pub fn expiries(&self) -> Arc<Vec<Expiry>> {
        self.0.expiries.load_full()
    }

    /// Returns each file in use, except the private key, with the [`digest()`] of the content in use.
    pub fn digests(&self) -> Vec<(PathBuf, String)> {
        self.0.digests.load().to_vec()
    }

    /// Returns the revocation lists of the files in use.
    pub fn revocation_lists(&self) -> Arc<Vec<RevocationList>> {
        self.0.revocation_lists.load_full()
    }

    /// Takes the revocation lists that were in use before this process started. Each of them
    /// applies, beside the files, for as long as a file would undo it.
    ///
    /// A running store refuses an older file. At a start that would leave no certificate to serve.
    pub async fn remember(&self, lists: Vec<RevocationList>) -> Result<(), CertError> {
        let mut seen = self.0.seen.lock().await;
        seen.remembered = lists;
        let is_undone = !undone(&seen.remembered, &self.revocation_lists()).is_empty();
        match seen.published.clone() {
            Some(content) if is_undone => self.publish(&mut seen, content, SystemTime::now()),
            _ => Ok(()),
        }
    }

    /// The ends of those that have ended or will within this time.
    pub fn ending(&self, within: Duration) -> Vec<Expiry> {
        let now = SystemTime::now();
        let within = i64::try_from(within.as_secs()).unwrap_or(i64::MAX);
        let mut ending = self.expiries().to_vec();
        ending.retain(|e| e.seconds_left(now) <= within);
        ending
    }

    /// Seconds until the first certificate in use ends; `None` when none is in use.
    pub fn seconds_left(&self) -> Option<i64> {
        let now = SystemTime::now();
        self.0
            .expiries
            .load()
            .iter()
            .map(|e| e.seconds_left(now))
            .min()
    }

    /// Looks at the files now. An error means that they were refused and that what was published
    /// before, if anything, stays in use.
    pub async fn reload_now(&self) -> Result<Reload, CertError> {
        let mut seen = self.0.seen.lock().await;
        let content = Content::read(&self.0.source).await?;
        let now = SystemTime::now();
        let is_current = seen.changes_at.is_none_or(|at| unix_seconds(now) < at);
        if is_current && seen.published.as_ref() == Some(&content) {
            seen.complaint = None;
            return Ok(Reload::Unchanged);
        }
        self.publish(&mut seen, content, now)?;
        Ok(Reload::Published)
    }

    fn publish(&self, seen: &mut Seen, content: Content, now: SystemTime) -> Result<(), CertError> {
        let mut material = Material::check(&self.0.source, &content, now)?;
        if let Some(published) = &seen.published {
            keep_revocations(&self.0.source, published, &content)?;
        }
        let lists = parse_lists(&material.trust.revoked);
        material.trust.remembered = undone(&seen.remembered, &lists);
        if !material.trust.remembered.is_empty() {
            let files = self.0.source.revoked.iter().map(Pem::place);
            tracing::warn!(files = ?Vec::from_iter(files),
                "a revocation list is older than one that was in use before; both apply until you \
                 install the CA's latest list");
        }
        // Both sides are made before either is published.
        let server = material.server(&self.0.source)?;
        let client = material.client(&self.0.source)?;
        if let Some(config) = server {
            let issuers = Issuers(Arc::new(material.trust.clone()));
            self.0.server.publish(config, issuers);
        }
        if let Some(config) = client {
            self.0.client.publish(config);
        }
        for expiry in &material.expiries {
            tracing::info!(file = %expiry.file.display(), subject = expiry.subject, not_after = expiry.not_after_text(),
                "loaded certificate");
        }
        for ignored in &material.ignored {
            tracing::warn!(file = %ignored.file.display(), reason = ignored.problem,
                "ignoring a CA certificate outside its validity period");
        }
        for problem in &material.warnings {
            tracing::warn!(problem, "a revocation list may have no effect");
        }
        self.0.expiries.store(Arc::new(material.expiries));
        self.0
            .digests
            .store(Arc::new(digests(&self.0.source, &content)));
        self.0.revocation_lists.store(Arc::new(lists));
        seen.published = Some(content);
        seen.changes_at = material.changes_at;
        seen.warnings = material.warnings;
        seen.complaint = None;
        Ok(())
    }

    /// Looks at the files for ever. To be spawned as a background task; dropping it only stops looking.
    /// An interval of zero disables reloading, as in Temporal.
    pub async fn watch(&self, every: Duration) {
        if every.is_zero() {
            return std::future::pending().await;
        }
        loop {
            tokio::time::sleep(every).await;
            if let Err(error) = self.reload_now().await {
                self.complain(error.to_string()).await;
            }
        }
    }

    async fn complain(&self, error: String) {
        let mut seen = self.0.seen.lock().await;
        if seen.complaint.as_ref() != Some(&error) {
            let stays = seen.published.is_some();
            tracing::warn!(
                error,
                previous_stays_in_use = stays,
                "rejected the updated certificate files"
            );
            seen.complaint = Some(error);
        }
    }
}

/// Refuses an older revocation list, such as one from a backup. It would admit revoked certificates.
fn keep_revocations(source: &Source, old: &Content, new: &Content) -> Result<(), CertError> {
    for ((file, old), new) in source.revoked.iter().zip(&old.revoked).zip(&new.revoked) {
        let old = parse_lists(&parse_revoked(file.place(), old)?);
        let new = parse_lists(&parse_revoked(file.place(), new)?);
        // A file can have an earlier list of a CA beside its current one.
        let mut added = new.iter().filter(|list| !old.contains(list));
        let dropped = Vec::from_iter(old.iter().filter(|list| !new.contains(list)));
        if added.any(|new| dropped.iter().any(|old| new.undoes(old))) {
            return Err(CertError::new(
                file.place(),
                "is older than the revocation list in use",
                "install the CA's latest list",
            ));
        }
    }
    Ok(())
}

fn parse_lists(lists: &[CertificateRevocationListDer<'_>]) -> Vec<RevocationList> {
    let parsed = lists.iter().filter_map(|der| RevocationList::from_der(der));
    parsed.collect()
}

/// Returns the remembered lists that one of the current lists would undo.
fn undone(remembered: &[RevocationList], current: &[RevocationList]) -> Vec<RevocationList> {
    let is_undone = |old: &&RevocationList| current.iter().any(|new| new.undoes(old));
    remembered.iter().filter(is_undone).cloned().collect()
}

fn digests(source: &Source, content: &Content) -> Vec<(PathBuf, String)> {
    let own = source.identity.iter().zip(&content.identity);
    let all = own
        .map(|(identity, (certificate, _))| (&identity.certificate, certificate))
        .chain(source.trust.iter().zip(&content.trust))
        .chain(source.revoked.iter().zip(&content.revoked));
    all.filter_map(|(pem, bytes)| match pem {
        Pem::File(path) => Some((path.clone(), digest(bytes))),
        Pem::Given { .. } => None,
    })
    .collect()
}
