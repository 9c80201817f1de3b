//! Counts that this cluster's own database is missing, according to a peer.

use proto_ids::ClusterName;
use proto_replication::meridian::replication::v1::TallyRequest;
use tonic::Status;

use super::protocol::{COUNTED, EVERY, GLANCE, exchange};
use crate::{dlq::unavailable, remotes::Remotes};

/// Positions by peer and own cluster id: the most counts that were found missing.
const MISSED: &str = "tally-missed";

/// Asks a peer how many counts this cluster's database is missing. Each stands for about five
/// seconds. Returns 0 for a cluster that keeps no tally.
pub async fn missed_counts(remotes: &Remotes, peer: &ClusterName) -> Result<i64, Status> {
    let Some(tallies) = remotes.tallies() else {
        return Ok(0);
    };
    let own_id = remotes.clusters().current().cluster_id.clone();
    if let Some(missed) = check_own_database(remotes, peer).await? {
        return Ok(missed);
    }
    // An earlier release sends its record only with its own next request.
    let count = || tallies.store.queue_ack_get(COUNTED, peer.as_str());
    let before = count().await.map_err(unavailable)?;
    tokio::time::sleep(EVERY + GLANCE).await;
    let has_advanced = count().await.map_err(unavailable)? > before;
    let key = format!("{peer}/{own_id}");
    let missed = tallies.store.queue_ack_get(MISSED, &key).await;
    observed_missed(missed.map_err(unavailable)?, has_advanced)
        .ok_or_else(|| Status::unavailable(format!("cluster {peer} has not sent its counter yet")))
}

/// Asks a peer for its count, and records a rollback if this cluster's database is behind it.
/// Returns the missed counts, or `None` if the peer runs a release that does not return its count.
pub async fn check_own_database(
    remotes: &Remotes,
    peer: &ClusterName,
) -> Result<Option<i64>, Status> {
    let own_id = remotes.clusters().current().cluster_id.clone();
    let question = TallyRequest {
        caller_cluster_id: own_id.clone(),
        ..Default::default()
    };
    let Some(response) = exchange(remotes, peer, question).await? else {
        return Ok(Some(0));
    };
    match response.recorded_for_caller {
        Some(recorded) => compare(remotes, peer, &own_id, recorded).await.map(Some),
        None => Ok(None),
    }
}

/// Returns the missed counts that a peer's requests have shown, or `None` if no request arrived.
/// Each periodic request either records missed counts or advances the count.
fn observed_missed(recorded: Option<i64>, has_advanced: bool) -> Option<i64> {
    recorded.or(has_advanced.then_some(0))
}

/// Compares the stored count with the one that a peer has recorded, and reports a rollback if it is
/// lower. The count is read after the peer's response, so a concurrent advance cannot mislead.
pub(super) async fn compare(
    remotes: &Remotes,
    peer: &ClusterName,
    own_id: &str,
    recorded: i64,
) -> Result<i64, Status> {
    let Some(tallies) = remotes.tallies() else {
        return Ok(0);
    };
    let count = tallies.store.queue_ack_get(COUNTED, peer.as_str()).await;
    let missed = recorded.saturating_sub(count.map_err(unavailable)?.unwrap_or(0));
    if missed > 0 {
        report(remotes, peer, own_id, missed).await?;
    }
    Ok(missed.max(0))
}

/// Records the rollback.
pub(super) async fn report(
    remotes: &Remotes,
    peer: &ClusterName,
    own_id: &str,
    missed: i64,
) -> Result<(), Status> {
    let Some(tallies) = remotes.tallies() else {
        return Ok(());
    };
    let key = format!("{peer}/{own_id}");
    let evidence = format!("cluster {peer} has seen writes that are missing");
    let reported = async {
        tallies.store.queue_ack_set(MISSED, &key, missed).await?;
        remotes.clusters().report_rollback(own_id, &evidence).await
    };
    reported.await.map_err(|error| {
        tracing::warn!(remote_cluster = %peer, %error, "cannot record a database rollback");
        Status::unavailable(format!("cannot record a database rollback: {error}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_peer_does_not_prove_that_the_database_is_current() {
        assert_eq!(observed_missed(None, false), None);
        assert_eq!(observed_missed(None, true), Some(0));
        assert_eq!(observed_missed(Some(7), false), Some(7));
    }
}
