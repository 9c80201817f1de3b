//! Google's identity federation (`external_account` credentials), which `object_store` does not
//! support. Another provider's token is exchanged for Google's, and optionally for that of a service
//! account.

use std::{collections::BTreeMap, error::Error, fmt, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use http::{Request, header, request::Builder};
use object_store::{CredentialProvider, gcp::GcpCredential};
use schema_http::WebClient;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{sync::Mutex, time::Instant};

use crate::error::{ArchiveError, Result};

const SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";

/// The lifetime of a service account's token, and the longest that is assumed for any token.
const LIFETIME_SECONDS: u64 = 3_600;

const RENEWAL_TIMEOUT: Duration = Duration::from_secs(30);

type Fetched<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

pub(super) struct Federation {
    client: WebClient,
    account: Account,
    /// The token, and when to renew it.
    cached: Mutex<Option<(Arc<GcpCredential>, Instant)>>,
}

#[derive(Deserialize)]
struct Account {
    audience: String,
    subject_token_type: String,
    token_url: String,
    service_account_impersonation_url: Option<String>,
    workforce_pool_user_project: Option<String>,
    credential_source: Source,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Source {
    file: Option<String>,
    url: Option<String>,
    headers: BTreeMap<String, String>,
    format: Value,
    /// Set for AWS, whose `url` returns no token.
    environment_id: Option<String>,
}

impl Federation {
    /// Returns `None` unless the file has `external_account` credentials.
    pub(super) fn from_file(path: &str, client: &WebClient) -> Result<Option<Self>> {
        let data = std::fs::read(path).unwrap_or_default();
        let json: Value = serde_json::from_slice(&data).unwrap_or_default();
        if json["type"] != "external_account" {
            return Ok(None);
        }
        let account = Account::deserialize(json)
            .map_err(|error| ArchiveError::Invalid(format!("{path}: {error}")))?;
        let source = &account.credential_source;
        if source.environment_id.is_some() || (source.file.is_none() && source.url.is_none()) {
            return Err(ArchiveError::Invalid(format!(
                "{path}: credential_source must read a token from a file or a URL; AWS, \
                 executables and certificates are not supported"
            )));
        }
        Ok(Some(Self {
            client: client.clone(),
            account,
            cached: Mutex::default(),
        }))
    }

    /// Returns a token and its lifetime in seconds.
    async fn fetch(&self) -> Fetched<(String, u64)> {
        let request = Request::post(&self.account.token_url)
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        let form = self.account.exchange_form(&self.subject_token().await?);
        let exchanged: Value = serde_json::from_slice(&self.send(request, form).await?)?;
        let token = field(&exchanged, "access_token")?;
        let Some(url) = &self.account.service_account_impersonation_url else {
            return Ok((token, exchanged["expires_in"].as_u64().unwrap_or_default()));
        };
        let request = Request::post(url)
            .header(header::AUTHORIZATION, format!("Bearer {token}"))
            .header(header::CONTENT_TYPE, "application/json");
        let body = json!({ "scope": [SCOPE], "lifetime": format!("{LIFETIME_SECONDS}s") });
        let generated = serde_json::from_slice(&self.send(request, body.to_string()).await?)?;
        Ok((field(&generated, "accessToken")?, LIFETIME_SECONDS))
    }

    /// Reads the source each time, because its provider rotates the token.
    async fn subject_token(&self) -> Fetched<String> {
        let source = &self.account.credential_source;
        let data = match &source.file {
            Some(path) => {
                let data = tokio::fs::read(path).await;
                data.map_err(|error| format!("{path}: {error}"))?.into()
            }
            None => {
                let mut request = Request::get(source.url.as_deref().unwrap_or_default());
                for (name, value) in &source.headers {
                    request = request.header(name, value);
                }
                self.send(request, String::new()).await?
            }
        };
        match source.format["subject_token_field_name"].as_str() {
            Some(name) if source.format["type"] == "json" => {
                field(&serde_json::from_slice(&data)?, name)
            }
            _ => Ok(std::str::from_utf8(&data)?.trim().to_owned()),
        }
    }

    async fn send(&self, request: Builder, body: String) -> Fetched<Bytes> {
        let request = request.body(Bytes::from(body))?;
        let host = request.uri().host().unwrap_or_default().to_owned();
        let response = self.client.call(request).await;
        let response = response.map_err(|error| format!("{host}: {error}"))?;
        if response.status().is_success() {
            return Ok(response.into_body());
        }
        let json: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let cause = json.get("error_description").unwrap_or(&json["error"]);
        Err(format!("{host} returned {}: {cause}", response.status()).into())
    }
}

#[async_trait]
impl CredentialProvider for Federation {
    type Credential = GcpCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<GcpCredential>> {
        let valid = |cached: &Option<(Arc<GcpCredential>, Instant)>| {
            let (token, renew_at) = cached.as_ref()?;
            (Instant::now() < *renew_at).then(|| token.clone())
        };
        // One deadline covers the wait for other callers' renewals too.
        let renew = async {
            let mut cached = self.cached.lock().await;
            if let Some(token) = valid(&cached) {
                return Ok(token);
            }
            let (bearer, seconds) = self.fetch().await?;
            let token = Arc::new(GcpCredential { bearer });
            let lifetime = Duration::from_secs(seconds.min(LIFETIME_SECONDS));
            *cached = Some((token.clone(), Instant::now() + lifetime / 2));
            Ok(token)
        };
        let renewed = tokio::time::timeout(RENEWAL_TIMEOUT, renew).await;
        renewed
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
            .map_err(|source| object_store::Error::Generic {
                store: "identity federation",
                source,
            })
    }
}

impl fmt::Debug for Federation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Federation").finish_non_exhaustive()
    }
}

impl Account {
    /// The request of RFC 8693.
    fn exchange_form(&self, subject_token: &str) -> String {
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.extend_pairs([
            (
                "grant_type",
                "urn:ietf:params:oauth:grant-type:token-exchange",
            ),
            (
                "requested_token_type",
                "urn:ietf:params:oauth:token-type:access_token",
            ),
            ("audience", &self.audience),
            ("scope", SCOPE),
            ("subject_token_type", &self.subject_token_type),
            ("subject_token", subject_token),
        ]);
        if let Some(project) = &self.workforce_pool_user_project {
            form.append_pair("options", &json!({ "userProject": project }).to_string());
        }
        form.finish()
    }
}

fn field(json: &Value, name: &str) -> Fetched<String> {
    let text = json[name].as_str().map(str::to_owned);
    Ok(text.ok_or_else(|| format!("the token's field {name} is missing"))?)
}
