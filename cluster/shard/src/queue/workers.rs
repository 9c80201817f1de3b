//! The workers that execute due tasks. The scheduler limits the tasks, and the pool grows to match, so
//! a task that waits for a poller, a standby or another system delays no other.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use cluster_core::task::Category;
use cluster_runtime::TaskKind;

use super::{executor::Executors, transfer::process};
use crate::{dispatcher::Dispatcher, host::Host, shard::Shard};

/// A worker exits if this many others are idle.
const IDLE_MAX: usize = 256;

struct Pool {
    host: Arc<Host>,
    dispatcher: Arc<Dispatcher<Shard>>,
    executors: Executors,
    /// A worker that takes this to 0 spawns another.
    idle: AtomicUsize,
}

/// Starts the first worker.
pub(crate) fn start(host: &Arc<Host>, dispatcher: &Arc<Dispatcher<Shard>>, executors: Executors) {
    spawn(&Arc::new(Pool {
        host: host.clone(),
        dispatcher: dispatcher.clone(),
        executors,
        idle: AtomicUsize::new(0),
    }));
}

/// Shutdown drops a worker wherever it is. The next owner repeats an interrupted execution.
fn spawn(pool: &Arc<Pool>) {
    pool.idle.fetch_add(1, Ordering::AcqRel);
    let tasks = &pool.host.deps.tasks;
    tasks.spawn(TaskKind::Background, "task-worker", work(pool.clone()));
}

async fn work(pool: Arc<Pool>) {
    while let Some((running, executable)) = pool.dispatcher.due.pop().await {
        if pool.idle.fetch_sub(1, Ordering::AcqRel) == 1 {
            spawn(&pool);
        }
        let executor = match executable.task.task.kind.category() {
            Category::Transfer => &pool.executors.transfer,
            _ => &pool.executors.timer,
        };
        process(&pool.host, executor.as_ref(), executable).await;
        drop(running);
        if IDLE_MAX <= pool.idle.load(Ordering::Acquire) {
            return;
        }
        pool.idle.fetch_add(1, Ordering::AcqRel);
    }
}
