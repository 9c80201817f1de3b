//! MySQL's negotiation of TLS.
//!
//! With private CAs, the driver logs in through a relay and does not know of the encryption (see
//! [`crate::tls`]). The relay therefore handles the two steps of the login that depend on it.

use std::{io, path::Path};

use cluster_runtime::network::Socket;
use futures::FutureExt;
use sqlx::{
    ConnectOptions as _, MySqlConnection,
    mysql::{MySqlConnectOptions, MySqlSslMode},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::UnixStream,
};

use crate::{
    addresses,
    options::{Pem, ServerTls, TlsMode},
    tls::{Listener, PrivateRoots, relay, tls_error},
};

/// The name of a relay's socket.
const SOCKET_FILE: &str = "mysql";
/// The first byte of the packets that end a login.
const OK: u8 = 0x00;
const ERROR: u8 = 0xff;
/// `CLIENT_SSL`, in the second byte of the capability flags.
const SSL_FLAG: u8 = 0x08;
/// The request for TLS is this many bytes from the start of the login packet.
const SSL_REQUEST_BYTES: usize = 32;
/// The messages of `caching_sha2_password`: the hash was accepted, or the password is required.
const HASH_ACCEPTED: &[u8] = &[1, 3];
const PASSWORD_REQUIRED: &[u8] = &[1, 4];

/// Connects and logs in, with the configured encryption.
pub(super) async fn connect(
    options: MySqlConnectOptions,
    tls: &ServerTls,
    password: &str,
) -> sqlx::Result<MySqlConnection> {
    let Some(roots) = tls.root_ca.clone() else {
        return connect_with_driver(&with_driver_tls(options, tls)).await;
    };
    let roots = PrivateRoots {
        roots: Some(roots),
        identity: tls.certificate.clone(),
        checks_name: tls.mode == TlsMode::VerifiedHost,
    };
    let (host, password) = (options.get_host().to_owned(), password.to_owned());
    let tcp = addresses::connect(&host, options.get_port()).await?;
    let listener = Listener::bind(SOCKET_FILE)?;
    let options = options
        .ssl_mode(MySqlSslMode::Disabled)
        .socket(listener.directory.join(SOCKET_FILE));
    let relay = |local| async move {
        let relayed = relay_session(local, tcp, &roots, &host, &password).await;
        relayed.map_err(|error| match error {
            sqlx::Error::Io(cause) => cause,
            other => io::Error::new(io::ErrorKind::InvalidData, other),
        })
    };
    listener.serve(options.connect(), relay).await
}

async fn connect_with_driver(options: &MySqlConnectOptions) -> sqlx::Result<MySqlConnection> {
    let direct = options.connect().boxed();
    if options.get_socket().is_some() {
        return direct.await;
    }
    let alternative = addresses::connect_if_several(options.get_host(), options.get_port());
    let relayed = |directory: &Path| {
        let options = options.clone().socket(directory.join(SOCKET_FILE));
        async move { options.connect().await }
    };
    addresses::log_in(direct, alternative, SOCKET_FILE, relayed).await
}

fn with_driver_tls(mut options: MySqlConnectOptions, tls: &ServerTls) -> MySqlConnectOptions {
    if let Some((certificate, key)) = &tls.certificate {
        options = match certificate {
            Pem::File(file) => options.ssl_client_cert(file),
            Pem::Text(text) => options.ssl_client_cert_from_pem(text),
        };
        options = match key {
            Pem::File(file) => options.ssl_client_key(file),
            Pem::Text(text) => options.ssl_client_key_from_pem(text),
        };
    }
    options.ssl_mode(match tls.mode {
        TlsMode::Unset | TlsMode::Disabled => MySqlSslMode::Disabled,
        TlsMode::Preferred => MySqlSslMode::Preferred,
        TlsMode::Required => MySqlSslMode::Required,
        TlsMode::VerifiedCa => MySqlSslMode::VerifyCa,
        TlsMode::VerifiedHost => MySqlSslMode::VerifyIdentity,
    })
}

async fn relay_session(
    mut local: UnixStream,
    mut tcp: Socket,
    roots: &PrivateRoots,
    host: &str,
    password: &str,
) -> sqlx::Result<()> {
    let (_, greeting) = read_packet(&mut tcp).await?;
    if greeting.first() != Some(&ERROR) && !offers_tls(&greeting) {
        return Err(tls_error("server does not support TLS"));
    }
    write_packet(&mut local, 0, &greeting).await?;
    let (_, mut login) = read_packet(&mut local).await?;
    let Some(request) = login.get_mut(..SSL_REQUEST_BYTES) else {
        return Err(tls_error(
            "the server's authentication plugin is not supported",
        ));
    };
    request[1] |= SSL_FLAG;
    write_packet(&mut tcp, 1, request).await?;
    let mut remote = roots.handshake(host, tcp).await?;
    write_packet(&mut remote, 2, &login).await?;
    loop {
        let (seq, packet) = read_packet(&mut remote).await?;
        let reply = match packet.as_slice() {
            HASH_ACCEPTED => continue,
            // The driver would ask for an RSA key, which the server does not offer within TLS.
            PASSWORD_REQUIRED => [password.as_bytes(), &[0]].concat(),
            [OK | ERROR, ..] => {
                write_packet(&mut local, seq, &packet).await?;
                return Ok(relay(local, remote).await?);
            }
            _ => {
                write_packet(&mut local, seq, &packet).await?;
                read_packet(&mut local).await?.1
            }
        };
        write_packet(&mut remote, seq.wrapping_add(1), &reply).await?;
    }
}

/// The capability flags start 14 bytes after the zero that ends the server's version.
fn offers_tls(greeting: &[u8]) -> bool {
    let version_end = greeting.iter().position(|byte| *byte == 0);
    let flags = version_end.and_then(|end| greeting.get(end + 15));
    flags.is_some_and(|flags| flags & SSL_FLAG != 0)
}

/// Returns a packet's sequence number and payload.
async fn read_packet(from: &mut (impl AsyncRead + Unpin)) -> io::Result<(u8, Vec<u8>)> {
    let header = from.read_u32_le().await?;
    let mut payload = vec![0; header as usize & 0xff_ffff];
    from.read_exact(&mut payload).await?;
    Ok(((header >> 24) as u8, payload))
}

async fn write_packet(
    to: &mut (impl AsyncWrite + Unpin),
    seq: u8,
    payload: &[u8],
) -> io::Result<()> {
    let header = payload.len() as u32 | u32::from(seq) << 24;
    to.write_all(&[&header.to_le_bytes(), payload].concat())
        .await?;
    to.flush().await
}
