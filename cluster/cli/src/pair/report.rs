//! The options and the result that `meridian pair apply` and `meridian pair rotate` share.

use std::{path::PathBuf, process::ExitCode, time::Duration};

use anyhow::ensure;
use clap::Args;
use proto_failover::meridian::failover::v1::NamespaceStatus;
use serde::Serialize;

use super::{
    authorities,
    directory::{Directory, FileChange},
    steps::Step,
};
use crate::{Format, REFUSED, UNCONFIRMED, certificates::Operator, output};

/// Enough for a host to start, or to reload a file that was copied just before the command.
pub(super) const HOSTS_WAIT: Duration = Duration::from_secs(60);

/// The options of the commands that change a pair's directory.
#[derive(Clone, Debug, Args)]
pub struct DirectoryArgs {
    /// Directory that `meridian pair init` created.
    #[arg(long, default_value = "pair")]
    pub dir: PathBuf,
    /// Print what would change, and change nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// How long to wait for the clusters. The wait for steps of your own ends after a minute.
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = proto_ids::duration_argument)]
    pub timeout: Duration,
    /// Who does it, and why.
    #[command(flatten)]
    pub operator: Operator,
    /// Output format.
    #[arg(long, short, value_enum, default_value_t = Format::Text)]
    pub output: Format,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct PairReport {
    pub dry_run: bool,
    pub files: Vec<FileChange>,
    /// The changes that were made in the clusters.
    pub actions: Vec<String>,
    /// The changes that a later run makes.
    pub remaining_actions: Vec<String>,
    /// What the operator must do.
    pub steps: Vec<Step>,
    /// The command to run after the steps.
    pub next_command: Option<String>,
    /// Empty until no action and no step for a host remains.
    pub namespaces: Vec<PairNamespace>,
    /// They do not change the exit code.
    pub warnings: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(super) struct PairNamespace {
    pub namespace: String,
    pub active: String,
    /// As `current` in `meridian status`.
    pub protection: String,
    pub is_protected: bool,
    pub cause: Option<String>,
}

impl DirectoryArgs {
    pub(super) fn open(&self) -> anyhow::Result<Directory> {
        // A dry run would otherwise copy whatever directory it is given.
        ensure!(
            !self.dir.is_dir() || authorities::exist_in(&self.dir),
            "{} has no folder ca; put it back, or name the pair's directory with --dir",
            self.dir.display()
        );
        if self.dry_run {
            Directory::open_copy(&self.dir)
        } else {
            Directory::open(&self.dir)
        }
    }

    /// How long to wait for the operator's steps. Files that have just changed cannot be in use yet.
    pub(super) fn wait_for_steps(&self, report: &PairReport) -> Duration {
        if self.dry_run || !report.files.is_empty() {
            Duration::ZERO
        } else {
            self.timeout.min(HOSTS_WAIT)
        }
    }
}

impl PairReport {
    pub(super) fn new(args: &DirectoryArgs) -> Self {
        Self {
            dry_run: args.dry_run,
            ..Self::default()
        }
    }

    /// Prints the report, with `next_command` if there are steps.
    pub(super) fn conclude(
        mut self,
        next_command: String,
        format: Format,
    ) -> anyhow::Result<ExitCode> {
        self.next_command = (!self.steps.is_empty()).then_some(next_command);
        format.print(&self, Self::lines)?;
        Ok(ExitCode::from(self.exit_code()))
    }

    /// Whether the pair matches its description, and is protected.
    pub(super) fn is_settled(&self) -> bool {
        self.exit_code() == 0
    }

    fn exit_code(&self) -> u8 {
        if !self.steps.is_empty()
            || !self.remaining_actions.is_empty()
            || (self.dry_run && !self.files.is_empty())
        {
            UNCONFIRMED
        } else if self.namespaces.iter().any(|one| !one.is_protected) {
            REFUSED
        } else {
            0
        }
    }

    fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for file in &self.files {
            if self.dry_run {
                lines.push(format!("would {} {}", file.change, file.path));
                // The first two lines repeat the path.
                lines.extend(
                    file.diff
                        .iter()
                        .flat_map(|diff| diff.lines().skip(2))
                        .map(|line| format!("    {line}")),
                );
            } else {
                lines.push(format!("{}d {}", file.change, file.path));
            }
        }
        let prefix = if self.dry_run {
            "would"
        } else {
            "after the steps, will"
        };
        lines.extend(
            self.remaining_actions
                .iter()
                .map(|action| format!("{prefix} {action}")),
        );
        lines.extend(self.namespaces.iter().map(PairNamespace::line));
        lines.extend(self.warnings.iter().map(|text| format!("warning: {text}")));
        if let Some(command) = &self.next_command {
            lines.push(
                if self.dry_run {
                    "Your steps would be:"
                } else {
                    "Your steps, in this order:"
                }
                .to_owned(),
            );
            lines.extend(self.steps.iter().map(|step| format!("  {step}")));
            lines.push(format!("  then run: {command}"));
        } else if self.is_settled() {
            lines.push("every host uses the pair's current files".to_owned());
        }
        lines
    }
}

impl PairNamespace {
    pub(super) fn line(&self) -> String {
        let Self {
            namespace,
            active,
            protection,
            ..
        } = self;
        if self.is_protected {
            format!("{namespace} is active in {active}; protection: {protection}")
        } else {
            format!(
                "{namespace} is NOT PROTECTED: {}",
                self.cause.as_deref().unwrap_or_default()
            )
        }
    }
}

impl From<NamespaceStatus> for PairNamespace {
    fn from(status: NamespaceStatus) -> Self {
        Self {
            protection: output::enum_name(status.current().as_str_name(), "PROTECTION_"),
            namespace: status.namespace,
            active: status.active_cluster,
            is_protected: status.is_protected,
            cause: Some(status.cause).filter(|cause| !cause.is_empty()),
        }
    }
}
