//! Comparison of a namespace with another cluster, made run by run by the cluster that has the runs.

use std::time::Duration;

use cluster_runtime::terminal::counted;
use proto_replication::meridian::replication::v1::{
    CheckCompletenessRequest, Completeness, run_difference::Kind,
};
use serde::Serialize;
use tokio::time::Instant;

use crate::{connect::Server, grpc_error, output};

/// Without a sign of progress for so long, the answer is that it is not known.
const SILENCE_MAX: Duration = Duration::from_secs(12);
/// Workflows that are listed as text.
const SHOWN: usize = 10;

/// The result.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Found {
    /// Whether it is known.
    pub known: bool,
    /// Why not.
    pub reason: String,
    /// Whether the cluster is refused, since it runs on an old copy of its database.
    pub old_copy: bool,
    pub checked_runs: i64,
    pub lacking_runs: i64,
    /// The closed ones among either.
    pub checked_closed_runs: i64,
    pub lacking_closed_runs: i64,
    /// Runs that lack nothing but events that wait for the end of a workflow task.
    pub buffered_runs: i64,
    pub dead_letters: i64,
    /// Runs that were sent again.
    pub sent_again: i64,
    /// How fast a backfill goes, on average over the last half minute.
    pub sent_again_per_second: f64,
    pub runs: Vec<Lacking>,
    /// The cluster whose runs were compared.
    #[serde(skip)]
    pub source_cluster: String,
    /// How many of `lacking_runs` are damaged in the source cluster.
    #[serde(skip)]
    pub source_damaged_runs: i64,
    /// Whether `checked_runs` is an estimate.
    #[serde(skip)]
    pub is_estimate: bool,
}

/// A run that is lacking, whole or in part.
#[derive(Debug, Serialize)]
pub(crate) struct Lacking {
    pub workflow_id: String,
    pub run_id: String,
    pub what: &'static str,
    pub first_event_id: i64,
    pub next_event_id: i64,
    pub detail: String,
}

impl Found {
    pub(crate) fn unknown(reason: String) -> Self {
        Self {
            reason,
            ..Self::default()
        }
    }

    /// Whether it is known that nothing is lacking but what a switchover sends before it flips.
    pub(crate) fn is_complete(&self) -> bool {
        self.known && self.lacking_runs == 0 && self.dead_letters == 0
    }

    /// Runs of which something is lost when the active cluster is gone.
    pub(crate) fn runs_left_behind(&self) -> i64 {
        self.lacking_runs.saturating_add(self.buffered_runs)
    }

    /// The loss when the active cluster is gone; nothing when nothing is.
    pub(crate) fn loss(&self) -> Option<String> {
        let about = if self.is_estimate { "about " } else { "" };
        match (self.runs_left_behind(), self.dead_letters) {
            (0, 0) => None,
            (runs, letters) => Some(format!(
                "INCOMPLETE: {runs} of {about}{} runs{}",
                self.checked_runs,
                and_letters(letters)
            )),
        }
    }

    /// The number of compared runs, as text.
    pub(crate) fn compared(&self) -> String {
        let about = if self.is_estimate { "about " } else { "" };
        format!("{about}{} compared", counted(self.checked_runs, "run"))
    }

    /// In a cell of a table.
    pub(crate) fn brief(&self) -> String {
        if self.old_copy {
            return "REFUSED: stale database".to_owned();
        }
        if !self.known {
            return format!("unknown: {}", self.reason);
        }
        let buffered = match self.buffered_runs {
            0 => String::new(),
            runs => format!("; {runs} with buffered events"),
        };
        let damage = format!(
            "{} has {}; run `meridian verify` for the repair commands",
            self.source_cluster,
            counted(self.source_damaged_runs, "damaged run")
        );
        let and_damage = match self.source_damaged_runs {
            0 => String::new(),
            _ => format!("; {damage}"),
        };
        // The server counts the source's damaged runs as open and missing.
        let open = self.checked_runs - self.checked_closed_runs - self.source_damaged_runs;
        // The number of closed runs is an estimate, and the number of missing ones is exact.
        let closed = self.checked_closed_runs.max(self.lacking_closed_runs);
        let open = (open - (closed - self.checked_closed_runs)).max(0);
        let about = if self.is_estimate { "about " } else { "" };
        match self.lacking_runs - self.source_damaged_runs {
            0 if self.is_complete() => format!("complete ({}){buffered}", self.compared()),
            0 if self.dead_letters == 0 => format!("DAMAGED: {damage}"),
            lacking => format!(
                "INCOMPLETE: has {about}{} of {} open and {} of {} closed runs{}{buffered}{and_damage}",
                (open - (lacking - self.lacking_closed_runs)).max(0),
                open,
                closed - self.lacking_closed_runs,
                closed,
                and_letters(self.dead_letters)
            ),
        }
    }

    /// How far a backfill is, while there is one.
    pub(crate) fn progress(&self) -> Option<String> {
        let (lacking, rate) = (self.lacking_runs as f64, self.sent_again_per_second);
        let rest = Duration::try_from_secs_f64(lacking / rate)
            .ok()
            .filter(|rest| !rest.is_zero() && rate >= 1.0)?;
        // Rounded down: all is said only of all.
        let percent = (1e4 * (1.0 - lacking / self.checked_runs as f64))
            .floor()
            .max(0.0)
            / 1e2;
        Some(format!(
            "backfill {percent} % complete; sending {rate:.0} runs per second, about {} remaining",
            output::span(rest)
        ))
    }

    /// A line for each of the first runs.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines: Vec<_> = self
            .runs
            .iter()
            .take(SHOWN)
            .map(|run| {
                let (first, last) = (run.first_event_id, run.next_event_id - 1);
                let events = match first <= last {
                    true if run.what.ends_with("events") => format!(" {first}..{last}"),
                    true if run.what == "is damaged" => format!(" (events {first}..{last})"),
                    true => format!(" events {first}..{last}"),
                    false => String::new(),
                };
                let detail = match run.detail.as_str() {
                    "" => String::new(),
                    detail => format!(": {detail}"),
                };
                // JSON keeps the released values.
                let what = match run.what {
                    "lacks events" => "is missing events",
                    "lacks state of an activity" => "has outdated activity state",
                    what => what,
                };
                format!(
                    "{} ({}) {what}{events}{detail}",
                    run.workflow_id, run.run_id
                )
            })
            .collect();
        let all = usize::try_from(self.runs_left_behind()).unwrap_or(0);
        if all > lines.len() {
            lines.push(format!("and {} more", all - lines.len()));
        }
        lines
    }
}

fn and_letters(letters: i64) -> String {
    match letters {
        0 => String::new(),
        letters => format!(", {}", counted(letters, "dead letter")),
    }
}

impl From<Completeness> for Found {
    fn from(found: Completeness) -> Self {
        let known = found.failure().is_none();
        let runs = found.differences.into_iter().map(|difference| {
            let what = match difference.kind() {
                Kind::Missing => "is missing",
                Kind::Behind | Kind::Unspecified => "lacks events",
                Kind::Activity => "lacks state of an activity",
                Kind::NotCurrent => "is not current",
                Kind::Damaged => "is damaged",
                Kind::Diverged => "has different events",
                Kind::Buffered => "has buffered events",
            };
            let run = difference.execution.unwrap_or_default();
            Lacking {
                workflow_id: run.workflow_id,
                run_id: run.run_id,
                what,
                first_event_id: difference.first_event_id,
                next_event_id: difference.next_event_id,
                detail: difference.detail,
            }
        });
        Self {
            known,
            reason: grpc_error::reword(&found.unknown),
            old_copy: found.old_copy,
            checked_runs: found.checked_runs,
            lacking_runs: found.lacking_runs,
            checked_closed_runs: found.checked_closed_runs,
            lacking_closed_runs: found.lacking_closed_runs,
            buffered_runs: found.buffered_runs,
            dead_letters: found.dead_letters,
            sent_again: found.sent_again,
            sent_again_per_second: found.sent_again_per_second,
            runs: runs.collect(),
            source_cluster: found.source_cluster,
            source_damaged_runs: found.source_damaged_runs,
            is_estimate: found.is_estimate,
        }
    }
}

/// The question what `to` lacks of the runs of `from`, or of those of the active cluster.
pub(crate) fn question(namespace: &str, from: Option<&str>, to: &str) -> CheckCompletenessRequest {
    CheckCompletenessRequest {
        namespace: namespace.to_owned(),
        from_cluster: from.unwrap_or_default().to_owned(),
        to_cluster: to.to_owned(),
        send_again: false,
    }
}

/// Has two clusters compared; no answer means that it is not known.
pub(crate) async fn ask(
    server: &Server,
    request: CheckCompletenessRequest,
    within: Option<Duration>,
) -> Found {
    let until = within.map(|within| Instant::now() + within);
    let listen = async {
        let mut replication = server.replication();
        let answer = replication.check_completeness(request).await?;
        let mut messages = answer.into_inner();
        loop {
            let next = tokio::time::timeout(SILENCE_MAX, messages.message()).await;
            match next {
                Ok(message) => match message? {
                    Some(message) => {
                        if let Some(result) = message.result {
                            return Ok(Found::from(result));
                        }
                    }
                    None => {
                        return Ok(Found::unknown(
                            "the server ended the comparison without a result".into(),
                        ));
                    }
                },
                Err(_) => {
                    let text = format!(
                        "the comparison reported no progress for {}",
                        output::span(SILENCE_MAX)
                    );
                    return Ok(Found::unknown(text));
                }
            }
        }
    };
    let listen = async {
        let heard: Result<Found, tonic::Status> = listen.await;
        heard.unwrap_or_else(|status| Found::unknown(explain(&status)))
    };
    match until {
        None => listen.await,
        Some(until) => tokio::time::timeout_at(until, listen)
            .await
            .unwrap_or_else(|_| {
                let within = output::span(within.unwrap_or_default());
                Found::unknown(format!("the comparison did not finish within {within}"))
            }),
    }
}

fn explain(status: &tonic::Status) -> String {
    match status.code() {
        tonic::Code::Unimplemented => {
            "the active cluster does not support comparing runs (Temporal clusters do not)".into()
        }
        _ => grpc_error::cause(status),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_and_closed_runs_are_counted_apart() {
        let found = Found {
            known: true,
            checked_runs: 1_100,
            checked_closed_runs: 1_000,
            lacking_runs: 21,
            lacking_closed_runs: 20,
            ..Found::default()
        };
        assert_eq!(
            found.brief(),
            "INCOMPLETE: has 99 of 100 open and 980 of 1000 closed runs"
        );
        let underestimated = Found {
            checked_closed_runs: 17,
            ..found
        };
        assert_eq!(
            underestimated.brief(),
            "INCOMPLETE: has 1079 of 1080 open and 0 of 20 closed runs"
        );
    }

    #[test]
    fn the_summary_names_the_damaged_cluster_and_marks_an_estimate() {
        let brief = |lacking_runs, source_damaged_runs| {
            let found = Found::from(Completeness {
                checked_runs: 13,
                lacking_runs,
                source_cluster: "west".into(),
                source_damaged_runs,
                is_estimate: true,
                ..Default::default()
            });
            assert!(found.loss().is_none_or(|loss| loss.contains("of about 13")));
            found.brief()
        };
        assert_eq!(brief(0, 0), "complete (about 13 runs compared)");
        assert!(brief(8, 8).starts_with("DAMAGED: west has 8 damaged runs;"));
        assert!(brief(9, 8).starts_with("INCOMPLETE: has about 4 of 5 open"));
    }

    #[test]
    fn progress_is_told_while_something_lacks_and_is_being_sent() {
        let told = |lacking_runs, sent_again_per_second| {
            Found {
                checked_runs: 1_000_000,
                lacking_runs,
                sent_again_per_second,
                ..Found::default()
            }
            .progress()
        };
        assert_eq!(
            told(10, 500.0).unwrap(),
            "backfill 99.99 % complete; sending 500 runs per second, about 20 ms remaining"
        );
        assert_eq!((told(0, 500.0), told(10, 0.0)), (None, None));
    }
}
