//! What `meridian namespace restore` and `meridian drill rehearse` share: the source of a copy, and
//! following its progress.

mod in_place;
pub(crate) mod preview;
pub(crate) mod rehearse;
pub(crate) mod restore;

use std::{collections::BTreeMap, time::Duration};

use anyhow::Context;
use cluster_runtime::terminal::counted;
use proto_failover::meridian::backup::v1::{
    CopyInfo, CopyName, CopyState, CopyStep, RepeatedActivity, Source, source::Kind,
};
use proto_replication::meridian::replication::v1 as wire;
use serde::Serialize;
use tokio::time::{Instant, sleep};
use tonic::Code;

use crate::{connect::Server, inside, time_bound::TimeBound};

const POLL_EVERY: Duration = Duration::from_millis(250);
const POLL_TIMEOUT: Duration = Duration::from_secs(10);
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The limit between two messages of a stream. The server's own limits end sooner, and name a cause.
pub(crate) const MESSAGE_TIMEOUT: Duration = Duration::from_secs(180);
/// How long a command follows a copy while the server does not respond.
const RECONNECT_WITHIN: Duration = Duration::from_secs(60);
const LINE_EVERY: Duration = Duration::from_secs(2);
/// The incomplete runs that the text form names.
const INCOMPLETE_SHOWN: usize = 10;

/// A run that is missing from a copy, or that may be older than the copy's time.
#[derive(Debug, Serialize)]
struct IncompleteRun {
    workflow_id: String,
    run_id: String,
    cause: String,
}

/// An activity that a restored run executes, although its original may have done so.
#[derive(Debug, Serialize)]
struct Activity {
    activity_id: String,
    activity_type: String,
    /// The original has recorded its result. Otherwise it was only pending.
    has_finished: bool,
}

/// Prints progress to standard error, without repeating itself.
#[derive(Default)]
pub(crate) struct ProgressLines {
    last: Option<(Instant, String)>,
}

impl From<wire::IncompleteRun> for IncompleteRun {
    fn from(run: wire::IncompleteRun) -> Self {
        Self {
            workflow_id: run.workflow_id,
            run_id: run.run_id,
            cause: run.cause,
        }
    }
}

impl From<RepeatedActivity> for Activity {
    fn from(activity: RepeatedActivity) -> Self {
        Self {
            activity_id: activity.activity_id,
            activity_type: activity.activity_type,
            has_finished: activity.has_finished,
        }
    }
}

/// Counts activities by their type and state, for a cell of a table.
fn activities_text(activities: &[Activity]) -> Vec<String> {
    let mut counts = BTreeMap::<(&str, bool), usize>::new();
    for activity in activities {
        *counts
            .entry((&activity.activity_type, activity.has_finished))
            .or_default() += 1;
    }
    Vec::from_iter(counts.into_iter().map(|((name, has_finished), count)| {
        let state = if has_finished { "finished" } else { "pending" };
        format!("{name} ({count} {state})")
    }))
}

/// Joins the parts of a cell.
fn cell(parts: &[String], separator: &str) -> String {
    if parts.is_empty() {
        "-".to_owned()
    } else {
        parts.join(separator)
    }
}

impl ProgressLines {
    pub fn show(&mut self, line: String) {
        let is_due = |(at, last): &(Instant, String)| LINE_EVERY <= at.elapsed() && *last != line;
        if self.last.as_ref().is_none_or(is_due) {
            tell!("{line}");
            self.last = Some((Instant::now(), line));
        }
    }
}

/// The start of 2019, the year in which Temporal's development began.
const NO_NAMESPACE_BEFORE: i64 = 1_546_300_800;

/// Parses `--at`. An empty value is an error, because it is usually an unset shell variable.
fn parse_time(text: &str) -> Result<TimeBound, &'static str> {
    match text.parse()? {
        TimeBound::Unbounded => Err("expected a time; omit --at for the latest one"),
        TimeBound::At(at) if at.as_second() < NO_NAMESPACE_BEFORE => Err(
            "no namespace existed at that time. Four digits are a year; write a time of day as \
             \"2026-12-21 16:30\"",
        ),
        time => Ok(time),
    }
}

fn source(kind: Option<Kind>, at: Option<TimeBound>) -> anyhow::Result<Source> {
    let now = inside::now().try_into().context("cannot read the clock")?;
    let time = at.and_then(|at| at.resolve(now));
    Ok(Source {
        kind,
        time: time.map(|time| prost_types::Timestamp {
            seconds: time.as_second(),
            nanos: time.subsec_nanosecond(),
        }),
    })
}

/// Polls a copy until the server has finished its work on it, and passes each state to `show`.
async fn follow(
    server: &Server,
    mut copy: CopyInfo,
    mut show: impl FnMut(&CopyInfo),
) -> anyhow::Result<CopyInfo> {
    let action = format!(
        "follow the copy {}, which the server continues",
        copy.namespace
    );
    let mut last_response = Instant::now();
    let mut outages = ProgressLines::default();
    while matches!(copy.state(), CopyState::Copying | CopyState::Replaying) {
        show(&copy);
        sleep(POLL_EVERY).await;
        let (mut client, namespace) = (server.backup(), copy.namespace.clone());
        match server
            .within(POLL_TIMEOUT, client.get_copy(CopyName { namespace }))
            .await
        {
            Ok(response) => {
                anyhow::ensure!(
                    response.get_ref().namespace_id == copy.namespace_id,
                    "the copy {} has been deleted, and another one has its name",
                    copy.namespace
                );
                copy = response.into_inner();
                last_response = Instant::now();
            }
            Err(status) if status.code() == Code::FailedPrecondition => {
                return Err(server.backup_error("follow the copy", status));
            }
            Err(status) if last_response.elapsed() < RECONNECT_WITHIN => {
                let cause = status.message();
                outages.show(format!("cannot read the progress ({cause}); retrying"));
            }
            Err(status) => return Err(server.backup_error(&action, status)),
        }
    }
    match &copy.progress {
        Some(progress) if copy.state() == CopyState::Failed => {
            anyhow::bail!("{}", progress.failure)
        }
        _ => Ok(copy),
    }
}

/// Describes the progress of a copy that is being filled.
fn copying_line(copy: &CopyInfo) -> String {
    let progress = copy.progress.clone().unwrap_or_default();
    let percent = (progress.fraction * 100.0).floor();
    let line = match progress.step() {
        CopyStep::Unspecified | CopyStep::Import => format!(
            "copying histories: {percent} %, {} read",
            counted(progress.records_read, "record")
        ),
        CopyStep::Activate => format!(
            "creating tasks: {percent} %, {}",
            counted(progress.open_runs + progress.closed_runs, "run")
        ),
        CopyStep::Done => "finishing the copy".to_owned(),
    };
    match progress.retried_error.as_str() {
        "" => line,
        error => format!("{line}; retrying after an error: {error}"),
    }
}

fn caveat_lines(
    warnings: &[String],
    incomplete_runs: i64,
    listed: &[IncompleteRun],
) -> Vec<String> {
    let mut lines = Vec::from_iter(warnings.iter().map(|warning| format!("note: {warning}")));
    if 0 < incomplete_runs {
        let count = match listed.iter().any(|run| run.workflow_id.is_empty()) {
            true => "some runs".to_owned(),
            false => counted(incomplete_runs, "run"),
        };
        lines.push(format!(
            "INCOMPLETE: {count} may be missing, or older than that time"
        ));
        lines.extend(listed.iter().take(INCOMPLETE_SHOWN).map(|run| {
            if run.workflow_id.is_empty() {
                format!("  unknown runs: {}", run.cause)
            } else {
                format!("  {} ({}): {}", run.workflow_id, run.run_id, run.cause)
            }
        }));
        if INCOMPLETE_SHOWN < listed.len() {
            lines.push("  --output json lists more".to_owned());
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_before_any_namespace_is_refused() {
        for text in ["1630", "0"] {
            assert!(
                parse_time(text)
                    .unwrap_err()
                    .contains("no namespace existed")
            );
        }
        assert!(parse_time("2026").is_ok());
    }
}
