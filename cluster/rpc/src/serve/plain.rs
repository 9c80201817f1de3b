//! A request in plain HTTP on a port that speaks TLS. Its sender could not read an alert, so it is told in its own language.

use std::io;

use cluster_runtime::network::Socket;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

/// How requests of scripts and browsers begin. No handshake does.
const VERBS: [&[u8]; 6] = [
    b"GET ",
    b"POST ",
    b"PUT ",
    b"DELETE ",
    b"HEAD ",
    b"OPTIONS ",
];

const ANSWER: &[u8] = b"HTTP/1.0 400 Bad Request\r\n\r\nThis port speaks TLS: use https.\n";

/// Looks at the first bytes and leaves them where they are. An error when they were HTTP, which is answered then.
pub(super) async fn turn_away(socket: &mut BufReader<Socket>) -> io::Result<()> {
    let first = socket.fill_buf().await?;
    if !VERBS.iter().any(|verb| first.starts_with(verb)) {
        return Ok(());
    }
    socket.write_all(ANSWER).await?;
    socket.shutdown().await?;
    // To close over bytes that were not read resets the connection, and the answer may be lost with it.
    tokio::io::copy_buf(socket, &mut tokio::io::sink()).await?;
    Err(io::Error::other("the client sent plain HTTP to a TLS port"))
}
