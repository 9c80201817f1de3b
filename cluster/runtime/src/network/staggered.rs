//! Connects to the first address of a name that responds, with overlapping attempts as in RFC 8305.
//! The system waits for a silent address longer than any caller does.

use std::{io, net::SocketAddr, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use tokio::time::sleep;

/// The head start of each address over the next, unless its attempt fails earlier.
const STAGGER: Duration = Duration::from_millis(250);

/// Returns the first connection, or the last error.
pub(super) async fn first_success<T, F>(
    addresses: Vec<SocketAddr>,
    connect: impl Fn(SocketAddr) -> F,
) -> io::Result<T>
where
    F: Future<Output = io::Result<T>>,
{
    let mut untried = addresses.into_iter();
    let mut attempts = FuturesUnordered::new();
    let mut last_error = io::Error::new(io::ErrorKind::InvalidInput, "the name has no address");
    loop {
        attempts.extend(untried.next().map(&connect));
        tokio::select! {
            biased;
            ended = attempts.next() => match ended {
                Some(Ok(connection)) => return Ok(connection),
                Some(Err(error)) => last_error = error,
                None => return Err(last_error),
            },
            () = sleep(STAGGER), if 0 < untried.len() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    const SILENT: u16 = 1;
    const REFUSING: u16 = 2;
    const WORKING: u16 = 3;

    async fn connect(ports: &[u16]) -> (Result<u16, io::ErrorKind>, Duration) {
        let start = Instant::now();
        let addresses = ports.iter().map(|port| ([127, 0, 0, 1], *port).into());
        let connected = first_success(addresses.collect(), |to| async move {
            match to.port() {
                SILENT => std::future::pending().await,
                REFUSING => Err(io::ErrorKind::ConnectionRefused.into()),
                port => Ok(port),
            }
        });
        (
            connected.await.map_err(|error| error.kind()),
            start.elapsed(),
        )
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_silent_address_delays_the_next_one() {
        assert_eq!(
            connect(&[SILENT, REFUSING, WORKING]).await,
            (Ok(WORKING), STAGGER)
        );
        assert_eq!(
            connect(&[REFUSING, REFUSING]).await,
            (Err(io::ErrorKind::ConnectionRefused), Duration::ZERO)
        );
        assert_eq!(connect(&[]).await.0, Err(io::ErrorKind::InvalidInput));
    }
}
