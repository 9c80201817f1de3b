//! Executes one transfer or timer task, and acts on its outcome.

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use cluster_shard_state::{Attempts, ExecutionMode, FIRST_PAUSE, Outcome, SpillKind};
use futures::FutureExt;
use namespaces::WriteRight;
use proto_ids::{
    TaskId,
    mutant::{self, Mutant},
};
use tokio::time::Instant;
use tracing::Instrument;

use super::{
    copy::{self, CopyRule},
    executor::Executor,
    wait_list::Observed,
};
use crate::{
    error::TxnError,
    host::Host,
    record::DlqEntry,
    shard::{Executable, TimerAction},
};

/// How soon a task is looked at again when its run or a namespace changed while it was executed.
const RETRY_NOW: Duration = Duration::from_millis(10);

/// After so many attempts the log names a task, by the id with which an operator can remove it.
const NAMED_AFTER: u32 = 10;

pub(super) async fn process(host: &Arc<Host>, executor: &dyn Executor, executable: Executable) {
    if executable.is_obsolete() || executable.shard.0.queues.is_removed(&executable.task) {
        return;
    }
    let observed = Observed::begin(&executable);
    let namespace = match host
        .namespace::<()>(&executable.task.run.namespace_id)
        .await
    {
        Ok(namespace) => namespace,
        // The namespace is gone, and with it every reason.
        Err(TxnError::NamespaceNotFound(_)) => return done(&executable),
        Err(_) => return retry(host, executable, FIRST_PAUSE),
    };
    match copy::rule(&namespace, &executable.task.task.kind) {
        CopyRule::Execute => {}
        CopyRule::Park => return park(host, observed, executable),
        CopyRule::Drop => return done(&executable),
    }
    let mode = match executable.shard.write_right(&namespace) {
        WriteRight::Standby => ExecutionMode::Standby,
        WriteRight::Filling => return park(host, observed, executable),
        WriteRight::Granted | WriteRight::Handover => ExecutionMode::Active,
        // A peer may know that the task is done, and some tasks have effects before they write.
        WriteRight::PausedAfterRollback
        | WriteRight::AwaitingPeers
        | WriteRight::AwaitingStandby => {
            return wait(host, observed, executable);
        }
    };
    if mutant::is(Mutant::TaskDoneBeforeEffect) {
        done(&executable);
    }
    let begun = Instant::now();
    let span = tracing::debug_span!("task", shard = %executable.shard.id(), task_id = %executable.task.task_id,
        namespace = %executable.task.run.namespace_id, workflow_id = %executable.task.run.workflow_id,
        run_id = %executable.task.run.run_id, kind = ?executable.task.task.kind, ?mode);
    let execution = AssertUnwindSafe(executor.execute(&executable.shard, &executable.task, mode));
    let outcome = execution.catch_unwind().instrument(span).await;
    let outcome = outcome.unwrap_or_else(|_| after_panic(host, &executable));
    host.meters
        .executed(&executable.task.task.kind, mode, begun.elapsed(), &outcome);
    match outcome {
        Outcome::Done => done(&executable),
        Outcome::Retry(pause) => retry(host, executable, pause),
        Outcome::Wait => wait(host, observed, executable),
        Outcome::Park => park(host, observed, executable),
        Outcome::PermanentFailure(cause) => send_to_dlq(host, executable, cause).await,
    }
}

/// A panic may come from what cannot be seen here, so the task is tried again; not for ever.
fn after_panic(host: &Host, executable: &Executable) -> Outcome {
    tracing::error!(shard = %executable.shard.id(), run = %executable.task.run, kind = ?executable.task.task.kind,
        attempt = executable.attempts.count(), "task executor panicked");
    if executable.attempts.count() >= host.options.panics_max {
        return Outcome::PermanentFailure(
            "the task executor panicked; see the server log".to_owned(),
        );
    }
    Outcome::Retry(host.options.retry_max)
}

/// Suspends a task until its run or its namespace changes, or a growing delay has passed.
fn wait(host: &Host, observed: Observed, mut executable: Executable) {
    let delay = executable.attempts.wait(host.options.wait_delay);
    let changed = if stays_in_memory(&mut executable, delay) {
        reschedule_if_old(host, &executable);
        observed.wait(executable, delay)
    } else {
        let kind = SpillKind::pausing(delay, host.options.wait_delay);
        observed.spill(executable, kind)
    };
    retry_if_changed(host, changed);
}

/// Suspends a task until its namespace changes. It stays in memory for a short time, in which replication
/// makes most tasks unnecessary.
fn park(host: &Host, observed: Observed, mut executable: Executable) {
    if !executable.shard.can_spill(&executable.task) {
        return wait(host, observed, executable);
    }
    let (task, unit) = (&executable.task, host.options.wait_delay);
    let due = task.at.max(task.task.fire_at.unwrap_or(task.at));
    let age = host.now().since(due);
    let changed = match age < unit && stays_in_memory(&mut executable, unit - age) {
        true => observed.park(executable, age, unit - age),
        false => observed.spill(executable, SpillKind::parked(age, unit)),
    };
    retry_if_changed(host, changed);
}

/// Takes room for a task that has to wait. Returns false if it must be spilled instead.
fn stays_in_memory(executable: &mut Executable, pause: Duration) -> bool {
    let (shard, task) = (&executable.shard, &executable.task);
    // It would keep its page, and all later ones, from being trimmed.
    if shard.0.host.options.wait_delay <= pause
        && shard.0.queues.state.lock().spill.is_open(task.task_id)
    {
        return false;
    }
    executable.room = (shard.0.dispatcher.limits).room_to_wait(&task.run.namespace_id);
    executable.room.is_some() || !shard.can_spill(task)
}

/// Retries a task that cannot wait, because its run or a namespace changed during its execution.
fn retry_if_changed(host: &Host, changed: Option<Executable>) {
    if let Some(mut executable) = changed {
        executable.attempts = Attempts::default();
        retry_in(RETRY_NOW, host, executable);
    }
}

fn done(executable: &Executable) {
    if executable.task.task_id == TaskId::default() {
        // It lives in memory only; nothing is trimmed behind it.
        return;
    }
    executable.shard.0.queues.done(&executable.task);
    executable.shard.mark_dirty();
}

fn retry(host: &Host, mut executable: Executable, pause: Duration) {
    let pause = executable.attempts.retry(pause, host.options.retry_max);
    if executable.attempts.count() == NAMED_AFTER {
        tracing::info!(shard = %executable.shard.id(), task_id = %executable.task.task_id, run = %executable.task.run,
            kind = ?executable.task.task.kind, "a task keeps failing");
    }
    if !stays_in_memory(&mut executable, pause) {
        let kind = SpillKind::pausing(pause, host.options.wait_delay);
        return executable.shard.spill(kind, executable.spilled());
    }
    reschedule_if_old(host, &executable);
    retry_in(pause, host, executable);
}

fn retry_in(pause: Duration, host: &Host, executable: Executable) {
    let dispatcher = executable.shard.0.dispatcher.clone();
    let at = host.now().plus(pause);
    dispatcher.timers.arm(at, TimerAction::Retry(executable));
}

/// A task that hangs must not block the trimming of everything after it: it is rescheduled, that is moved to a
/// timer row.
fn reschedule_if_old(host: &Host, executable: &Executable) {
    let age = host.now().since(executable.task.at);
    if age >= host.options.reschedule_after
        && executable
            .shard
            .0
            .queues
            .blocks_trimming(&executable.task, host.now())
    {
        executable.shard.reschedule(executable.task.clone());
    }
}

async fn send_to_dlq(host: &Host, executable: Executable, cause: String) {
    let entry = DlqEntry {
        attempts: executable.attempts.count().saturating_add(1),
        ..DlqEntry::of_tasks(&executable.task.run, &[executable.task.as_ref()], cause)
    };
    match executable.shard.send_to_dlq(entry).await {
        Ok(()) => done(&executable),
        Err(error) => {
            tracing::warn!(shard = %executable.shard.id(), run = %executable.task.run, %error,
                "cannot move a task to the dead-letter queue; retrying");
            retry(host, executable, host.options.retry_max);
        }
    }
}
