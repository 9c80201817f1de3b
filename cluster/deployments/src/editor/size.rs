//! Keeps deployments within their size limits.
//!
//! A deleted version keeps its task queues while there is room: another cluster may have routed
//! tasks to it concurrently, and its backlogs may hold tasks. An addition reclaims that room.

use super::Editor;
use crate::{error::Error, merge::order, records::Summary, version::Version, view::DeploymentView};

/// The size of one deployment with its versions.
const DEPLOYMENT_BYTES_MAX: usize = 1 << 20;

impl Editor {
    /// Only additions check the size, so a full namespace can still be rolled back and cleaned up.
    pub(super) fn check_size(&mut self, name: &str) -> Result<(), Error> {
        let size = |editor: &Self| editor.records.get(name).map_or(0, |d| d.summary().bytes);
        while DEPLOYMENT_BYTES_MAX < size(self) {
            if !self.shrink_oldest_tombstone(Some(name)) {
                let subject = format!("Worker Deployment {name}");
                return Err(too_large(&subject, DEPLOYMENT_BYTES_MAX));
            }
        }
        while self.limits.bytes < Summary::of_all(&self.records).bytes {
            if !self.shrink_oldest_tombstone(None) {
                let subject = "the namespace's Worker Deployments";
                return Err(too_large(subject, self.limits.bytes));
            }
        }
        Ok(())
    }

    /// Drops the task queues of one deleted version. Returns false if no deleted version has any.
    fn shrink_oldest_tombstone(&mut self, within: Option<&str>) -> bool {
        let Some(oldest) = self.oldest_tombstone(within) else {
            return false;
        };
        let record = self.version_mut(&oldest);
        // Within one generation, a merge would bring the task queues back.
        record.generation = record.generation.saturating_add(1);
        record.task_queues.clear();
        true
    }

    fn oldest_tombstone(&self, within: Option<&str>) -> Option<Version> {
        let deployments = self.records.iter().filter_map(DeploymentView::new);
        deployments
            .filter(|deployment| within.is_none_or(|name| name == deployment.name))
            .flat_map(DeploymentView::versions_and_tombstones)
            .filter(|version| !version.exists() && version.task_queues().next().is_some())
            .min_by_key(|version| order(version.state.stamp))
            .map(|version| version.version())
    }
}

fn too_large(subject: &str, limit: usize) -> Error {
    Error::Limit(format!(
        "{subject} would exceed {limit} bytes; delete unused versions or metadata"
    ))
}
