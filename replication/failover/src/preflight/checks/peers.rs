//! Checks that the two clusters will still replicate after their roles are swapped.

use proto_failover::meridian::failover::v1::ClusterRecord;

use crate::preflight::{
    evidence::{Evidence, Side},
    finding::Finding,
    names::{CLUSTER_RECORDS, REVERSE_STREAMS},
};

/// Compares what each cluster has stored about the other with what the other reports.
pub(super) fn cluster_records(evidence: &Evidence) -> Result<Finding, Finding> {
    let Evidence { source, target, .. } = evidence;
    for (holder, peer) in [(source, target), (target, source)] {
        let differences = differences(record(holder, peer)?, record(peer, peer)?);
        if !differences.is_empty() {
            return Ok(Finding::fail(
                format!(
                    "{} has an outdated record of {}: {}",
                    holder.name,
                    peer.name,
                    differences.join("; ")
                ),
                format!(
                    "Run `meridian cluster upsert` in {} with the address of {}. If that is \
                     refused, rebuild {1} with the stored values",
                    holder.name, peer.name
                ),
            ));
        }
    }
    Ok(Finding::pass(
        "each cluster's record of the other is current",
    ))
}

/// Checks that the active cluster pulls from every shard of the target.
pub(super) fn reverse_streams(evidence: &Evidence) -> Result<Finding, Finding> {
    let Evidence { source, target, .. } = evidence;
    if let Err(error) = &source.probe {
        return Err(source.unknown(error.message()));
    }
    // The target's own count, because the active cluster's record of it may be outdated.
    let shards = record(target, target)?.shard_count;
    let by_cluster = &target.facts_for(REVERSE_STREAMS)?.connected_shards;
    let connected = by_cluster.get(source.name.as_str()).copied();
    let connected =
        connected.ok_or_else(|| target.unknown("the target did not report its streams"))?;
    let detail = format!(
        "{} pulls from {connected} of {shards} shards of {}",
        source.name, target.name
    );
    let finding = if connected < shards {
        Finding::fail(
            format!("{detail}, and would miss writes after a switchover"),
            format!(
                "In {}, check the worker service, and the entry for {} in `meridian cluster list`",
                source.name, target.name
            ),
        )
    } else {
        Finding::pass(detail)
    };
    Ok(finding
        .with("shards", shards)
        .with("connected_shards", connected))
}

/// Returns what `holder` has stored about `subject`.
fn record<'a>(holder: &'a Side, subject: &Side) -> Result<&'a ClusterRecord, Finding> {
    let records = &holder.facts_for(CLUSTER_RECORDS)?.cluster_records;
    records.get(subject.name.as_str()).ok_or_else(|| {
        let cause = if records.is_empty() {
            format!(
                "{} needs Meridian 0.6.0 or later to report this",
                holder.name
            )
        } else {
            format!("{} has no record of {}", holder.name, subject.name)
        };
        holder.unknown(&cause)
    })
}

fn differences(stored: &ClusterRecord, actual: &ClusterRecord) -> Vec<String> {
    let fields = |record: &ClusterRecord| {
        [
            ("cluster id", record.database_id.clone()),
            ("shard count", record.shard_count.to_string()),
            (
                "initial failover version",
                record.initial_failover_version.to_string(),
            ),
            (
                "failover version increment",
                record.failover_version_increment.to_string(),
            ),
        ]
    };
    std::iter::zip(fields(stored), fields(actual))
        .filter(|(stored, actual)| stored != actual)
        .map(|((name, stored), (_, actual))| format!("the {name} is {actual}, not {stored}"))
        .collect()
}
