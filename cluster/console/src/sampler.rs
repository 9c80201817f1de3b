//! Samples the replication status between page views, so that a plot has history when it is opened.
//!
//! The sampler has no credentials. It does not start with authorization, and it ends on a port
//! where the console is disabled.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use cluster_runtime::task::{TaskKind, Tasks};
use http::Request;
use proto_replication::meridian::replication::v1::GetReplicationStatusRequest;
use tokio::time::{MissedTickBehavior, interval};
use tonic::{Code, Status};

use crate::{
    topology::Topology,
    visit::{Shared, Visit},
};

/// Shorter than [`crate::series::GAP`], so that the samples are joined.
const INTERVAL: Duration = Duration::from_secs(10);

/// Starts the sampler. It ends once the console is dropped.
pub(crate) fn start(shared: &Arc<Shared>) {
    if shared.options.token_header.is_none() {
        let sampler = run(Arc::downgrade(shared));
        Tasks::new("console").spawn(TaskKind::Background, "sampler", sampler);
    }
}

async fn run(shared: Weak<Shared>) {
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // The first tick is immediate, and the services are still starting then.
    ticks.tick().await;
    loop {
        ticks.tick().await;
        let Some(shared) = shared.upgrade() else {
            return;
        };
        // Any other failure leaves a gap in the plots, and pages show its cause.
        if shared.api.samples_for_console()
            && let Err(status) = sample(shared).await
            && status.code() == Code::PermissionDenied
        {
            return;
        }
    }
}

async fn sample(shared: Arc<Shared>) -> Result<(), Status> {
    let mut visit = Visit::new(shared, Request::new(()).into_parts().0, &[]);
    visit.admit().await?;
    if visit.contacts.iter().all(|status| status.peers.is_empty()) {
        return Ok(());
    }
    let request = GetReplicationStatusRequest {
        by_namespace: true,
        include_peers: true,
        ..Default::default()
    };
    let call = visit.call_with(request, &[("meridian-include-writes", "1")]);
    let topology = Topology::measured(&call.await?.1, visit.shared.options.shard_count);
    visit.shared.series.record(visit.now(), &topology);
    Ok(())
}
