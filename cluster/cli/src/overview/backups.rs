//! The backups and the copies in `meridian status`.

use proto_failover::meridian::backup::v1::{BackupStatus, CopyStatus};
use serde::Serialize;

use crate::{backup_gap::Gap, output};

/// The newest ones of each backup.
const GAPS_SHOWN: usize = 2;

#[derive(Serialize)]
pub(super) struct Backup {
    namespace: String,
    uri: String,
    retention_seconds: u64,
    earliest_time: Option<String>,
    latest_time: Option<String>,
    lag_ms: Option<u64>,
    pub is_current: bool,
    error: Option<String>,
    /// The newest ones, oldest first.
    gaps: Vec<Gap>,
    needs_successor: bool,
    is_encrypted: bool,
    warnings: Vec<String>,
}

/// A restore that has not been resumed, or a rehearsal.
#[derive(Serialize)]
pub(super) struct NamespaceCopy {
    namespace: String,
    source_namespace: String,
    time: Option<String>,
    /// `restore` or `rehearsal`.
    purpose: &'static str,
    /// `copying`, and then `paused` or `replaying`.
    state: &'static str,
}

impl Backup {
    pub fn lines(&self) -> Vec<String> {
        let (earlier, shown) = (self.gaps).split_at(self.gaps.len().saturating_sub(GAPS_SHOWN));
        let mut lines = vec![self.headline()];
        lines.extend(shown.iter().map(|gap| format!("    gap {}", gap.text())));
        if !earlier.is_empty() {
            lines.push("    `meridian namespace backup info` lists the earlier gaps".to_owned());
        }
        lines.extend(self.warnings.iter().map(|text| format!("    {text}")));
        lines
    }

    fn headline(&self) -> String {
        let (namespace, uri) = (&self.namespace, &self.uri);
        match (&self.earliest_time, &self.latest_time) {
            (Some(earliest), Some(latest)) => format!(
                "  {namespace}: restorable to {latest} ({} ago), and back to {earliest}, from {uri}",
                output::age(self.lag_ms.unwrap_or(0))
            ),
            _ => format!("  {namespace}: nothing is known to be restorable from {uri}"),
        }
    }
}

impl NamespaceCopy {
    pub fn line(&self) -> String {
        format!(
            "  {}: {} of {} as of {}, {}",
            self.namespace,
            self.purpose,
            self.source_namespace,
            self.time.as_deref().unwrap_or_default(),
            self.state
        )
    }
}

impl From<BackupStatus> for Backup {
    fn from(status: BackupStatus) -> Self {
        let lag = output::ago(status.latest_time.as_ref());
        Self {
            namespace: status.namespace,
            uri: status.uri,
            retention_seconds: output::wire_span(status.retention.as_ref()).as_secs(),
            earliest_time: output::moment(status.earliest_time.as_ref()),
            latest_time: output::moment(status.latest_time.as_ref()),
            lag_ms: lag.map(|lag| lag.as_millis() as u64),
            is_current: status.is_current,
            gaps: status.gaps.iter().map(Gap::from).collect(),
            needs_successor: status.needs_successor,
            is_encrypted: status.is_encrypted,
            warnings: status.warnings,
            error: Some(status.error).filter(|error| !error.is_empty()),
        }
    }
}

impl From<CopyStatus> for NamespaceCopy {
    fn from(status: CopyStatus) -> Self {
        let (purpose, filled) = if status.is_rehearsal {
            ("rehearsal", "replaying")
        } else {
            ("restore", "paused")
        };
        Self {
            namespace: status.namespace,
            source_namespace: status.source_namespace,
            time: output::moment(status.time.as_ref()),
            purpose,
            state: if status.is_filled { filled } else { "copying" },
        }
    }
}
