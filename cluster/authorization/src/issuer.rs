//! One source of tokens: its keys, its audience, and how its tokens get permissions.
//!
//! Keys belong to their issuer, so no issuer can sign for another.

use std::sync::Arc;

use jsonwebtoken::{Algorithm, Validation, decode};
use proto_failover::meridian::failover::v1::TokenIssuer;
use serde_json::Value;

use crate::{
    Claims, Options, Pattern, TokenRule,
    keys::{Key, KeyOptions, Keys},
    token::{BadToken, LEEWAY_SECONDS},
};

/// The name of the issuer that Temporal's keys configure.
const KEY_PROVIDER: &str = "jwtKeyProvider";

/// An entry of `global.authorization.issuers`.
#[derive(Clone, Debug)]
pub struct IssuerOptions {
    /// Unique in the cluster. It precedes the subjects of its tokens.
    pub name: String,
    /// The claim `iss` of its tokens. Two Kubernetes clusters often have the same.
    pub issuer: String,
    /// Required in the claim `aud`.
    pub audience: String,
    /// Where its keys are.
    pub keys: KeyOptions,
    /// A token has the permissions of every rule that applies to it.
    pub rules: Vec<TokenRule>,
}

pub(crate) struct Issuer {
    name: String,
    /// `None` accepts any, as does an audience of `None`.
    issuer: Option<String>,
    audience: Option<String>,
    pub keys: Keys,
    permissions: Permissions,
}

enum Permissions {
    /// A claim lists them, as for Temporal.
    Listed {
        claim: String,
        pattern: Option<Pattern>,
    },
    ByRules(Vec<TokenRule>),
}

/// Why a token was accepted.
#[derive(Clone)]
pub(crate) struct Origin {
    issuer: Arc<Issuer>,
    key_id: String,
    claims: Arc<Value>,
}

impl IssuerOptions {
    /// Describes it for the audit log.
    pub(crate) fn brief(&self) -> String {
        let rules = self.rules.iter().map(|rule| {
            let permissions = Vec::from_iter(rule.permissions()).join(" ");
            format!("{rule} has {permissions}")
        });
        format!(
            "tokens of {} (issuer {}, audience {}, keys {:?}; {})",
            self.name,
            self.issuer,
            self.audience,
            self.keys.sources,
            Vec::from_iter(rules).join("; ")
        )
    }
}

impl Issuer {
    pub fn with_rules(options: IssuerOptions, keys: Keys) -> Self {
        Self {
            name: options.name,
            issuer: Some(options.issuer),
            audience: Some(options.audience),
            keys,
            permissions: Permissions::ByRules(options.rules),
        }
    }

    pub fn of_key_provider(options: &Options, keys: Keys) -> Self {
        Self {
            name: KEY_PROVIDER.to_owned(),
            issuer: options.issuer.clone(),
            audience: options.audience.clone(),
            keys,
            permissions: Permissions::Listed {
                claim: options.permissions_claim.clone(),
                pattern: options.permissions_pattern.clone(),
            },
        }
    }

    /// The name does not count, so that a rename during an outage of the source loses no key.
    pub fn has_keys_of(&self, options: &IssuerOptions) -> bool {
        self.issuer.as_ref() == Some(&options.issuer) && *self.keys.options() == options.keys
    }

    /// Whether a token with this unverified claim `iss` can be from it.
    pub fn may_have_issued(&self, claimed: Option<&str>) -> bool {
        match self.permissions {
            Permissions::Listed { .. } => true,
            Permissions::ByRules(_) => self.issuer.as_deref() == claimed,
        }
    }

    /// Verifies a token with one of its keys.
    pub fn verify(
        self: &Arc<Self>,
        token: &str,
        algorithm: Algorithm,
        key: &Key,
    ) -> Result<(Claims, Origin), BadToken> {
        if key.algorithm.is_some_and(|only| only != algorithm) {
            return Err(BadToken::Algorithm);
        }
        let all: Value = decode(token, &key.key, &self.validation(algorithm))?.claims;
        let subject = all["sub"].as_str().ok_or(BadToken::Subject)?;
        let mut claims = Claims {
            subject: subject.to_owned(),
            told: all.to_string(),
            ..Default::default()
        };
        match &self.permissions {
            Permissions::Listed { claim, pattern } => {
                let listed = all[claim].as_array().into_iter().flatten();
                claims.grant(listed.filter_map(Value::as_str), pattern.as_ref());
            }
            Permissions::ByRules(rules) => {
                // One issuer's user must not appear as another's in the audit log.
                claims.subject = format!("{}/{subject}", self.name);
                for rule in rules.iter().filter(|rule| rule.applies_to(&all)) {
                    claims.grant(rule.permissions(), None);
                }
            }
        }
        let origin = Origin {
            issuer: self.clone(),
            key_id: key.id.clone(),
            claims: Arc::new(all),
        };
        Ok((claims, origin))
    }

    fn validation(&self, algorithm: Algorithm) -> Validation {
        let mut wanted = Validation::new(algorithm);
        wanted.leeway = LEEWAY_SECONDS;
        wanted.validate_nbf = true;
        if let Permissions::Listed { .. } = self.permissions {
            // Temporal accepts a token that never expires.
            wanted.required_spec_claims.clear();
        }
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
        wanted
    }

    /// Describes which of its tokens may run workers in the namespace.
    pub fn describe(&self, namespace: &str) -> TokenIssuer {
        TokenIssuer {
            name: self.name.clone(),
            issuer: self.issuer.clone().unwrap_or_default(),
            audiences: Vec::from_iter(self.audience.clone()),
            key_ids: self.keys.ids(),
            worker_rules: self.worker_rules(namespace, |_| true),
            key_error: self.keys.error().unwrap_or_default(),
        }
    }

    fn worker_rules(&self, namespace: &str, applies: impl Fn(&TokenRule) -> bool) -> Vec<String> {
        match &self.permissions {
            Permissions::Listed { claim, .. } => vec![format!("permissions in the claim {claim}")],
            Permissions::ByRules(rules) => rules
                .iter()
                .filter(|rule| applies(rule) && rule.admits_workers(namespace))
                .map(TokenRule::to_string)
                .collect(),
        }
    }
}

impl Origin {
    /// In Unix seconds.
    pub fn expiry(&self) -> Option<u64> {
        self.claims["exp"].as_f64().map(|seconds| seconds as u64)
    }

    /// Describes what another cluster needs to accept the token for a worker of the namespace.
    pub fn describe(&self, namespace: &str) -> TokenIssuer {
        let audience = &self.claims["aud"];
        let audiences = audience.as_array().into_iter().flatten().chain([audience]);
        let applies = |rule: &TokenRule| rule.applies_to(&self.claims);
        TokenIssuer {
            name: self.issuer.name.clone(),
            issuer: self.claims["iss"].as_str().unwrap_or_default().to_owned(),
            audiences: audiences
                .filter_map(|it| Some(it.as_str()?.to_owned()))
                .collect(),
            key_ids: vec![self.key_id.clone()],
            worker_rules: self.issuer.worker_rules(namespace, applies),
            key_error: String::new(),
        }
    }
}
