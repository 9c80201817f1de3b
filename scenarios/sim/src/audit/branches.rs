//! Reads the stored histories of a cluster, without advancing simulated time.

use std::collections::BTreeMap;

use anyhow::Context;
use futures::FutureExt;
use proto_messages::temporal::api::history::v1::HistoryEvent;

use super::{Audited, Stored};

/// The events of each complete branch, by workflow id and run id.
pub type Branches = BTreeMap<(String, String), Vec<Vec<HistoryEvent>>>;

/// Returns the branches of a namespace's runs on the cluster's disk.
pub fn stored_branches(cluster: Audited<'_>, namespace: &str) -> anyhow::Result<Branches> {
    let read = read(cluster, namespace).now_or_never();
    read.context("a store snapshot must respond without waiting")?
}

async fn read(cluster: Audited<'_>, namespace: &str) -> anyhow::Result<Branches> {
    let mut branches = Branches::new();
    let Some(stored) = Stored::read(cluster, namespace).await? else {
        return Ok(branches);
    };
    for (shard, part) in &stored.shards {
        for run in &part.runs {
            let key = (run.key.workflow_id.to_string(), run.key.run_id.to_string());
            for history in &run.versions.histories {
                if let Some(events) = stored.events(*shard, history).await? {
                    branches.entry(key.clone()).or_default().push(events);
                }
            }
        }
    }
    Ok(branches)
}
