//! Reaches a database whose name has several addresses, one of which is silent.
//!
//! sqlx tries the addresses in turn, waits minutes for each, and accepts no open stream. Giving it
//! an address in place of the name would break the verification of certificates. If its login is
//! late, a second login therefore runs through a relay to the first address that responds.

use std::{io, path::Path, time::Duration};

use cluster_runtime::network::{Network, Socket, SystemNetwork};
use tokio::{net::lookup_host, time::sleep};

use crate::tls::{Listener, relay};

/// The head start of the driver's own connection, which does not have the cost of a relay.
const RELAY_AFTER: Duration = Duration::from_millis(500);

/// Connects to the first address of `host` that responds.
pub(crate) async fn connect(host: &str, port: u16) -> io::Result<Socket> {
    SystemNetwork.connect(&format!("{host}:{port}")).await
}

/// Like [`connect`], but returns `None` after an error, or if `host` has only one address.
pub(crate) async fn connect_if_several(host: &str, port: u16) -> Option<Socket> {
    lookup_host((host, port)).await.ok()?.nth(1)?;
    connect(host, port).await.ok()
}

/// Returns the result of the login that ends first: `direct`, or `relayed` over `alternative`.
/// `relayed` receives the directory of a Unix socket with the name `socket_file`.
pub(crate) async fn log_in<C, F: Future<Output = sqlx::Result<C>>>(
    direct: impl Future<Output = sqlx::Result<C>>,
    alternative: impl Future<Output = Option<Socket>>,
    socket_file: &str,
    relayed: impl FnOnce(&Path) -> F,
) -> sqlx::Result<C> {
    let second = async {
        sleep(RELAY_AFTER).await;
        let remote = alternative.await?;
        let listener = Listener::bind(socket_file).ok()?;
        let login = Box::pin(relayed(&listener.directory));
        Some(listener.serve(login, |local| relay(local, remote)).await)
    };
    tokio::select! {
        biased;
        result = direct => result,
        Some(result) = second => result,
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::UnixStream,
    };

    use super::*;

    /// The relayed login returns the server's first byte.
    async fn greeting(direct: impl Future<Output = sqlx::Result<u8>>, other: Option<Socket>) -> u8 {
        let login = log_in(direct, ready(other), "socket", |directory| {
            let path = directory.join("socket");
            async { Ok(UnixStream::connect(path).await?.read_u8().await?) }
        });
        login.await.expect("log in")
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_address_does_not_hide_another() {
        let (client, mut server) = tokio::io::duplex(1);
        server.write_u8(2).await.expect("write");
        assert_eq!(greeting(pending(), Some(Box::new(client))).await, 2);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_login_at_the_only_address_succeeds() {
        let slow = async {
            sleep(RELAY_AFTER * 10).await;
            Ok(1)
        };
        assert_eq!(greeting(slow, None).await, 1);
    }
}
