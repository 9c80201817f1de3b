//! The signals that stop a live drill.

use std::future::pending;

use anyhow::{Context, anyhow};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// SIGINT, SIGTERM and SIGHUP. A signal that arrives between two waits ends the next one.
pub(super) struct Interrupts {
    interrupt: Signal,
    terminate: Signal,
    /// `None` while SIGHUP is ignored.
    hangup: Option<Signal>,
}

impl Interrupts {
    pub(super) fn listen() -> anyhow::Result<Self> {
        let listen = |kind| signal(kind).context("cannot handle signals");
        let hangup = Some(SignalKind::hangup()).filter(|kind| !is_ignored(*kind));
        Ok(Self {
            interrupt: listen(SignalKind::interrupt())?,
            terminate: listen(SignalKind::terminate())?,
            hangup: hangup.map(listen).transpose()?,
        })
    }

    /// Runs `work`, unless a signal arrives first.
    pub(super) async fn or<T>(
        &mut self,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let hangup = async {
            match &mut self.hangup {
                Some(hangup) => hangup.recv().await,
                None => pending().await,
            }
        };
        tokio::select! {
            biased;
            _ = self.interrupt.recv() => Err(anyhow!("interrupted by SIGINT")),
            _ = self.terminate.recv() => Err(anyhow!("interrupted by SIGTERM")),
            _ = hangup => Err(anyhow!("interrupted by SIGHUP")),
            outcome = Box::pin(work) => outcome,
        }
    }

    /// Like [`Self::or`], but ignores SIGHUP. A closed terminal sends it twice, from the shell and
    /// from the kernel, and the second must not stop the cleanup.
    pub(super) async fn or_unless_hangup<T>(
        &mut self,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let hangup = self.hangup.take();
        let outcome = self.or(work).await;
        self.hangup = hangup;
        outcome
    }
}

/// Whether the process inherited the signal as ignored, as from `nohup`. Known only on Linux.
fn is_ignored(kind: SignalKind) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| (mask >> (kind.as_raw_value() - 1)) & 1 == 1)
}
