//! Checks whether the target has the namespace's data.

use std::cmp::Ordering;

use cluster_runtime::terminal::counted;
use proto_messages::time;
use proto_replication::{
    LAG_MAX,
    meridian::replication::v1::{Verification, verification::State},
};
use replication_verify::{completeness, results::only_predates_failover};

use crate::preflight::{
    durability::is_guaranteed_by_both,
    evidence::{Evidence, Side, StoredResults, Streams, TARGET_DATABASE},
    finding::Finding,
    names::REPLICATION_DLQ,
};

const RESTORE_RUNBOOK: &str = "Follow docs/runbooks/restored-database.md";

pub(super) fn source_responds(evidence: &Evidence) -> Result<Finding, Finding> {
    let remedy = "Restore the cluster or the link, or run `meridian namespace failover`";
    let source = &evidence.source;
    Ok(match source.commit_outage() {
        Some(cause) => Finding::fail(format!("in {}, {cause}", source.name), remedy),
        None => responds(source, remedy),
    })
}

pub(super) fn target_responds(evidence: &Evidence) -> Result<Finding, Finding> {
    let remedy = "Start the target, or set --address to its frontend";
    Ok(responds(&evidence.target, remedy))
}

fn responds(side: &Side, remedy: &str) -> Finding {
    match &side.probe {
        Ok(probe) => Finding::pass(format!("{} responds", side.name))
            .with("round_trip_ms", probe.round_trip.as_millis()),
        Err(error) => Finding::fail(error.message(), remedy),
    }
}

pub(super) fn target_database(evidence: &Evidence) -> Result<Finding, Finding> {
    if let Some(stale) = evidence.forecast.comparison.as_ref().filter(|c| c.old_copy) {
        return Ok(Finding::fail(&stale.unknown, RESTORE_RUNBOOK));
    }
    let facts = evidence.target.facts.as_ref().ok();
    if let Some(error) = facts.and_then(|facts| facts.errors.get(TARGET_DATABASE)) {
        return Ok(Finding::fail(
            error,
            "Restore the target's access to its database",
        ));
    }
    Ok(match evidence.target.need(&evidence.target.recovery)? {
        Some(recovery) => Finding::fail(&recovery.description, RESTORE_RUNBOOK),
        None => Finding::pass("no rollback detected"),
    })
}

pub(super) fn backfill(evidence: &Evidence) -> Result<Finding, Finding> {
    let target = &evidence.target.name;
    match evidence.forecast.target_is_partial {
        Some(false) => Ok(Finding::pass(format!("{target} is a full replica"))),
        Some(true) => Ok(Finding::fail(
            format!("{target} is a partial replica"),
            "Wait for the backfill, or force a failover with --accept-partial",
        )),
        None => Err(evidence
            .target
            .unknown("cannot read the namespace in the target")),
    }
}

pub(super) fn write_pause(evidence: &Evidence) -> Result<Finding, Finding> {
    let source = &evidence.source.name;
    let facts = evidence.source.facts_for("write-pause")?;
    Ok(match evidence.source.need(&evidence.source.recovery)? {
        Some(recovery) => Finding::fail(&recovery.description, RESTORE_RUNBOOK),
        None if facts.is_in_handover => Finding::fail(
            format!("the namespace is in handover in {source}"),
            "Wait for the running switchover to end",
        ),
        None => Finding::pass(format!("{source} accepts writes")),
    })
}

fn streams_of(evidence: &Evidence) -> Result<&Streams, Finding> {
    evidence.source.need(&evidence.streams)
}

pub(super) fn streams(evidence: &Evidence) -> Result<Finding, Finding> {
    let Streams {
        shards, connected, ..
    } = *streams_of(evidence)?;
    let detail = format!("{connected} of {shards} shards are connected");
    let finding = match connected < shards {
        true => Finding::fail(detail, "See `meridian replication status`"),
        false => Finding::pass(detail),
    };
    Ok(finding
        .with("shards", shards)
        .with("connected_shards", connected))
}

/// Until both clusters have the last failover, each of them may accept writes.
fn missed_failover(evidence: &Evidence) -> Option<Finding> {
    let version_in = |side: &Side| side.facts.as_ref().ok()?.failover_version;
    let (source, target) = (version_in(&evidence.source)?, version_in(&evidence.target)?);
    let (behind, version) = match source.cmp(&target) {
        Ordering::Less => (&evidence.source.name, target),
        Ordering::Equal => return None,
        Ordering::Greater => (&evidence.target.name, source),
    };
    Some(Finding::fail(
        format!("{behind} has not received failover version {version}"),
        "Wait a few seconds, then see `meridian replication status`",
    ))
}

pub(super) fn lag(evidence: &Evidence) -> Result<Finding, Finding> {
    if let Some(finding) = missed_failover(evidence) {
        return Ok(finding);
    }
    let lag = *evidence.source.need(&streams_of(evidence)?.lag)?;
    let detail = format!("{} ms (limit {} s)", lag.as_millis(), LAG_MAX.as_secs());
    let comparison = evidence.forecast.comparison.as_ref();
    let stored = evidence.stored.iter().flat_map(|stored| &stored.forward);
    let is_recent =
        |result: &Verification| time::duration_from_proto(result.age.as_ref()) <= LAG_MAX;
    let has_every_run = comparison.is_some_and(completeness::is_complete)
        || stored
            .into_iter()
            .any(|result| is_verified(result) && is_recent(result));
    let finding = match LAG_MAX < lag {
        // Another namespace's stuck task delays acknowledgements, but not this namespace's writes.
        true if has_every_run => Finding::pass(format!(
            "acknowledgements are {} ms behind, but the target has every run",
            lag.as_millis()
        )),
        true => Finding::fail(detail, "Follow docs/runbooks/replication-lag.md"),
        false => Finding::pass(detail),
    };
    Ok(finding.with("lag_ms", lag.as_millis()))
}

/// A dead letter can hold a write that the verification has not missed yet.
fn is_verified(result: &Verification) -> bool {
    result.state() == State::Verified && result.is_current && result.dead_letters == 0
}

fn stored_runs(evidence: &Evidence, stored: &StoredResults) -> Result<Finding, Finding> {
    const REMEDY: &str = "Run `meridian verify` for the causes and the next steps";
    let mut results = stored.forward.iter().chain(&stored.reverse);
    if let Some(result) = results.find(|result| result.state() == State::Different) {
        let what = match result.differing_runs {
            0 => format!("the settings {}", result.differing_settings.join(", ")),
            runs => counted(runs, "run"),
        };
        let (from, to) = (&result.from_cluster, &result.to_cluster);
        return Ok(Finding::fail(
            format!("{to} differs from {from} in {what}"),
            REMEDY,
        ));
    }
    let result =
        (stored.forward.as_ref()).map_err(|error| evidence.source.unknown(error.message()))?;
    let mut sides = [&evidence.source, &evidence.target]
        .into_iter()
        .flat_map(|side| &side.facts);
    if sides.any(|facts| 0 < facts.replication_dead_letters) || 0 < result.dead_letters {
        return Err(Finding::unknown("dead letters may hold writes", REMEDY));
    }
    // The guarantee rests on a comparison of its own, made at or after the change of active cluster.
    if only_predates_failover(result) && is_guaranteed_by_both(evidence) {
        return Ok(Finding::pass(
            "the standby has confirmed every write since it was compared",
        ));
    }
    // The target was the active cluster, and gave up that role only once both had the same writes.
    if only_predates_failover(result) && stored.has_only_switched {
        return Ok(Finding::pass(
            "the last switchover left both clusters with the same runs",
        ));
    }
    match (is_verified(result), result.detail.as_str()) {
        (true, _) => Ok(Finding::pass(
            "the continuous verification found nothing missing",
        )),
        (false, "") => Err(Finding::unknown(
            "the last verification is not current",
            REMEDY,
        )),
        (false, detail) => Err(Finding::unknown(detail, REMEDY)),
    }
}

pub(super) fn runs(evidence: &Evidence) -> Result<Finding, Finding> {
    if let Some(stored) = &evidence.stored {
        return stored_runs(evidence, stored);
    }
    let Some(found) = &evidence.forecast.comparison else {
        return Err(Finding::unknown("not compared", "Run `meridian preflight`"));
    };
    if found.failure().is_some() {
        let mut sides = [&evidence.source, &evidence.target].into_iter();
        return Err(match sides.find(|side| side.probe.is_err()) {
            Some(side) => side.unknown(&found.unknown),
            None => Finding::unknown(
                &found.unknown,
                "Repeat the check; `meridian replication status` waits longer for the comparison",
            ),
        });
    }
    let target = &evidence.target.name;
    let finding = if completeness::is_complete(found) {
        let about = if found.is_estimate { "about " } else { "" };
        let runs = counted(found.checked_runs, "run");
        Finding::pass(format!("nothing is missing ({about}{runs} compared)"))
    } else {
        Finding::fail(
            format!(
                "{target} is missing changes of {}",
                completeness::names(found)
            ),
            "Run `meridian replication repair`; `meridian verify` lists damaged runs",
        )
    };
    Ok(finding
        .with("compared_runs", found.checked_runs)
        .with("missing_runs", found.lacking_runs)
        .with("buffered_runs", found.buffered_runs))
}

pub(super) fn dead_letters(evidence: &Evidence) -> Result<Finding, Finding> {
    let (source, target) = (&evidence.source, &evidence.target);
    let mut count = target.facts_for(REPLICATION_DLQ)?.replication_dead_letters;
    let mut detail = format!("{count} in {}", target.name);
    if let Ok(facts) = source.facts_for(REPLICATION_DLQ) {
        count = count.saturating_add(facts.replication_dead_letters);
        detail += &format!(", {} in {}", facts.replication_dead_letters, source.name);
    }
    let finding = match count {
        0 => Finding::pass(detail),
        _ => Finding::fail(
            detail,
            "Run `meridian dlq list`, then `meridian dlq replay`",
        ),
    };
    Ok(finding.with("dead_letters", count))
}
