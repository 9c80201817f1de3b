//! Sorts an attribute's extreme value before missing values.
//!
//! The servers sort a missing number as the largest 64-bit integer (descending: the smallest), so
//! rows that have this value would mix with them. Such rows are read separately and merged.

use schema_store::{
    StoreError,
    visibility::{
        Position, VisibilityRecord,
        query::{Column, Kind, Sort, Value},
    },
};
use serde_json::json;

use super::{ROWS_MAX, Search};
use crate::{document::field, filter::Filter};

/// Returns the value that the servers give a missing number, if a row can have it too.
pub(super) fn extreme(sort: &Sort) -> Option<i64> {
    let can_have_it = matches!(sort.column, Column::Attribute(..))
        && matches!(sort.column.kind(), Kind::Int | Kind::Datetime);
    can_have_it.then_some(match sort.is_descending {
        true => i64::MIN,
        false => i64::MAX,
    })
}

impl Search<'_> {
    /// Returns the first rows after a position, in order: at least `count`, or all.
    pub(super) async fn merged_rows(
        &self,
        count: usize,
        after: Option<Position>,
    ) -> Result<Vec<VisibilityRecord>, StoreError> {
        let order = &self.query.order_by;
        let is_extreme =
            |sort: &Sort| Some(json!({ "term": { field(sort.column): extreme(sort)? } }));
        let terms = Vec::from_iter(order.iter().filter_map(is_extreme));
        let part = |occurrence: &str| Self {
            filter: Filter {
                dsl: json!({ "bool": { "filter": [self.filter.dsl, { "bool": { occurrence: terms } }] } }),
                is_exact: self.filter.is_exact,
            },
            ..*self
        };
        let (ordinary, extremes) = (part("must_not"), part("should"));
        let mut rows = ordinary
            .ordered_rows(count, after.clone().map(before_extremes), after.as_ref())
            .await?;
        if terms.len() == 1 {
            rows.extend(
                extremes
                    .ordered_rows(count, after.clone(), after.as_ref())
                    .await?,
            );
        } else {
            // A row with one extreme value can have another one, so the servers' order is of no use.
            let mut cursor = None;
            loop {
                rows.extend(extremes.next_rows(ROWS_MAX, &mut cursor).await?);
                rows.retain(|row| {
                    after
                        .as_ref()
                        .is_none_or(|at| *at < Position::of(row, order))
                });
                rows.sort_by_cached_key(|row| Position::of(row, order));
                rows.truncate(count);
                if cursor.is_none() {
                    break;
                }
            }
        }
        rows.sort_by_cached_key(|row| Position::of(row, order));
        Ok(rows)
    }
}

/// Returns a position that, for the servers, precedes the rows without a value that follow `at`.
fn before_extremes(mut at: Position) -> Position {
    for (sort, value) in &mut at.keys {
        if let Some(number) = extreme(sort).filter(|number| *value == Some(Value::Int(*number))) {
            *value = Some(Value::Int(number - number.signum()));
        }
    }
    at
}
