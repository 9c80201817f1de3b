//! The standard `AWS_*` variables: where credentials come from, and the endpoints of services.

use async_trait::async_trait;
use http::{HeaderValue, header::AUTHORIZATION};
use object_store::{
    RetryConfig,
    aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredentialProvider},
    client as cloud,
};

use crate::{client::WebClient, error::WebError};

/// The `AWS_*` variables of a process. As in AWS's SDKs, an empty variable is not set.
#[derive(Clone, Default)]
pub struct AwsVariables(Vec<(String, String)>);

/// Sends the container's token to its credential endpoint. The library reads a token only from a
/// file, and ignores an endpoint without such a file.
#[derive(Clone, Debug)]
struct ContainerClient {
    client: WebClient,
    token: Option<HeaderValue>,
}

impl AwsVariables {
    /// Takes the variables from names and values.
    pub fn new(
        variables: impl IntoIterator<Item = (impl Into<String>, impl Into<String>)>,
    ) -> Self {
        let all = variables
            .into_iter()
            .map(|(name, value)| (name.into(), value.into()));
        let set = all.filter(|(name, value)| name.starts_with("AWS_") && !value.is_empty());
        Self(set.collect())
    }

    /// Reads the environment of this process.
    pub fn of_process() -> Self {
        Self::new(std::env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        }))
    }

    /// Returns the URL of a service such as `s3`: the one in the variables, or else that of AWS.
    pub fn endpoint(&self, service: &str, region: &str) -> String {
        let configured = self
            .get(&format!("AWS_ENDPOINT_URL_{}", service.to_uppercase()))
            .or(self.get("AWS_ENDPOINT_URL"))
            .filter(|_| !self.is_true("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"));
        match configured {
            Some(url) => url.to_owned(),
            None if region.starts_with("cn-") => {
                format!("https://{service}.{region}.amazonaws.com.cn")
            }
            None => format!("https://{service}.{region}.amazonaws.com"),
        }
    }

    /// Selects a key, a web identity, the container's role or the instance's role, in this order.
    pub(super) fn credentials(
        &self,
        region: &str,
        client: WebClient,
    ) -> Result<AwsCredentialProvider, WebError> {
        // The library offers its providers only as a part of an S3 client.
        let mut builder = AmazonS3Builder::new();
        for (name, value) in &self.0 {
            if let Ok(key) = name.to_lowercase().parse() {
                builder = builder.with_config(key, value);
            }
        }
        if let Some(url) = self.get("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
            builder = builder.with_metadata_endpoint(url.trim_end_matches('/'));
        }
        let builder = builder
            .with_config(Key::StsEndpoint, self.endpoint("sts", region))
            .with_bucket_name("unused")
            .with_region(region)
            .with_retry(RetryConfig {
                max_retries: 0,
                ..RetryConfig::default()
            });
        let s3 = self.connect(builder, client)?.build();
        Ok(s3.map_err(super::signing_error)?.credentials().clone())
    }

    fn connect(
        &self,
        builder: AmazonS3Builder,
        client: WebClient,
    ) -> Result<AmazonS3Builder, WebError> {
        let has = |name| self.get(name).is_some();
        let has_identity = has("AWS_ACCESS_KEY_ID")
            || has("AWS_SECRET_ACCESS_KEY")
            || (has("AWS_WEB_IDENTITY_TOKEN_FILE") && has("AWS_ROLE_ARN"));
        let is_container = has("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
            || has("AWS_CONTAINER_CREDENTIALS_FULL_URI");
        if !has_identity && !is_container && self.is_true("AWS_EC2_METADATA_DISABLED") {
            return Err(WebError::from(
                "no AWS credentials: AWS_EC2_METADATA_DISABLED is true, and the variables name \
                 no key, web identity or container role",
            ));
        }
        if has_identity || !is_container || has("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") {
            return Ok(builder.with_http_connector(client));
        }
        let token = self.get("AWS_CONTAINER_AUTHORIZATION_TOKEN");
        let mut token = token.map(HeaderValue::from_str).transpose().map_err(|_| {
            WebError::from("AWS_CONTAINER_AUTHORIZATION_TOKEN is not a valid header value")
        })?;
        token.iter_mut().for_each(|token| token.set_sensitive(true));
        Ok(builder
            .with_config(Key::ContainerAuthorizationTokenFile, "/dev/null")
            .with_http_connector(ContainerClient { client, token }))
    }

    fn get(&self, wanted: &str) -> Option<&str> {
        let found = self.0.iter().find(|(name, _)| name == wanted);
        found.map(|(_, value)| value.as_str())
    }

    fn is_true(&self, name: &str) -> bool {
        self.get(name)
            .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }
}

impl cloud::HttpConnector for ContainerClient {
    fn connect(&self, _: &cloud::ClientOptions) -> object_store::Result<cloud::HttpClient> {
        Ok(cloud::HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl cloud::HttpService for ContainerClient {
    async fn call(
        &self,
        mut request: cloud::HttpRequest,
    ) -> Result<cloud::HttpResponse, cloud::HttpError> {
        let headers = request.headers_mut();
        headers.remove(AUTHORIZATION);
        headers.extend(self.token.clone().map(|token| (AUTHORIZATION, token)));
        cloud::HttpService::call(&self.client, request).await
    }
}
