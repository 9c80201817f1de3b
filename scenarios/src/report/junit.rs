//! The report as JUnit XML: one test suite per drill, and one test case per check.

use std::fmt::Write;

use cluster_runtime::terminal::escape_block;

use super::{LiveRun, Report, html};

/// Returns the whole document.
pub(super) fn document(report: &Report) -> String {
    let name = text(&report.drill);
    let errors = usize::from(report.reason.is_some());
    let failures = report.judgements.iter().filter(|j| !j.passed).count();
    let begun = i64::try_from(report.begun_unix_seconds).unwrap_or_default();
    let begun = jiff::Timestamp::from_second(begun).unwrap_or_default();
    let end_ms = report.timeline.iter().map(|entry| entry.until_ms).max();
    let mut xml = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n<testsuite name=\"{name}\" \
         tests=\"{}\" failures=\"{failures}\" errors=\"{errors}\" timestamp=\"{begun}\" \
         time=\"{:.3}\">\n<properties>\n",
        report.judgements.len() + errors,
        end_ms.unwrap_or_default() as f64 / 1000.0,
    );
    for (label, value) in properties(report) {
        let _ = writeln!(
            xml,
            "<property name=\"{label}\" value=\"{}\"/>",
            text(&value)
        );
    }
    xml.push_str("</properties>\n");
    let mut case = |rule: &str, content: String| {
        let rule = text(rule);
        let _ = writeln!(
            xml,
            "<testcase classname=\"{name}\" name=\"{rule}\">{content}</testcase>"
        );
    };
    if let Some(reason) = &report.reason {
        case(
            "the drill runs",
            format!("<error message=\"{}\"/>", text(reason)),
        );
    }
    for check in &report.judgements {
        let (finding, evidence) = (text(&check.finding), text(&check.evidence.join("\n")));
        let content = match check.passed {
            true => format!("<system-out>{finding}</system-out>"),
            false => format!("<failure message=\"{finding}\">{evidence}</failure>"),
        };
        case(&check.rule, content);
    }
    xml.push_str("<system-out>");
    for entry in &report.timeline {
        let (seconds, cluster) = (entry.at_ms as f64 / 1000.0, entry.cluster.as_deref());
        let line = format!(
            "{seconds:.1} s {}: {}",
            cluster.unwrap_or("drill"),
            entry.what
        );
        let _ = writeln!(xml, "{}", text(&line));
    }
    xml + "</system-out>\n</testsuite>\n</testsuites>\n"
}

fn properties(report: &Report) -> Vec<(String, String)> {
    let facts = report.live.iter().flat_map(LiveRun::facts);
    let mut all: Vec<_> = facts
        .map(|(label, text)| (label.to_owned(), text))
        .collect();
    all.extend(report.live.iter().map(|l| ("scope".to_owned(), l.scope())));
    for objective in &report.objectives {
        let (limit, measured) = objective.texts();
        all.push((format!("{} objective", objective.name), limit));
        all.push((format!("{} measured", objective.name), measured));
    }
    all
}

/// Escapes markup, and the control characters that XML forbids.
fn text(raw: &str) -> String {
    html::escape(&escape_block(raw))
}
