//! Google Cloud Storage, through its JSON API.

mod federation;

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, header};
use object_store::{
    RetryConfig,
    gcp::{GcpCredentialProvider, GoogleCloudStorageBuilder},
};
use schema_http::{Transfer, WebClient};
use serde_json::Value;

use self::federation::Federation;
use super::object_store::{
    LISTING_MAX, Listing, OBJECT_BYTES_MAX, ObjectStore, SMALL_RESPONSE, call_failed, escape,
};
use crate::error::{ArchiveError, Result};

/// A client of one endpoint.
pub struct Gcs {
    client: WebClient,
    credentials: GcpCredentialProvider,
    endpoint: String,
}

impl Gcs {
    /// Without a file, it uses the application default credentials. Without an endpoint, it calls Google.
    pub fn new(
        client: WebClient,
        credentials_path: Option<&str>,
        endpoint: Option<&str>,
    ) -> Result<Self> {
        let variable = std::env::var("GOOGLE_APPLICATION_CREDENTIALS").ok();
        let path = credentials_path.or(variable.as_deref());
        let federation = path.map(|path| Federation::from_file(path, &client));
        let credentials = match federation.transpose()?.flatten() {
            Some(federation) => Arc::new(federation),
            None => library_credentials(&client, credentials_path)?,
        };
        let endpoint = endpoint.unwrap_or("https://storage.googleapis.com");
        Ok(Self {
            client,
            credentials,
            endpoint: endpoint.trim_end_matches('/').to_owned(),
        })
    }

    async fn send(&self, method: Method, path: String, body: Bytes) -> Result<Response<Bytes>> {
        self.transfer(method, path, body, SMALL_RESPONSE).await
    }

    async fn transfer(
        &self,
        method: Method,
        path: String,
        body: Bytes,
        transfer: Transfer,
    ) -> Result<Response<Bytes>> {
        let credential = self
            .credentials
            .get_credential()
            .await
            .map_err(ArchiveError::unavailable)?;
        let request = Request::builder()
            .method(method)
            .uri(format!("{}/{path}", self.endpoint))
            .header(
                header::AUTHORIZATION,
                format!("Bearer {}", credential.bearer),
            )
            .header(header::CONTENT_TYPE, "application/octet-stream")
            .extension(transfer)
            .body(body)
            .map_err(|error| ArchiveError::Invalid(format!("gstorage.endpoint: {error}")))?;
        let response = self.client.call(request).await;
        response.map_err(|error| call_failed(&format!("GCS at {}", self.endpoint), &path, &error))
    }
}

#[async_trait]
impl ObjectStore for Gcs {
    async fn put(&self, bucket: &str, key: &str, data: Bytes) -> Result<()> {
        let path = upload_path(bucket, key);
        let response = self.send(Method::POST, path, data.clone()).await?;
        // Probes and visibility records are written repeatedly.
        if is_retained(&response) && self.get(bucket, key).await? == Some(data) {
            return Ok(());
        }
        body(response).map(drop)
    }

    async fn create(&self, bucket: &str, key: &str, data: Bytes) -> Result<bool> {
        let path = format!("{}&ifGenerationMatch=0", upload_path(bucket, key));
        let response = self.send(Method::POST, path, data).await?;
        if response.status() == StatusCode::PRECONDITION_FAILED || is_retained(&response) {
            return Ok(false);
        }
        body(response).map(|_| true)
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
        let path = format!("download/storage/v1/b/{bucket}/o/{}?alt=media", escape(key));
        let transfer = Transfer { response_bytes_max };
        let response = self.transfer(Method::GET, path, Bytes::new(), transfer);
        body_if_found(response.await?)
    }

    async fn delete(&self, bucket: &str, key: &str) -> Result<()> {
        let path = format!("storage/v1/b/{bucket}/o/{}", escape(key));
        let response = self.send(Method::DELETE, path, Bytes::new()).await?;
        if is_retained(&response) {
            tracing::warn!(
                bucket,
                key,
                "keeping an outdated object that the bucket retains"
            );
            return Ok(());
        }
        body_if_found(response).map(drop)
    }

    async fn list(&self, bucket: &str, prefix: &str, after: Option<&str>) -> Result<Listing> {
        let mut first = format!(
            "storage/v1/b/{bucket}/o?maxResults={LISTING_MAX}&prefix={}",
            escape(prefix)
        );
        first.extend(after.map(|key| format!("&startOffset={}", escape(key))));
        let mut path = first.clone();
        loop {
            let json = body(self.send(Method::GET, path, Bytes::new()).await?)?;
            let page: Value = serde_json::from_slice(&json).map_err(ArchiveError::unavailable)?;
            let items = page["items"].as_array().into_iter().flatten();
            // The offset is inclusive, and emulators do not sort.
            let names = items
                .filter_map(|item| item["name"].as_str())
                .filter(|name| after < Some(*name));
            let mut names: Vec<_> = names.map(str::to_owned).collect();
            names.sort();
            match page["nextPageToken"].as_str() {
                Some(token) if names.is_empty() => {
                    path = format!("{first}&pageToken={}", escape(token))
                }
                token => {
                    return Ok(Listing {
                        names,
                        is_truncated: token.is_some(),
                    });
                }
            }
        }
    }
}

fn upload_path(bucket: &str, key: &str) -> String {
    let name = escape(key);
    format!("upload/storage/v1/b/{bucket}/o?uploadType=media&name={name}")
}

/// The library offers its credential providers only as a part of a storage client.
fn library_credentials(client: &WebClient, path: Option<&str>) -> Result<GcpCredentialProvider> {
    let builder = match path {
        Some(path) => GoogleCloudStorageBuilder::new().with_application_credentials(path),
        None => GoogleCloudStorageBuilder::from_env(),
    };
    let storage = builder
        .with_bucket_name("unused")
        .with_retry(RetryConfig {
            max_retries: 0,
            ..RetryConfig::default()
        })
        .with_http_connector(client.clone())
        .build()
        .map_err(ArchiveError::invalid)?;
    Ok(storage.credentials().clone())
}

/// Whether a retention policy or a hold forbids replacing or deleting the object.
fn is_retained(response: &Response<Bytes>) -> bool {
    response.status() == 403
        && serde_json::from_slice(response.body()).is_ok_and(|json: Value| {
            let reason = &json["error"]["errors"][0]["reason"];
            reason == "retentionPolicyNotMet" || reason == "objectUnderActiveHold"
        })
}

fn body_if_found(response: Response<Bytes>) -> Result<Option<Bytes>> {
    (response.status() != 404)
        .then(|| body(response))
        .transpose()
}

fn body(response: Response<Bytes>) -> Result<Bytes> {
    let status = response.status();
    if status.is_success() {
        return Ok(response.into_body());
    }
    let json: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    let cause = json["error"]["message"]
        .as_str()
        .unwrap_or("check the bucket and the credentials");
    let cause = format!("GCS returned {status}: {cause}");
    Err(ArchiveError::of_status(status, cause))
}
