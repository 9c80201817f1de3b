//! Finds the branch that a page token means, in any cluster.
//!
//! Each cluster has its own branch ids. An event's id and version mean the same everywhere, and two
//! branches that share an event share all earlier ones.

use cluster_core::{BranchToken, MutableState};
use cluster_rpc::status;
use cluster_shard::Shard;
use proto_ids::{
    EventId,
    mutant::{self, Mutant},
};
use proto_messages::{
    meridian::history::v1::HistoryToken,
    temporal::server::api::errordetails::v1::CurrentBranchChangedFailure,
};
use tonic::Status;

use super::Extent;
use crate::{error, token};

/// Returns the branch that has the token's remaining events, and makes the token name it.
pub(super) async fn find(
    shard: &Shard,
    extent: &Extent,
    token: &mut HistoryToken,
) -> Result<BranchToken, Status> {
    let named = token::read_branch(&token.branch_token)?;
    if named == extent.branch {
        return Ok(named);
    }
    // The caller may have made the token up, so its branch has to be one of this run's.
    let is_own = |run: &MutableState| run.versions.histories.iter().any(|h| h.branch == named);
    if read(shard, extent, is_own).await? {
        return Ok(named);
    }
    if has_event_before(
        shard,
        extent,
        token,
        token.end_event_id,
        token.last_event_version,
    )
    .await?
    {
        token.branch_token = token::branch(&extent.branch);
    } else if token.persisted_only && token.read_version.is_some() {
        // A forced failover has lost some of the unread events. A worker needs exactly those of its
        // task, but any other reader can continue with the events that have replaced them.
        extend(shard, extent, token).await?;
    } else {
        return Err(another_branch());
    }
    Ok(extent.branch.clone())
}

/// Moves the token's end to the end of the current branch. Fails unless that branch has the events
/// that were read.
pub(super) async fn extend(
    shard: &Shard,
    extent: &Extent,
    token: &mut HistoryToken,
) -> Result<(), Status> {
    let current = token::branch(&extent.branch);
    if token.branch_token != current {
        // A token without that version has been read to its end.
        let version = token.read_version.unwrap_or(token.last_event_version);
        if !has_event_before(shard, extent, token, token.next_event_id, version).await? {
            return Err(another_branch());
        }
        token.branch_token = current;
    }
    token.end_event_id = extent.next_event_id.get();
    token.last_event_version = extent.last_version;
    Ok(())
}

/// Whether the branch of `extent` has the event before `event_id` with this version.
async fn has_event_before(
    shard: &Shard,
    extent: &Extent,
    token: &HistoryToken,
    event_id: i64,
    version: i64,
) -> Result<bool, Status> {
    if token.repair_time != extent.repair_time
        || !(2..=extent.next_event_id.get()).contains(&event_id)
        || mutant::is(Mutant::PageTokenOfOneCluster)
    {
        return Ok(false);
    }
    let has_event = |run: &MutableState| {
        let mut branches = run.versions.histories.iter();
        let branch = branches.find(|history| history.branch == extent.branch);
        branch.and_then(|history| history.version_of(EventId::new(event_id - 1)))
            == Some(version.into())
    };
    read(shard, extent, has_event).await
}

async fn read(
    shard: &Shard,
    extent: &Extent,
    check: impl FnOnce(&MutableState) -> bool,
) -> Result<bool, Status> {
    let checked = shard.read(&extent.key, check).await;
    checked.map_err(|failed| error::status(failed.into(), &extent.key))
}

fn another_branch() -> Status {
    let text = "current branch and request branch doesn't match";
    status::current_branch_changed(text, &CurrentBranchChangedFailure::default())
}
