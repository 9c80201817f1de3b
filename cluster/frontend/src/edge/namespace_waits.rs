//! Waits for the changes of a namespace that end or resume a call.

use std::time::Duration;

use cluster_rpc::status;
use namespaces::{HostView, Namespace};
use tokio::time::{Instant, timeout};
use tonic::Status;

use super::call::Call;
use crate::{
    frontend::Host,
    redirect::{self, RedirectionHeaders},
};

/// How long a poll of another cluster's worker is kept when the namespace is active there again, which that cluster's
/// frontend has not heard yet. Temporal Server keeps it for a minute, and no worker takes the namespace's tasks meanwhile.
const STRAY_FOR: Duration = Duration::from_secs(1);

impl Host {
    /// Returns when a long poll has to end here, since its namespace moved, or was away when it came.
    ///
    /// It also ends when a reconnect window opens, because only a new call records its worker.
    pub(super) async fn out_of_place(&self, call: &Call) {
        let here = self.clusters.current_name();
        let is_away = redirect::elsewhere(&call.namespace, &here).is_some();
        let is_stray = is_away && RedirectionHeaders::read(&call.headers).came_over;
        let has_changed = |now: &Namespace| {
            now.active_cluster != call.namespace.active_cluster
                || now.reconnect_window(&here) != call.namespace.reconnect_window(&here)
        };
        tokio::select! {
            biased;
            () = self.wait_until(&call.namespace, has_changed) => {}
            () = tokio::time::sleep(STRAY_FOR), if is_stray => {}
        }
    }

    /// Returns when the namespace is active in another cluster than the given record says.
    pub(super) async fn moved(&self, namespace: &Namespace) {
        let has_moved = |now: &Namespace| now.active_cluster != namespace.active_cluster;
        self.wait_until(namespace, has_moved).await;
    }

    /// Returns when the condition holds for this host's newest record of the namespace.
    async fn wait_until(&self, namespace: &Namespace, condition: impl Fn(&Namespace) -> bool) {
        let mut changes = self.registry.watch();
        loop {
            let now = self.registry.by_id(&namespace.id);
            if now.is_some_and(|now| condition(&now)) {
                return;
            }
            if changes.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// Waits until the namespace is no longer paused here.
    pub(super) async fn wait_for_handover(
        &self,
        namespace: &Namespace,
        until: Instant,
    ) -> Result<(), Status> {
        let mut changes = self.registry.watch();
        let here = self.clusters.current_name();
        loop {
            let now = self.registry.by_id(&namespace.id);
            if !now.is_some_and(|now| now.write_right(&here, HostView::default()).is_paused()) {
                return Ok(());
            }
            match tokio::time::timeout_at(until, changes.changed()).await {
                Ok(Ok(())) => {}
                _ if namespace.is_held_since_restore() => {
                    let why = "Writes are paused because the cluster's database went back in \
                               time; see `meridian replication status`. Please try again later.";
                    return Err(status::namespace_unavailable_because(
                        namespace.name.as_str(),
                        why,
                    ));
                }
                _ => return Err(status::namespace_unavailable(namespace.name.as_str())),
            }
        }
    }

    /// Waits for a change of any namespace, at most this long.
    pub(super) async fn wait_for_change(&self, at_most: Duration) {
        let mut changes = self.registry.watch();
        // No change is fine: the caller looks again.
        let _ = timeout(at_most, changes.changed()).await;
    }
}
