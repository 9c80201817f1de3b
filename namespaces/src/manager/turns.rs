//! Orders the namespace writes of one process. All namespaces share one counter in the store, so
//! concurrent writes would only invalidate each other. Correctness rests on that counter alone.

use std::time::Duration;

use tokio::sync::{Mutex, MutexGuard};

use super::Manager;

/// How long one write may block the others, for example on a connection that has gone silent.
const TURN_MAX: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Turns {
    write: Mutex<()>,
    handover: Mutex<()>,
}

impl Turns {
    /// Runs `write` after the writes that came before it.
    pub(super) async fn write<F: Future + Unpin>(&self, mut write: F) -> F::Output {
        let turn = self.write.lock().await;
        if let Ok(output) = tokio::time::timeout(TURN_MAX, &mut write).await {
            return output;
        }
        drop(turn);
        write.await
    }
}

impl Manager {
    /// Waits until no other caller in this process is storing a handover. Keep the guard until the
    /// handover is stored.
    ///
    /// Switchovers queue here before they pause anything. The write that ends a pause therefore
    /// never waits behind many writes that begin one.
    pub async fn handover_turn(&self) -> MutexGuard<'_, ()> {
        self.0.turns.handover.lock().await
    }
}

#[cfg(test)]
mod tests {
    use std::{future::pending, pin::pin};

    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_write_that_hangs_delays_the_next_one_for_a_second() {
        let (turns, start) = (Turns::default(), Instant::now());
        let next = pin!(async { start.elapsed() });
        tokio::select! {
            biased;
            () = turns.write(pending()) => unreachable!(),
            waited = turns.write(next) => assert_eq!(waited, TURN_MAX),
        }
    }
}
