//! The tables `[[issuer]]`: identity providers and Kubernetes clusters whose tokens both sites accept.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, ensure};
use serde::Deserialize;
use serde_json::json;

use super::{
    Description,
    clients::{ALL, Role},
    is_plain_path, is_word,
};

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::pair) struct Issuer {
    pub name: String,
    /// The claim `iss` of its tokens.
    pub issuer: String,
    pub audience: String,
    /// The URI of its key set.
    pub keys: String,
    /// These two are paths on every host.
    pub ca_file: Option<String>,
    pub token_file: Option<String>,
    #[serde(rename = "rule")]
    pub rules: Vec<Rule>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::pair) struct Rule {
    pub claims: BTreeMap<String, String>,
    pub namespaces: Vec<String>,
    #[serde(default)]
    pub role: Role,
}

impl Rule {
    pub fn covers(&self, namespace: &str) -> bool {
        self.namespaces
            .iter()
            .any(|it| it == namespace || it == ALL)
    }
}

impl Issuer {
    pub fn accepts_tokens_of(&self, other: &Self) -> bool {
        (&self.issuer, &self.audience, &self.keys) == (&other.issuer, &other.audience, &other.keys)
    }

    /// Returns its item of `global.authorization.issuers`. YAML accepts JSON's strings and lists.
    pub fn to_yaml(&self) -> String {
        let mut lines = vec![
            format!("- name: {}", json!(self.name)),
            format!("  issuer: {}", json!(self.issuer)),
            format!("  audience: {}", json!(self.audience)),
            format!("  keySourceURIs: {}", json!([self.keys])),
        ];
        lines.extend((self.ca_file.iter()).map(|file| format!("  rootCaFiles: {}", json!([file]))));
        lines.extend((self.token_file.iter()).map(|file| format!("  tokenFile: {}", json!(file))));
        lines.push("  rules:".to_owned());
        for rule in &self.rules {
            let permissions = rule.namespaces.iter().map(|it| rule.role.permission_in(it));
            lines.push(format!("    - claims: {}", json!(rule.claims)));
            lines.push(format!(
                "      permissions: {}",
                json!(Vec::from_iter(permissions))
            ));
        }
        lines.join("\n")
    }

    /// Returns the entries that a server tries for this one's tokens before the entry with its keys.
    pub fn preceding<'a>(&self, all: &'a [Self]) -> impl Iterator<Item = &'a Self> {
        let alike =
            (all.iter()).filter(|it| it.issuer == self.issuer && it.audience == self.audience);
        let alike = Vec::from_iter(alike);
        let own = alike.iter().position(|it| it.keys == self.keys);
        alike.into_iter().take(own.unwrap_or(0))
    }

    /// Whether the tokens that match `rule` of `earlier` keep their role in the namespace.
    pub fn keeps(&self, earlier: &Self, rule: &Rule, namespace: &str) -> bool {
        let is_kept = |own: &Rule| {
            let is_implied = |(claim, pattern)| rule.claims.get(claim) == Some(pattern);
            own.claims.iter().all(is_implied) && rule.role <= own.role && own.covers(namespace)
        };
        self.issuer == earlier.issuer
            && self.audience == earlier.audience
            // Only the hosts can tell whether another source has the same keys.
            && (&self.keys, &self.ca_file, &self.token_file)
                == (&earlier.keys, &earlier.ca_file, &earlier.token_file)
            && self.rules.iter().any(is_kept)
    }
}

impl Description {
    pub(super) fn check_issuers(&self) -> anyhow::Result<()> {
        let (mut names, mut sources) = (BTreeSet::new(), BTreeMap::new());
        for issuer in &self.issuers {
            let name = &issuer.name;
            ensure!(names.insert(name), "issuer {name:?} is listed twice");
            // A server applies only the first entry that accepts a token.
            let first = sources.entry((&issuer.issuer, &issuer.audience, &issuer.keys));
            let first = *first.or_insert(name);
            ensure!(
                first == name,
                "issuers {first:?} and {name:?} accept the same tokens; put their rules into one"
            );
            self.check_issuer(issuer)
                .with_context(|| format!("issuer {name:?}"))?;
        }
        Ok(())
    }

    fn check_issuer(&self, issuer: &Issuer) -> anyhow::Result<()> {
        ensure!(
            is_word(&issuer.name),
            "its name may have only letters, digits, dots, dashes and underscores"
        );
        ensure!(
            !issuer.issuer.is_empty() && !issuer.audience.is_empty(),
            "issuer and audience must not be empty"
        );
        let is_https = issuer.keys.strip_prefix("https://").is_some_and(|rest| {
            let is_plain = |c: char| c.is_ascii_graphic() && !"@\"<>`".contains(c);
            rest.starts_with(|c: char| c.is_ascii_alphanumeric()) && rest.chars().all(is_plain)
        });
        ensure!(
            is_https
                || issuer
                    .keys
                    .strip_prefix("file://")
                    .is_some_and(is_plain_path),
            "keys must be an https:// URL without a password, or file:///PATH"
        );
        let mut files = issuer.ca_file.iter().chain(&issuer.token_file);
        ensure!(
            files.all(|file| is_https && is_plain_path(file)),
            "ca_file and token_file need https:// keys, and absolute paths with only letters, \
             digits, dots, dashes and underscores between the slashes"
        );
        let yaml = issuer.to_yaml();
        ensure!(
            !yaml.contains("${") && !yaml.contains("{{"),
            "a server would read ${{ or {{{{ as a template; write a pattern's brace as \\{{"
        );
        ensure!(!issuer.rules.is_empty(), "add an [[issuer.rule]]");
        issuer
            .rules
            .iter()
            .try_for_each(|rule| self.check_rule(rule))
    }

    fn check_rule(&self, rule: &Rule) -> anyhow::Result<()> {
        ensure!(
            !rule.claims.is_empty() && !rule.namespaces.is_empty(),
            "a rule needs claims and namespaces"
        );
        for (claim, pattern) in &rule.claims {
            ensure!(!pattern.is_empty(), "the pattern for {claim:?} is empty");
            regex::Regex::new(pattern).with_context(|| format!("the pattern for {claim:?}"))?;
        }
        for namespace in rule.namespaces.iter().filter(|it| *it != ALL) {
            ensure!(
                self.namespaces.iter().any(|it| it.name == *namespace),
                "no [[namespace]] is named {namespace:?}"
            );
        }
        Ok(())
    }
}
