//! `meridian replaced`: lists, shows and restores the copies of runs that repairs replaced.

use std::process::ExitCode;

use clap::Subcommand;
use cluster_cli_connection::{DEFAULT_NAMESPACE, Flag};

use crate::{GlobalArgs, output};

mod read;
mod restore;
mod show;

use read::CopyHeader;

/// The commands for replaced copies.
#[derive(Clone, Debug, Subcommand)]
pub enum ReplacedCommand {
    /// List the copies that the cluster at --address has replaced.
    List(NamespaceArgs),
    /// Print the events of a replaced copy. JSON output includes their attributes and payloads.
    Show(CopyArgs),
    /// Make a replaced copy the run's history again, in the cluster at --address.
    ///
    /// The cluster keeps the copy that this replaces too. Without --yes, only prints the
    /// consequences and exits with 1.
    Restore {
        #[command(flatten)]
        copy: CopyArgs,
        /// Confirm the restore.
        #[arg(long)]
        yes: bool,
    },
}

/// Selects a namespace in one cluster.
#[derive(Clone, Debug, clap::Args)]
pub struct NamespaceArgs {
    /// Namespace of the runs.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    namespace: Flag,
    #[command(flatten)]
    global: GlobalArgs,
}

/// Selects a replaced copy.
#[derive(Clone, Debug, clap::Args)]
pub struct CopyArgs {
    /// ID of the copy, from `meridian replaced list`.
    #[arg(long)]
    id: String,
    #[command(flatten)]
    scope: NamespaceArgs,
}

pub(crate) async fn run(mut command: ReplacedCommand) -> anyhow::Result<ExitCode> {
    let NamespaceArgs { namespace, global } = match &mut command {
        ReplacedCommand::List(scope) => scope,
        ReplacedCommand::Show(copy) | ReplacedCommand::Restore { copy, .. } => &mut copy.scope,
    };
    global.connect.resolve_namespace(namespace)?;
    match command {
        ReplacedCommand::List(NamespaceArgs { namespace, global }) => {
            let copies = read::list(&global.connect.connect().await?, &namespace).await?;
            global.output.print(&copies, |copies| table(copies))?;
            Ok(ExitCode::SUCCESS)
        }
        ReplacedCommand::Show(CopyArgs { id, scope }) => {
            show::run(&scope.global, &scope.namespace, &id).await
        }
        ReplacedCommand::Restore { copy, yes } => {
            restore::run(&copy.scope.global, &copy.scope.namespace, &copy.id, yes).await
        }
    }
}

fn table(copies: &[CopyHeader]) -> Vec<String> {
    if copies.is_empty() {
        return vec!["this cluster keeps no replaced copy of the namespace's runs".to_owned()];
    }
    let rows = copies.iter().map(|copy| {
        vec![
            copy.id.clone(),
            copy.workflow_id.clone(),
            copy.summary(),
            copy.replace_time.clone().unwrap_or_default(),
        ]
    });
    output::table(&["id", "workflow", "copy", "replaced"], rows)
}
