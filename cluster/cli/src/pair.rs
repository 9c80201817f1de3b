//! `meridian pair ...`: sets up two secured clusters that replicate to each other.

mod connect;
mod files;
mod init;
mod layout;

use std::process::ExitCode;

use clap::Subcommand;

use crate::help;

/// Commands that set up a pair.
#[derive(Clone, Debug, Subcommand)]
pub enum PairCommand {
    /// Write the configuration and certificates of two clusters into a new directory.
    ///
    /// The clusters require mutual TLS and authorize callers by their certificates, so they need no
    /// token issuer. The command calls no server and never overwrites a file.
    #[command(after_help = help::PAIR_INIT)]
    Init(init::InitArgs),
    /// Connect two running clusters, register a namespace in both, and wait until it is ready.
    ///
    /// The first cluster must be the master cluster, and becomes active. The command waits for
    /// clusters that are still starting. It is safe to repeat: it changes no registered cluster or
    /// namespace, so a paused connection stays paused.
    #[command(after_help = help::PAIR_CONNECT)]
    Connect(Box<connect::PairConnectArgs>),
}

pub(crate) async fn run(command: PairCommand) -> anyhow::Result<ExitCode> {
    match command {
        PairCommand::Init(args) => init::run(&args),
        PairCommand::Connect(args) => connect::run(*args).await,
    }
}
