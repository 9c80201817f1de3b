//! Compares a standby's forecast with the writes that it is really missing.

use std::time::Duration;

use anyhow::Context;
use cluster_runtime::retry;
use proto_failover::meridian::failover::v1::PreflightRequest;
use proto_messages::time;

use super::{Course, measure};
use crate::{check, workload::Side};

/// Injected faults can make the standby's store fail for a while.
const RETRY: retry::Policy = retry::Policy {
    attempts: Some(20),
    ..retry::Policy::exponential(Duration::from_millis(100), Duration::from_secs(1))
};

impl Course<'_> {
    pub(super) async fn check_loss_window(&mut self, target: &Side) -> anyhow::Result<()> {
        let start_ms = retry::retry(&RETRY, |_| true, || window_start_unix_ms(target)).await?;
        // The window is in the active cluster's time, which injected faults shift.
        let clock_error_ms: u64 = self.troubles.iter().map(|t| t.clock_error_ms()).sum();
        let start_ms =
            start_ms.saturating_sub(self.timeline.clock().begun_unix_ms() + clock_error_ms);
        let missing = measure::missing(target, &self.oracle.calls(), 0, u64::MAX).await;
        self.judgements
            .push(check::lost_within_window(&missing, start_ms));
        Ok(())
    }
}

async fn window_start_unix_ms(target: &Side) -> anyhow::Result<u64> {
    let mut request = tonic::Request::new(PreflightRequest {
        namespace: target.namespace(),
        target_cluster: target.cluster.clone(),
        strict: false,
    });
    request.set_timeout(Duration::from_secs(30));
    let mut client = target.failover();
    let report = client.preflight(request).await?.into_inner().report;
    let start = report.and_then(|report| report.forecast?.window?.complete_through);
    let start = start.context("the target reports no loss window")?;
    Ok(time::from_proto(&start).millis().try_into()?)
}
