//! Notices a connection that was lost without a reset, as when a NAT or a proxy forgets it.
//!
//! A connection is lost if the client and the server each wait for the other, and no bytes move. A
//! statement that runs slowly, or takes long to transfer, is left to its deadline.

use std::{
    future::poll_fn,
    io,
    pin::Pin,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use futures::{StreamExt, stream::FuturesUnordered};
use tokio::time::{sleep, timeout};

use super::activity::{Activity, REUSE_FOR};

/// How long a statement runs before each check.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// Waits for `statement`, or fails as a broken connection does if its connection is lost.
/// `activity` reads what the statement's backend is doing.
pub(super) async fn unless_lost<T, A: Future<Output = Activity>>(
    mut statement: Pin<&mut impl Future<Output = sqlx::Result<T>>>,
    activity: impl Fn() -> A,
) -> sqlx::Result<T> {
    if let Ok(result) = timeout(CHECK_EVERY, &mut statement).await {
        return result;
    }
    // The driver hides its socket. But this set polls the statement only when the socket wakes it,
    // so each poll after the first means that bytes have moved.
    let has_moved = AtomicBool::new(false);
    let mut watched = FuturesUnordered::from_iter([poll_fn(|context| {
        has_moved.store(true, Ordering::Relaxed);
        statement.as_mut().poll(context)
    })]);
    tokio::select! {
        biased;
        Some(result) = watched.next() => result,
        () = until_lost(&has_moved, activity) => {
            let text = "the connection was lost: it is silent, although new connections work and \
                the server is not running its statement";
            Err(io::Error::new(io::ErrorKind::TimedOut, text).into())
        }
    }
}

async fn until_lost<A: Future<Output = Activity>>(
    has_moved: &AtomicBool,
    activity: impl Fn() -> A,
) {
    loop {
        has_moved.store(false, Ordering::Relaxed);
        if activity().await == Activity::Idle {
            // The request or the response may be in flight, so a second snapshot has to agree.
            sleep(REUSE_FOR).await;
            if activity().await == Activity::Idle && !has_moved.load(Ordering::Relaxed) {
                return;
            }
        }
        sleep(CHECK_EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use std::{future::ready, pin::pin};

    use tokio::time::Instant;

    use super::{Activity::*, *};

    /// Runs a statement of 9 s, whose socket wakes it `wakeups` times. `activity` receives the time,
    /// and the error is the time of the failure, both in milliseconds.
    async fn run(wakeups: u32, activity: fn(u128) -> Activity) -> Result<(), u128> {
        let begun = Instant::now();
        let now = || begun.elapsed().as_millis();
        let statement = pin!(async {
            for _ in 0..wakeups {
                sleep(Duration::from_secs(9) / wakeups).await;
            }
            Ok(())
        });
        let result = unless_lost(statement, || ready(activity(now()))).await;
        result.map_err(|_| now())
    }

    #[tokio::test(start_paused = true)]
    async fn a_lost_request_or_response_is_noticed() {
        assert_eq!(run(1, |_| Idle).await, Err(1_500));
        let ends_later = |now| if now < 1_200 { Running } else { Idle };
        assert_eq!(run(1, ends_later).await, Err(2_500));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_statement_or_transfer_is_not_a_loss() {
        assert_eq!(run(1, |_| Running).await, Ok(()));
        assert_eq!(run(1, |_| Waiting).await, Ok(()));
        assert_eq!(run(1, |_| Unknown).await, Ok(()));
        assert_eq!(run(30, |_| Idle).await, Ok(()));
        let arrives_late = |now| if now < 1_200 { Idle } else { Running };
        assert_eq!(run(1, arrives_late).await, Ok(()));
    }
}
