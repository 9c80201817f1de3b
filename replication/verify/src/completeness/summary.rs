//! Summaries of the result of a comparison.

use proto_replication::meridian::replication::v1::{Completeness, run_difference::Kind};

/// Whether nothing is lacking, as far as is known, once buffered events have their place in history.
pub fn is_complete(found: &Completeness) -> bool {
    found.failure().is_none() && found.lacking_runs == 0 && found.dead_letters == 0
}

/// The lacking runs, for people.
pub fn names(found: &Completeness) -> String {
    const SHOWN: usize = 5;
    let shown: Vec<_> = found
        .differences
        .iter()
        .filter(|d| d.kind() != Kind::Buffered)
        .take(SHOWN)
        .filter_map(|d| Some(d.execution.as_ref()?.workflow_id.clone()))
        .collect();
    let more = usize::try_from(found.lacking_runs).unwrap_or(0);
    let more = more.saturating_sub(shown.len());
    let more = match more {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let entries = match found.dead_letters {
        0 => String::new(),
        entries => format!("; {entries} replication tasks are in the target's DLQ"),
    };
    let noun = match found.lacking_runs {
        1 => "workflow",
        _ => "workflows",
    };
    format!(
        "{} {noun} ({}{more}){entries}",
        found.lacking_runs,
        shown.join(", ")
    )
}
