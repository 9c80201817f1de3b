//! Signs requests with AWS Signature Version 4.

mod variables;

use std::sync::Arc;

use bytes::Bytes;
use http::Request;
pub use object_store::aws::AwsCredential;
use object_store::{
    StaticCredentialProvider,
    aws::{AwsAuthorizer, AwsCredentialProvider},
};

pub use self::variables::AwsVariables;
use crate::{client::WebClient, error::WebError, url::is_secure};

/// Signs for one region.
#[derive(Clone, Debug)]
pub struct AwsSigner {
    credentials: AwsCredentialProvider,
    region: String,
}

impl AwsSigner {
    /// Signs with a fixed key.
    pub fn with_key(region: String, key: AwsCredential) -> Self {
        let credentials = Arc::new(StaticCredentialProvider::new(key));
        Self {
            credentials,
            region,
        }
    }

    /// Signs with the key in the variables, or else with temporary credentials: those of a web
    /// identity, the container or the instance. `client` fetches and renews them.
    pub fn from_variables(
        region: String,
        variables: &AwsVariables,
        client: WebClient,
    ) -> Result<Self, WebError> {
        let credentials = variables.credentials(&region, client)?;
        Ok(Self {
            credentials,
            region,
        })
    }

    /// Adds the signature for `service`, such as `es` or `s3`. It covers the URL, headers and body.
    pub async fn sign(
        &self,
        service: &str,
        request: Request<Bytes>,
    ) -> Result<Request<Bytes>, WebError> {
        let key = self
            .credentials
            .get_credential()
            .await
            .map_err(signing_error)?;
        let body = request.body().clone();
        let mut request = request.map(Into::into);
        AwsAuthorizer::new(&key, service, &self.region)
            .try_authorize(&mut request, None)
            .map_err(signing_error)?;
        // The signature omits a default port, so the `host` header, which follows the URL, must too.
        let mut uri = request.uri().clone().into_parts();
        let default = if is_secure(request.uri()) {
            ":443"
        } else {
            ":80"
        };
        if let Some(host) = uri
            .authority
            .as_ref()
            .and_then(|at| at.as_str().strip_suffix(default))
        {
            uri.authority = Some(host.parse()?);
        }
        *request.uri_mut() = uri.try_into()?;
        Ok(request.map(|_| body))
    }
}

fn signing_error(error: object_store::Error) -> WebError {
    WebError::from(format!(
        "cannot sign the request with AWS credentials: {error}"
    ))
}
