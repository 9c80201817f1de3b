//! The one binary: sub-commands of the server, the operator commands, drills and the bench. It parses
//! arguments and calls one function.

mod demo;
mod health_check;
mod overview;

use std::{io::Write, process::ExitCode, sync::LazyLock};

use anyhow::Context;
use clap::{CommandFactory, FromArgMatches, Parser};
use cluster_server::{Env, Release};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

static VERSION: LazyLock<String> = LazyLock::new(|| release().to_string());

/// A Temporal-compatible server with multi-cluster replication and failover.
#[derive(Debug, Parser)]
#[command(name = "meridian", version = VERSION.as_str(), propagate_version = true)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Start connected development clusters on this machine.
    Up(cluster_server::UpOptions),
    /// Run one server node from a configuration file.
    #[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
    Server {
        #[command(flatten)]
        args: cluster_server::ServerArgs,
        #[command(subcommand)]
        command: Option<ServerCommand>,
    },
    /// Run a witness for automatic failover, in a third location.
    ///
    /// It keeps its state in one SQLite file. For a replicated witness, use etcd.
    Witness(cluster_server::WitnessArgs),
    /// Run a gateway, which gives clients and workers one address that follows failovers.
    ///
    /// It sends each call to the cluster that is active for its namespace, and holds calls during a
    /// failover. It stores nothing. Run two or more beside the workers. See docs/guides/gateway.md.
    ///
    /// Example: `meridian gateway --cluster west:7233 --cluster east:7233`
    Gateway(Box<cluster_server::GatewayArgs>),
    /// Set up, upgrade and maintain a cluster's database.
    #[command(arg_required_else_help = true)]
    Schema {
        #[command(subcommand)]
        command: cluster_server::SchemaCommand,
        /// Output format.
        #[arg(long, short, global = true, value_enum, default_value = "text")]
        output: cluster_server::Output,
    },
    /// Back up an SQLite database while its server is running.
    Backup {
        #[command(flatten)]
        args: cluster_server::BackupArgs,
        /// Output format.
        #[arg(long, short, value_enum, default_value = "text")]
        output: cluster_server::Output,
    },
    /// Run disaster-recovery drills.
    Drill(scenarios::DrillArgs),
    /// Benchmark a Temporal-compatible server.
    Bench(scenarios_load::bench::BenchArgs),
    /// Time status, failover and switchover commands as the number of open runs grows.
    ///
    /// Starts its own two clusters on SQLite in a temporary directory. For each size, it opens runs
    /// that no worker polls, waits for a current verification result, measures the CPU use at rest,
    /// and times the commands.
    ///
    /// Example: `meridian bench-failover --runs 20000,200000`
    BenchFailover(scenarios_load::bench::failover::FailoverBenchArgs),
    /// Print a shell completion script.
    ///
    /// Example: `meridian completions bash > /etc/bash_completion.d/meridian`
    Completions {
        /// Shell to generate the script for.
        shell: clap_complete::Shell,
    },
    /// Write a man page for each command.
    Man {
        /// Output directory. Created if it does not exist.
        #[arg(long, default_value = "man")]
        dir: std::path::PathBuf,
    },
    /// Operator commands.
    #[command(flatten)]
    Operator(cluster_cli::Command),
    /// Selected by the name of the program.
    #[command(skip)]
    HealthCheck(Box<health_check::Program>),
}

#[derive(Debug, clap::Subcommand)]
enum ServerCommand {
    /// Run a development server, with the flags of `temporal server start-dev`.
    ///
    /// The SDKs' test environments can start it by the path of this binary. See
    /// docs/guides/test-workflows.md.
    StartDev(cluster_server::StartDevArgs),
}

impl Command {
    /// Whether nothing is left behind when the process ends while it prints.
    fn only_prints(&self) -> bool {
        match self {
            Self::Operator(_) | Self::Completions { .. } => true,
            Self::Drill(args) => args.only_reads(),
            _ => false,
        }
    }

    /// Whether users judge Meridian's speed by this command.
    fn shows_speed(&self) -> bool {
        matches!(self, Self::Up(_) | Self::Bench(_) | Self::BenchFailover(_))
    }
}

/// Writes one line to standard error, unless a program expects only JSON there.
fn note_unoptimised_build() {
    if env!("MERIDIAN_BUILD_OPT_LEVEL") == "0" && !cluster_cli::is_json_wanted() {
        eprintln!(
            "note: this build is not optimised and runs several times slower; build with --release for speed"
        );
    }
}

/// Ends the process quietly once nobody reads its output any more, as in `meridian drill list | head -1`: `println!`
/// panics then. The signal that ends other programs in that case cannot be used, since a connection that the server
/// closed raises it, too.
fn end_with_the_reader() {
    const PIPE_CLOSED: i32 = 128 + 13;
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let text = panic.payload_as_str().unwrap_or_default();
        if text.starts_with("failed printing to stdout") && text.contains("Broken pipe") {
            std::process::exit(PIPE_CLOSED);
        }
        report(panic);
    }));
}

fn release() -> Release {
    Release::current(env!("MERIDIAN_BUILD_COMMIT"))
}

/// Temporal's CLI also takes the flags of `server start-dev` before those two words.
fn command_line() -> Vec<std::ffi::OsString> {
    let mut words = Vec::from_iter(std::env::args_os());
    let starts_with_flag = (words.get(1)).is_some_and(|w| w.as_encoded_bytes().starts_with(b"-"));
    let command = (words.windows(2)).position(|pair| pair == ["server", "start-dev"]);
    if let Some(at) = command.filter(|_| starts_with_flag) {
        words[1..at + 2].rotate_right(2);
    }
    words
}

fn parse_arguments() -> Result<Arguments, clap::Error> {
    if let Some(program) = health_check::Program::from_invocation() {
        let command = Command::HealthCheck(Box::new(program?));
        return Ok(Arguments { command });
    }
    let matches = overview::group_commands(Arguments::command())
        .try_get_matches_from(command_line())
        .map_err(|error| overview::suggest_nested(&Arguments::command(), error))?;
    Arguments::from_arg_matches(&matches)
}

fn main() -> ExitCode {
    let arguments = match parse_arguments() {
        Ok(arguments) => arguments,
        Err(lines) => {
            if lines.use_stderr() && cluster_cli::is_json_wanted() {
                return cluster_cli::fail_usage(lines.to_string().trim_end());
            }
            // Nothing can be done about a closed terminal.
            let _ = lines.print();
            return match lines.use_stderr() {
                true => ExitCode::from(cluster_cli::USAGE),
                false => ExitCode::SUCCESS,
            };
        }
    };
    if arguments.command.only_prints() {
        end_with_the_reader();
    }
    if arguments.command.shows_speed() {
        note_unoptimised_build();
    }
    // The provider is chosen once for the process; a second choice would be a defect of this file.
    if rustls::crypto::CryptoProvider::clone(&certs::provider())
        .install_default()
        .is_err()
    {
        eprintln!(
            "error: a different TLS provider is already installed; this is a bug in Meridian"
        );
        return ExitCode::FAILURE;
    }
    let runtime = match tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
    {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("error: cannot start the async runtime: {error}");
            return ExitCode::FAILURE;
        }
    };
    let fail = match arguments.command {
        Command::Operator(_) | Command::Bench(_) | Command::BenchFailover(_) => cluster_cli::fail,
        _ => cluster_cli::fail_with_excerpt,
    };
    let ended = runtime.block_on(run(arguments.command));
    // Threads of the store's driver may still be closing files; they hold nothing that is not durable.
    runtime.shutdown_timeout(std::time::Duration::from_secs(2));
    ended.unwrap_or_else(|error| fail(&error))
}

async fn run(command: Command) -> anyhow::Result<ExitCode> {
    let env = || Env::system().with_release(release());
    match command {
        Command::Up(args) => {
            let _workload = (args.world.demo)
                .then(|| demo::start(&args.world.frontends()))
                .transpose()?;
            cluster_server::up_with(args, env()).await
        }
        Command::Server { args, command } => match command {
            Some(ServerCommand::StartDev(args)) => cluster_server::start_dev(args, env()).await,
            None => cluster_server::server(args, env()).await,
        },
        Command::Witness(args) => cluster_server::witness(args, env()).await,
        Command::Gateway(args) => cluster_server::gateway(*args, env()).await,
        Command::Schema { command, output } => cluster_server::schema_with(command, output).await,
        Command::Backup { args, output } => cluster_server::backup_with(args, output).await,
        Command::Drill(args) => scenarios::run(args).await,
        Command::Bench(args) => scenarios_load::bench::run(args).await,
        Command::BenchFailover(args) => scenarios_load::bench::failover::run(args).await,
        Command::Completions { shell } => {
            let mut lines = Vec::new();
            clap_complete::generate(shell, &mut Arguments::command(), "meridian", &mut lines);
            std::io::stdout()
                .write_all(&lines)
                .context("cannot write to standard output")?;
            Ok(ExitCode::SUCCESS)
        }
        Command::Man { dir } => {
            std::fs::create_dir_all(&dir)
                .with_context(|| format!("cannot create {}", dir.display()))?;
            clap_mangen::generate_to(Arguments::command(), &dir)
                .with_context(|| format!("cannot write man pages to {}", dir.display()))?;
            Ok(ExitCode::SUCCESS)
        }
        Command::HealthCheck(program) => Ok(program.run().await),
        Command::Operator(command) => cluster_cli::run(command).await,
    }
}
