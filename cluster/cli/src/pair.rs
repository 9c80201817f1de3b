//! `meridian pair ...`: sets up two secured clusters that replicate to each other, and keeps them.
//!
//! The operator edits a [`description`]. [`files`] generates everything else from it, and
//! [`directory`] merges that with the operator's edits. [`sites`] reads the running clusters, from
//! which [`guard`] decides whether an edit is safe, [`plan`] what to request, and [`steps`] what the
//! operator must do. The commands have no access to the hosts, so they copy and restart nothing.

mod access;
mod action;
mod adopt;
mod apply;
mod authorities;
mod beside;
mod chart_values;
mod company_ca;
mod connect;
mod converge;
mod description;
mod directory;
mod disk;
mod files;
mod from_temporal;
mod generation;
mod guard;
mod helm_commands;
mod init;
mod kubernetes_args;
mod moving;
mod neighbours;
mod observed;
mod plan;
mod render;
mod renumber;
mod report;
mod rotate;
mod sites;
mod steps;
#[cfg(test)]
mod tests;
mod waiting;

use std::process::ExitCode;

use clap::Subcommand;

use crate::help;
pub use moving::MoveArgs;
pub(crate) use moving::run as move_namespace;

/// Commands that set up and maintain a pair.
#[derive(Clone, Debug, Subcommand)]
pub enum PairCommand {
    /// Write the configuration and certificates of two clusters into a new directory.
    ///
    /// The clusters require mutual TLS and authorize callers by their certificates, so they need no
    /// token issuer. The command changes no server and never overwrites a file.
    #[command(after_help = help::PAIR_INIT)]
    Init(Box<init::InitArgs>),
    /// Make a pair's files and running clusters match its pair.toml.
    ///
    /// The command connects the sites, also a rebuilt one, registers the namespaces, and waits until
    /// they have their protection. It prints what you must copy or restart, and where. It refuses an
    /// edit that endangers the only good copy, and never changes the active cluster. It is safe to
    /// repeat. For a pair from release 0.5.0, it first writes pair.toml.
    #[command(after_help = help::PAIR_APPLY)]
    Apply(apply::ApplyArgs),
    /// Renew every certificate of a pair, or replace its CAs, without a failed call.
    #[command(after_help = help::PAIR_ROTATE)]
    Rotate(rotate::RotateArgs),
    /// Connect two running clusters, register a namespace in both, and wait until it is ready.
    ///
    /// Use this for clusters that you have configured by hand, and `pair apply` for generated ones.
    /// The first cluster must be the master cluster, and becomes active. The command waits for
    /// clusters that are still starting. It is safe to repeat: it changes no registered cluster or
    /// namespace, so a paused connection stays paused.
    #[command(after_help = help::PAIR_CONNECT)]
    Connect(Box<connect::PairConnectArgs>),
}

pub(crate) async fn run(command: PairCommand) -> anyhow::Result<ExitCode> {
    match command {
        PairCommand::Init(args) => init::run(&args).await,
        PairCommand::Apply(args) => apply::run(args).await,
        PairCommand::Rotate(args) => rotate::run(args).await,
        PairCommand::Connect(args) => connect::run(*args).await,
    }
}
