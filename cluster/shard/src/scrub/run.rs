//! Checks the state, history and current pointer of one run, and records the result.

use std::time::Duration;

use cluster_core::{BranchToken, MutableState};
use proto_ids::{
    RunKey,
    mutant::{self, Mutant},
};
use schema_store::execution::RunRecord;

use super::{
    damage::{CheckError, Damage},
    history::{BranchReader, Prefix},
    pointer,
};
use crate::{
    checksum::RunChecksum,
    damaged_runs::HistoryFinding,
    error::ShardError,
    record,
    shard::{Shard, key_of},
    txn::Txn,
};

/// How often a run is checked if a concurrent write invalidates the result each time.
const ATTEMPTS_MAX: usize = 3;

/// A deletion removes the branches first, and is retried if it fails before it removes the run.
/// A run that has no branch for longer than this is damaged.
const DELETION_TIME_MAX: Duration = Duration::from_secs(600);

/// The confirmed result for one run.
pub(super) enum Verdict {
    /// The run does not exist, or is being deleted.
    Gone,
    Damaged(String),
    Intact(Box<IntactRun>),
}

/// A run whose stored rows passed the checks.
pub(super) struct IntactRun {
    /// The stored state. Every branch has its digest.
    pub(super) state: MutableState,
    /// Whether the stored current pointer names the run.
    pub(super) is_current: bool,
    /// Whether a digest or the checksum is not stored yet.
    pub(super) needs_backfill: bool,
}

/// Checks a run, and updates the shard's list of damaged runs.
pub(super) async fn check(
    shard: &Shard,
    key: &RunKey,
    yields: bool,
) -> Result<Verdict, ShardError> {
    for _ in 0..ATTEMPTS_MAX {
        shard.check()?;
        let verdict = match check_unlocked(shard, key, yields).await {
            Ok(Some(run)) => Verdict::Intact(Box::new(run)),
            Ok(None) => Verdict::Gone,
            Err(CheckError::Shard(error)) => return Err(error),
            Err(CheckError::Damaged(damage)) => match confirm(shard, key, damage).await? {
                Some(verdict) => return Ok(verdict),
                None => continue,
            },
        };
        if shard.0.damaged_runs.remove(key).await? {
            tracing::info!(shard = %shard.id(), run = %key, "a damaged run was repaired or deleted");
        }
        return Ok(verdict);
    }
    Err(ShardError::Unavailable(format!(
        "run {key} was replaced while it was scrubbed"
    )))
}

/// Reads the run's rows. If they are missing, a cached copy of the run is dropped.
pub(super) async fn load(shard: &Shard, key: &RunKey) -> Result<Option<RunRecord>, ShardError> {
    let store = &shard.0.host.deps.store.execution;
    let stored = store.run_load(shard.id(), key).await?;
    let workflow = key_of(&key.namespace_id, &key.workflow_id);
    if stored.is_some() || !shard.0.cache.holds(&workflow) {
        return Ok(stored);
    }
    Txn::begin_settled(shard, key).await?.stored_run(key).await
}

async fn check_unlocked(
    shard: &Shard,
    key: &RunKey,
    yields: bool,
) -> Result<Option<IntactRun>, CheckError> {
    let stored = match load(shard, key).await {
        Ok(Some(stored)) => stored,
        Ok(None) => return Ok(None),
        Err(ShardError::Corrupt(cause)) => return Err(Damage::State(cause).into()),
        Err(error) => return Err(error.into()),
    };
    let mut needs_backfill = !RunChecksum::is_stored_in(&stored);
    let mut state = decode(key, stored)?;
    let reader = BranchReader::new(shard, state.execution_info.history_size, yields);
    for history in &mut state.versions.histories {
        if history.digest.is_some() && mutant::is(Mutant::ScrubTrustsDigests) {
            continue;
        }
        needs_backfill |= history.digest.is_none();
        history.digest = Some(reader.check(history, Prefix::empty()).await?.digest);
    }
    let is_current = pointer::check(shard, &state).await?;
    Ok(Some(IntactRun {
        state,
        is_current,
        needs_backfill,
    }))
}

/// Decodes the run's rows and checks them against their checksum and the state's invariants.
pub(super) fn decode(key: &RunKey, stored: RunRecord) -> Result<MutableState, Damage> {
    let is_intact = RunChecksum::of_stored(key, &stored).is_intact();
    let damage = |cause: String| Damage::State(format!("the stored state is damaged: {cause}"));
    let state = record::decode(key.clone(), stored).map_err(|error| damage(error.to_string()))?;
    if !is_intact && !mutant::is(Mutant::ScrubIgnoresChecksum) {
        return Err(damage("its rows do not match their checksum".to_owned()));
    }
    match state.broken_invariant() {
        Some(rule) => Err(damage(format!("it violates the invariant that {rule}"))),
        None => Ok(state),
    }
}

/// Checks under the lock that no concurrent write explains `suspected`, and records the damage.
/// Returns `None` if the run has to be checked again.
async fn confirm(
    shard: &Shard,
    key: &RunKey,
    suspected: Damage,
) -> Result<Option<Verdict>, ShardError> {
    let stored = Txn::begin_settled(shard, key).await?.stored_run(key).await;
    let (row_version, state) = match stored {
        Ok(Some(stored)) => (stored.version, decode(key, stored)),
        Ok(None) => return Ok(None),
        Err(ShardError::Corrupt(cause)) => (0, Err(Damage::State(cause))),
        Err(error) => return Err(error),
    };
    // The lock does not exclude the writes of a newer owner.
    shard.confirm().await?;
    let mut finding = None;
    let damage = match (state, &suspected) {
        (Err(damage), _) => damage,
        (Ok(_), Damage::State(_)) => return Ok(None),
        (Ok(_), Damage::Pointer(_)) => suspected,
        (Ok(state), Damage::History { branch, .. }) => {
            // Stored events never change, so the damage is real if the run still has the branch.
            if !state.versions.histories.iter().any(|h| h.branch == *branch) {
                return Ok(None);
            }
            if is_being_deleted(shard, key, branch).await? {
                return Ok(Some(Verdict::Gone));
            }
            finding = Some(HistoryFinding {
                row_version,
                branch_id: branch.branch_id.clone(),
                description: suspected.to_string(),
            });
            suspected
        }
    };
    if shard.0.damaged_runs.add(key, finding).await? {
        tracing::error!(shard = %shard.id(), run = %key, kind = damage.kind(), %damage,
            "the scrub found a damaged run");
        let found = &shard.0.host.meters.scrub_damage;
        found.with_label_values(&[damage.kind()]).inc();
    }
    Ok(Some(Verdict::Damaged(damage.to_string())))
}

async fn is_being_deleted(
    shard: &Shard,
    key: &RunKey,
    branch: &BranchToken,
) -> Result<bool, ShardError> {
    let store = &shard.0.host.deps.store.history;
    let branches = store.history_branches(shard.id(), &branch.tree_id).await?;
    if branches.iter().any(|b| b.branch_id == branch.branch_id) {
        return Ok(false);
    }
    Ok(shard.0.damaged_runs.note_deleting(key).await? < DELETION_TIME_MAX)
}
