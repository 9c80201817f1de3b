//! Reports what a restore would contain and repeat, with the reader and the cut of a real one.

use namespaces::CopySource;
use proto_failover::meridian::backup::v1::{
    Gap, PreviewedRun, RestorePreview, RunLink, RunLinkKind,
};
use proto_ids::{Timestamp, maps::HashSet};
use proto_messages::schedule;
use replication_backup_log::times;

use super::{
    plan::Plan,
    survey::{OpenRun, RunState, run_hash, survey},
};
use crate::{
    deps::BackupDeps,
    error::Result,
    outline::{Outline, Pending, Relative},
};

/// Reads the whole source. `report` receives the fraction that is done from time to time.
///
/// Returns the counts, and the runs that an operator should know of, ordered by workflow id.
pub(crate) async fn preview(
    deps: &BackupDeps,
    plan: Plan,
    report: impl Fn(f64),
) -> Result<(RestorePreview, Vec<PreviewedRun>)> {
    let mut progress = plan.progress;
    // The work that a restore would repeat is in the later segments.
    if let Some(range) = &mut progress.segments {
        range.until = times::to_wire(Timestamp::MAX);
    }
    let runs = survey(deps, &plan.source, plan.time, &mut progress, report).await?;
    let mut preview = RestorePreview {
        is_complete: true,
        fraction: 1.0,
        source_namespace: plan.source.name.to_string(),
        time: times::to_wire(plan.time),
        incomplete_count: progress.incomplete_count,
        incomplete: progress.incomplete,
        warnings: progress.warnings,
        ..RestorePreview::default()
    };
    if let Some(coverage) = plan.coverage {
        preview.earliest_time = times::to_wire(coverage.restorable.earliest);
        preview.latest_time = times::to_wire(coverage.restorable.latest);
        preview.later_work_end_time = times::to_wire(coverage.chain_end);
        preview.gaps.extend(coverage.gaps.iter().map(Gap::from));
    }
    let chains = HashSet::from_iter(runs.iter().map(|run| run.chain));
    let mut listed = Vec::new();
    for run in runs {
        match run.state {
            RunState::NotStarted => preview.later_runs += 1,
            RunState::Closed => preview.closed_runs += 1,
            RunState::Open(run) => {
                count(&run, &mut preview);
                let links = links(&run.outline, &plan.source, &chains);
                listed.extend(describe(*run, links));
            }
        }
        tokio::task::coop::consume_budget().await;
    }
    listed.sort_unstable_by(|a, b| (&a.workflow_id, &a.run_id).cmp(&(&b.workflow_id, &b.run_id)));
    Ok((preview, listed))
}

fn count(run: &OpenRun, preview: &mut RestorePreview) {
    let finished = run.later_activities.values().filter(|it| it.has_finished);
    preview.open_runs += 1;
    preview.schedules += i64::from(run.workflow_id.starts_with(schedule::ID_PREFIX));
    preview.pending_activities += run.outline.activities().count() as i64;
    preview.later_activities += finished.count() as i64;
    preview.later_closed_runs += i64::from(run.closes_later);
    preview.later_requests += run.later_requests;
}

/// Returns `None` for a run that would only continue.
fn describe(run: OpenRun, links: Vec<RunLink>) -> Option<PreviewedRun> {
    let mut activities = run.later_activities;
    for (id, activity) in run.outline.activities() {
        activities.entry(id).or_insert_with(|| activity.clone());
    }
    let is_notable = run.closes_later || !activities.is_empty() || !links.is_empty();
    is_notable.then(|| PreviewedRun {
        workflow_id: run.workflow_id,
        run_id: run.run_id,
        workflow_type: run.outline.workflow_type,
        activities: activities.into_values().collect(),
        has_closed_since: run.closes_later,
        links,
    })
}

fn links(outline: &Outline, source: &CopySource, chains: &HashSet<u128>) -> Vec<RunLink> {
    let is_outside = |other: &Relative| !other.is_in(&source.name, &source.namespace_id);
    let is_missing = |child: &Relative| {
        let run_id = child.run_id.as_deref();
        run_id.is_some_and(|run_id| !chains.contains(&run_hash(&child.workflow_id, run_id)))
    };
    let link = |kind: RunLinkKind, target: String| RunLink {
        kind: kind.into(),
        target,
        waits_forever: false,
    };
    let mut links = Vec::new();
    if let Some(parent) = outline.parent.as_ref().filter(|parent| is_outside(parent)) {
        links.push(link(RunLinkKind::Parent, parent.text()));
    }
    let urls = outline.callback_urls.iter().cloned();
    links.extend(urls.map(|url| link(RunLinkKind::Callback, url)));
    for pending in outline.pending.values() {
        links.push(match pending {
            Pending::Child(child) if is_outside(child) => RunLink {
                waits_forever: child.run_id.is_some(),
                ..link(RunLinkKind::Child, child.text())
            },
            Pending::Child(child) if is_missing(child) => {
                link(RunLinkKind::MissingChild, child.text())
            }
            Pending::Request(target) if is_outside(target) => {
                link(RunLinkKind::Workflow, target.text())
            }
            Pending::Operation { name, is_started } => RunLink {
                waits_forever: *is_started,
                ..link(RunLinkKind::NexusOperation, name.clone())
            },
            Pending::Activity(_) | Pending::Child(_) | Pending::Request(_) => continue,
        });
    }
    links
}
