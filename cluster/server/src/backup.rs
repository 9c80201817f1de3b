//! `meridian backup`: a copy of SQLite databases while their server runs. A restore is a start on the copy.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::Context;
use clap::Args;
use futures::future::LocalBoxFuture;
use schema_sql::Options;
use serde_json::json;

use crate::{
    config,
    datastore::{self, sql_databases},
    output::Output,
};

/// The source and the destination of a backup.
#[derive(Clone, Debug, Args)]
pub struct BackupArgs {
    /// Configuration file of a node that uses SQLite.
    #[arg(long, short, required_unless_present = "data", conflicts_with = "data")]
    pub config: Option<PathBuf>,
    /// Data directory of `meridian up`. Backs up every cluster in it.
    #[arg(long)]
    pub data: Option<PathBuf>,
    /// New directory for the backup. To restore, stop the server and start it on these files; see
    /// docs/guides/backup.md.
    #[arg(long)]
    pub to: PathBuf,
}

/// Copies, checks the copy, and says what was written.
///
/// Boxed: the code of an `async fn` is generated where it is awaited, here once more for the binary.
pub fn backup(args: BackupArgs) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    backup_with(args, Output::Text)
}

/// Like [`backup`], in the given format.
pub fn backup_with(
    args: BackupArgs,
    output: Output,
) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    Box::pin(run_backup(args, output))
}

async fn run_backup(args: BackupArgs, output: Output) -> anyhow::Result<ExitCode> {
    let mut is_last_optional = false;
    let sources = match (&args.config, &args.data) {
        (Some(file), _) => {
            let config = config::load(file)?;
            anyhow::ensure!(
                !matches!(config.datastore, config::DatastoreConfig::Cassandra(_)),
                "back up Cassandra with its own tools, such as `nodetool snapshot`"
            );
            is_last_optional = matches!(
                config.secondary_visibility,
                Some(config::VisibilityConfig::Sql(_))
            ) && datastore::is_secondary_unused(&config);
            sql_databases(&config)
        }
        (None, Some(folder)) => databases(folder)?,
        (None, None) => Vec::new(),
    };
    let mut files = Vec::new();
    for (number, source) in (1..).zip(&sources) {
        let copied = match schema_sql::backup(source, &args.to).await {
            Err(error) if is_last_optional && number == sources.len() => {
                datastore::warn_of_skipped_secondary(&error.into());
                continue;
            }
            copied => copied
                .with_context(|| format!("cannot write the backup to {}", args.to.display()))?,
        };
        for file in copied {
            let path = file.path.to_string_lossy();
            output.line(&format!("{path}  {} bytes", file.bytes));
            files.push(json!({ "file": path, "bytes": file.bytes }));
        }
    }
    output.document(&files.into());
    Ok(ExitCode::SUCCESS)
}

/// The main files in a folder of `meridian up`, each with visibility beside it.
fn databases(folder: &Path) -> anyhow::Result<Vec<Options>> {
    let entries =
        std::fs::read_dir(folder).with_context(|| format!("cannot list {}", folder.display()))?;
    let mut files = Vec::new();
    for entry in entries {
        let path = entry
            .with_context(|| format!("cannot list {}", folder.display()))?
            .path();
        if path.extension().is_some_and(|e| e == "db") {
            files.push(path);
        }
    }
    anyhow::ensure!(
        !files.is_empty(),
        "{} contains no database (NAME.db); --data must be the data directory of `meridian up`",
        folder.display()
    );
    files.sort();
    Ok(files.into_iter().map(Options::sqlite).collect())
}
