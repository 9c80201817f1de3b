//! PostgreSQL's negotiation of TLS, for the handshakes that sqlx cannot do.

use std::{io::ErrorKind, path::Path};

use futures::FutureExt;
use sqlx::{
    ConnectOptions as _, PgConnection,
    postgres::{PgConnectOptions, PgSslMode},
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::{
    addresses,
    options::{Pem, ServerTls},
    tls::{Listener, PrivateRoots, relay, tls_error},
};

/// The protocol's `SSLRequest` message.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

/// Returns `None` if TLS is off, or if sqlx verifies the server with the public CAs. As in libpq, a
/// configured CA is checked in every other mode.
pub(super) fn private_roots(tls: &ServerTls, mode: PgSslMode) -> Option<PrivateRoots> {
    let roots = tls.root_ca.clone().or_else(|| from_env("PGSSLROOTCERT"));
    match mode {
        PgSslMode::Disable | PgSslMode::Allow => return None,
        PgSslMode::VerifyCa | PgSslMode::VerifyFull if roots.is_none() => return None,
        _ => {}
    }
    let identity = || Some((from_env("PGSSLCERT")?, from_env("PGSSLKEY")?));
    Some(PrivateRoots {
        roots,
        identity: tls.certificate.clone().or_else(identity),
        checks_name: matches!(mode, PgSslMode::VerifyFull),
    })
}

/// Connects to the TCP host of `options`.
pub(super) async fn connect(
    roots: &PrivateRoots,
    options: PgConnectOptions,
) -> sqlx::Result<PgConnection> {
    if roots.roots.is_none() {
        // The driver needs no relay, but rejects X.509 v1 certificates and P-521 keys.
        match connect_with_driver(&options).await {
            Err(sqlx::Error::Tls(_)) => {}
            Err(sqlx::Error::Io(cause)) if cause.kind() == ErrorKind::InvalidData => {}
            connected => return connected,
        }
    }
    let mode = options.get_ssl_mode();
    let options = options.ssl_mode(PgSslMode::Disable);
    let mut tcp = addresses::connect(options.get_host(), options.get_port()).await?;
    tcp.write_all(&SSL_REQUEST).await?;
    match (tcp.read_u8().await?, mode) {
        (b'S', _) => {}
        (b'N', PgSslMode::Prefer) if !roots.uses_system_roots() => {
            drop(tcp);
            tracing::warn!(
                host = options.get_host(),
                "PostgreSQL offers no TLS; connecting in plaintext although a CA is configured. \
                     Set sslmode to verify-full to prevent this"
            );
            return connect_with_driver(&options).await;
        }
        _ => return Err(tls_error("server does not support TLS")),
    }
    let remote = roots.handshake(options.get_host(), tcp).await?;
    let listener = Listener::bind(&socket_file(&options))?;
    let options = options.socket(&listener.directory);
    listener
        .serve(options.connect(), |local| relay(local, remote))
        .await
}

/// Connects to the TCP host of `options`, and leaves any TLS to sqlx.
pub(super) async fn connect_with_driver(options: &PgConnectOptions) -> sqlx::Result<PgConnection> {
    let alternative = addresses::connect_if_several(options.get_host(), options.get_port());
    let relayed = |directory: &Path| {
        let options = options.clone().socket(directory);
        async move { options.connect().await }
    };
    addresses::log_in(
        options.connect().boxed(),
        alternative,
        &socket_file(options),
        relayed,
    )
    .await
}

fn socket_file(options: &PgConnectOptions) -> String {
    format!(".s.PGSQL.{}", options.get_port())
}

fn from_env(name: &str) -> Option<Pem> {
    let value = std::env::var(name).ok().filter(|value| !value.is_empty())?;
    Some(match value.trim_start().starts_with("-----BEGIN") {
        true => Pem::Text(value.into_bytes().into()),
        false => Pem::File(value.into()),
    })
}
