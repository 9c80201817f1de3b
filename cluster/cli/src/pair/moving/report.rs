//! The result of `meridian namespace move`.

use std::process::ExitCode;

use serde::Serialize;

use super::{obstacles::Obstacle, options::MoveArgs};
use crate::{
    Format, REFUSED, ROLLED_BACK, UNCONFIRMED,
    pair::{directory::FileChange, steps::Step},
};

#[derive(Debug, Default, Serialize)]
pub(super) struct MoveReport {
    namespace: String,
    dry_run: bool,
    pub state: MoveState,
    /// These two are unset if the command stopped before its first step.
    pub active: Option<String>,
    pub clusters: Option<Vec<String>>,
    /// Until when the move can be undone.
    pub keep_until: Option<String>,
    /// The write pause of this run's last switchover.
    pub pause_ms: Option<u64>,
    pub files: Vec<FileChange>,
    /// The changes that were made in the clusters.
    pub actions: Vec<String>,
    /// The changes that a dry run leaves.
    pub remaining_actions: Vec<String>,
    /// What would break, and was not accepted.
    pub obstacles: Vec<Obstacle>,
    /// What the operator must do.
    pub steps: Vec<Step>,
    /// They do not change the exit code.
    pub warnings: Vec<String>,
    /// The command that continues the move.
    next_command: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum MoveState {
    #[default]
    Unfinished,
    /// Every switchover of this run was rolled back.
    RolledBack,
    /// The namespace is protected in the targets, and the sources keep their copies.
    Moved,
    Finished,
}

impl MoveReport {
    pub fn new(args: &MoveArgs) -> Self {
        Self {
            namespace: args.namespace.to_string(),
            dry_run: args.dry_run,
            next_command: Some(args.command()),
            ..Self::default()
        }
    }

    /// Keeps the accepted ones as warnings.
    pub fn add_obstacles(&mut self, found: Vec<Obstacle>, args: &MoveArgs) {
        for obstacle in found {
            if !args.accept.contains(&obstacle.check) {
                self.obstacles.push(obstacle);
            } else if !self.warnings.contains(&obstacle.detail) {
                self.warnings.push(obstacle.detail);
            }
        }
    }

    /// Whether nothing waits for the operator.
    pub fn is_clear(&self) -> bool {
        self.obstacles.is_empty() && self.steps.is_empty()
    }

    /// Whether the namespace is active and protected in the targets.
    pub fn has_arrived(&self) -> bool {
        matches!(self.state, MoveState::Moved | MoveState::Finished)
    }

    pub fn is_finished(&self) -> bool {
        self.state == MoveState::Finished
    }

    pub fn conclude(mut self, format: Format) -> anyhow::Result<ExitCode> {
        if self.is_finished() && self.is_clear() {
            self.next_command = None;
        }
        format.print(&self, Self::lines)?;
        Ok(ExitCode::from(match self.state {
            _ if !self.obstacles.is_empty() => REFUSED,
            MoveState::RolledBack => ROLLED_BACK,
            _ if !self.steps.is_empty() => UNCONFIRMED,
            MoveState::Unfinished | MoveState::Moved | MoveState::Finished => 0,
        }))
    }

    fn lines(&self) -> Vec<String> {
        let mut lines = Vec::from_iter(self.files.iter().map(|file| {
            if self.dry_run {
                format!("would {} {}", file.change, file.path)
            } else {
                format!("{}d {}", file.change, file.path)
            }
        }));
        lines.extend(
            self.remaining_actions
                .iter()
                .map(|it| format!("would {it}")),
        );
        lines.extend(self.warnings.iter().map(|it| format!("warning: {it}")));
        lines.extend((self.obstacles.iter()).map(|it| format!("{}: {}", it.check, it.detail)));
        if !self.steps.is_empty() {
            let heading = if self.dry_run {
                "Your steps would be:"
            } else {
                "Your steps, in this order:"
            };
            lines.push(heading.to_owned());
            lines.extend(self.steps.iter().map(|step| format!("  {step}")));
        }
        lines.extend(self.conclusion());
        lines
    }

    fn conclusion(&self) -> Vec<String> {
        let name = &self.namespace;
        let active = self.active.as_deref().unwrap_or_default();
        let next = self.next_command.as_deref().unwrap_or_default();
        let line = match self.state {
            _ if !self.obstacles.is_empty() => {
                let verdict = if self.dry_run { "NO-GO" } else { "STOPPED" };
                format!(
                    "{verdict}  fix each cause above, or pass --accept with its name; then run: {next}"
                )
            }
            MoveState::Unfinished if self.dry_run => {
                format!("GO  nothing was changed; to continue, run: {next}")
            }
            MoveState::Unfinished => format!("  then run: {next}"),
            MoveState::RolledBack => format!(
                "ROLLED BACK  {name} is still active in {active}; fix the cause above, or raise --max-pause; then run: {next}"
            ),
            MoveState::Moved => {
                let until = self.keep_until.as_deref().unwrap_or_default();
                return vec![
                    format!("MOVED  {name} is active in {active}, and protected there"),
                    format!(
                        "       Its former clusters keep their copies until {until}, so the move can be undone"
                    ),
                    format!("       After that time, free their space with: {next}"),
                ];
            }
            MoveState::Finished if self.steps.is_empty() => {
                format!("DONE  {name} is active in {active}, and its move is finished")
            }
            MoveState::Finished => format!("  {name} has moved; to check these steps, run: {next}"),
        };
        vec![line]
    }
}
