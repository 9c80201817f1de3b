//! The entries of `global.authorization.issuers`.

use std::{collections::BTreeSet, time::Duration};

use cluster_authorization::{IssuerOptions, KeyOptions, Source, TokenRule};

use super::{KEY, read, wrong};
use crate::{ConfigError, file::TokenIssuer, node::positive_duration};

const REFRESH_DEFAULT: Duration = Duration::from_secs(60);

pub(super) fn parse(given: &[TokenIssuer]) -> Result<Vec<IssuerOptions>, ConfigError> {
    let mut names = BTreeSet::new();
    let mut all = Vec::new();
    for (index, entry) in given.iter().enumerate() {
        let key = format!("issuers[{index}]");
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        if entry.name.is_empty() || !entry.name.chars().all(is_plain) || !names.insert(&entry.name)
        {
            let problem = "must be a unique name of letters, digits, dots, dashes and underscores";
            return Err(wrong(&format!("{key}.name"), problem));
        }
        all.push(issuer(&key, entry)?);
    }
    Ok(all)
}

fn issuer(key: &str, given: &TokenIssuer) -> Result<IssuerOptions, ConfigError> {
    for (name, is_missing, reason) in [
        (
            "issuer",
            given.issuer.is_empty(),
            "give the claim `iss` of its tokens",
        ),
        (
            "audience",
            given.audience.is_empty(),
            "otherwise a token for any other service would be accepted",
        ),
        (
            "keySourceURIs",
            given.key_source_uris.is_empty(),
            "give the URI of its key set",
        ),
        (
            "rules",
            given.rules.is_empty(),
            "its tokens get permissions only from rules",
        ),
    ] {
        if is_missing {
            return Err(wrong(
                &format!("{key}.{name}"),
                &format!("is required; {reason}"),
            ));
        }
    }
    let rules = given.rules.iter().enumerate().map(|(index, rule)| {
        TokenRule::new(rule.claims.clone(), rule.permissions.clone())
            .map_err(|error| wrong(&format!("{key}.rules[{index}]"), &error.to_string()))
    });
    Ok(IssuerOptions {
        name: given.name.clone(),
        issuer: given.issuer.clone(),
        audience: given.audience.clone(),
        keys: keys(key, given)?,
        rules: rules.collect::<Result<_, _>>()?,
    })
}

fn keys(key: &str, given: &TokenIssuer) -> Result<KeyOptions, ConfigError> {
    let uris = given.key_source_uris.iter();
    let sources = uris.map(|uri| read(&format!("{key}.keySourceURIs"), uri));
    let sources: Vec<Source> = sources.collect::<Result<_, _>>()?;
    if given.token_file.is_some() && !sources.iter().all(Source::is_encrypted) {
        let problem = "needs https:// sources, because tokens are never sent in plaintext";
        return Err(wrong(&format!("{key}.tokenFile"), problem));
    }
    let interval_key = format!("{KEY}.{key}.refreshInterval");
    let interval = positive_duration(&interval_key, given.refresh_interval.as_deref())?;
    Ok(KeyOptions {
        sources,
        trust: given.root_ca_files.clone(),
        token_file: given.token_file.clone(),
        refresh_interval: Some(interval.unwrap_or(REFRESH_DEFAULT)),
    })
}

#[cfg(test)]
mod tests {
    const VALID: &str = "\
persistence: { datastores: { default: { sql: { pluginName: sqlite, databaseName: a } } } }
global:
  authorization:
    authorizer: default
    claimMapper: default
    issuers:
      - name: staff
        issuer: https://id.example
        audience: meridian
        keySourceURIs: [https://id.example/keys]
        tokenFile: token
        rules: [{ claims: { groups: payments, verified: true }, permissions: [orders:write] }]
";

    #[test]
    fn an_entry_that_would_accept_too_much_is_rejected() {
        let load = |text: &str| crate::parse(text, "f".as_ref(), &|_| None);
        assert_eq!(load(VALID).unwrap().authorization.unwrap().issuers.len(), 1);
        for (from, to, expected) in [
            ("audience: meridian", "audience: ''", "audience"),
            ("issuer: https://id.example", "", "issuers[0].issuer"),
            ("name: staff", "name: a/b", "issuers[0].name"),
            ("groups: payments", "groups: ''", "`groups` is empty"),
            ("groups: payments", "groups: ", "`groups` is empty"),
            ("groups: payments, verified: true", "", "`claims` is empty"),
            ("orders:write", "orders:wrote", "orders:wrote"),
            ("[https:", "[http:", "plaintext"),
            (
                "    authorizer: default\n    claimMapper: default\n",
                "",
                "no token is checked",
            ),
        ] {
            let error = load(&VALID.replace(from, to)).unwrap_err().to_string();
            assert!(error.contains(expected), "{to}: {error}");
        }
    }
}
