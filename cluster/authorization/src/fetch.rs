//! Reads the documents that have the keys of tokens.

use std::{
    fmt,
    path::{Path, PathBuf},
    str::FromStr,
    time::Duration,
};

use bytes::Bytes;
use cluster_rpc::web::{WebClient, WebError, without_credentials};
use http::{HeaderValue, Request, StatusCode, Uri, header, uri::Scheme};
use url::Url;

use crate::keys::KeyOptions;

/// How long reading one may take.
const WITHIN: Duration = Duration::from_secs(10);

/// A Kubernetes API server serves only the first.
const MEDIA_TYPES: &str = "application/jwk-set+json, application/json";

/// The maximum number of redirects for one key set.
const REDIRECTS_MAX: usize = 10;

/// Where a key set is. Its `Debug` output omits the user and password.
#[derive(Clone, PartialEq, Eq)]
pub enum Source {
    /// In a file.
    File(PathBuf),
    /// Behind an `http` or `https` address.
    Web(Uri),
}

/// The text is no source of keys.
#[derive(Debug, thiserror::Error)]
#[error("must begin with https://, http:// or file:///")]
pub struct BadSource;

impl FromStr for Source {
    type Err = BadSource;

    fn from_str(text: &str) -> Result<Self, BadSource> {
        if let Some(path) = text.strip_prefix("file://") {
            let path = path.strip_prefix("localhost").unwrap_or(path);
            return match path.starts_with('/') {
                true => Ok(Self::File(path.into())),
                false => Err(BadSource),
            };
        }
        let uri: Uri = text.parse().map_err(|_| BadSource)?;
        let is_known = uri.scheme() == Some(&Scheme::HTTP) || uri.scheme() == Some(&Scheme::HTTPS);
        match is_known && uri.host().is_some() {
            true => Ok(Self::Web(uri)),
            false => Err(BadSource),
        }
    }
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "file://{}", path.display()),
            Self::Web(uri) => f.write_str(&without_credentials(uri)),
        }
    }
}

impl Source {
    /// Whether a bearer token may be sent to it.
    pub fn is_encrypted(&self) -> bool {
        matches!(self, Self::Web(uri) if uri.scheme() == Some(&Scheme::HTTPS))
    }

    pub(crate) async fn read(
        &self,
        web: &WebClient,
        options: &KeyOptions,
    ) -> Result<Bytes, WebError> {
        match self {
            Self::File(path) => Ok(tokio::fs::read(path).await?.into()),
            Self::Web(uri) => {
                let client = web.clone().trusting(&options.trust);
                let token = match &options.token_file {
                    Some(file) => Some(bearer_token(file).await?),
                    None => None,
                };
                tokio::time::timeout(WITHIN, get(uri, token, &client)).await?
            }
        }
    }
}

async fn bearer_token(file: &Path) -> Result<HeaderValue, WebError> {
    let text = tokio::fs::read_to_string(file).await;
    let text = text.map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    let mut value = HeaderValue::try_from(format!("Bearer {}", text.trim()))
        .map_err(|_| format!("{} does not contain a token", file.display()))?;
    value.set_sensitive(true);
    Ok(value)
}

/// The token is sent only to the server that the configuration names.
async fn get(
    source: &Uri,
    token: Option<HeaderValue>,
    client: &WebClient,
) -> Result<Bytes, WebError> {
    let mut uri = source.clone();
    for _ in 0..=REDIRECTS_MAX {
        let mut request = Request::get(&uri).header(header::ACCEPT, MEDIA_TYPES);
        if let Some(token) = &token
            && uri.authority() == source.authority()
        {
            request = request.header(header::AUTHORIZATION, token);
        }
        let request = request.body(Bytes::new())?;
        let response = client.call(request).await?;
        match (response.status(), response.headers().get(header::LOCATION)) {
            (StatusCode::OK, _) => return Ok(response.into_body()),
            (status, Some(location)) if status.is_redirection() => {
                uri = redirect(&uri, location.to_str()?)?;
            }
            (status, _) => return Err(format!("the server returned HTTP status {status}").into()),
        }
    }
    Err(format!("the server redirected more than {REDIRECTS_MAX} times").into())
}

/// Resolves a `Location` header. Only a location without a host keeps the user and password.
fn redirect(from: &Uri, location: &str) -> Result<Uri, WebError> {
    let to = Url::parse(&from.to_string()).and_then(|from| from.join(location));
    let to = to.map_err(|error| format!("the server redirected to an invalid URL: {error}"))?;
    match (from.scheme_str(), to.scheme()) {
        (_, "https") | (Some("http"), "http") => Ok(to.as_str().parse()?),
        (_, scheme) => {
            Err(format!("the server redirected to a {scheme} URL, which is not secure").into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_omits_credentials() {
        let source: Source = "https://ann:secret@id.example/keys".parse().unwrap();
        assert_eq!(format!("{source:?}"), "https://id.example/keys");
    }

    #[test]
    fn redirects_never_downgrade_or_pass_credentials_to_another_host() {
        let from = Uri::from_static("https://ann:secret@id.example/a/keys");
        let follow = |location| redirect(&from, location).map(|uri| uri.to_string());
        assert_eq!(
            follow("../new?v=2").unwrap(),
            "https://ann:secret@id.example/new?v=2"
        );
        assert_eq!(
            follow("//cdn.example/keys").unwrap(),
            "https://cdn.example/keys"
        );
        assert_eq!(
            follow("https://cdn.example/k#f").unwrap(),
            "https://cdn.example/k"
        );
        for location in [
            "http://id.example/keys",
            "file:///keys",
            "ftp://id.example/keys",
        ] {
            assert!(follow(location).is_err(), "{location}");
        }
    }

    #[test]
    fn sources_are_files_or_on_the_web() {
        assert_eq!(
            "file:///etc/keys.json".parse::<Source>().unwrap(),
            Source::File("/etc/keys.json".into())
        );
        assert!("https://id.example/keys?x=1".parse::<Source>().is_ok());
        for wrong in [
            "",
            "/etc/keys",
            "file://other/keys",
            "ftp://a/b",
            "https://",
        ] {
            assert!(wrong.parse::<Source>().is_err(), "{wrong}");
        }
    }
}
