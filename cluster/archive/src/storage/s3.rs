//! Amazon S3 and compatible servers.
//!
//! The S3 client of `object_store` is not used because it rewrites keys, which contain workflow ids.

use async_trait::async_trait;
use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, header, request::Builder};
use md5::{Digest, Md5};
use schema_http::{AwsSigner, AwsVariables, Transfer, WebClient};
use serde::Deserialize;

use super::object_store::{
    LISTING_MAX, Listing, OBJECT_BYTES_MAX, ObjectStore, SMALL_RESPONSE, call_failed, escape,
};
use crate::error::{ArchiveError, Result};

/// A client of one endpoint.
pub struct S3 {
    client: WebClient,
    signer: AwsSigner,
    scheme: String,
    host: String,
    is_path_style: bool,
}

/// The response to ListObjectsV2.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page {
    #[serde(default)]
    contents: Vec<Entry>,
    is_truncated: bool,
    next_continuation_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    /// URL-encoded, because XML cannot contain every character of a key.
    key: String,
}

/// The body of a failure. It is empty if a proxy responded.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Failure {
    code: String,
    message: String,
}

impl S3 {
    /// The variables select the credentials, and the endpoint if none is given.
    pub fn new(
        client: WebClient,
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

    async fn send(&self, mut request: Builder, body: Bytes) -> Result<Response<Bytes>> {
        if request.method_ref() == Some(&Method::PUT) {
            // Object Lock requires a checksum. Every compatible server supports this one.
            request = request.header("content-md5", BASE64_STANDARD.encode(Md5::digest(&body)));
        }
        let request = request.body(body);
        let request =
            request.map_err(|error| ArchiveError::Invalid(format!("s3store.endpoint: {error}")))?;
        let path = request.uri().path().to_owned();
        let response = async {
            self.client
                .call(self.signer.sign("s3", request).await?)
                .await
        };
        let failed = |error| call_failed(&format!("S3 at {}", self.host), &path, &error);
        response.await.map_err(failed)
    }
}

#[async_trait]
impl ObjectStore for S3 {
    async fn put(&self, bucket: &str, key: &str, data: Bytes) -> Result<()> {
        let request = Request::put(self.url(bucket, key)).extension(SMALL_RESPONSE);
        body(self.send(request, data).await?).map(drop)
    }

    async fn create(&self, bucket: &str, key: &str, data: Bytes) -> Result<bool> {
        let request = Request::put(self.url(bucket, key)).extension(SMALL_RESPONSE);
        let request = request.header(header::IF_NONE_MATCH, "*");
        let response = self.send(request, data).await?;
        match response.status() {
            StatusCode::PRECONDITION_FAILED => Ok(false),
            StatusCode::NOT_IMPLEMENTED => Err(ArchiveError::invalid(
                "the server does not support conditional writes",
            )),
            _ => body(response).map(|_| true),
        }
    }

    async fn get(&self, bucket: &str, key: &str) -> Result<Option<Bytes>> {
        self.get_at_most(bucket, key, OBJECT_BYTES_MAX).await
    }

    async fn get_at_most(
        &self,
        bucket: &str,
        key: &str,
        response_bytes_max: usize,
    ) -> Result<Option<Bytes>> {
        let request = Request::get(self.url(bucket, key));
        let request = request.extension(Transfer { response_bytes_max });
        let response = self.send(request, Bytes::new()).await?;
        if response.status().is_success() {
            return Ok(Some(response.into_body()));
        }
        match Failure::of(&response).code.as_str() {
            "NoSuchKey" => Ok(None),
            "InvalidObjectState" => Err(ArchiveError::Cold(key.to_owned())),
            _ => body(response).map(Some),
        }
    }

    async fn keeps_versions(&self, bucket: &str, key: &str) -> Result<Option<bool>> {
        let request = Request::get(self.url(bucket, key));
        let response = self.send(request, Bytes::new()).await?;
        let has_version = response.headers().contains_key("x-amz-version-id");
        body(response).map(|_| Some(has_version))
    }

    async fn delete(&self, bucket: &str, key: &str) -> Result<()> {
        let request = Request::delete(self.url(bucket, key));
        body(self.send(request, Bytes::new()).await?).map(drop)
    }

    async fn list(&self, bucket: &str, prefix: &str, after: Option<&str>) -> Result<Listing> {
        let (base, prefix) = (self.url(bucket, ""), escape(prefix));
        let mut first =
            format!("{base}?list-type=2&encoding-type=url&max-keys={LISTING_MAX}&prefix={prefix}");
        first.extend(after.map(|key| format!("&start-after={}", escape(key))));
        let mut url = first.clone();
        loop {
            let xml = body(self.send(Request::get(&url), Bytes::new()).await?)?;
            let page: Page = quick_xml::de::from_reader(&*xml).map_err(malformed_listing)?;
            // S3 returns empty pages while it skips the deleted objects of a versioned bucket.
            if !page.is_truncated || !page.contents.is_empty() {
                return Ok(Listing {
                    names: page.contents.iter().map(Entry::decoded_key).collect(),
                    is_truncated: page.is_truncated,
                });
            }
            url = page
                .next_continuation_token
                .map(|token| format!("{first}&continuation-token={}", escape(&token)))
                .filter(|next| *next != url)
                .ok_or_else(|| malformed_listing("an empty page has no new token"))?;
        }
    }
}

impl Entry {
    fn decoded_key(&self) -> String {
        percent_encoding::percent_decode_str(&self.key.replace('+', " "))
            .decode_utf8_lossy()
            .into_owned()
    }
}

impl Failure {
    fn of(response: &Response<Bytes>) -> Self {
        quick_xml::de::from_reader(&**response.body()).unwrap_or_default()
    }
}

fn body(response: Response<Bytes>) -> Result<Bytes> {
    let status = response.status();
    if status.is_success() {
        return Ok(response.into_body());
    }
    let Failure { code, message } = Failure::of(&response);
    let cause = match code.is_empty() {
        true => format!("S3 returned {status}"),
        false => format!("S3 returned {status}: {code}: {message}"),
    };
    Err(match code.as_str() {
        // These transient failures have status 400 and 409.
        "RequestTimeout" | "OperationAborted" | "ConditionalRequestConflict" => {
            ArchiveError::Busy(cause)
        }
        "XMinioInvalidObjectName" | "XMinioInvalidResourceName" => ArchiveError::Invalid(cause),
        _ => ArchiveError::of_status(status, cause),
    })
}

fn malformed_listing(cause: impl std::fmt::Display) -> ArchiveError {
    ArchiveError::Unavailable(format!("S3 returned a malformed listing: {cause}"))
}
