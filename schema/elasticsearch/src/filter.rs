//! Translates a list filter to the query DSL. User text appears only as JSON values.
//!
//! As in SQL, a comparison with null is neither true nor false. Negations are therefore pushed down
//! to the comparisons, and a negated comparison also requires a value.
//!
//! The servers accept smaller queries than the parser does. A part beyond their limits is replaced
//! by "true". No negation is above it, so the result selects a superset, which the caller narrows.

use proto_ids::NamespaceId;
use schema_store::visibility::{
    query::{Column, Expr, Op, Query, Value},
    text::phrase,
};
use serde_json::{Value as Json, json};

use crate::document::{field, is_long_word, term};

/// The lowest default limit is 1,024, and a condition expands to at most four clauses.
const CONDITIONS_MAX: usize = 250;
/// The lowest default limit is 20, and the root and a condition take three more.
const DEPTH_MAX: usize = 15;
/// Prefixes and ranges become automata, which are limited to 1,000 states in sequence.
const TEXT_BYTES_MAX: usize = 900;

pub(crate) struct Filter {
    pub(crate) dsl: Json,
    /// False if `dsl` selects more rows than the query.
    pub(crate) is_exact: bool,
}

/// An expression that must be true, or must be false.
#[derive(Clone, Copy)]
struct Goal<'a> {
    expr: &'a Expr,
    is_negated: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Junction {
    All,
    Any,
}

struct Translator {
    conditions_left: usize,
    is_exact: bool,
}

impl Filter {
    pub(crate) fn new(namespace_id: &NamespaceId, query: &Query) -> Self {
        let mut translator = Translator {
            conditions_left: CONDITIONS_MAX,
            is_exact: true,
        };
        // Tombstones and completeness marks have no namespace.
        let mut all = vec![json!({ "term": { "namespace": namespace_id.as_str() } })];
        if query.without_divisions {
            all.push(not(has_value(Column::DIVISION)));
        }
        if let Some(expr) = &query.filter {
            all.push(translator.translate(Goal::new(expr, false), 0));
        }
        Self {
            dsl: Junction::All.join(all),
            is_exact: translator.is_exact,
        }
    }
}

impl<'a> Goal<'a> {
    fn new(expr: &'a Expr, is_negated: bool) -> Self {
        match expr {
            Expr::Not(inner) => Self::new(inner, !is_negated),
            _ => Self { expr, is_negated },
        }
    }

    /// Returns `None` for a single condition.
    fn split(self) -> Option<(Junction, [Self; 2])> {
        let (junction, a, b) = match (self.expr, self.is_negated) {
            (Expr::And(a, b), false) | (Expr::Or(a, b), true) => (Junction::All, a, b),
            (Expr::Or(a, b), false) | (Expr::And(a, b), true) => (Junction::Any, a, b),
            _ => return None,
        };
        Some((
            junction,
            [a, b].map(|expr| Self::new(expr, self.is_negated)),
        ))
    }
}

impl Junction {
    fn join(self, clauses: Vec<Json>) -> Json {
        match self {
            Self::All => json!({ "bool": { "filter": clauses } }),
            Self::Any => json!({ "bool": { "should": clauses, "minimum_should_match": 1 } }),
        }
    }
}

impl Translator {
    fn translate(&mut self, goal: Goal<'_>, depth: usize) -> Json {
        let exact = match goal.split() {
            None => self.condition(goal),
            Some((junction, _)) if depth < DEPTH_MAX => Some(self.junction(junction, goal, depth)),
            Some(_) => None,
        };
        self.is_exact &= exact.is_some();
        exact.unwrap_or_else(|| json!({ "match_all": {} }))
    }

    /// Flattens a chain of one operator into one level.
    fn junction(&mut self, junction: Junction, goal: Goal<'_>, depth: usize) -> Json {
        let (mut pending, mut clauses) = (vec![goal], Vec::new());
        while let Some(goal) = pending.pop() {
            match goal.split() {
                Some((inner, [a, b])) if inner == junction => pending.extend([b, a]),
                _ => clauses.push(self.translate(goal, depth + 1)),
            }
        }
        clauses.dedup();
        junction.join(clauses)
    }

    /// Returns `None` if the condition exceeds a limit.
    fn condition(
        &mut self,
        Goal {
            expr,
            mut is_negated,
        }: Goal<'_>,
    ) -> Option<Json> {
        self.conditions_left = self.conditions_left.checked_sub(1)?;
        let (column, positive) = match expr {
            Expr::IsNull(column) if is_negated => return Some(has_value(*column)),
            Expr::IsNull(column) => return Some(not(has_value(*column))),
            Expr::Compare { column, op, value } => {
                is_negated ^= *op == Op::Ne;
                (*column, comparison(field(*column), *op, operand(value)?))
            }
            Expr::In { column, values } => {
                let values: Vec<_> = values.iter().map(operand).collect::<Option<_>>()?;
                (*column, json!({ "terms": { field(*column): values } }))
            }
            Expr::Between { column, low, high } => {
                let bounds = json!({ "gte": operand(low)?, "lte": operand(high)? });
                (*column, json!({ "range": { field(*column): bounds } }))
            }
            Expr::Contains { column, terms } => {
                self.conditions_left = self.conditions_left.checked_sub(terms.len())?;
                let matches = terms.iter().map(|text| {
                    let words = phrase(text);
                    if words.split(' ').any(is_long_word) {
                        return None;
                    }
                    let words = operand(&Value::Text(words))?;
                    Some(json!({ "match_phrase": { field(*column): words } }))
                });
                (*column, Junction::Any.join(matches.collect::<Option<_>>()?))
            }
            Expr::And(..) | Expr::Or(..) | Expr::Not(_) => return None,
        };
        Some(match is_negated {
            false => positive,
            // A missing list is empty rather than null.
            true if column.is_list() => not(positive),
            true => json!({ "bool": { "filter": has_value(column), "must_not": positive } }),
        })
    }
}

/// For `!=`, returns the equality that the caller negates.
fn comparison(field: String, op: Op, value: Json) -> Json {
    let bound = match op {
        Op::Eq | Op::Ne => return json!({ "term": { field: value } }),
        Op::StartsWith => return json!({ "prefix": { field: value } }),
        Op::Lt => "lt",
        Op::Le => "lte",
        Op::Gt => "gt",
        Op::Ge => "gte",
    };
    json!({ "range": { field: { bound: value } } })
}

fn operand(value: &Value) -> Option<Json> {
    match value {
        Value::Text(text) if TEXT_BYTES_MAX < text.len() => None,
        _ => Some(term(value)),
    }
}

fn has_value(column: Column) -> Json {
    match column {
        // A text without words has a value, but no indexed term.
        Column::Attribute(name, _) => json!({ "term": { "attributes": name } }),
        _ => json!({ "exists": { "field": field(column) } }),
    }
}

fn not(clause: Json) -> Json {
    json!({ "bool": { "must_not": clause } })
}
