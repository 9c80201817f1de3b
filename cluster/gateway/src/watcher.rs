//! Keeps one frontend's entry in the routes current, with a long poll.

use std::{sync::Arc, time::Duration};

use cluster_rpc::{INTERNAL_MESSAGE_BYTES_MAX, channel::Address, status};
use proto_failover::meridian::gateway::v1::{GetRoutesRequest, GetRoutesResponse};
use proto_failover_service::meridian::gateway::v1::routing_service_client::RoutingServiceClient;
use proto_messages::temporal::api::errordetails::v1::PermissionDeniedFailure;
use tokio::time::{Instant, sleep_until, timeout};
use tonic::{Code, Request, Status};

use crate::{
    discovery::Discovery,
    routes::{Contact, Report},
};

/// A frontend responds after five seconds. Pings detect a silent connection sooner than this.
const POLL_TIMEOUT: Duration = Duration::from_secs(8);
/// The least time between two polls. Frontends behind one address can disagree for a moment.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone)]
pub(crate) struct Watcher {
    pub discovery: Arc<Discovery>,
    pub address: Address,
}

impl Watcher {
    pub(crate) async fn run(self) {
        let mut known_digest = None;
        loop {
            let began = Instant::now();
            match self.poll(known_digest).await {
                Ok(response) => {
                    known_digest = Some(response.digest);
                    if let Some(waited) = response.wait_time.and_then(|it| it.try_into().ok()) {
                        self.record_round_trip(began.elapsed().saturating_sub(waited));
                    }
                    let report = response.routes.map(|it| Report::new(response.digest, it));
                    self.publish(Contact::Up, report);
                    sleep_until(began + POLL_INTERVAL).await;
                }
                // A frontend renews each connection after some minutes, which can fail one new call.
                Err(_) if known_digest.is_some() && began.elapsed() < RETRY_INTERVAL => {
                    known_digest = None
                }
                Err(error) => {
                    // Without a digest, the next poll returns as soon as the frontend is back.
                    known_digest = None;
                    self.publish(
                        Contact::Down {
                            cause: explain(&error),
                        },
                        None,
                    );
                    sleep_until(began + RETRY_INTERVAL).await;
                }
            }
        }
    }

    pub(crate) async fn poll(
        &self,
        known_digest: Option<u64>,
    ) -> Result<GetRoutesResponse, Status> {
        let message = GetRoutesRequest {
            gateway: self.discovery.gateway.clone(),
            known_digest,
            report: Some(self.discovery.report()),
        };
        let request =
            Request::from_parts(self.discovery.token.headers()?, Default::default(), message);
        let channel = self.discovery.proxy.channels.get(self.address.clone())?;
        let mut client = RoutingServiceClient::new(channel)
            .max_decoding_message_size(INTERNAL_MESSAGE_BYTES_MAX);
        let response = timeout(POLL_TIMEOUT, client.get_routes(request)).await;
        Ok(response
            .map_err(|_| Status::deadline_exceeded("it does not respond"))??
            .into_inner())
    }

    fn record_round_trip(&self, round_trip: Duration) {
        self.discovery.change_routes(|routes| {
            routes.record_round_trip(&self.address, round_trip);
            // No open call depends on it.
            false
        });
    }

    fn publish(&self, contact: Contact, report: Option<Report>) {
        self.discovery.change_routes(|routes| {
            let mut frontends = routes.frontends().iter();
            let Some(frontend) = frontends.find(|it| it.address == self.address) else {
                return false;
            };
            let address = tracing::field::display(&self.address);
            let has_changed = match (&frontend.contact, &contact) {
                (Contact::Up, Contact::Up) => report.is_some(),
                // A notification wakes every open call, so a new cause alone sends none.
                (Contact::Down { .. }, Contact::Down { .. }) | (Contact::Replaced, _) => false,
                (_, Contact::Down { cause, .. }) => {
                    tracing::warn!(address, cause, "the gateway cannot use a cluster; retrying");
                    true
                }
                _ => {
                    tracing::info!(address, "the gateway is connected to a cluster");
                    true
                }
            };
            routes.record(&self.address, contact, report);
            has_changed
        });
    }
}

fn explain(error: &Status) -> String {
    if let Some(refusal) = status::decode_detail::<PermissionDeniedFailure>(error) {
        return format!("permission denied: {}", refusal.reason);
    }
    let Some(source) = std::error::Error::source(error) else {
        return match error.code() {
            Code::Unimplemented => {
                "it is not the gRPC port of a frontend of Meridian 0.6.0 or later".to_owned()
            }
            Code::Internal => format!("{} (check that this is the gRPC port)", error.message()),
            _ => error.message().to_owned(),
        };
    };
    let cause = status::root_cause(source);
    if cause.contains("cannot connect") {
        return cause;
    }
    // A server rejects a missing certificate, or plaintext, by closing the connection.
    format!(
        "{cause} (if the cluster is running, check its gRPC port, --cluster-ca and --cluster-cert)"
    )
}
