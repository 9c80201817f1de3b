//! Opens an Elasticsearch datastore and manages its index.

use cluster_runtime::Env;
use schema_elasticsearch::{Authentication, Elasticsearch, MAPPING_VERSION, Options};
use schema_http::{AwsCredential, Tls, TlsOptions};
use schema_sql::SchemaStatus;
use schema_store::StoreError;

use super::{SchemaAction, read_pem};
use crate::config::ElasticsearchConfig;

/// Fails on a wrong password or a missing index. An outage is only logged, because it must not keep
/// a host from running workflows.
pub(super) async fn open(config: &ElasticsearchConfig) -> Result<Elasticsearch, StoreError> {
    let store = handle(config)?;
    match store.mapping_version().await {
        Ok(MAPPING_VERSION) => {}
        Ok(_) => {
            return Err(StoreError::Invalid(format!(
                "the index {} does not exist; run `meridian schema upgrade`",
                store.alias()
            )));
        }
        Err(StoreError::Unavailable(error)) => {
            tracing::warn!(%error, "starting without the visibility index; lists fail until it is reachable")
        }
        Err(error) => return Err(error),
    }
    Ok(store)
}

pub(super) async fn schema(
    config: &ElasticsearchConfig,
    action: SchemaAction,
) -> Result<SchemaStatus, StoreError> {
    let store = handle(config)?;
    if action != SchemaAction::Status {
        store.create_index().await?;
    }
    Ok(SchemaStatus {
        database: format!("index {}", store.alias()),
        version: store.mapping_version().await?,
        latest: MAPPING_VERSION,
        min_format_level: None,
        latest_min_format_level: None,
    })
}

pub(super) fn tls(config: &ElasticsearchConfig) -> Result<Tls, StoreError> {
    let options = TlsOptions {
        authorities: config.authorities.as_ref().map(read_pem).transpose()?,
        identity: match &config.identity {
            Some((chain, key)) => Some((read_pem(chain)?, read_pem(key)?)),
            None => None,
        },
        server_name: config.server_name.clone(),
    };
    Tls::new(options).map_err(|error| StoreError::Invalid(format!("elasticsearch.tls: {error}")))
}

fn handle(config: &ElasticsearchConfig) -> Result<Elasticsearch, StoreError> {
    let options = Options {
        urls: config.urls.clone(),
        index: config.index.clone(),
        authentication: authentication(config)?,
        tls: tls(config)?,
    };
    Elasticsearch::new(options, &Env::system())
}

fn authentication(config: &ElasticsearchConfig) -> Result<Authentication, StoreError> {
    let Some(aws) = &config.aws else {
        return Ok(match config.username.is_empty() {
            true => Authentication::None,
            false => Authentication::Basic {
                username: config.username.clone(),
                password: config.password.expose().to_owned(),
            },
        });
    };
    let variable = |name: &str| {
        std::env::var(name).map_err(|_| {
            StoreError::Invalid(format!("aws-request-signing needs the variable {name}"))
        })
    };
    if aws.key.is_none() && !aws.allows_roles {
        variable("AWS_ACCESS_KEY_ID")?;
    }
    let key = aws.key.as_ref().map(|key| AwsCredential {
        key_id: key.access_key_id.clone(),
        secret_key: key.secret_access_key.expose().to_owned(),
        token: Some(key.token.expose().to_owned()).filter(|token| !token.is_empty()),
    });
    let region = aws
        .region
        .clone()
        .map_or_else(|| variable("AWS_REGION"), Ok)?;
    Ok(Authentication::Aws { region, key })
}
