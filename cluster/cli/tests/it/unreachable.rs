//! Errors for servers that cannot be reached.

use std::process::ExitCode;

use clap::Parser;
use cluster_cli::{Command, UNREACHABLE};
use tokio::net::TcpSocket;

#[derive(Parser)]
struct Line {
    #[command(subcommand)]
    command: Command,
}

#[tokio::test]
async fn migrate_names_its_own_flag_for_an_unreachable_server() {
    // A socket that is bound but does not listen refuses connections, and keeps its port.
    let socket = TcpSocket::new_v4().expect("a socket");
    let port = (24_000..25_000).find(|port| socket.bind(([127, 0, 0, 1], *port).into()).is_ok());
    let address = format!("127.0.0.1:{}", port.expect("a free port"));
    let line = format!(
        "meridian migrate --from {address} --to {address} --all --disable-config-file \
         --disable-config-env"
    );
    let command = Line::parse_from(line.split(' ')).command;
    let error = cluster_cli::run(command).await.expect_err("no server");
    assert_eq!(
        format!("{error:#}"),
        format!("nothing listens on {address}: start the server, or name another one with --from")
    );
    assert_eq!(cluster_cli::fail(&error), ExitCode::from(UNREACHABLE));
}
