//! `meridian namespace backup ...`

mod erase;
mod inspect;
mod setting;
mod writer;

use std::process::ExitCode;

use clap::Subcommand;

use super::OneArgs;

/// Commands on the continuous backup of a namespace.
#[derive(Clone, Debug, Subcommand)]
pub enum BackupCommand {
    /// Start the backup, or change its URI or retention. An omitted option keeps its value.
    Enable(setting::EnableArgs),
    /// Store the last changes, and stop the backup. Its objects stay, and no longer expire.
    Disable(OneArgs),
    /// List the backups at or below a URI. Needs no server.
    List(inspect::StorageArgs),
    /// Show the times that a backup can restore, its gaps and its bases. Needs no server.
    ///
    /// Exits with 1 if an object is missing, or if no time can be restored.
    Info(inspect::StorageArgs),
    /// Like `info`, but read every object and check its checksum. Needs no server.
    Verify(inspect::StorageArgs),
    /// Store all runs again, so that later restores need no earlier object.
    ///
    /// Point --address at the namespace's active cluster. The command waits for the base to end.
    Base(OneArgs),
    /// Declare that this cluster's database is the one in production, and shall write the backup.
    ///
    /// Use this when `meridian status` asks for it: after the database was restored, or after a
    /// forced failover while the old cluster still writes. Never use it on a test copy.
    Succeed(writer::SucceedArgs),
    /// Remove every run of one workflow ID from a backup. This cannot be undone.
    ///
    /// Delete the workflow from its namespace first. The audit log records the erasure.
    Erase(erase::EraseArgs),
}

pub(super) async fn run(command: BackupCommand) -> anyhow::Result<ExitCode> {
    match command {
        BackupCommand::Enable(args) => setting::enable(args).await,
        BackupCommand::Disable(args) => setting::disable(args).await,
        BackupCommand::List(args) => inspect::list(args).await,
        BackupCommand::Info(args) => inspect::info(args).await,
        BackupCommand::Verify(args) => inspect::verify(args).await,
        BackupCommand::Base(args) => writer::base(args).await,
        BackupCommand::Succeed(args) => writer::succeed(args).await,
        BackupCommand::Erase(args) => erase::run(args).await,
    }
}
