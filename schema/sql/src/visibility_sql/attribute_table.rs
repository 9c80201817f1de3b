//! Filters on search attributes for MySQL, which keeps them in the table `visibility_attribute`.
//!
//! A condition reads the run's values with a scalar subquery. That keeps SQL's rules for null, and
//! the planner does not try to join a thousand tables. A few conditions that every result must meet
//! are repeated as semi-joins, so that the planner can start from an attribute's index.

use schema_store::visibility::{
    query::{Column, Expr, Kind, Op, Value},
    text::{phrase, words},
};

use super::{Statement, narrow::terms};
use crate::literal::Literal;

/// The most conditions that are repeated as semi-joins.
const JOINS_MAX: usize = 3;

impl Statement {
    /// Adds conditions that follow from the filter and can use an attribute's index.
    pub(super) fn narrow_by_attributes(&mut self, filter: &Expr) {
        let conditions = std::mem::take(&mut self.sql);
        let terms = terms(Some(filter)).into_iter();
        let joins: String = terms
            .filter_map(|term| self.semi_join(term))
            .take(JOINS_MAX)
            .collect();
        self.sql = conditions + &joins;
    }

    /// Selects the runs that have a value of the attribute that meets the condition.
    pub(super) fn runs_with(&self, column: Column, condition: &str) -> String {
        format!(
            "run_id IN (SELECT a.run_id FROM visibility_attribute AS a \
             WHERE a.namespace_id = {} AND a.field = '{}' AND {condition})",
            self.namespace,
            column.name()
        )
    }

    /// `self.sql` must be empty, and is left so.
    fn semi_join(&mut self, term: &Expr) -> Option<String> {
        let [column @ Column::Attribute(..)] = term.columns()[..] else {
            return None;
        };
        let stored = value_column(column);
        let condition = match term {
            Expr::Compare { op, value, .. } if *op != Op::Ne => {
                self.compare_sql(stored, *op, value);
                std::mem::take(&mut self.sql)
            }
            Expr::In { values, .. } => format!("{stored} IN ({})", self.bind_list(values)),
            Expr::Between { low, high, .. } => {
                let (low, high) = (Literal::from(low), Literal::from(high));
                format!("{stored} BETWEEN {low} AND {high}")
            }
            Expr::Contains { terms, .. } if !terms.is_empty() => {
                let longest = |term: &String| words(term).into_iter().max_by_key(String::len);
                let wanted: Option<Vec<_>> = terms
                    .iter()
                    .map(|term| longest(term).map(Value::Text))
                    .collect();
                format!("{stored} IN ({})", self.bind_list(&wanted?))
            }
            _ => return None,
        };
        Some(format!(" AND {}", self.runs_with(column, &condition)))
    }
}

/// The attribute's value, or null. For a list or a Text, only its presence is meaningful.
pub(super) fn value_of(column: Column) -> String {
    let value = if column.is_list() {
        "1"
    } else {
        value_column(column)
    };
    select(value, column, "a.ordinal = 0")
}

/// Whether a list has any of the literals.
pub(super) fn has_entry(column: Column, literals: &str) -> String {
    select("count(*)", column, &format!("a.text_value IN ({literals})")) + " > 0"
}

/// Whether a Text contains any of the terms.
pub(super) fn has_term(column: Column, terms: &[String]) -> String {
    let matches = |term: &String| {
        format!(
            " OR instr(a.text_value, {}) > 0",
            Literal::from(&phrase(term))
        )
    };
    let any: String = terms.iter().map(matches).collect();
    select(
        "count(*)",
        column,
        &format!("a.ordinal = 0 AND (FALSE{any})"),
    ) + " > 0"
}

fn select(value: &str, column: Column, condition: &str) -> String {
    format!(
        "(SELECT {value} FROM visibility_attribute AS a FORCE INDEX (PRIMARY) \
         WHERE a.namespace_id = visibility.namespace_id AND a.run_id = visibility.run_id \
         AND a.field = '{}' AND {condition})",
        column.name()
    )
}

fn value_column(column: Column) -> &'static str {
    match column.kind() {
        Kind::Keyword | Kind::KeywordList | Kind::Text => "a.text_value",
        _ => "a.int_value",
    }
}
