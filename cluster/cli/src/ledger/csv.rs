//! Writes ledger entries as CSV that a spreadsheet opens without running a formula.

use cluster_runtime::terminal;

use super::read::LedgerRow;

type Column = (&'static str, fn(&LedgerRow) -> String);

const COLUMNS: [Column; 18] = [
    ("operation_id", |row| row.operation_id.clone()),
    ("workflow_id", |row| row.workflow_id.clone()),
    ("run_id", |row| row.run_id.clone()),
    ("event_id", |row| row.event_id.to_string()),
    ("version", |row| row.version.to_string()),
    ("event_time", |row| row.event_time.clone()),
    ("event_type", |row| row.event_type.clone()),
    ("name", |row| row.name.clone()),
    ("request_id", |row| row.request_id.clone()),
    ("update_id", |row| row.update_id.clone()),
    ("identity", |row| row.identity.clone()),
    ("disposition", |row| row.disposition.clone()),
    ("detail", |row| row.detail.clone()),
    ("reapplied_run_id", |row| {
        row.reapplied_run_id.clone().unwrap_or_default()
    }),
    ("reapplied_event_id", |row| {
        row.reapplied_event_id
            .map(|id| id.to_string())
            .unwrap_or_default()
    }),
    ("side_effect", |row| {
        row.side_effect.clone().unwrap_or_default()
    }),
    ("contents_cluster", |row| {
        (row.contents.as_ref()).map_or_else(String::new, |kept| kept.cluster.clone())
    }),
    ("contents_copy_id", |row| {
        (row.contents.as_ref()).map_or_else(String::new, |kept| kept.copy_id.clone())
    }),
];

pub(super) fn lines(rows: &[LedgerRow]) -> Vec<String> {
    let header = COLUMNS.map(|(name, _)| name).join(",");
    let rows = rows
        .iter()
        .map(|row| COLUMNS.map(|(_, value)| field(&value(row))).join(","));
    std::iter::once(header).chain(rows).collect()
}

/// Control characters are escaped, so that each entry is one line.
fn field(text: &str) -> String {
    let mut text = terminal::escape(text);
    if text.trim_start().starts_with(['=', '+', '-', '@']) {
        text.insert(0, '\'');
    }
    // Some spreadsheets also split at semicolons.
    match text.contains([',', ';', '"']) {
        true => format!("\"{}\"", text.replace('"', "\"\"")),
        false => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_one_inert_field() {
        assert_eq!(field("order-1"), "order-1");
        assert_eq!(field("=1+1"), "'=1+1");
        assert_eq!(field(" @SUM(A1)"), "' @SUM(A1)");
        assert_eq!(field("a,\"b\""), "\"a,\"\"b\"\"\"");
        assert!(!field("a\r\n=b\t").contains(['\r', '\n', '\t']));
    }
}
