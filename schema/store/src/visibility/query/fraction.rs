//! Conditions that compare an Int attribute with a number that is not an `i64`, such as `4.5` or
//! `1e+21`. They are rewritten to use integers, so every store gives the same exact result.

use super::{Column, Expr, Op, Value};

/// A literal, as the nearest values that its column can hold. They are equal if it is one of them.
#[derive(Clone, Debug)]
pub(super) struct Bounds {
    /// The greatest value that is not above the literal, if there is one.
    floor: Option<Value>,
    /// The least value that is not below the literal, if there is one.
    ceiling: Option<Value>,
}

impl Bounds {
    pub(super) fn exact(value: Value) -> Self {
        Self {
            floor: Some(value.clone()),
            ceiling: Some(value),
        }
    }

    /// Returns the integers around a finite number.
    pub(super) fn of_number(number: f64) -> Self {
        // These casts saturate.
        let (floor, ceiling) = (number.floor() as i128, number.ceil() as i128);
        let int = |number: i128| i64::try_from(number).ok().map(Value::Int);
        Self {
            floor: int(floor.min(i64::MAX.into())),
            ceiling: int(ceiling.max(i64::MIN.into())),
        }
    }

    /// Returns the literal if the column can hold it.
    pub(super) fn into_exact(self) -> Option<Value> {
        self.floor
            .filter(|floor| self.ceiling.as_ref() == Some(floor))
    }

    /// Returns the condition `column op self`.
    pub(super) fn compare(self, column: Column, op: Op) -> Expr {
        let (op, value) = match op {
            _ if self.floor == self.ceiling => (op, self.floor),
            Op::Lt | Op::Le => (Op::Le, self.floor),
            Op::Gt | Op::Ge => (Op::Ge, self.ceiling),
            Op::Ne => (Op::Ge, Some(Value::Int(i64::MIN))),
            Op::Eq | Op::StartsWith => (op, None),
        };
        value.map_or_else(
            || never(column),
            |value| Expr::Compare { column, op, value },
        )
    }

    /// Returns the condition `column BETWEEN self AND high`.
    pub(super) fn between(self, column: Column, high: Self) -> Expr {
        match (self.ceiling, high.floor) {
            (Some(low), Some(high)) => Expr::Between { column, low, high },
            _ => never(column),
        }
    }
}

/// Returns a condition that is false for every integer, and null for a missing one.
pub(super) fn never(column: Column) -> Expr {
    Expr::Compare {
        column,
        op: Op::Lt,
        value: Value::Int(i64::MIN),
    }
}
