//! Collects the results of a rehearsal, decides when it ends, and removes its copy.

use std::time::Duration;

use futures::future::try_join_all;
use namespaces::Namespace;
use proto_failover::meridian::backup::v1::{CopyProgress, ScanPosition};
use proto_messages::time::duration_from_proto;
use proto_replication::meridian::replication::v1::CopiedRunsRequest;
use replication_backup_log::times;
use tokio::time::Instant;

use super::{pace::Pace, report};
use crate::{
    deps::BackupDeps,
    error::{Result, in_time},
    record::Record,
    scan,
};

/// The shortest pause between two passes over the runs.
const PAUSE_MIN: Duration = Duration::from_millis(500);
/// Reading a result costs this many times less than copying the run.
const READS_PER_RUN: usize = 5;
/// A command has this long to read the final report. It then removes the copy itself.
const REPORT_KEPT_FOR: Duration = Duration::from_secs(30);

/// How long a rehearsal continues without progress.
pub(super) fn wait(progress: &CopyProgress) -> Duration {
    let options = progress.options.and_then(|options| options.rehearsal);
    duration_from_proto(options.and_then(|options| options.wait).as_ref())
}

/// Reads the result of every run, and stores the report. Returns the pause before the next pass.
pub(super) async fn observe(
    deps: &BackupDeps,
    namespace: &Namespace,
    record: &mut Record<CopyProgress>,
) -> Result<Duration> {
    let (began, began_at) = (Instant::now(), deps.now());
    let mut pace = Pace::of(&record.value);
    let mut tally = report::Tally::default();
    let mut position = ScanPosition::default();
    loop {
        let page = scan::next_keys(deps, &namespace.id, &mut position, pace.page_runs()).await?;
        if page.is_empty() {
            break;
        }
        pace.admit(pace.page_runs().div_ceil(READS_PER_RUN)).await;
        let calls = Vec::from_iter(page.into_iter().map(|(shard_id, runs)| {
            in_time(deps.shards.get_replays(CopiedRunsRequest {
                shard_id,
                runs,
                ..CopiedRunsRequest::default()
            }))
        }));
        for response in try_join_all(calls).await? {
            response
                .replays
                .into_iter()
                .for_each(|replay| tally.add(replay));
        }
    }
    let progress = &mut record.value;
    let mut new = tally.finish();
    new.progress_time = match &progress.report {
        Some(old) if report::pending(old) == report::pending(&new) => old.progress_time,
        _ => times::to_wire(deps.now()),
    };
    // By the start of the pass, because a run that it read early may have got its result since.
    let has_waited = wait(progress) <= began_at.since(times::from_wire(new.progress_time));
    if report::pending(&new) == 0 || has_waited {
        new.set_verdict(report::verdict(&new, progress));
        progress.end_time = times::to_wire(deps.now());
    }
    progress.report = Some(new);
    progress.retried_error.clear();
    record.save().await?;
    Ok(began.elapsed().max(PAUSE_MIN))
}

/// Removes a rehearsal that has ended, if its command was interrupted and has not done so.
pub(super) async fn remove_if_abandoned(
    deps: &BackupDeps,
    namespace: &Namespace,
    progress: &CopyProgress,
) -> Result<()> {
    if REPORT_KEPT_FOR <= deps.now().since(times::from_wire(progress.end_time)) {
        let manager = deps
            .manager
            .acting("DeleteNamespace", "its rehearsal has ended");
        manager.delete(&namespace.id, Duration::ZERO).await?;
    }
    Ok(())
}
