//! The threads that serve the driver's connections.
//!
//! In an overloaded process, a task can wait seconds for its turn. On the process's runtime, the
//! driver would then miss its keepalive timeout, and close the connections to all healthy nodes.

use std::{io, num::NonZeroUsize, thread::available_parallelism};

use tokio::runtime::{Builder, Handle, Runtime};

/// The threads only move frames. Callers encode the requests and decode the rows.
const THREADS_MAX: usize = 4;

/// Dropping it ends the driver's tasks.
pub(crate) struct DriverRuntime {
    pub(crate) handle: Handle,
    /// `None` only during `drop`.
    runtime: Option<Runtime>,
}

impl DriverRuntime {
    pub(crate) fn start() -> io::Result<Self> {
        let cores = available_parallelism().map_or(1, NonZeroUsize::get);
        let runtime = Builder::new_multi_thread()
            .worker_threads(cores.min(THREADS_MAX))
            .thread_name("cassandra")
            .enable_all()
            .build()?;
        Ok(Self {
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
        })
    }
}

impl Drop for DriverRuntime {
    fn drop(&mut self) {
        // A plain drop would block, which a task must not do.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
