//! Finds a token's issuer, and remembers the tokens that it has verified.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use futures::{StreamExt, stream::FuturesUnordered};
use jsonwebtoken::{dangerous::insecure_decode, errors::ErrorKind, get_current_timestamp};
use parking_lot::Mutex;
use proto_ids::maps::HashMap;
use serde_json::Value;
use tokio::time::Instant;

use crate::{
    Claims,
    issuer::{Issuer, Origin},
    keys::Key,
    verifier,
};

/// A token that was checked is not checked again for so long, unless it ends before or the keys change.
const TRUSTED_FOR: Duration = Duration::from_secs(60);
/// Most tokens remembered.
const REMEMBERED_MAX: usize = 1_024;
/// By how much clocks may differ.
pub(crate) const LEEWAY_SECONDS: u64 = 60;

/// Why a token is worth nothing.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BadToken {
    #[error("the authorization header is not `Bearer TOKEN`")]
    Form,
    #[error("the token has no key ID (`kid`)")]
    Keyless,
    #[error("the token's issuer (`iss`) is not configured in this cluster")]
    UnknownIssuer,
    #[error("the token is signed with the unknown key {0:?}")]
    UnknownKey(String),
    #[error("the token's signing key does not match its algorithm")]
    Algorithm,
    #[error("the token's subject (`sub`) is missing or not a string")]
    Subject,
    #[error("the token is not valid: {0}")]
    Invalid(#[from] jsonwebtoken::errors::Error),
}

/// Checks tokens against one list of issuers. A reload replaces it, with what it remembers.
pub(crate) struct Tokens {
    issuers: Vec<Arc<Issuer>>,
    remembered: Mutex<HashMap<String, Checked>>,
}

/// A token that was found good.
#[derive(Clone)]
pub(crate) struct Checked {
    pub claims: Arc<Claims>,
    pub origin: Arc<Origin>,
    until: Instant,
    key: Weak<Key>,
}

impl BadToken {
    /// Whether the token may belong to another issuer with the same `iss` and key id.
    fn is_of_other_key(&self) -> bool {
        match self {
            Self::Invalid(error) => matches!(
                error.kind(),
                ErrorKind::InvalidSignature | ErrorKind::InvalidAlgorithm
            ),
            Self::Algorithm | Self::UnknownKey(_) => true,
            _ => false,
        }
    }
}

impl Tokens {
    pub(crate) fn new(issuers: Vec<Arc<Issuer>>) -> Self {
        verifier::install();
        Self {
            issuers,
            remembered: Mutex::default(),
        }
    }

    pub(crate) fn issuers(&self) -> &[Arc<Issuer>] {
        &self.issuers
    }

    /// Checks a header's token.
    pub(crate) async fn check(&self, header: &str) -> Result<Checked, BadToken> {
        let token = match header.split_once(' ') {
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token.trim(),
            _ => return Err(BadToken::Form),
        };
        if let Some(checked) = self.remembered.lock().get(token)
            && Instant::now() < checked.until
            && checked.key.strong_count() > 0
        {
            return Ok(checked.clone());
        }
        let checked = self.verify(token).await?;
        let mut remembered = self.remembered.lock();
        if remembered.len() >= REMEMBERED_MAX {
            remembered.clear();
        }
        remembered.insert(token.to_owned(), checked.clone());
        Ok(checked)
    }

    /// The first issuer that accepts the token decides its permissions.
    async fn verify(&self, token: &str) -> Result<Checked, BadToken> {
        // These only select the keys. The issuer checks them again, with the signature.
        let unverified = insecure_decode::<Value>(token)?;
        let id = unverified.header.kid.ok_or(BadToken::Keyless)?;
        let claimed = unverified.claims["iss"].as_str();
        let mut candidates = Vec::from_iter(&self.issuers);
        candidates.retain(|issuer| issuer.may_have_issued(claimed));
        if candidates.is_empty() {
            return Err(BadToken::UnknownIssuer);
        }
        let verify = |issuer: &Arc<Issuer>, key: Arc<Key>| {
            let (claims, origin) = issuer.verify(token, unverified.header.alg, &key)?;
            Ok::<_, BadToken>(Checked::new(claims, origin, &key))
        };
        let mut refusal = BadToken::UnknownKey(id.clone());
        // Known keys come first, so that no call waits for the issuer of a lost region.
        let mut reads = FuturesUnordered::new();
        for issuer in candidates {
            match issuer.keys.known(&id).map(|key| verify(issuer, key)) {
                Some(Ok(checked)) => return Ok(checked),
                Some(Err(error)) if refusal.is_of_other_key() => refusal = error,
                Some(Err(_)) => {}
                None => reads.push(async { Some((&*issuer, issuer.keys.find(&id).await?)) }),
            }
        }
        while refusal.is_of_other_key()
            && let Some(found) = reads.next().await
        {
            match found.map(|(issuer, key)| verify(issuer, key)) {
                Some(Ok(checked)) => return Ok(checked),
                Some(Err(error)) => refusal = error,
                None => {}
            }
        }
        Err(refusal)
    }
}

impl Checked {
    fn new(claims: Claims, origin: Origin, key: &Arc<Key>) -> Self {
        let left = origin.expiry().map_or(u64::MAX, |expiry| {
            (expiry.saturating_add(LEEWAY_SECONDS)).saturating_sub(get_current_timestamp())
        });
        Self {
            claims: Arc::new(claims),
            origin: Arc::new(origin),
            until: Instant::now() + TRUSTED_FOR.min(Duration::from_secs(left)),
            key: Arc::downgrade(key),
        }
    }
}
