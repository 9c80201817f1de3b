//! A run that a reset made shares its beginning with its base here, as it does where it was made: those events are neither fetched nor
//! stored again. Where the base is not here, or not so far, they are.
//!
//! The shared events are a commit of their own. If the run's own events never follow, that bare copy
//! is removed.

use std::time::Duration;

use cluster_core::{MutableState, VersionItem, component::start::BaseRun};
use cluster_shard::{CurrentChange, ShardError, Txn};
use proto_ids::{EventId, FormatLevel, RunKey};
use replication_ndc::branch;
use tonic::Status;

use super::{
    context::{ApplyTarget, LocalCluster},
    error::ApplyError,
    fence, rebuild, status, timers,
    transaction::keep_tasks,
};

/// The run's own events normally follow at once. A task that comes later makes the copy again.
const BARE_COPY_LASTS: Duration = Duration::from_secs(30);

/// Makes a run that is not here yet as far as it equals its base. `items` are its branch at the source. Returns whether it did.
pub(super) async fn share(
    at: &ApplyTarget,
    key: &RunKey,
    base: Option<&BaseRun>,
    items: &[VersionItem],
    here: &LocalCluster,
) -> Result<bool, Status> {
    let Some(base) = base else { return Ok(false) };
    let fork = async |txn: &mut Txn| {
        fence::check_unchanged(txn, at)?;
        let is_forked = fork(txn, key, base, items).await?;
        // An older host would take the bare copy for the loser of a conflict, and relay it.
        if is_forked && FormatLevel::V7 <= here.format_level {
            timers::stage_check(txn, &key.run_id, VersionItem::default(), BARE_COPY_LASTS)?;
        }
        Ok(is_forked)
    };
    let forked = at
        .shard
        .replicate(&key.namespace_id, &key.workflow_id, fork);
    Box::pin(forked)
        .await
        .map_err(|error| status::txn(error, key))
}

async fn fork(
    txn: &mut Txn,
    key: &RunKey,
    base: &BaseRun,
    items: &[VersionItem],
) -> Result<bool, ApplyError> {
    if txn.peek(&key.run_id).await?.is_some() || !branch::contains(items, base.last_shared) {
        return Ok(false);
    }
    let (last, next) = (base.last_shared.event_id, base.last_shared.event_id.next());
    let shared = branch::up_to(items, last);
    // It need not be the base's current branch: the reset may have been made on one that loses.
    let holder = txn.peek(&base.run_id).await?.and_then(|run| {
        let mut branches = run.versions.histories.iter();
        branches
            .find(|local| branch::up_to(&local.items, last) == shared)
            .cloned()
    });
    let Some(holder) = holder else {
        return Ok(false);
    };
    let batches = match rebuild::read(txn, key, &holder.branch, EventId::new(1), next).await {
        // A deletion of the base that was cut short has left it without its events.
        Err(ApplyError::Shard(ShardError::Unavailable(_))) => return Ok(false),
        read => read?,
    };
    let context = txn.decision_context();
    let ctx = context.borrowed();
    let branch = holder.branch.fork(ctx.seed.uuid(0), next);
    let (mut run, mut tasks) = MutableState::replay(key.clone(), branch, batches, ctx.limits)?;
    // So far it is a copy of the base's past, which must not be executed. The events of the reset give it its place.
    if !run.suppress() {
        return Ok(false);
    }
    keep_tasks(&run, &mut tasks);
    txn.insert(run, Vec::new(), tasks, CurrentChange::Keep)?;
    Ok(true)
}
