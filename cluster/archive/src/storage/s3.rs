//! Amazon S3 and compatible servers.
//!
//! The S3 client of `object_store` is not used because it rewrites keys, which contain workflow ids.

use async_trait::async_trait;
use bytes::Bytes;
use http::{Method, Request, Response};
use schema_http::{AwsSigner, AwsVariables, Client};

use super::object_store::{LISTING_MAX, Listing, ObjectStore, escape};
use crate::error::{ArchiveError, Result};

/// A client of one endpoint.
pub struct S3 {
    client: Client,
    signer: AwsSigner,
    scheme: String,
    host: String,
    is_path_style: bool,
}

impl S3 {
    /// The variables select the credentials, and the endpoint if none is given.
    pub fn new(
        client: Client,
        variables: &AwsVariables,
        region: &str,
        endpoint: Option<&str>,
        is_path_style: bool,
    ) -> Result<Self> {
        if region.is_empty() {
            return Err(ArchiveError::invalid("s3store.region is not set"));
        }
        let default = variables.endpoint("s3", region);
        let endpoint = endpoint.unwrap_or(&default).trim_end_matches('/');
        let (scheme, host) = endpoint.split_once("://").unwrap_or(("https", endpoint));
        let signer = AwsSigner::from_variables(region.to_owned(), variables, client.clone());
        Ok(Self {
            signer: signer.map_err(ArchiveError::invalid)?,
            client,
            scheme: scheme.to_owned(),
            host: host.to_owned(),
            is_path_style: is_path_style || host.parse::<std::net::SocketAddr>().is_ok(),
        })
    }

    fn url(&self, bucket: &str, key: &str) -> String {
        let (scheme, host, key) = (&self.scheme, &self.host, escape(key).replace("%2F", "/"));
        // A wildcard certificate does not cover a bucket name with dots.
        match self.is_path_style || bucket.contains('.') {
            true => format!("{scheme}://{host}/{bucket}/{key}"),
            false => format!("{scheme}://{bucket}.{host}/{key}"),
        }
    }

    async fn send(&self, method: Method, url: String, body: Bytes) -> Result<Response<Bytes>> {
        let request = Request::builder().method(method).uri(url).body(body);
        let request =
            request.map_err(|error| ArchiveError::Invalid(format!("s3store.endpoint: {error}")))?;
        let response = async {
            self.client
                .send(self.signer.sign("s3", request).await?)
                .await
        };
        response
            .await
            .map_err(|error| ArchiveError::Unavailable(format!("S3 at {}: {error}", self.host)))
    }
}

#[async_trait]
impl ObjectStore for S3 {
    async fn put(&self, bucket: &str, key: &str, data: Bytes) -> Result<()> {
        body(self.send(Method::PUT, self.url(bucket, key), data).await?).map(drop)
    }

    async fn get(&self, bucket: &str, key: &str) -> Result<Option<Bytes>> {
        let response = self
            .send(Method::GET, self.url(bucket, key), Bytes::new())
            .await?;
        if response.status() == 404 && elements(response.body(), "Code") == ["NoSuchKey"] {
            return Ok(None);
        }
        body(response).map(Some)
    }

    async fn delete(&self, bucket: &str, key: &str) -> Result<()> {
        body(
            self.send(Method::DELETE, self.url(bucket, key), Bytes::new())
                .await?,
        )
        .map(drop)
    }

    async fn list(&self, bucket: &str, prefix: &str, after: Option<&str>) -> Result<Listing> {
        let (base, prefix) = (self.url(bucket, ""), escape(prefix));
        // URL-encoded keys contain no XML markup or entities.
        let mut url =
            format!("{base}?list-type=2&encoding-type=url&max-keys={LISTING_MAX}&prefix={prefix}");
        url.extend(after.map(|key| format!("&start-after={}", escape(key))));
        let xml = body(self.send(Method::GET, url, Bytes::new()).await?)?;
        let decode = |key: &str| {
            percent_encoding::percent_decode_str(&key.replace('+', " "))
                .decode_utf8_lossy()
                .into_owned()
        };
        Ok(Listing {
            names: elements(&xml, "Key").into_iter().map(decode).collect(),
            is_truncated: elements(&xml, "IsTruncated") == ["true"],
        })
    }
}

fn body(response: Response<Bytes>) -> Result<Bytes> {
    let status = response.status();
    if status.is_success() {
        return Ok(response.into_body());
    }
    let cause = ["Code", "Message"]
        .map(|name| elements(response.body(), name))
        .concat()
        .join(": ");
    Err(ArchiveError::Unavailable(format!(
        "S3 returned {status}: {cause}"
    )))
}

/// Returns the text of each leaf element with this name.
fn elements<'a>(xml: &'a [u8], name: &str) -> Vec<&'a str> {
    let tags = std::str::from_utf8(xml).unwrap_or_default().split('<');
    tags.filter_map(|tag| tag.strip_prefix(name)?.strip_prefix('>'))
        .collect()
}
