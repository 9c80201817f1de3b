//! The rules that give permissions to the holders of tokens, by the tokens' claims.

use std::fmt;

use regex::Regex;
use serde_json::Value;

use crate::claims::Claims;

/// Permissions of the tokens that meet every condition.
#[derive(Clone, Debug)]
pub struct TokenRule {
    /// Sorted by claim, and never empty.
    conditions: Vec<Condition>,
    permissions: Vec<String>,
}

#[derive(Clone, Debug)]
struct Condition {
    /// A claim's name, or a JSON pointer if it begins with a slash.
    claim: String,
    /// As the operator wrote it.
    pattern: String,
    anchored: Regex,
}

/// Why a rule is rejected.
#[derive(Debug, thiserror::Error)]
pub enum BadRule {
    /// It would apply to every token of its issuer.
    #[error("`claims` is empty; to match every token of the issuer, use `sub: \".*\"`")]
    NoClaims,
    /// An unset variable is the likely cause.
    #[error("the pattern for the claim `{0}` is empty")]
    EmptyPattern(String),
    /// A pattern is not a regular expression.
    #[error("the pattern for the claim `{0}` is invalid: {1}")]
    Pattern(String, regex::Error),
    /// It would have no effect.
    #[error("`permissions` is empty")]
    NoPermissions,
    /// A permission cannot be parsed.
    #[error("`{0}` is not NAMESPACE:ROLE, with the role read, write or admin")]
    Permission(String),
}

impl TokenRule {
    /// Builds a rule from claims with their patterns. A pattern must match a whole value.
    pub fn new(
        claims: impl IntoIterator<Item = (String, String)>,
        permissions: Vec<String>,
    ) -> Result<Self, BadRule> {
        let mut conditions = Vec::new();
        for (claim, pattern) in claims {
            if pattern.is_empty() {
                return Err(BadRule::EmptyPattern(claim));
            }
            // Alone first, because `a)|(b` would be valid between the anchors, and escape them.
            let anchored = Regex::new(&pattern)
                .and_then(|_| Regex::new(&format!("^(?:{pattern})$")))
                .map_err(|error| BadRule::Pattern(claim.clone(), error))?;
            conditions.push(Condition {
                claim,
                pattern,
                anchored,
            });
        }
        conditions.sort_by(|a, b| a.claim.cmp(&b.claim));
        if conditions.is_empty() {
            return Err(BadRule::NoClaims);
        }
        if permissions.is_empty() {
            return Err(BadRule::NoPermissions);
        }
        if let Some(wrong) = permissions.iter().find(|it| !Claims::is_permission(it)) {
            return Err(BadRule::Permission(wrong.clone()));
        }
        Ok(Self {
            conditions,
            permissions,
        })
    }

    pub(crate) fn applies_to(&self, claims: &Value) -> bool {
        self.conditions.iter().all(|it| it.is_met_by(claims))
    }

    pub(crate) fn permissions(&self) -> impl Iterator<Item = &str> {
        self.permissions.iter().map(String::as_str)
    }

    /// Whether the holders of its tokens may run workers in the namespace.
    pub(crate) fn admits_workers(&self, namespace: &str) -> bool {
        let mut claims = Claims::default();
        claims.grant(self.permissions(), None);
        claims.allow_workers(namespace)
    }
}

/// Shows the conditions. Clusters compare their rules by this text.
impl fmt::Display for TokenRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, condition) in self.conditions.iter().enumerate() {
            let separator = if index == 0 { "" } else { " and " };
            write!(f, "{separator}{}: {}", condition.claim, condition.pattern)?;
        }
        Ok(())
    }
}

impl Condition {
    /// A list meets it if any item does.
    fn is_met_by(&self, claims: &Value) -> bool {
        let value = if self.claim.starts_with('/') {
            claims.pointer(&self.claim)
        } else {
            claims.get(&self.claim)
        };
        match value {
            Some(Value::Array(items)) => items.iter().any(|item| self.matches(item)),
            Some(value) => self.matches(value),
            None => false,
        }
    }

    fn matches(&self, value: &Value) -> bool {
        match value {
            Value::String(text) => self.anchored.is_match(text),
            Value::Bool(_) | Value::Number(_) => self.anchored.is_match(&value.to_string()),
            Value::Null | Value::Array(_) | Value::Object(_) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn rule(claims: &[(&str, &str)], permission: &str) -> Result<TokenRule, BadRule> {
        let claims = claims.iter().map(|(a, b)| (a.to_string(), b.to_string()));
        TokenRule::new(claims, vec![permission.to_owned()])
    }

    #[test]
    fn a_pattern_matches_a_whole_value_at_any_depth() {
        let token = json!({
            "sub": "shop-test",
            "groups": ["staff", "payments"],
            "email_verified": true,
            "kubernetes.io": { "namespace": "shop" },
            "https://example.com/team": "a",
            "empty": null,
        });
        for (claims, expected) in [
            (&[("sub", "shop")][..], false),
            (&[("sub", "test|shop")], false),
            (&[("sub", "shop|shop-test")], true),
            (&[("groups", "payments")], true),
            (&[("groups", "pay")], false),
            (&[("email_verified", "true")], true),
            (&[("/kubernetes.io/namespace", "shop")], true),
            (&[("kubernetes.io", ".*")], false),
            (&[("https://example.com/team", "a")], true),
            (&[("missing", ".*")], false),
            (&[("empty", ".*")], false),
            (&[("groups", "staff"), ("sub", "other")], false),
        ] {
            let applies = rule(claims, "orders:write").unwrap().applies_to(&token);
            assert_eq!(applies, expected, "{claims:?}");
        }
    }

    #[test]
    fn a_rule_that_would_grant_too_much_or_nothing_is_rejected() {
        for (claims, permission) in [
            (&[][..], "orders:write"),
            (&[("sub", "")], "orders:write"),
            (&[("sub", "a)|(.*")], "orders:write"),
            (&[("sub", "a")], "orders"),
            (&[("sub", "a")], ":write"),
            (&[("sub", "a")], "orders:writer"),
        ] {
            assert!(rule(claims, permission).is_err(), "{claims:?} {permission}");
        }
    }
}
