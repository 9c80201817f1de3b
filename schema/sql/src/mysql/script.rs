//! Several statements with any number of rows, sent as text in one round trip.
//!
//! MySQL has no array parameters and cannot prepare several statements together. It stops at the
//! first statement that fails, so a final `COMMIT` runs only if all others succeeded.

use crate::literal::Literal;

/// A packet ends with the row that takes it beyond this size.
const PACKET_BYTES: usize = 1 << 20;
/// The most rows of a statement. With many more keys, the optimizer scans the table instead.
const ROWS_MAX: usize = 500;

/// The mode of a row lock.
#[derive(Clone, Copy)]
pub(super) enum Lock {
    Shared,
    Exclusive,
}

/// Statements to run in order.
pub(super) struct Script {
    /// Identifies the script's deadline.
    pub(super) name: &'static str,
    full: Vec<String>,
    sql: String,
}

impl Script {
    pub(super) fn new(name: &'static str) -> Self {
        Self {
            name,
            full: Vec::new(),
            sql: String::new(),
        }
    }

    /// Adds a statement, with a value for each `?`.
    pub(super) fn push(&mut self, statement: &'static str, values: &[Literal<'_>]) {
        self.fill(statement, values);
        self.end_statement();
    }

    /// Inserts rows. `tail` is empty or an `ON DUPLICATE KEY` clause.
    pub(super) fn insert<'a, const N: usize>(
        &mut self,
        table: &str,
        columns: &str,
        tail: &str,
        rows: impl IntoIterator<Item = [Literal<'a>; N]>,
    ) {
        let head = format!("INSERT INTO {table} ({columns}) VALUES ");
        self.repeat(&head, &["?"; N].join(","), ",", tail, rows);
    }

    /// Inserts or replaces rows, each with the columns `key` followed by `columns`.
    pub(super) fn upsert<'a, const N: usize>(
        &mut self,
        table: &str,
        key: &str,
        columns: &str,
        rows: impl IntoIterator<Item = [Literal<'a>; N]>,
    ) {
        let assign = |column| format!("{column} = VALUES({column})");
        let assignments: Vec<_> = columns.split(", ").map(assign).collect();
        let tail = format!("ON DUPLICATE KEY UPDATE {}", assignments.join(", "));
        self.insert(table, &format!("{key}, {columns}"), &tail, rows);
    }

    /// Deletes the rows that meet a condition on the primary key for any of `keys`.
    pub(super) fn delete<'a, const N: usize>(
        &mut self,
        table: &str,
        condition: &str,
        keys: impl IntoIterator<Item = [Literal<'a>; N]>,
    ) {
        // A scan waits for other lanes' row locks, and passes the rows that a snapshot keeps.
        // MariaDB, which executes the `M!` comments, takes a hint only in the multi-table form. In
        // that form, MySQL would scan a table with few live rows despite the hint.
        let head = format!(
            "DELETE /*+ INDEX({table} PRIMARY) */ /*M! {table} */ FROM {table} \
             /*M! FORCE INDEX (PRIMARY) */ WHERE "
        );
        self.repeat(&head, condition, "OR", "", keys);
    }

    /// Reads the rows that meet a condition on the primary key for any of `keys`.
    pub(super) fn select<'a, const N: usize>(
        &mut self,
        select_from: &str,
        condition: &str,
        keys: impl IntoIterator<Item = [Literal<'a>; N]>,
    ) {
        let head = format!("{select_from} FORCE INDEX (PRIMARY) WHERE ");
        self.repeat(&head, condition, "OR", "", keys);
    }

    /// Like [`Self::select`], and locks the rows. Sort `keys` to avoid deadlocks.
    pub(super) fn lock<'a, const N: usize>(
        &mut self,
        mode: Lock,
        select_from: &str,
        condition: &str,
        keys: impl IntoIterator<Item = [Literal<'a>; N]>,
    ) {
        let head = format!("{select_from} FORCE INDEX (PRIMARY) WHERE ");
        let tail = match mode {
            Lock::Shared => "LOCK IN SHARE MODE",
            Lock::Exclusive => "FOR UPDATE",
        };
        self.repeat(&head, condition, "OR", tail, keys);
    }

    /// The text of each round trip.
    pub(super) fn into_packets(mut self) -> Vec<String> {
        if !self.sql.is_empty() {
            self.full.push(self.sql);
        }
        self.full
    }

    /// Adds as many statements as the rows need; none for no rows.
    fn repeat<'a, const N: usize>(
        &mut self,
        head: &str,
        template: &str,
        separator: &str,
        tail: &str,
        rows: impl IntoIterator<Item = [Literal<'a>; N]>,
    ) {
        let mut rows = rows.into_iter().peekable();
        while rows.peek().is_some() {
            for (index, row) in rows.by_ref().take(ROWS_MAX).enumerate() {
                self.sql.push_str(if index == 0 { head } else { separator });
                self.sql.push('(');
                self.fill(template, &row);
                self.sql.push(')');
                if self.sql.len() > PACKET_BYTES {
                    break;
                }
            }
            self.sql.push_str(tail);
            self.end_statement();
        }
    }

    fn fill(&mut self, template: &str, values: &[Literal<'_>]) {
        debug_assert_eq!(template.matches('?').count(), values.len(), "{template}");
        let mut parts = template.split('?');
        self.sql.extend(parts.next());
        for (value, part) in values.iter().zip(parts) {
            value.append_to(&mut self.sql);
            self.sql.push_str(part);
        }
    }

    fn end_statement(&mut self) {
        self.sql.push(';');
        if self.sql.len() > PACKET_BYTES {
            self.full.push(std::mem::take(&mut self.sql));
        }
    }
}
