//! Reads the documents that have the keys of tokens.

use std::{path::PathBuf, str::FromStr, time::Duration};

use bytes::Bytes;
use cluster_rpc::web::{WebClient, WebError};
use cluster_runtime::network::SharedNetwork;
use http::{Request, StatusCode, Uri, header, uri::Scheme};

/// How long reading one may take.
const WITHIN: Duration = Duration::from_secs(10);

/// Where a key set is.
#[derive(Clone, Debug, PartialEq, Eq)]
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

impl Source {
    /// Reads it. Servers prove who they are to those CAs, or to those that this machine trusts when there are none.
    pub(crate) async fn read(
        &self,
        network: &SharedNetwork,
        trust: &[PathBuf],
    ) -> Result<Bytes, WebError> {
        match self {
            Self::File(path) => Ok(tokio::fs::read(path).await?.into()),
            Self::Web(uri) => tokio::time::timeout(WITHIN, get(uri, network, trust)).await?,
        }
    }
}

async fn get(uri: &Uri, network: &SharedNetwork, trust: &[PathBuf]) -> Result<Bytes, WebError> {
    let request = Request::get(uri)
        .header(header::ACCEPT, "application/json")
        .body(Bytes::new())?;
    let client = WebClient::new(network.clone()).trusting(trust);
    let response = client.call(request).await?;
    match response.status() {
        StatusCode::OK => Ok(response.into_body()),
        status => Err(format!("the server returned HTTP status {status}").into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
