//! The wait between two reads of a long poll.

use tokio::{
    sync::watch,
    time::{Instant, timeout_at},
};
use tonic::Status;

use cluster_rpc::status;

/// Waits for the run's next change. Returns false once `until` has passed, even if a change is
/// waiting: a busy run always has one, and a timeout alone would never fire.
pub(super) async fn changes_before<T>(
    until: Instant,
    progress: &mut watch::Receiver<T>,
) -> Result<bool, Status> {
    if until <= Instant::now() {
        return Ok(false);
    }
    match timeout_at(until, progress.changed()).await {
        Ok(Ok(())) => Ok(true),
        Ok(Err(_)) => Err(status::unavailable("the run moved to another host")),
        Err(_) => Ok(false),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_waiting_change_does_not_extend_the_deadline() {
        let (run, mut progress) = watch::channel(());
        let until = Instant::now() + Duration::from_secs(2);
        for expected in [true, false, false] {
            tokio::time::sleep(Duration::from_secs(1)).await;
            run.send_replace(());
            assert_eq!(
                changes_before(until, &mut progress).await.unwrap(),
                expected
            );
        }
    }
}
