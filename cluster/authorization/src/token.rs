//! The claims of a token.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use jsonwebtoken::{Validation, decode, decode_header, get_current_timestamp};
use parking_lot::Mutex;
use proto_ids::maps::HashMap;
use serde_json::{Map, Value};
use tokio::time::Instant;

use crate::{
    Claims, Options, Pattern,
    keys::{Key, Keys},
    verifier,
};

/// A token that was checked is not checked again for so long, unless it ends before or the keys change.
const TRUSTED_FOR: Duration = Duration::from_secs(60);
/// Most tokens remembered.
const REMEMBERED_MAX: usize = 1_024;
/// By how much clocks may differ.
const LEEWAY_SECONDS: u64 = 60;

/// Why a token is worth nothing.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BadToken {
    #[error("the authorization header is not `Bearer TOKEN`")]
    Form,
    #[error("the token has no key ID (`kid`)")]
    Keyless,
    #[error("the token is signed with the unknown key {0:?}")]
    UnknownKey(String),
    #[error("the token's signing key does not match its algorithm")]
    Algorithm,
    #[error("the token's subject (`sub`) is missing or not a string")]
    Subject,
    #[error("the token is not valid: {0}")]
    Invalid(#[from] jsonwebtoken::errors::Error),
}

/// Checks tokens.
pub(crate) struct Tokens {
    keys: Keys,
    permissions_claim: String,
    pattern: Option<Pattern>,
    audience: Option<String>,
    issuer: Option<String>,
    remembered: Mutex<HashMap<String, Checked>>,
}

/// A token that was found good.
struct Checked {
    claims: Arc<Claims>,
    until: Instant,
    key: Weak<Key>,
}

impl Tokens {
    pub(crate) fn new(keys: Keys, options: &Options) -> Self {
        verifier::install();
        Self {
            keys,
            permissions_claim: options.permissions_claim.clone(),
            pattern: options.permissions_pattern.clone(),
            audience: options.audience.clone(),
            issuer: options.issuer.clone(),
            remembered: Mutex::default(),
        }
    }

    /// The claims of a header's token.
    pub(crate) async fn claims(&self, header: &str) -> Result<Arc<Claims>, BadToken> {
        let token = match header.split_once(' ') {
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token.trim(),
            _ => return Err(BadToken::Form),
        };
        if let Some(checked) = self.remembered.lock().get(token)
            && Instant::now() < checked.until
            && checked.key.strong_count() > 0
        {
            return Ok(checked.claims.clone());
        }
        let checked = self.check(token).await?;
        let claims = checked.claims.clone();
        let mut remembered = self.remembered.lock();
        if remembered.len() >= REMEMBERED_MAX {
            remembered.clear();
        }
        remembered.insert(token.to_owned(), checked);
        Ok(claims)
    }

    async fn check(&self, token: &str) -> Result<Checked, BadToken> {
        let header = decode_header(token)?;
        let id = header.kid.ok_or(BadToken::Keyless)?;
        let Some(key) = self.keys.find(&id).await else {
            return Err(BadToken::UnknownKey(id));
        };
        if key.algorithm.is_some_and(|only| only != header.alg) {
            return Err(BadToken::Algorithm);
        }
        // A token without an end or an audience is taken where none is asked for, as with Temporal.
        let mut wanted = Validation::new(header.alg);
        wanted.leeway = LEEWAY_SECONDS;
        wanted.validate_nbf = true;
        wanted.required_spec_claims.clear();
        match &self.audience {
            Some(audience) => {
                wanted.set_audience(&[audience]);
                wanted.required_spec_claims.insert("aud".to_owned());
            }
            None => wanted.validate_aud = false,
        }
        if let Some(issuer) = &self.issuer {
            wanted.set_issuer(&[issuer]);
            wanted.required_spec_claims.insert("iss".to_owned());
        }
        let told: Map<String, Value> = decode(token, &key.key, &wanted)?.claims;
        let subject = told.get("sub").and_then(Value::as_str);
        let mut claims = Claims {
            subject: subject.ok_or(BadToken::Subject)?.to_owned(),
            told: serde_json::to_string(&told).unwrap_or_default(),
            ..Default::default()
        };
        let permissions = told.get(&self.permissions_claim).and_then(Value::as_array);
        let permissions = permissions.into_iter().flatten().filter_map(Value::as_str);
        claims.grant(permissions, self.pattern.as_ref());
        let ends = told.get("exp").and_then(Value::as_f64);
        let left = ends.map_or(u64::MAX, |ends| {
            (ends as u64)
                .saturating_add(LEEWAY_SECONDS)
                .saturating_sub(get_current_timestamp())
        });
        Ok(Checked {
            claims: Arc::new(claims),
            until: Instant::now() + TRUSTED_FOR.min(Duration::from_secs(left)),
            key: Arc::downgrade(&key),
        })
    }
}
