//! The health of this history host, measured when it is asked for: an idle host whose store is away must not look well for
//! lack of failures.

use std::time::Duration;

use proto_messages::temporal::server::api::{
    enums::v1::HealthState,
    health::v1::{HealthCheck, HostHealthDetail},
};
use tokio::time::Instant;

use super::HostAdmin;
use crate::settings::STORE_MILLIS_MAX;

/// How long the store is waited for.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

impl HostAdmin {
    /// Looks at the store and at the shards.
    pub(super) async fn health(&self) -> HostHealthDetail {
        let (store, shards) = (self.store_check().await, self.shards_check());
        HostHealthDetail {
            address: self.address.clone(),
            // Shards that are missing because the store is away are a failure, and no start.
            state: match store.state() {
                HealthState::Serving => shards.state,
                _ => store.state,
            },
            checks: vec![store, shards],
        }
    }

    async fn store_check(&self) -> HealthCheck {
        let threshold = self.settings.get(&STORE_MILLIS_MAX);
        let begun = Instant::now();
        let probed = tokio::time::timeout(ANSWER_WITHIN, self.shards.probe_store()).await;
        let value = begun.elapsed().as_secs_f64() * 1_000.0;
        let fault = match probed {
            Ok(Ok(())) => (value > threshold).then(|| "the store is slow".to_owned()),
            Ok(Err(error)) => Some(error.to_string()),
            Err(_) => Some("the store is not responding".to_owned()),
        };
        let state = match fault {
            None => HealthState::Serving,
            Some(_) => HealthState::NotServing,
        };
        HealthCheck {
            check_type: "persistence_latency".to_owned(),
            state: state.into(),
            value,
            threshold,
            message: fault.unwrap_or_default(),
        }
    }

    fn shards_check(&self) -> HealthCheck {
        let missing = self.shards.missing().len();
        let state = match missing {
            0 => HealthState::Serving,
            _ => HealthState::DeclinedServing,
        };
        HealthCheck {
            check_type: "shards_missing".to_owned(),
            state: state.into(),
            value: missing as f64,
            ..HealthCheck::default()
        }
    }
}
