//! Operator commands. They speak gRPC only, so that they work from anywhere a frontend can be reached,
//! and against the same APIs that stock tools use.
//!
//! Data goes to standard output, talk to standard error; `--output json` everywhere. Exit codes: 0 done,
//! 1 refused by a check or by the server, 2 rolled back, 3 refused because a loss cannot be excluded or counted,
//! 4 the server cannot be reached, 5 done on one side and not yet confirmed by the other, 64 usage.

/// Prints one escaped line of data, wherever the command runs.
macro_rules! say {
    ($($text:tt)*) => { $crate::inside::say(&[format!($($text)*)]) };
}

/// Prints one escaped line to standard error.
macro_rules! tell {
    ($($text:tt)*) => { $crate::inside::say_error(&[format!($($text)*)]) };
}

mod audit;
mod automatic;
mod backup_gap;
mod certificates;
mod clusters;
mod completeness;
mod connect;
mod copies;
mod dead_letters;
mod events;
mod grpc_error;
mod help;
mod inside;
mod last_contact;
mod ledger;
mod loss_window;
mod migrate;
mod namespaces;
mod operations;
mod output;
mod overview;
mod pair;
mod plans;
mod preflight;
mod readiness;
mod recovery;
mod replaced;
mod status;
mod task_queues;
mod time_bound;
mod verification;
mod verify;
mod watch;

use std::process::ExitCode;

use clap::Subcommand;
use cluster_cli_connection::Unreachable;
use cluster_runtime::terminal;
use futures::future::LocalBoxFuture;

pub use connect::ConnectArgs;
pub use copies::rehearse::{RehearseArgs, rehearse};
pub use inside::{Inside, run_inside, run_inside_as};
pub use output::Format;

/// Where and how: options of every command that talks to a server.
#[derive(Clone, Debug, clap::Args)]
pub struct GlobalArgs {
    /// Which server.
    #[command(flatten)]
    pub connect: ConnectArgs,
    /// Output format.
    #[arg(long, short, value_enum, default_value_t = Format::Text)]
    pub output: Format,
}

/// The commands.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Show whether each namespace is protected as configured, and what to do if not.
    ///
    /// It also shows the clusters and their hosts, the witness, expiring certificates and the last
    /// failover. Run it against any cluster that responds.
    #[command(after_help = help::OVERVIEW)]
    Status(overview::StatusArgs),
    /// List, register, update, back up and restore namespaces, and change their active cluster.
    #[command(subcommand)]
    Namespace(namespaces::NamespaceCommand),
    /// Check whether a namespace can move to another cluster, and what it would lose.
    ///
    /// The verdict is GO, GO WITH LOSS or NO GO. If the active cluster is down, point --address at
    /// the target: it reports the time up to which it has every write.
    #[command(after_help = help::PREFLIGHT)]
    Preflight(preflight::PreflightArgs),
    /// Show for every namespace whether its standbys can take over, and if not, why.
    ///
    /// This runs the checks of `meridian preflight` with one call to each cluster. It uses the stored
    /// results of `meridian verify` instead of comparing runs.
    #[command(after_help = help::READINESS)]
    Readiness(readiness::ReadinessArgs),
    /// List and show past switchovers and failovers.
    ///
    /// To start one, use `meridian namespace switchover` or `meridian namespace failover`.
    #[command(subcommand)]
    Failover(operations::FailoverCommand),
    /// Fail synchronous namespaces over automatically, with a witness.
    #[command(subcommand, after_help = help::AUTO)]
    Auto(automatic::AutoCommand),
    /// Move many namespaces in waves, with a plan that the target cluster stores and runs.
    #[command(subcommand, after_help = help::PLAN)]
    Plan(plans::PlanCommand),
    /// Show what became of the writes that a forced failover left behind.
    #[command(subcommand, after_help = help::LEDGER)]
    Ledger(ledger::LedgerCommand),
    /// Move namespaces from a Temporal cluster to a Meridian cluster, or back.
    ///
    /// Connects the clusters, replicates each namespace, and copies its existing runs, search
    /// attributes and Nexus endpoints. Temporal stays active until you add --handover. After an
    /// interruption, repeat the command. Run only one at a time for a namespace.
    #[command(after_help = help::MIGRATE)]
    Migrate(migrate::MigrateArgs),
    /// Set up two secured clusters that replicate to each other.
    #[command(subcommand)]
    Pair(pair::PairCommand),
    /// Manage connections to remote clusters, and evacuate a cluster.
    #[command(subcommand)]
    Cluster(clusters::ClusterCommand),
    /// Show replication status and repair missing runs.
    #[command(subcommand)]
    Replication(status::ReplicationCommand),
    /// Show whether the replicas of each namespace are identical, and repair damaged runs.
    ///
    /// Each cluster continuously verifies that its peers have all of its runs and namespace settings,
    /// and stores the result. This command prints the result of each direction with its age, the
    /// findings and the next steps. It compares nothing itself unless you pass --full.
    #[command(after_help = help::VERIFY)]
    Verify(verify::VerifyArgs),
    /// List, show and restore the copies of runs that repairs replaced.
    #[command(subcommand, after_help = help::REPLACED)]
    Replaced(replaced::ReplacedCommand),
    /// List, read, replay and purge tasks in the dead-letter queues (DLQ).
    #[command(subcommand, after_help = help::DLQ)]
    Dlq(dead_letters::DlqCommand),
    /// Limit how many activities of a task queue run at once, and show the slots in use.
    #[command(subcommand)]
    TaskQueue(task_queues::TaskQueueCommand),
    /// List, verify and export the audit log.
    #[command(subcommand)]
    Audit(audit::AuditCommand),
    /// Issue and revoke development certificates.
    #[command(subcommand)]
    Certs(certificates::CertsCommand),
}

/// Exit code of a command the server or a check refused.
pub const REFUSED: u8 = 1;
/// Exit code of a switchover that was rolled back.
pub const ROLLED_BACK: u8 = 2;
/// Exit code of a command that was refused because it is unknown what would be lost.
pub const UNKNOWN: u8 = 3;
/// Exit code when the change was made and the target has not confirmed it yet.
pub const UNCONFIRMED: u8 = 5;
/// Exit code when the server cannot be reached.
pub const UNREACHABLE: u8 = 4;
/// Exit code for arguments that cannot be understood (`EX_USAGE` of sysexits).
pub const USAGE: u8 = 64;

/// Runs a command.
///
/// Boxed: the code of an `async fn` is generated where it is awaited, here once more for the binary.
pub fn run(command: Command) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    Box::pin(run_command(command))
}

async fn run_command(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Status(args) => overview::run(args).await,
        Command::Namespace(command) => namespaces::run(command).await,
        Command::Preflight(args) => preflight::run(args).await,
        Command::Readiness(args) => readiness::run(args).await,
        Command::Failover(command) => operations::run(command).await,
        Command::Auto(command) => automatic::run(command).await,
        Command::Plan(command) => plans::run(command).await,
        Command::Ledger(command) => ledger::run(command).await,
        Command::Migrate(args) => Box::pin(migrate::run(args)).await,
        Command::Pair(command) => Box::pin(pair::run(command)).await,
        Command::Cluster(command) => clusters::run(command).await,
        Command::Replication(command) => status::run(command).await,
        Command::Verify(args) => verify::run(args).await,
        Command::Replaced(command) => replaced::run(command).await,
        Command::Dlq(command) => dead_letters::run(command).await,
        Command::TaskQueue(command) => task_queues::run(command).await,
        Command::Audit(command) => audit::run(command).await,
        Command::Certs(command) => certificates::run(command),
    }
}

/// Tells why a command ended, on standard error and in the format its arguments asked for, and with which exit code.
pub fn fail(error: &anyhow::Error) -> ExitCode {
    fail_with(error, terminal::escape)
}

/// Like [`fail`], but keeps line breaks, for errors that show an excerpt of a file.
pub fn fail_with_excerpt(error: &anyhow::Error) -> ExitCode {
    fail_with(error, terminal::escape_block)
}

fn fail_with(error: &anyhow::Error, escape: fn(&str) -> String) -> ExitCode {
    let status = error
        .chain()
        .find_map(|e| e.downcast_ref::<tonic::Status>());
    output::fail(
        &output::explain(error),
        status.map(tonic::Status::code),
        code_of(error),
        escape,
    )
}

fn code_of(error: &anyhow::Error) -> u8 {
    if error.downcast_ref::<verify::Unsupported>().is_some() {
        return UNKNOWN;
    }
    match is_unreachable(error) {
        true => UNREACHABLE,
        false => REFUSED,
    }
}

/// Tells that arguments cannot be understood.
pub fn fail_usage(message: &str) -> ExitCode {
    output::fail(message, None, USAGE, terminal::escape_block)
}

/// Whether the format that this process's arguments ask for is JSON, also where they cannot be parsed.
pub fn is_json_wanted() -> bool {
    output::is_json_wanted(std::env::args())
}

fn is_unreachable(error: &anyhow::Error) -> bool {
    error.chain().any(|e| {
        e.downcast_ref::<Unreachable>().is_some()
            || e.is::<connect::UnreachableAtFlag>()
            || e.downcast_ref::<tonic::transport::Error>().is_some()
            || e.downcast_ref::<tonic::Status>()
                .is_some_and(|s| s.code() == tonic::Code::Unavailable)
    })
}
