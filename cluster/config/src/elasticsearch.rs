//! Validates an Elasticsearch datastore.

use schema_sql::Pem;

pub use crate::file::elasticsearch::AwsKey;
use crate::{
    ConfigError,
    file::{
        DatabaseTls,
        elasticsearch::{AwsRequestSigning, Elasticsearch, ElasticsearchUrl},
    },
    pem,
    secret::Secret,
};

/// The servers allow 255 bytes, including the prefix and suffix that Meridian adds.
const INDEX_BYTES_MAX: usize = 200;

/// One index, and how to reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElasticsearchConfig {
    /// Base URLs without a trailing slash; at least one.
    pub urls: Vec<String>,
    /// The configured name of the index.
    pub index: String,
    /// Empty without basic authentication.
    pub username: String,
    /// The user's password.
    pub password: Secret,
    /// Excludes basic authentication.
    pub aws: Option<AwsSigning>,
    /// The trusted CAs, instead of the system's.
    pub authorities: Option<Pem>,
    /// The client's certificate and key.
    pub identity: Option<(Pem, Pem)>,
    /// The name in the server's certificate, instead of the URL's host.
    pub server_name: Option<String>,
}

/// How requests to AWS are signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AwsSigning {
    /// `None` uses the environment's region.
    pub region: Option<String>,
    /// `None` uses the environment's credentials.
    pub key: Option<AwsKey>,
    /// Whether a role may replace a key that is missing from the environment.
    pub allows_roles: bool,
}

/// Validates the section at `key`, with one of its index names.
pub(crate) fn elasticsearch(
    key: &str,
    section: &Elasticsearch,
    index: &str,
) -> Result<ElasticsearchConfig, ConfigError> {
    let wrong =
        |name: &str, problem: &str| Err(ConfigError::value(format!("{key}.{name}"), problem));
    let is_allowed = |c: char| matches!(c, 'a'..='z' | '0'..='9' | '_' | '-' | '.');
    let is_role = |role: &String| role == "visibility" || role == "secondary_visibility";
    if !section.indices.keys().all(is_role) {
        return wrong(
            "indices",
            "the keys here are visibility and secondary_visibility",
        );
    }
    if index.is_empty() {
        return wrong("indices.visibility", "is missing");
    }
    if INDEX_BYTES_MAX < index.len() || !index.chars().all(is_allowed) {
        return wrong(
            "indices",
            &format!(
                "`{index}` is not an index name; use up to {INDEX_BYTES_MAX} lowercase letters, digits, `_`, `-` and `.`"
            ),
        );
    }
    let tls = &section.tls;
    check_tls(&format!("{key}.tls"), tls)?;
    let first = section.url.iter().map(|url| ("url", url));
    let urls = first.chain(section.urls.iter().map(|url| ("urls", url)));
    let urls: Vec<_> = urls
        .map(|(name, url)| base_url(&format!("{key}.{name}"), url, tls))
        .collect::<Result<_, _>>()?;
    if urls.is_empty() {
        return wrong("url.host", "is missing");
    }
    let aws = aws_signing(
        &format!("{key}.aws-request-signing"),
        &section.aws_request_signing,
    )?;
    match (section.username.is_empty(), section.password.expose()) {
        (false, _) if aws.is_some() => {
            return wrong("username", "cannot be combined with aws-request-signing");
        }
        (false, _) | (true, "") => {}
        (true, _) => return wrong("username", "is missing although a password is set"),
    }
    Ok(ElasticsearchConfig {
        urls,
        index: index.to_owned(),
        username: section.username.clone(),
        password: section.password.clone(),
        aws,
        authorities: tls.authorities(),
        identity: tls.identity(),
        server_name: Some(tls.server_name.clone()).filter(|name| !name.is_empty()),
    })
}

fn base_url(key: &str, url: &ElasticsearchUrl, tls: &DatabaseTls) -> Result<String, ConfigError> {
    let wrong =
        |name: &str, problem: &str| Err(ConfigError::value(format!("{key}.{name}"), problem));
    let expects_tls = tls.enabled || tls.authorities().is_some() || tls.identity().is_some();
    let scheme = match (url.scheme.to_ascii_lowercase().as_str(), expects_tls) {
        ("https", _) | ("", true) => "https",
        ("http" | "", false) => "http",
        ("http", true) => return wrong("scheme", "is http although tls is configured; use https"),
        _ => return wrong("scheme", "must be http or https"),
    };
    let has_only = |text: &str, signs: &str| {
        text.chars()
            .all(|c| c.is_ascii_alphanumeric() || signs.contains(c))
    };
    let after_address = url.host.rsplit(']').next().unwrap_or_default();
    let has_bad_port = after_address
        .split_once(':')
        .is_some_and(|(_, port)| port.parse::<u16>().is_err());
    if url.host.is_empty() || has_bad_port || !has_only(&url.host, ".-_:[]") {
        return wrong(
            "host",
            "must be one `host:port`, without a scheme, user or path",
        );
    }
    if !has_only(&url.path, ".-_~/%") {
        return wrong("path", "is not a URL path");
    }
    let url = format!("{scheme}://{}/{}", url.host, url.path.trim_matches('/'));
    Ok(url.trim_end_matches('/').to_owned())
}

pub(crate) fn check_tls(key: &str, tls: &DatabaseTls) -> Result<(), ConfigError> {
    let is_set = |name: &str, data: &str, file: &std::path::Path| {
        let has_file = !file.as_os_str().is_empty();
        pem::check(key, name, data, has_file).map(|()| has_file || !data.is_empty())
    };
    is_set("caData", &tls.ca_data, &tls.ca_file)?;
    if is_set("certData", &tls.cert_data, &tls.cert_file)?
        != is_set("keyData", tls.key_data.expose(), &tls.key_file)?
    {
        return Err(ConfigError::value(
            key,
            "certFile and keyFile must be set together",
        ));
    }
    Ok(())
}

fn aws_signing(key: &str, section: &AwsRequestSigning) -> Result<Option<AwsSigning>, ConfigError> {
    if !section.enabled {
        return Ok(None);
    }
    let wrong =
        |name: &str, problem: &str| Err(ConfigError::value(format!("{key}.{name}"), problem));
    let given = &section.key;
    let (key, allows_roles) = match section.credential_provider.to_ascii_lowercase().as_str() {
        "static"
            if given.access_key_id.is_empty() || given.secret_access_key.expose().is_empty() =>
        {
            return wrong("static", "needs accessKeyID and secretAccessKey");
        }
        "static" => (Some(given.clone()), false),
        "environment" => (None, false),
        "aws-sdk-default" => (None, true),
        _ => {
            return wrong(
                "credentialProvider",
                "must be static, environment or aws-sdk-default",
            );
        }
    };
    let region = Some(section.region.clone()).filter(|region| !region.is_empty());
    Ok(Some(AwsSigning {
        region,
        key,
        allows_roles,
    }))
}
