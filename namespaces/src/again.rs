//! A look at the store by a host that is about to refuse something, since another one may have changed it a moment ago.
//! Many may ask at once, and whoever asks may be a stranger: the store is asked once in a while.

use std::{fmt::Display, time::Duration};

use tokio::{sync::Mutex, time::Instant};

/// How soon after a look there can be another one.
const AFTER: Duration = Duration::from_millis(100);

/// How long one may take.
const WITHIN: Duration = Duration::from_millis(500);

/// When the last look ended. Held during a look: who comes meanwhile waits for it.
#[derive(Default)]
pub(crate) struct Again(Mutex<Option<Instant>>);

impl Again {
    /// Looks, unless that was done just now. What was known stays when it fails.
    pub(crate) async fn look<E: Display>(&self, look: impl Future<Output = Result<(), E>>) {
        let mut ended = self.0.lock().await;
        if ended.is_some_and(|at| at.elapsed() < AFTER) {
            return;
        }
        match tokio::time::timeout(WITHIN, look).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot read the store; using cached data")
            }
            Err(_) => tracing::warn!("timed out reading the store; using cached data"),
        }
        *ended = Some(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, convert::Infallible};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn many_who_ask_at_once_make_one_look() {
        let (again, looks) = (Again::default(), Cell::new(0));
        let look = || async {
            looks.set(looks.get() + 1);
            Ok::<_, Infallible>(())
        };
        tokio::join!(again.look(look()), again.look(look()), again.look(look()));
        assert_eq!(looks.get(), 1);
        tokio::time::advance(AFTER).await;
        again.look(look()).await;
        assert_eq!(looks.get(), 2);
        tokio::time::advance(AFTER).await;
        again
            .look(std::future::pending::<Result<(), Infallible>>())
            .await;
    }
}
