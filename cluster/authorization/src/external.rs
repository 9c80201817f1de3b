//! Rules of a company's own: a server that is asked about calls. What it does not allow is refused, and so is everything while it
//! does not answer.

use std::time::Duration;

use bytes::Bytes;
use cluster_rpc::{Channels, status};
use cluster_runtime::Sampled;
use parking_lot::Mutex;
use proto_ids::maps::HashMap;
use proto_messages::{
    Wire,
    meridian::authorization::v1::{CheckAuthorizationRequest, CheckAuthorizationResponse},
};
use proto_services::meridian::authorization::v1::authorizer_service_client::AuthorizerServiceClient;
use tokio::time::Instant;
use tonic::Status;

/// Most answers remembered.
const REMEMBERED_MAX: usize = 10_000;

/// Where the server is, and what is expected of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExternalOptions {
    /// Its address, host:port.
    pub address: String,
    /// How long an answer may take.
    pub timeout: Duration,
    /// How long an answer counts.
    pub remember: Duration,
}

/// Asks the server.
pub(crate) struct External {
    options: ExternalOptions,
    channels: Channels,
    /// Answers by the whole question.
    remembered: Mutex<HashMap<Bytes, (CheckAuthorizationResponse, Instant)>>,
    failures: Sampled,
}

impl External {
    /// Over channels that are secured as the configuration says.
    pub(crate) fn new(options: ExternalOptions, channels: Channels) -> Self {
        Self {
            options,
            channels,
            remembered: Mutex::default(),
            failures: Sampled::default(),
        }
    }

    /// The answer, from the server or remembered. An error when there is none; the caller may try again.
    pub(crate) async fn ask(
        &self,
        question: CheckAuthorizationRequest,
    ) -> Result<CheckAuthorizationResponse, Status> {
        let key = question.to_wire();
        if let Some((answer, until)) = self.remembered.lock().get(&key)
            && Instant::now() < *until
        {
            return Ok(answer.clone());
        }
        let asked = tokio::time::timeout(self.options.timeout, self.ask_now(question)).await;
        let why = match asked {
            Ok(Ok(answer)) => {
                let mut remembered = self.remembered.lock();
                if remembered.len() >= REMEMBERED_MAX {
                    remembered.clear();
                }
                let until = Instant::now() + self.options.remember;
                remembered.insert(key, (answer.clone(), until));
                return Ok(answer);
            }
            Ok(Err(error)) => status::summary(&error),
            Err(_) => format!("no response within {:?}", self.options.timeout),
        };
        self.failures.say(|unsaid| {
            tracing::error!(
                address = self.options.address,
                why,
                unsaid,
                "the external authorizer is not responding; rejecting calls until it recovers"
            );
        });
        Err(status::unavailable(
            "the external authorizer is not responding",
        ))
    }

    async fn ask_now(
        &self,
        question: CheckAuthorizationRequest,
    ) -> Result<CheckAuthorizationResponse, Status> {
        let channel = self.channels.get(self.options.address.as_str())?;
        let mut client = AuthorizerServiceClient::new(channel);
        Ok(client.check_authorization(question).await?.into_inner())
    }
}
