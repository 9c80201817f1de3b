//! Who may call what.

use std::{path::PathBuf, str::FromStr, time::Duration};

use cluster_authorization::{CertificateRule, ExternalOptions, Options};

use crate::{
    ConfigError, TlsGroup,
    file::{self, ExternalAuthorizer},
    node::{duration, positive_duration},
    trust,
    yaml::{Content, Entry, Node, Problem},
};

mod issuers;

/// The token that this cluster shows to others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterTokenConfig {
    /// The file that has it.
    pub file: PathBuf,
    /// The header that shows it.
    pub header: String,
    /// Whether no cluster is called without one.
    pub is_required: bool,
}

const KEY: &str = "global.authorization";

/// The authorization that the file asks for; `None` when nothing is checked.
pub(super) fn authorization(
    given: Option<&file::Authorization>,
) -> Result<Option<Options>, ConfigError> {
    let Some(given) = given else { return Ok(None) };
    let is_external = is_named("external", given.authorizer.as_deref());
    let is_checked = is_external || is_default("authorizer", given.authorizer.as_deref())?;
    let external = external_server(given, is_external)?;
    let is_mapped = is_default("claimMapper", given.claim_mapper.as_deref())?;
    match (is_checked, is_mapped) {
        (true, true) => {}
        (false, false) if given.issuers.is_empty() => return Ok(None),
        (false, false) => {
            return Err(wrong(
                "authorizer",
                "must be `default` when `issuers` is set, and so must `claimMapper`; otherwise no token is checked",
            ));
        }
        (true, false) => {
            return Err(wrong(
                "claimMapper",
                "must be `default` when an authorizer is set; otherwise every caller is an administrator",
            ));
        }
        (false, true) => {
            return Err(wrong(
                "authorizer",
                "must be `default` when a claim mapper is set; otherwise no permission is checked",
            ));
        }
    }
    let text = |value: &Option<String>| value.clone().filter(|text| !text.is_empty());
    let keys = &given.jwt_key_provider;
    let sources = keys
        .key_source_uris
        .iter()
        .filter(|uri| !uri.trim().is_empty());
    let sources = sources.map(|uri| read("jwtKeyProvider.keySourceURIs", uri));
    let issuer = |key: &str, pattern: Option<&str>| pattern.map(|text| read(key, text)).transpose();
    let certificates = given.certificates.iter().map(|rule| {
        Ok(CertificateRule {
            name: read("certificates.name", &rule.name)?,
            issuer: issuer("certificates.issuer", rule.issuer.as_deref())?,
            is_for_peer: rule.peer,
            permissions: rule.permissions.clone(),
        })
    });
    let header = header(given)?;
    let options = Options {
        key_sources: sources.collect::<Result<_, _>>()?,
        key_trust: keys.root_ca_files.clone(),
        refresh_interval: duration(
            "global.authorization.jwtKeyProvider.refreshInterval",
            keys.refresh_interval.as_deref(),
        )?
        .filter(|every| !every.is_zero()),
        permissions_claim: text(&given.permissions_claim_name)
            .unwrap_or_else(|| "permissions".to_owned()),
        permissions_pattern: match text(&given.permissions_regex) {
            Some(pattern) => Some(read("permissionsRegex", &pattern)?),
            None => None,
        },
        audience: text(&given.audience),
        issuer: text(&given.issuer),
        issuers: issuers::parse(&given.issuers)?,
        header,
        certificates: certificates.collect::<Result<_, _>>()?,
        cluster_issuer: issuer("clusterIssuer", given.cluster_issuer.as_deref())?,
        external,
    };
    let has_rules = options.external.is_some() || !options.certificates.is_empty();
    if options.key_sources.is_empty() && options.issuers.is_empty() && !has_rules {
        return Err(wrong(
            "jwtKeyProvider.keySourceURIs",
            "lists no keys, and `certificates` grants no permissions, so every call would be denied; configure one of them",
        ));
    }
    Ok(Some(options))
}

/// Rejects a restriction that is present but blank. A blank value is absent everywhere else, but here
/// an unset variable would then let every CA issue an operator's certificate.
pub(super) fn check_restrictions(root: &Node) -> Result<(), Problem> {
    let entries = |node: &'_ Node| -> Vec<Entry> {
        match &node.content {
            Content::Map(entries) => entries.clone(),
            _ => Vec::new(),
        }
    };
    let child =
        |node: &Node, key: &str| Some(entries(node).into_iter().find(|e| e.key == key)?.value);
    let Some(section) = child(root, "global").and_then(|global| child(&global, "authorization"))
    else {
        return Ok(());
    };
    let items = |node: &Node, key: &str| match child(node, key).map(|node| node.content) {
        Some(Content::List(items)) => items,
        _ => Vec::new(),
    };
    let issuers = items(&section, "issuers");
    let token_rules = issuers.iter().flat_map(|issuer| items(issuer, "rules"));
    let claims = token_rules.filter_map(|rule| child(&rule, "claims"));
    let of_claims = claims.flat_map(|claims| entries(&claims));
    let rules = items(&section, "certificates");
    let of_section = entries(&section)
        .into_iter()
        .filter(|e| e.key == "clusterIssuer");
    let of_rules = rules.iter().flat_map(entries);
    let of_rules = of_rules.filter(|e| ["issuer", "peer"].contains(&e.key.as_str()));
    match of_section
        .chain(of_rules)
        .chain(of_claims)
        .find(|entry| entry.value.is_blank())
    {
        Some(blank) => Err(Problem::new(
            blank.line,
            KEY,
            format!(
                "`{}` is empty; give it a value, or remove it to lift the restriction",
                blank.key
            ),
        )),
        None => Ok(()),
    }
}

fn external_server(
    given: &file::Authorization,
    is_wanted: bool,
) -> Result<Option<ExternalOptions>, ConfigError> {
    match (&given.external, is_wanted) {
        (Some(server), true) => external(server).map(Some),
        (None, false) => Ok(None),
        (None, true) => Err(wrong(
            "external.address",
            "is required with `authorizer: external`",
        )),
        (Some(_), false) => Err(wrong(
            "authorizer",
            "must be `external` when an external authorizer is configured",
        )),
    }
}

fn external(server: &ExternalAuthorizer) -> Result<ExternalOptions, ConfigError> {
    let is_address = server
        .address
        .rsplit_once(':')
        .is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
    if !is_address {
        let problem = format!("`{}` is not host:port", server.address);
        return Err(wrong("external.address", &problem));
    }
    let time = |key: &str, text: &Option<String>, otherwise| {
        let given = duration(&format!("{KEY}.external.{key}"), text.as_deref())?;
        Ok(given.unwrap_or(otherwise))
    };
    let timeout_key = format!("{KEY}.external.timeout");
    let timeout = positive_duration(&timeout_key, server.timeout.as_deref())?;
    Ok(ExternalOptions {
        address: server.address.clone(),
        timeout: timeout.unwrap_or(Duration::from_secs(1)),
        remember: time("cacheTime", &server.cache_time, Duration::from_secs(10))?,
    })
}

/// The TLS towards the external authorizer; `None` for plaintext.
pub(super) fn external_tls(
    given: Option<&file::Authorization>,
) -> Result<Option<TlsGroup>, ConfigError> {
    let external = given.and_then(|given| given.external.as_ref());
    let Some(client) = external.and_then(|external| external.tls.as_ref()) else {
        return Ok(None);
    };
    let key = format!("{KEY}.external.tls");
    trust::client(&key, client)?;
    if client.root_ca_files.is_empty() {
        return Err(ConfigError::value(
            format!("{key}.rootCaFiles"),
            "must list the CAs that issued the server's certificate",
        ));
    }
    Ok(Some(TlsGroup {
        client: client.clone(),
        ..Default::default()
    }))
}

/// The token for other clusters. `is_secured` says whether they are called with TLS.
pub(super) fn cluster_token(
    given: Option<&file::Authorization>,
    is_secured: bool,
) -> Result<Option<ClusterTokenConfig>, ConfigError> {
    let Some(given) = given else { return Ok(None) };
    let auth = &given.remote_cluster_auth;
    match (auth.token_file.as_os_str().is_empty(), auth.require) {
        (true, false) => Ok(None),
        (true, true) => Err(wrong(
            "remoteClusterAuth.tokenFile",
            "is required when `require` is set, because every call to another cluster needs a token",
        )),
        (false, _) if !is_secured => Err(wrong(
            "remoteClusterAuth.tokenFile",
            "requires global.tls.remoteClusters and no plaintextRemoteClusters, because tokens are never sent in plaintext",
        )),
        (false, is_required) => Ok(Some(ClusterTokenConfig {
            file: auth.token_file.clone(),
            header: header(given)?,
            is_required,
        })),
    }
}

fn header(given: &file::Authorization) -> Result<String, ConfigError> {
    let name = given.auth_header_name.as_deref().unwrap_or_default();
    let name = if name.is_empty() {
        "authorization"
    } else {
        name
    };
    let is_token = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    match name.chars().all(is_token) && !name.to_ascii_lowercase().ends_with("-bin") {
        true => Ok(name.to_ascii_lowercase()),
        false => Err(wrong(
            "authHeaderName",
            &format!("`{name}` is not a valid header name"),
        )),
    }
}

fn is_named(name: &str, value: Option<&str>) -> bool {
    value.is_some_and(|value| value.eq_ignore_ascii_case(name))
}

fn is_default(key: &str, value: Option<&str>) -> Result<bool, ConfigError> {
    match value {
        None | Some("") => Ok(false),
        value if is_named("default", value) => Ok(true),
        Some(other) => Err(wrong(
            key,
            &format!("`{other}` is not supported; use `default`"),
        )),
    }
}

fn read<T: FromStr<Err: std::fmt::Display>>(key: &str, text: &str) -> Result<T, ConfigError> {
    // A URL can have a password before its `@`.
    let shown = match text.rsplit_once('@') {
        Some((_, rest)) if key.ends_with("URIs") => format!("...@{rest}"),
        _ => text.to_owned(),
    };
    text.parse()
        .map_err(|error| wrong(key, &format!("`{shown}`: {error}")))
}

fn wrong(key: &str, problem: &str) -> ConfigError {
    ConfigError::value(format!("{KEY}.{key}"), problem)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_blank_restriction_is_an_error() {
        let load = |section: &str, rule: &str| {
            let text = format!(
                "persistence: {{ datastores: {{ default: {{ sql: {{ pluginName: sqlite, databaseName: a }} }} }} }}\n\
                 global: {{ authorization: {{ authorizer: default, claimMapper: default, {section}\n  \
                 certificates: [{{ name: a, {rule} permissions: [] }}] }} }}"
            );
            crate::parse(&text, "f".as_ref(), &|_| None)
        };
        let options = load("issuer: '',", "issuer: CN=a,")
            .unwrap()
            .authorization
            .unwrap();
        assert!(options.unmatched_issuers(&["CN=a".to_owned()]).is_empty());
        assert!(options.unmatched_issuers(&["CN=ab".to_owned()])[0].contains("CN=ab"));
        for (section, rule) in [
            ("clusterIssuer: '',", ""),
            ("", "issuer: '',"),
            ("", "peer: ,"),
        ] {
            let error = load(section, rule).unwrap_err().to_string();
            assert!(error.contains("is empty"), "{error}");
        }
    }
}
