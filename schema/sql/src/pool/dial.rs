//! Connects to the first usable host of a list.
//!
//! Attempts overlap. A host that does not respond therefore delays neither the other hosts nor a
//! new attempt at the same address, and a slow login still has time to finish.

use std::time::Duration;

use futures::{StreamExt, stream::FuturesUnordered};
use schema_store::StoreError;
use tokio::time::{Instant, sleep, sleep_until};

/// How long connecting may take in total.
pub(crate) const CONNECT_WITHIN: Duration = Duration::from_secs(10);
/// The head start of each host over the next.
const STAGGER: Duration = Duration::from_millis(500);
/// While an attempt has no response, all hosts are tried again at this interval.
const RETRY_EVERY: Duration = Duration::from_secs(3);

/// Tries `hosts` hosts, starting at index `first`, and returns the index and result of the first
/// success. Otherwise returns each host's last error, or `None` if it never responded.
pub(crate) async fn first_success<T, F>(
    hosts: usize,
    first: usize,
    connect: impl Fn(usize) -> F,
) -> Result<(usize, T), Vec<Option<StoreError>>>
where
    F: Future<Output = Result<T, StoreError>>,
{
    let round = || {
        (0..hosts).map(|rank| {
            let host = (first + rank) % hosts;
            let connecting = connect(host);
            async move {
                if rank > 0 {
                    sleep(STAGGER * rank as u32).await;
                }
                (host, connecting.await)
            }
        })
    };
    let mut errors: Vec<_> = (0..hosts).map(|_| None).collect();
    let mut attempts: FuturesUnordered<_> = round().collect();
    let begun = Instant::now();
    let mut next_round = begun + RETRY_EVERY;
    loop {
        tokio::select! {
            biased;
            ended = attempts.next() => match ended {
                Some((host, Ok(connected))) => return Ok((host, connected)),
                Some((host, Err(error))) => errors[host] = Some(error),
                None => return Err(errors),
            },
            () = sleep_until(begun + CONNECT_WITHIN) => return Err(errors),
            () = sleep_until(next_round) => {
                attempts.extend(round());
                next_round += RETRY_EVERY;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_silent_host_does_not_hide_one_that_is_promoted_later() {
        let begun = Instant::now();
        let found = first_success(2, 0, |host| async move {
            match host {
                0 => std::future::pending().await,
                _ if begun.elapsed().as_secs() < 2 => Err(StoreError::Invalid("standby".into())),
                _ => Ok(()),
            }
        });
        assert_eq!(found.await.ok(), Some((1, ())));
        assert_eq!(begun.elapsed(), RETRY_EVERY + STAGGER);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_login_succeeds_within_the_deadline_only() {
        for (seconds, succeeds) in [(9, true), (11, false)] {
            let login = |_| async move {
                sleep(Duration::from_secs(seconds)).await;
                Ok(())
            };
            assert_eq!(first_success(1, 0, login).await.is_ok(), succeeds);
        }
    }
}
