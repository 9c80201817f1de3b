//! Waits until a synchronous namespace has its configured protection in its new active cluster.
//!
//! Operators switch over in order to stop the old cluster. Unless automatic failover is armed by then,
//! that can stop the namespace's writes.

use std::time::Duration;

use namespaces_keys::SyncPair;
use proto_failover::meridian::failover::v1::{
    AutomaticState, GetStatusRequest, NamespaceStatus, Protection,
};
use serde::Serialize;
use tokio::time::{Instant, sleep};
use tonic::{Code, Status};

use crate::{connect::Server, grpc_error, namespaces::described, output::enum_name};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The server responds within 2 s, whatever is down.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// The last observation, in the terms of `meridian status`.
#[derive(Debug, Serialize)]
pub(super) struct ProtectionAfter {
    /// `None` if the status could not be read.
    current: Option<String>,
    /// Why that is unknown, or less than the configured protection.
    cause: Option<String>,
}

impl ProtectionAfter {
    /// Returns `None` for an asynchronous namespace. It never fails, because the move has succeeded.
    pub(super) async fn wait(
        server: &Server,
        namespace: &str,
        active: &str,
        limit: Duration,
    ) -> Option<Self> {
        let info = described(server, namespace)
            .await
            .map(|found| found.namespace_info.unwrap_or_default());
        if info.is_ok_and(|info| SyncPair::read(&info.data).is_none()) {
            return None;
        }
        let began = Instant::now();
        loop {
            let status = read(server, namespace, active).await;
            let is_final = match &status {
                Ok(status) => status.current() == status.configured() || is_only_suspended(status),
                Err(error) => matches!(error.code(), Code::Unimplemented | Code::PermissionDenied),
            };
            if is_final || limit <= began.elapsed() {
                return Some(Self::of(status));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) fn line(&self) -> String {
        let cause = self.cause.as_deref().unwrap_or_default();
        match &self.current {
            Some(current) if self.cause.is_none() => {
                format!("      protection: {current}, as configured")
            }
            Some(_) => {
                format!("NOT PROTECTED  {cause}. Run `meridian status` before you stop a cluster")
            }
            None => format!("      protection: unknown; {cause}"),
        }
    }

    fn of(status: Result<NamespaceStatus, Status>) -> Self {
        match status {
            Ok(status) => Self {
                current: Some(enum_name(status.current().as_str_name(), "PROTECTION_")),
                cause: (status.current() < status.configured())
                    .then(|| grpc_error::reword(&status.cause)),
            },
            Err(error) => Self {
                current: None,
                cause: Some(grpc_error::cause(&error)),
            },
        }
    }
}

fn is_only_suspended(status: &NamespaceStatus) -> bool {
    let state = status.automatic.as_ref().map(|automatic| automatic.state());
    status.current() == Protection::Synchronous && state == Some(AutomaticState::Suspended)
}

async fn read(server: &Server, namespace: &str, active: &str) -> Result<NamespaceStatus, Status> {
    let request = GetStatusRequest {
        namespace: namespace.to_owned(),
        wait: None,
    };
    let response = server
        .within(CALL_TIMEOUT, server.failover().get_status(request))
        .await?;
    // A frontend whose cache predates the move would report the old cluster's protection.
    let mut all = response.into_inner().namespaces.into_iter();
    all.find(|status| status.active_cluster == active)
        .ok_or_else(|| {
            Status::unavailable(format!("the frontend does not show {active} as active"))
        })
}
