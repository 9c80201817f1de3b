//! List filters as SQL with bound values, for each dialect.

use std::{
    fmt::Write,
    mem::discriminant,
    time::{SystemTime, UNIX_EPOCH},
};

use proto_ids::{NamespaceId, RunId, Timestamp};
use schema_store::visibility::{
    DELETE_KEPT, Position, VisibilityRecord,
    query::{Column, Expr, Op, Query, Value},
};

use crate::literal::Literal;

mod attribute_table;
mod column;
mod narrow;
mod text;

use column::{lists_of, sql_of};
pub(crate) use narrow::Range;
use narrow::{beyond, close_range, stretches};

/// A [`Range`] with fewer rows is read from its index and sorted, wherever they are.
const FEW: i64 = 5_000;
/// So is one that has not `MET` rows among the next `NEXT` in the order of lists.
const MET: i64 = 20;
const NEXT: i64 = 2_000;
/// The longest IN list that binds each value on SQLite, whose time to bind is quadratic.
const BOUND_VALUES_MAX: usize = 100;
/// How often the operator may change between a filter's root and a condition that PostgreSQL plans.
/// Its planning time is exponential in this depth, so deeper conditions are only evaluated.
const PLANNED_DEPTH_MAX: usize = 6;
/// The order of lists.
const ORDER: &str = "close_key DESC, start_time DESC, run_id";

/// The columns of a row before its search attributes.
const COLUMNS: &str = "workflow_id, run_id, version, workflow_type, task_queue, status, start_time, \
    execution_time, close_key, history_length, history_size, state_transition_count, parent_workflow_id, \
    parent_run_id, root_workflow_id, root_run_id, memo";

/// The row of a run that was removed: it holds the version, and the time of the removal as its start. Status 0 keeps it
/// out of lists, its close time behind all others.
pub(crate) fn removed(
    namespace_id: &NamespaceId,
    run_id: &RunId,
    version: i64,
) -> VisibilityRecord {
    VisibilityRecord {
        namespace_id: namespace_id.clone(),
        run_id: run_id.clone(),
        version,
        start_time: now(),
        close_time: Timestamp::from_nanos(1),
        ..VisibilityRecord::default()
    }
}

/// Removals from before this are forgotten.
pub(crate) fn forgotten_before() -> i64 {
    now().minus(DELETE_KEPT).nanos()
}

fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    Timestamp::ZERO.plus(since.unwrap_or_default())
}

/// The databases, where they have different words.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// SQLite.
    Sqlite,
    /// PostgreSQL.
    Postgres,
    /// MySQL and MariaDB. Values are written as literals, and search attributes have their own table.
    MySql,
}

impl Dialect {
    /// Converts a column to text.
    fn text_of(self, column: &str) -> String {
        match self {
            Self::Sqlite | Self::Postgres => format!("CAST({column} AS TEXT)"),
            Self::MySql => format!("CAST({column} AS BINARY)"),
        }
    }

    /// The columns of a row, in the order in which rows are read.
    fn columns(self) -> String {
        format!("{COLUMNS}, {}", self.text_of("search_attributes"))
    }
}

/// A statement and its values; `$1` is the first.
pub(crate) struct Statement {
    dialect: Dialect,
    /// The namespace id, as a parameter or a literal.
    namespace: String,
    /// A column whose index is not to be used.
    unindexed: Option<Column>,
    pub(crate) sql: String,
    pub(crate) values: Vec<Value>,
}

impl Statement {
    /// Answers 1 when a page of the range is soon found in the order of lists, else 0. SQLite keeps no statistics that would tell.
    pub(crate) fn probe(namespace_id: &str, range: &Range<'_>, after: Option<&Position>) -> Self {
        let mut statement = Self::start(Dialect::Sqlite, namespace_id);
        statement.sql = "WHERE namespace_id = $1".to_owned();
        for term in &range.terms {
            statement.push(" AND ");
            statement.expr(term);
        }
        let has = |rows: i64, within: String| {
            format!(
                "(SELECT count(*) FROM (SELECT 1 FROM {within} {} LIMIT {rows})) = {rows}",
                statement.sql
            )
        };
        let is_many = has(FEW, format!("visibility INDEXED BY {}", range.index));
        let is_met = has(
            MET,
            format!(
                "(SELECT * FROM visibility WHERE namespace_id = $1 AND close_key <= {} ORDER BY {ORDER} LIMIT {NEXT})",
                last_close(after)
            ),
        );
        statement.sql = format!("SELECT CASE WHEN {is_many} THEN {is_met} ELSE 0 END");
        statement
    }

    /// A page after a position, one row more than asked for, so that the end shows. `probed` is a range of the filter, and what
    /// its probe answered.
    pub(crate) fn list(
        dialect: Dialect,
        namespace_id: &str,
        query: &Query,
        page_size: usize,
        after: Option<&Position>,
        probed: Option<(Range<'_>, bool)>,
    ) -> Self {
        let mut statement = Self::start(dialect, namespace_id);
        let mut table = "visibility".to_owned();
        match probed {
            Some((range, false)) => table += &format!(" INDEXED BY {}", range.index),
            Some((range, true)) => statement.unindexed = Some(range.column),
            None => {}
        }
        statement.filter(query);
        if query.without_divisions {
            statement.push(match dialect {
                Dialect::Sqlite => {
                    " AND (search_attributes -> 'Keyword' ->> 'TemporalNamespaceDivision') IS NULL"
                }
                Dialect::MySql => " AND division IS NULL",
                // Of `IS NULL` the planner expects few runs, and would read and sort all there are.
                Dialect::Postgres => {
                    " AND (search_attributes -> 'Keyword' ? 'TemporalNamespaceDivision') IS NOT TRUE"
                }
            });
        }
        if let Some(after) = after {
            statement.after(after);
        }
        let limit = i64::try_from(page_size).unwrap_or(i64::MAX);
        let limit = statement.bind(Value::Int(limit.saturating_add(1)));
        let mut order = " ORDER BY ".to_owned();
        for sort in &query.order_by {
            let direction = if sort.is_descending { "DESC" } else { "ASC" };
            let column = sql_of(dialect, sort.column);
            let _ = match dialect {
                Dialect::MySql => write!(order, "{column} IS NULL, {column} {direction}, "),
                _ => write!(order, "{column} {direction} NULLS LAST, "),
            };
        }
        let _ = write!(order, "{ORDER} LIMIT {limit}");
        let parts = statement.parts(query, last_close(after));
        let rows = match parts.as_slice() {
            [only] => format!("{table}{only}"),
            parts => {
                let page =
                    |part| format!("SELECT * FROM (SELECT * FROM {table}{part}{order}) AS part");
                let pages: Vec<_> = parts.iter().map(page).collect();
                format!("({}) AS parts", pages.join(" UNION ALL "))
            }
        };
        statement.sql = format!("SELECT {} FROM {rows}{order}", dialect.columns());
        statement
    }

    /// The conditions so far, once for each stretch of close keys in which rows can be.
    fn parts(&mut self, query: &Query, until: i64) -> Vec<String> {
        let conditions = std::mem::take(&mut self.sql);
        let all = match self.dialect {
            Dialect::MySql => vec![close_range(query.filter.as_ref(), until)],
            _ => stretches(query.filter.as_ref(), until),
        };
        all.iter().map(|one| conditions.clone() + one).collect()
    }

    /// Keeps the rows behind a position: those that are behind it by its first key, or equal in that and behind it by the rest.
    fn after(&mut self, position: &Position) {
        for (sort, value) in &position.keys {
            let column = sql_of(self.dialect, sort.column);
            let behind = if sort.is_descending { "<" } else { ">" };
            self.push(&format!(" AND ({column} IS NULL"));
            if let Some(value) = value {
                let value = self.bind(value.clone());
                self.push(&format!(
                    " OR {column} {behind} {value} OR {column} = {value}"
                ));
            }
        }
        let close = self.bind(Value::Int(position.close));
        let start = self.bind(Value::Int(position.start));
        let run = self.bind(Value::Text(position.run_id.as_str().to_owned()));
        self.push(&format!(
            " AND (close_key < {close} OR (close_key = {close} AND \
             (start_time < {start} OR (start_time = {start} AND run_id > {run}))))"
        ));
        self.push(&")".repeat(position.keys.len()));
    }

    /// Counts by division if the query groups so, else by status; both as text. A group may come more than once, and has
    /// the sum.
    pub(crate) fn count(dialect: Dialect, namespace_id: &str, query: &Query) -> Self {
        let mut statement = Self::start(dialect, namespace_id);
        statement.filter(query);
        let division = sql_of(dialect, Column::DIVISION);
        let has_division = match dialect {
            Dialect::MySql => statement.runs_with(Column::DIVISION, "TRUE"),
            _ => format!("{division} >= ''"),
        };
        let status = dialect.text_of("status");
        let count = |part: &String| {
            let rows = format!(" FROM visibility{part}");
            // The indexes that all runs are counted by do not know of divisions. Few runs have one, and these have an index of
            // their own: they are taken off.
            let divided = format!("{rows} AND {has_division}");
            let by_status = |sign: &str, rows: &str| {
                format!("SELECT {status}, {sign}count(*){rows} GROUP BY status")
            };
            match (query.group_by, query.without_divisions) {
                (Some(Column::DIVISION), _) => format!(
                    "SELECT '', count(*){rows} UNION ALL SELECT '', -count(*){divided} \
                     UNION ALL SELECT {division}, count(*){divided} GROUP BY 1"
                ),
                (_, true) => format!(
                    "{} UNION ALL {}",
                    by_status("", &rows),
                    by_status("-", &divided)
                ),
                (_, false) => by_status("", &rows),
            }
        };
        let counts: Vec<_> = statement.parts(query, i64::MAX).iter().map(count).collect();
        statement.sql = counts.join(" UNION ALL ");
        statement
    }

    /// The row of a run.
    pub(crate) fn get(dialect: Dialect, namespace_id: &str, run_id: &str) -> Self {
        let mut statement = Self::start(dialect, namespace_id);
        let run = statement.bind(Value::Text(run_id.to_owned()));
        statement.sql = format!(
            "SELECT {} FROM visibility{} AND run_id = {run}",
            dialect.columns(),
            statement.sql
        );
        statement
    }

    /// The conditions that every statement has.
    fn start(dialect: Dialect, namespace_id: &str) -> Self {
        let mut statement = Self {
            dialect,
            namespace: String::new(),
            unindexed: None,
            sql: String::new(),
            values: Vec::new(),
        };
        statement.namespace = statement.bind(Value::Text(namespace_id.to_owned()));
        statement.sql = format!(
            " WHERE namespace_id = {} AND status <> 0",
            statement.namespace
        );
        statement
    }

    fn filter(&mut self, query: &Query) {
        if let Some(filter) = &query.filter {
            self.push(" AND ");
            self.expr(filter);
            if self.dialect == Dialect::MySql {
                self.narrow_by_attributes(filter);
            }
        }
    }

    /// The column in a comparison. SQLite uses no index for what has a sign.
    fn compared(&self, column: Column) -> String {
        let sign = if self.unindexed == Some(column) {
            "+"
        } else {
            ""
        };
        format!("{sign}{}", sql_of(self.dialect, column))
    }

    fn push(&mut self, text: &str) {
        self.sql.push_str(text);
    }

    fn bind(&mut self, value: Value) -> String {
        if self.dialect == Dialect::MySql {
            return Literal::from(&value).to_string();
        }
        self.values.push(value);
        format!("${}", self.values.len())
    }

    /// Binds the values, and returns the SQL that goes between the parentheses of `IN`.
    fn bind_list(&mut self, values: &[Value]) -> String {
        if self.dialect == Dialect::Sqlite && values.len() > BOUND_VALUES_MAX {
            let json = values.iter().map(|value| match value {
                Value::Text(text) => serde_json::Value::from(text.as_str()),
                Value::Int(number) => (*number).into(),
            });
            let list = self.bind(Value::Text(serde_json::Value::from_iter(json).to_string()));
            return format!("SELECT value FROM json_each({list})");
        }
        let places = values.iter().map(|value| self.bind(value.clone()));
        places.collect::<Vec<_>>().join(", ")
    }

    fn expr(&mut self, expr: &Expr) {
        self.expr_at(expr, 0);
    }

    fn expr_at(&mut self, expr: &Expr, depth: usize) {
        self.push("(");
        match expr {
            Expr::And(a, b) | Expr::Or(a, b) => {
                let is_and = matches!(expr, Expr::And(..));
                self.operand(a, expr, depth);
                self.push(if is_and { " AND " } else { " OR " });
                self.operand(b, expr, depth);
            }
            Expr::Not(inner) => {
                self.push("NOT ");
                self.operand(inner, expr, depth);
            }
            Expr::Compare { column, op, value } if column.is_list() => {
                self.push(if *op == Op::Ne { "NOT " } else { "" });
                self.any_in(*column, std::slice::from_ref(value));
            }
            Expr::Compare { column, op, value } => self.compare(*column, *op, value),
            Expr::In { column, values } => self.any_in(*column, values),
            Expr::Contains { column, terms } if self.dialect == Dialect::MySql => {
                self.push(&attribute_table::has_term(*column, terms))
            }
            Expr::Contains { column, terms } => self.any_term(*column, terms),
            Expr::Between { column, low, high } => {
                let (low, high) = (self.bind(low.clone()), self.bind(high.clone()));
                let column = self.compared(*column);
                let _ = write!(self.sql, "{column} BETWEEN {low} AND {high}");
            }
            Expr::IsNull(column) => {
                let column = sql_of(self.dialect, *column);
                let _ = write!(self.sql, "{column} IS NULL");
            }
        }
        self.push(")");
    }

    /// Writes an operand of `parent`, which is at `depth`.
    fn operand(&mut self, operand: &Expr, parent: &Expr, depth: usize) {
        if discriminant(operand) == discriminant(parent) {
            return self.expr_at(operand, depth);
        }
        // COALESCE keeps the value, NULL included, and the planner does not look inside it.
        let is_hidden = depth == PLANNED_DEPTH_MAX && self.dialect == Dialect::Postgres;
        self.push(if is_hidden { "COALESCE(" } else { "" });
        self.expr_at(operand, depth + 1);
        self.push(if is_hidden { ", NULL)" } else { "" });
    }

    /// Whether the value is among these, or any value of a list is.
    fn any_in(&mut self, column: Column, values: &[Value]) {
        if column.is_list() && self.dialect == Dialect::Postgres {
            return self.contains_any(column, values);
        }
        let places = self.bind_list(values);
        let sql = sql_of(self.dialect, column);
        let _ = match column.is_list() {
            true if self.dialect == Dialect::MySql => self
                .sql
                .write_str(&attribute_table::has_entry(column, &places)),
            true => write!(
                self.sql,
                "EXISTS (SELECT 1 FROM json_each({sql}) WHERE value IN ({places}))"
            ),
            false => write!(self.sql, "{sql} IN ({places})"),
        };
    }

    /// The same of a list, in the form that PostgreSQL's indexes of lists know.
    fn contains_any(&mut self, column: Column, values: &[Value]) {
        let lists = format!("(search_attributes -> '{}')", lists_of(column));
        self.push("((");
        for (index, value) in values.iter().enumerate() {
            let Value::Text(text) = value else { continue };
            let mut list = serde_json::Value::Null;
            list[column.name()] = [text.as_str()].as_slice().into();
            let list = self.bind(Value::Text(list.to_string()));
            let or = if index == 0 { "" } else { " OR " };
            let _ = write!(self.sql, "{or}{lists} @> CAST({list} AS JSONB)");
        }
        // False and not null without any list, so that its negation holds.
        let _ = write!(self.sql, ") AND {lists} IS NOT NULL)");
    }

    fn compare(&mut self, column: Column, op: Op, value: &Value) {
        let column = match op {
            Op::Eq => sql_of(self.dialect, column).into_owned(),
            _ => self.compared(column),
        };
        self.compare_sql(&column, op, value);
    }

    fn compare_sql(&mut self, column: &str, op: Op, value: &Value) {
        let place = self.bind(value.clone());
        let sign = match op {
            Op::Eq => "=",
            Op::Ne => "<>",
            Op::Lt => "<",
            Op::Le => "<=",
            Op::Gt => ">",
            Op::Ge => ">=",
            Op::StartsWith => {
                // A range, which an index can use; the wildcards of LIKE would have to be escaped.
                let _ = write!(self.sql, "{column} >= {place}");
                if let Value::Text(prefix) = value
                    && let Some(beyond) = beyond(prefix)
                {
                    let beyond = self.bind(Value::Text(beyond));
                    let _ = write!(self.sql, " AND {column} < {beyond}");
                }
                return;
            }
        };
        let _ = write!(self.sql, "{column} {sign} {place}");
    }
}

/// The highest close key that a row behind a position can have.
fn last_close(after: Option<&Position>) -> i64 {
    let in_usual_order = after.filter(|after| after.keys.is_empty());
    in_usual_order.map_or(i64::MAX, |after| after.close)
}
