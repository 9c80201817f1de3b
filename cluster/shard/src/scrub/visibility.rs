//! Checks the visibility row of a run, and has a missing or wrong row written again.

use std::time::Duration;

use cluster_core::{MutableState, Task, TaskKind};
use proto_ids::RunKey;
use proto_messages::{Wire, temporal::api::common::v1::Memo};
use schema_store::{StoreError, visibility::VisibilityRecord};

use super::dead_letters;
use crate::{error::ShardError, queue::visibility_row::expected_row, shard::Shard, txn::Txn};

/// How long a page waits for pending visibility tasks. After that, its rows are not checked.
const PENDING_TASKS_WAIT_MAX: Duration = Duration::from_secs(1);

/// A run whose row did not match its stored state. Its visibility task may just be pending.
pub(super) struct SuspectRow {
    run: RunKey,
    expected: VisibilityRecord,
}

/// Compares the row of `run` with its state.
pub(super) async fn check(
    shard: &Shard,
    run: &MutableState,
) -> Result<Option<SuspectRow>, ShardError> {
    let expected = expected_row(&shard.0.host, run);
    let is_stored = is_stored(shard, &expected).await?;
    Ok((!is_stored).then(|| SuspectRow {
        run: run.key.clone(),
        expected,
    }))
}

/// Adds a visibility task for each of `suspects` whose row is still wrong once the tasks that
/// were pending are done.
pub(super) async fn repair(shard: &Shard, suspects: Vec<SuspectRow>) -> Result<(), ShardError> {
    let store = &shard.0.host.deps.store.visibility;
    // An incomplete visibility store is being rebuilt from the runs.
    if suspects.is_empty()
        || !store.visibility_is_complete(shard.id()).await?
        || !wait_for_pending_tasks(shard).await
    {
        return Ok(());
    }
    let mut wrong = Vec::new();
    for suspect in suspects {
        if !is_stored(shard, &suspect.expected).await? {
            wrong.push(suspect);
        }
    }
    if wrong.is_empty() {
        return Ok(());
    }
    let dead = dead_letters::runs(shard, dead_letters::VISIBILITY).await?;
    wrong.retain(|suspect| !dead.contains(&suspect.run));
    for suspect in &wrong {
        rewrite(shard, suspect).await?;
    }
    Ok(())
}

/// Returns true once the visibility tasks that exist now are done, or false on timeout.
async fn wait_for_pending_tasks(shard: &Shard) -> bool {
    let done = tokio::time::timeout(PENDING_TASKS_WAIT_MAX, shard.visibility_tasks_done());
    done.await.is_ok()
}

async fn rewrite(shard: &Shard, suspect: &SuspectRow) -> Result<(), ShardError> {
    let key = &suspect.run;
    let mut txn = Txn::begin_settled(shard, key).await?;
    let run = txn.peek(&key.run_id).await?;
    // If the run has changed, the task of that change writes the row.
    let Some(run) = run.filter(|run| is_same(&expected_row(&shard.0.host, run), &suspect.expected))
    else {
        return Ok(());
    };
    let task = Task {
        version: run.last_version(),
        fire_at: None,
        kind: TaskKind::Visibility,
    };
    txn.add_tasks(&key.run_id, vec![task])?;
    txn.commit().await?;
    tracing::warn!(shard = %shard.id(), run = %key,
        "the scrub is rewriting a missing or wrong visibility row");
    let repairs = &shard.0.host.meters.scrub_repairs;
    repairs.with_label_values(&["visibility"]).inc();
    Ok(())
}

async fn is_stored(shard: &Shard, expected: &VisibilityRecord) -> Result<bool, ShardError> {
    let store = &shard.0.host.deps.store.visibility;
    let row = store.visibility_get(&expected.namespace_id, &expected.run_id);
    match row.await {
        Ok(row) => Ok(row.is_some_and(|row| is_same(&row, expected))),
        Err(StoreError::Corrupt(_)) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Compares two rows, except for their versions and the order of memo entries.
fn is_same(row: &VisibilityRecord, expected: &VisibilityRecord) -> bool {
    let memo = |row: &VisibilityRecord| Memo::from_wire(row.memo.clone()).ok();
    let comparable = VisibilityRecord {
        version: expected.version,
        memo: expected.memo.clone(),
        // Callbacks change a closed run without updating its row.
        state_transition_count: (row.state_transition_count).max(expected.state_transition_count),
        ..row.clone()
    };
    comparable == *expected && (row.memo == expected.memo || memo(row) == memo(expected))
}
