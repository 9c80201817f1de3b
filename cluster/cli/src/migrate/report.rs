//! The result of `meridian migrate`, as text, JSON and an exit code.

use serde::Serialize;

use super::{MigrateArgs, handover::RolledBack, inventory::InventoryCheck, site::Site};
use crate::{REFUSED, ROLLED_BACK, UNCONFIRMED, code_of, output};

#[derive(Debug, Serialize)]
pub(super) struct MigrationReport {
    /// A name is `None` if the command could not connect to that cluster.
    temporal_cluster: Option<String>,
    meridian_cluster: Option<String>,
    dry_run: bool,
    /// YAML that Temporal's configuration is missing.
    pub missing_settings: Option<String>,
    /// Findings that apply to all namespaces.
    pub findings: Vec<MigrationFinding>,
    pub namespaces: Vec<NamespaceMigration>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct MigrationFinding {
    /// False for a warning.
    pub blocks: bool,
    pub text: String,
}

#[derive(Debug, Serialize)]
pub(super) struct NamespaceMigration {
    namespace: String,
    pub outcome: MigrationOutcome,
    /// `None` if it is unknown.
    pub active_cluster: Option<String>,
    /// `None` if the namespace had already moved.
    pub contents: Option<NamespaceContents>,
    /// `None` unless the runs were checked against an inventory.
    pub inventory: Option<InventoryCheck>,
    pub findings: Vec<MigrationFinding>,
    /// Schedules that are stopped until their last workflow closes.
    pub waiting_schedules: Vec<String>,
    errors: Vec<String>,
    #[serde(skip)]
    error_code: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum MigrationOutcome {
    /// The namespace was only read.
    Inspected,
    Blocked,
    /// Meridian has the runs that Temporal or the inventory lists, and Temporal is active.
    Replicated,
    Moved,
    /// The namespace never left Temporal, so it cannot move back.
    Unchanged,
    /// The standby cluster is unreachable. The schedules are restored in the active cluster.
    Incomplete,
    RolledBack,
    Failed,
}

#[derive(Debug, Serialize)]
pub(super) struct NamespaceContents {
    /// Only the runs that the visibility store lists.
    pub runs: i64,
    pub schedules: usize,
    pub search_attributes: usize,
    pub nexus_endpoints: usize,
    pub deployments: usize,
}

impl MigrationReport {
    pub(super) fn new(args: &MigrateArgs, sites: &[&Site]) -> Self {
        let name = |site: &&Site| site.name.clone();
        Self {
            temporal_cluster: sites.iter().find(|s| !s.is_meridian()).map(name),
            meridian_cluster: sites.iter().find(|s| s.is_meridian()).map(name),
            dry_run: args.dry_run,
            missing_settings: None,
            findings: Vec::new(),
            namespaces: Vec::new(),
        }
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.findings.iter().any(|finding| finding.blocks)
    }

    pub(super) fn exit_code(&self) -> u8 {
        let codes = self.namespaces.iter().map(NamespaceMigration::exit_code);
        let own = if self.is_blocked() { REFUSED } else { 0 };
        codes.fold(own, u8::max)
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines: Vec<String> = self.findings.iter().map(MigrationFinding::line).collect();
        let settings = self.missing_settings.iter().flat_map(|yaml| yaml.lines());
        lines.extend(settings.map(|line| format!("    {line}")));
        for namespace in &self.namespaces {
            lines.extend(namespace.lines());
        }
        if self.dry_run || self.is_blocked() {
            lines.push("Nothing was changed.".to_owned());
        }
        lines
    }
}

impl MigrationFinding {
    pub(super) fn warning(text: String) -> Self {
        let blocks = false;
        Self { blocks, text }
    }

    pub(super) fn blocker(text: String) -> Self {
        let blocks = true;
        Self { blocks, text }
    }

    fn line(&self) -> String {
        let label = if self.blocks { "blocker" } else { "warning" };
        format!("{label}: {}", self.text)
    }
}

impl NamespaceMigration {
    pub(super) fn new(namespace: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            outcome: MigrationOutcome::Inspected,
            active_cluster: None,
            contents: None,
            inventory: None,
            findings: Vec::new(),
            waiting_schedules: Vec::new(),
            errors: Vec::new(),
            error_code: 0,
        }
    }

    pub(super) fn fail(&mut self, error: &anyhow::Error) {
        let (outcome, code) = match error.is::<RolledBack>() {
            true => (MigrationOutcome::RolledBack, ROLLED_BACK),
            false => (MigrationOutcome::Failed, code_of(error)),
        };
        self.outcome = outcome;
        self.error_code = self.error_code.max(code);
        self.errors.push(output::explain(error));
        self.errors.dedup();
    }

    fn exit_code(&self) -> u8 {
        match self.outcome {
            MigrationOutcome::Failed
            | MigrationOutcome::Incomplete
            | MigrationOutcome::RolledBack => self.error_code,
            MigrationOutcome::Blocked => REFUSED,
            _ if !self.waiting_schedules.is_empty() => UNCONFIRMED,
            _ => 0,
        }
    }

    fn lines(&self) -> Vec<String> {
        let (label, next) = match self.outcome {
            MigrationOutcome::Inspected => ("INSPECTED", ""),
            MigrationOutcome::Blocked => ("BLOCKED", ""),
            MigrationOutcome::Replicated => {
                ("REPLICATED", ". Add --handover to make Meridian active")
            }
            MigrationOutcome::Moved => ("MOVED", ""),
            MigrationOutcome::Unchanged => ("UNCHANGED", ". It has never moved"),
            MigrationOutcome::Incomplete => (
                "INCOMPLETE",
                ", where its schedules run. Repeat the command when the other cluster responds",
            ),
            MigrationOutcome::RolledBack => ("ROLLED BACK", ". Retry with a longer --max-pause"),
            MigrationOutcome::Failed => (
                "FAILED",
                ". Fix the cause and repeat the command; schedules may be stopped until then",
            ),
        };
        let active = self.active_cluster.as_deref();
        let active = active.unwrap_or("an unknown cluster");
        let name = &self.namespace;
        let mut lines = vec![format!("{label}  {name} is active in {active}{next}")];
        lines.extend(self.contents.iter().map(|c| {
            let runs = match &self.inventory {
                Some(check) => format!("{} ({} listed)", check.application_runs, c.runs),
                None => format!("{} listed", c.runs),
            };
            format!(
                "  runs: {runs}, schedules: {}, search attributes: {}, Nexus endpoints: {}, deployments: {}",
                c.schedules, c.search_attributes, c.nexus_endpoints, c.deployments
            )
        }));
        lines.extend(self.inventory.iter().map(|check| {
            format!(
                "  runs in the inventory: {}, found missing: {}, copied: {}",
                check.runs, check.missing, check.copied
            )
        }));
        lines.extend(self.findings.iter().map(|f| format!("  {}", f.line())));
        lines.extend(self.errors.iter().map(|error| format!("  error: {error}")));
        lines.extend(self.waiting_schedules.iter().map(|id| {
            format!(
                "  stopped: schedule {id} has a workflow from before the move that is still \
                 running. Repeat the command when it has closed, or add --allow-overlap"
            )
        }));
        lines
    }
}
