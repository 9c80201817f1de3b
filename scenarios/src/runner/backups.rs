//! Restores the namespace's backup at the end of a drill, and reads the copies.

use std::{collections::BTreeSet, time::Duration};

use anyhow::Context;
use proto_failover::meridian::backup::v1::{
    CopyInfo, CopyName, CopyState, Source, StartCopyRequest, source::Kind,
};
use proto_ids::Timestamp;
use proto_messages::time;
use scenarios_load::{
    client::{CALL_TIMEOUT, Client},
    connect::timed,
};
use tokio::time::{Instant, sleep};

use super::{Course, inspect::loses_data};
use crate::{
    check::{self, Case, Restore, RestoreTime, RunKey},
    definition::{Action, Drill, Loss, Step},
    oracle::Op,
    reading,
    workload::{QUEUE, Side},
    world::{BACKUP_RETENTION, BACKUP_URI, backup},
};

/// How long a backup may take to reach the present, and a restore to finish.
pub(super) const RESTORED_WITHIN: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Course<'_> {
    pub(super) async fn check_backups(&mut self, case: &Case) {
        if self.drill.world.backup {
            let case = &self.without_deleted_runs(case).await;
            let restores = self.restore_all(case).await;
            let restores = restores.map_err(|error| format!("{error:#}"));
            self.judgements.push(check::restores_match(case, restores));
            self.check_mistakes(case).await;
        }
    }

    /// A deletion waits for the backup, so it may have finished since the histories were read.
    async fn without_deleted_runs(&self, case: &Case) -> Case {
        let mut case = case.clone();
        let requested = requested_deletions(&case);
        for side in &self.sides {
            let now = reading::histories(side, &requested).await;
            let exists =
                |key: &RunKey| now.runs.contains_key(key) || now.unreadable.contains_key(key);
            for read in case
                .clusters
                .iter_mut()
                .filter(|read| read.cluster == side.cluster)
            {
                read.runs
                    .retain(|key, _| !requested.contains(key) || exists(key));
            }
        }
        case
    }

    /// Restores the present, and a time of the workload unless the drill may lose writes. If the
    /// histories of the past are still known, it also restores the latest times of two snapshots.
    async fn restore_all(&self, case: &Case) -> anyhow::Result<Vec<Restore>> {
        let side = self.sides.last().context("the drill has no cluster")?;
        let clock = self.timeline.clock();
        let at = |run_ms: u64| Timestamp::from_millis((clock.begun_unix_ms() + run_ms) as i64);
        let end = RestoreTime::End(at(clock.now_ms() + case.clocks_differ_ms));
        if may_need_successor(self.drill) && backup::until_current(&self.sides).await.is_err() {
            backup::declare_successor(&self.sides).await?;
        }
        let mut restores = vec![restore(side, case, "final", BACKUP_URI, Some(end)).await?];
        let snapshots = &self.backup_snapshots;
        let Some(last) = snapshots.last().filter(|_| keeps_writes(self.drill)) else {
            return Ok(restores);
        };
        let latest = restore(side, case, "last-step", last, None).await?;
        let span = latest.time.get().since(at(self.faults.load_from_ms));
        // The times before the latest one may be among those that were lost.
        let loses_objects = |step: &Step| matches!(step.action, Action::LoseBackupObjects { .. });
        if self.drill.steps.iter().any(loses_objects) {
            restores.push(latest);
            return Ok(restores);
        }
        let back = span.min(BACKUP_RETENTION / 2).mul_f64(self.chance.part());
        let earlier = latest.time.get().minus(back);
        let earlier = if has_one_past(self.drill) {
            let any = &snapshots[self.chance.number() as usize % snapshots.len()];
            restores.extend([latest, restore(side, case, "any-step", any, None).await?]);
            RestoreTime::During(earlier)
        } else {
            RestoreTime::AmongFailovers(earlier)
        };
        restores.push(restore(side, case, "earlier", last, Some(earlier)).await?);
        let has_gap = |it: &&Restore| it.incomplete.contains(&RunKey::default());
        if let Some(restore) = restores
            .iter()
            .find(has_gap)
            .filter(|_| !may_need_successor(self.drill))
        {
            anyhow::bail!(
                "the time of {} is in a gap, although no move lost a write",
                restore.name
            );
        }
        Ok(restores)
    }
}

fn requested_deletions(case: &Case) -> BTreeSet<RunKey> {
    let deletions = case.calls.iter().filter(|call| call.op == Op::Delete);
    deletions
        .map(|call| (call.workflow_id.clone(), call.run_id.clone()))
        .collect()
}

/// Whether a database goes back in time, or two may be active without the witness's consent.
fn may_need_successor(drill: &Drill) -> bool {
    let is_forced = |action: &Action| matches!(action, Action::Failover { .. });
    let mut actions = drill.steps.iter().map(|step| &step.action);
    actions.any(|action| is_forced(action) || loses_data(action).is_some())
}

/// Whether the active cluster always had every acknowledged write.
fn keeps_writes(drill: &Drill) -> bool {
    let mut steps = drill.steps.iter();
    drill.limits.loss == Loss::None && steps.all(|step| loses_data(&step.action).is_none())
}

/// Whether no step can replace events, so that the final histories show what every earlier time had.
fn has_one_past(drill: &Drill) -> bool {
    let keeps_events = |action: &Action| {
        matches!(
            action,
            Action::Run { .. }
                | Action::Command { .. }
                | Action::Switchover { .. }
                | Action::Kill { .. }
                | Action::Start { .. }
                | Action::Restart { .. }
                | Action::Partition { .. }
                | Action::Delay { .. }
                | Action::Heal {}
                | Action::ExpectActive { .. }
                | Action::RunCopy { .. }
        )
    };
    !drill.world.witness && drill.steps.iter().all(|step| keeps_events(&step.action))
}

/// Restores a time, or else the latest one, into the namespace `name`.
async fn restore(
    side: &Side,
    case: &Case,
    name: &str,
    uri: &str,
    at: Option<RestoreTime>,
) -> anyhow::Result<Restore> {
    let request = StartCopyRequest {
        namespace: name.to_owned(),
        source: Some(Source {
            kind: Some(Kind::BackupUri(uri.to_owned())),
            time: at.map(|at| time::to_proto(at.get())),
        }),
        ..StartCopyRequest::default()
    };
    let copy = fill(side, request).await;
    let copy = copy.with_context(|| format!("cannot restore {uri} as {name}"))?;
    let copied = Side {
        client: Client::new(side.client.connections().clone(), name, QUEUE),
        ..side.clone()
    };
    let mut runs = requested_deletions(case);
    runs.extend(
        case.surviving()
            .into_iter()
            .flat_map(|read| read.runs.keys().cloned()),
    );
    let progress = copy.progress.unwrap_or_default();
    let incomplete = progress.incomplete.into_iter();
    let latest = time::from_proto(&copy.time.unwrap_or_default());
    Ok(Restore {
        name: name.to_owned(),
        time: at.unwrap_or(RestoreTime::During(latest)),
        histories: reading::histories(&copied, &runs).await,
        incomplete: incomplete
            .map(|run| (run.workflow_id, run.run_id))
            .collect(),
    })
}

/// Repeats the request while it is refused, because the bucket fails and the backup lags.
pub(super) async fn fill(side: &Side, request: StartCopyRequest) -> anyhow::Result<CopyInfo> {
    let deadline = Instant::now() + RESTORED_WITHIN;
    let mut client = side.backups();
    let mut has_started = false;
    loop {
        let response = if has_started {
            let namespace = request.namespace.clone();
            client
                .get_copy(timed(CopyName { namespace }, CALL_TIMEOUT))
                .await
        } else {
            client
                .start_copy(timed(request.clone(), CALL_TIMEOUT))
                .await
        };
        let cause = match response.map(tonic::Response::into_inner) {
            Ok(copy) if copy.state() == CopyState::Paused => return Ok(copy),
            Ok(copy) => {
                has_started = true;
                let progress = copy.progress.unwrap_or_default();
                anyhow::ensure!(progress.failure.is_empty(), "{}", progress.failure);
                format!("it does not finish. {}", progress.retried_error)
            }
            Err(status) => status.message().to_owned(),
        };
        anyhow::ensure!(Instant::now() < deadline, "{cause}");
        sleep(POLL_INTERVAL).await;
    }
}
