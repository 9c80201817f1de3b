//! Checks whether the target can run the namespace's workflows as the active cluster does.

use std::{
    collections::{BTreeSet, HashMap},
    time::Duration,
};

use cluster_runtime::terminal::counted;
use proto_failover::meridian::failover::v1::TaskQueueFacts;
use proto_messages::{temporal::api::enums::v1::TaskQueueType, time};

use crate::preflight::{
    evidence::{Evidence, Side},
    finding::Finding,
    names::{TASK_DLQ, WORKERS},
};

const DAY_SECONDS: u64 = 86_400;
const CERTIFICATE_LIFE_MIN: Duration = Duration::from_secs(7 * DAY_SECONDS);
const SKEW_MS_MAX: i64 = 1_000;
const NAMES_SHOWN: usize = 10;

pub(super) fn dead_letters(evidence: &Evidence) -> Result<Finding, Finding> {
    let count = evidence.target.facts_for(TASK_DLQ)?.task_dead_letters;
    let detail = format!("{count} in {}, over all namespaces", evidence.target.name);
    let finding = match count {
        0 => Finding::pass(detail),
        _ => Finding::fail(detail, "Follow docs/runbooks/dead-letters.md"),
    };
    Ok(finding.with("dead_letters", count))
}

pub(super) fn workers(evidence: &Evidence) -> Result<Finding, Finding> {
    let target = &evidence.target.name;
    let remedy = format!(
        "Start workers that connect to {target}, or to a gateway that reaches it. If a load \
         balancer moves them, set frontend.workersFollowActiveCluster"
    );
    let facts = evidence.target.facts_for(WORKERS)?;
    let polled = queue_names(&facts.task_queues);
    let mut summary = format!(
        "workers poll {} in {target}",
        counted(polled.len(), "task queue")
    );
    let finding = match evidence.source.facts_for(WORKERS) {
        _ if evidence.workers_follow => {
            Finding::pass("workers are declared to follow the active cluster")
        }
        Ok(source) => {
            // A gateway moves its workers only if it reaches the target.
            let (following, fixed): (Vec<_>, Vec<_>) = source
                .task_queues
                .iter()
                .partition(|queue| facts.gateways.contains(&queue.gateway));
            let following = queue_names(following);
            let needed = &queue_names(fixed) - &following;
            if !following.is_empty() {
                summary += &format!(
                    ", and gateways move the workers of {}",
                    counted(following.len(), "task queue")
                );
            }
            let missing: Vec<_> = needed.difference(&polled).collect();
            let finding = match missing.is_empty() {
                true => Finding::pass(summary),
                false => Finding::fail(
                    format!("no worker polls {target} for {}", list(&missing)),
                    remedy,
                ),
            };
            finding.with("queues_without_workers", missing.len())
        }
        Err(_) if polled.is_empty() => Finding::fail(format!("no worker polls {target}"), remedy),
        Err(_) => Finding::unknown(
            format!("{summary}: {}", list(&Vec::from_iter(&polled))),
            format!(
                "Check that {} used no other task queues",
                evidence.source.name
            ),
        ),
    };
    Ok(finding.with("polled_queues", polled.len()))
}

fn queue_names<'a>(queues: impl IntoIterator<Item = &'a TaskQueueFacts>) -> BTreeSet<String> {
    let name = |queue: &TaskQueueFacts| {
        let kind = match queue.r#type() {
            TaskQueueType::Activity => "activity",
            TaskQueueType::Nexus => "Nexus",
            _ => "workflow",
        };
        match (queue.deployment_name.as_str(), &queue.build_id) {
            ("", _) => format!("{} ({kind})", queue.name),
            (deployment, build) => format!("{} ({kind}, version {deployment}:{build})", queue.name),
        }
    };
    queues.into_iter().map(name).collect()
}

pub(super) fn certificates(evidence: &Evidence) -> Result<Finding, Finding> {
    evidence.target.facts_for("certificates")?;
    let expiries = [&evidence.source, &evidence.target]
        .into_iter()
        .flat_map(|side| {
            let all = side.facts.iter().flat_map(|facts| &facts.certificates);
            all.filter_map(|c| Some((time::from_proto(&c.expiry_time?), &side.name, &c.name)))
        });
    let Some((expiry, cluster, name)) = expiries.min() else {
        return Ok(Finding::pass("no certificates are in use"));
    };
    let left = expiry.since(evidence.time);
    let detail = match left.as_secs() {
        0 => format!("{name} in {cluster} has expired"),
        seconds => format!(
            "{name} in {cluster} expires in {}",
            counted(seconds / DAY_SECONDS, "day")
        ),
    };
    let finding = match left < CERTIFICATE_LIFE_MIN {
        true => Finding::fail(detail, "Renew the certificate; the server reloads it"),
        false => Finding::pass(detail),
    };
    Ok(finding.with("seconds_left", left.as_secs()))
}

pub(super) fn clock_skew(evidence: &Evidence) -> Result<Finding, Finding> {
    let offset = |side: &Side| side.facts_for("clock-skew").map(|_| side.clock_offset_ms);
    let (source, target) = (offset(&evidence.source)?, offset(&evidence.target)?);
    // Only the skew that the calls' durations cannot explain.
    let skew = (source.0 - target.1).max(target.0 - source.1).max(0);
    let detail = format!("{skew} ms (limit {SKEW_MS_MAX} ms)");
    let finding = match SKEW_MS_MAX < skew {
        true => Finding::fail(
            detail,
            "Synchronize the clocks, or timers will fire early or late",
        ),
        false => Finding::pass(detail),
    };
    Ok(finding.with("skew_ms", skew))
}

pub(super) fn versions(evidence: &Evidence) -> Result<Finding, Finding> {
    for side in [&evidence.source, &evidence.target] {
        if let Ok(probe) = &side.probe
            && let Some(version) = &probe.temporal_version
            && let Some(warning) = proto_messages::temporal_release::warning_if_newer(version)
        {
            return Ok(Finding::fail(
                format!("in {}, {warning}", side.name),
                "Upgrade Meridian, or rehearse the move with a test namespace",
            ));
        }
    }
    let release = |side: &Side| match &side.probe {
        Ok(probe) => Ok(probe
            .release
            .as_ref()
            .map_or("Temporal".to_owned(), |release| {
                format!(
                    "{} (format level {})",
                    release.version,
                    release.format_level.get()
                )
            })),
        Err(error) => Err(side.unknown(error.message())),
    };
    let (source, target) = (release(&evidence.source)?, release(&evidence.target)?);
    Ok(match source == target {
        true => Finding::pass(format!("both run {source}")),
        false => Finding::fail(
            format!(
                "{} runs {source}, and {} runs {target}",
                evidence.source.name, evidence.target.name
            ),
            "Finish the upgrade, or check that the target has the features in use",
        ),
    })
}

pub(super) fn settings(evidence: &Evidence) -> Result<Finding, Finding> {
    let source = &evidence.source.facts_for("settings")?.settings;
    let target = &evidence.target.facts_for("settings")?.settings;
    let names = source.keys().chain(target.keys()).collect();
    Ok(drift(
        names,
        source,
        target,
        "Give these settings the same values in both clusters",
    ))
}

pub(super) fn nexus_endpoints(evidence: &Evidence) -> Result<Finding, Finding> {
    let source = &evidence
        .source
        .facts_for("nexus-endpoints")?
        .nexus_endpoints;
    let target = &evidence
        .target
        .facts_for("nexus-endpoints")?
        .nexus_endpoints;
    // An endpoint that only the target has breaks no workflow.
    let names = source.keys().collect();
    Ok(drift(
        names,
        source,
        target,
        "Create or update these endpoints in the target",
    ))
}

fn drift(
    names: BTreeSet<&String>,
    source: &HashMap<String, String>,
    target: &HashMap<String, String>,
    remedy: &str,
) -> Finding {
    let compared = names.len();
    let differs = |name: &&String| source.get(*name) != target.get(*name);
    let different: Vec<_> = names.into_iter().filter(differs).collect();
    let finding = match different.is_empty() {
        true => Finding::pass(format!("no differences ({compared} compared)")),
        false => Finding::fail(
            format!("the clusters differ in {}", list(&different)),
            remedy,
        ),
    };
    finding.with("differences", different.len())
}

fn list(names: &[&String]) -> String {
    let shown: Vec<_> = names
        .iter()
        .take(NAMES_SHOWN)
        .map(|name| name.as_str())
        .collect();
    match names.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}
