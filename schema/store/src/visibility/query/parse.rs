//! Text to AST by recursive descent: `or := and (OR and)*`, `and := not (AND not)*`,
//! `not := NOT not | '(' or ')' | comparison`. Depth and number of conditions are limited, since every walk
//! over the AST is recursive.

use proto_ids::WorkflowId;
use proto_messages::{attributes::Aliases, schedule, standalone, standalone_operation};

use super::{
    Column, Expr, Kind, Op, Query, QueryError, Sort, Value, column,
    fraction::{Bounds, never},
    lexer::{Placed, Token, tokens},
    literal::{self, Literal},
};
use crate::visibility::text::words;

/// Deepest nesting of parentheses and NOT.
const DEPTH_MAX: usize = 64;

/// Most conditions in one filter.
const CONDITIONS_MAX: usize = 1_024;

/// Most values and Text words in one filter. Each binds at most three of SQLite's 32,766 parameters.
const VALUES_MAX: usize = 10_000;

/// Most keys of an order.
const SORTS_MAX: usize = 8;
/// Longest filter.
const LENGTH_MAX: usize = 1024 * 1024;

impl Query {
    /// Parses a list filter of a namespace with these custom attributes. An empty one matches all workflows.
    pub fn parse(text: &str, aliases: &Aliases) -> Result<Self, QueryError> {
        Self::parse_with(text, aliases, Subject::Workflows)
    }

    /// The same, which may end in `ORDER BY`.
    pub fn parse_ordered(text: &str, aliases: &Aliases) -> Result<Self, QueryError> {
        Self::parse_with(text, aliases, Subject::OrderedWorkflows)
    }

    /// Parses a filter of schedules, which cannot use the attributes of workflows.
    pub fn parse_schedules(text: &str, aliases: &Aliases) -> Result<Self, QueryError> {
        Self::parse_with(text, aliases, Subject::Schedules)
    }

    /// A filter of standalone activities, which may name `ActivityId` and `ActivityType`. It matches the runs behind them alone.
    pub fn parse_activities(text: &str, aliases: &Aliases) -> Result<Self, QueryError> {
        Ok(Self::parse_with(text, aliases, Subject::Activities)?.within(standalone::DIVISION))
    }

    /// Parses a filter of standalone Nexus operations. It matches only their runs.
    pub fn parse_operations(text: &str, aliases: &Aliases) -> Result<Self, QueryError> {
        let query = Self::parse_with(text, aliases, Subject::Operations)?;
        Ok(query.within(standalone_operation::DIVISION))
    }

    fn within(self, division: &str) -> Self {
        let theirs = Expr::Compare {
            column: Column::DIVISION,
            op: Op::Eq,
            value: Value::Text(division.to_owned()),
        };
        let filter = match self.filter {
            Some(asked) => Expr::And(Box::new(theirs), Box::new(asked)),
            None => theirs,
        };
        Self {
            filter: Some(filter),
            without_divisions: false,
            ..self
        }
    }

    fn parse_with(text: &str, aliases: &Aliases, subject: Subject) -> Result<Self, QueryError> {
        if text.len() > LENGTH_MAX {
            return Err(QueryError(format!(
                "query is longer than {LENGTH_MAX} bytes"
            )));
        }
        if let Some(at) = text.find('\0') {
            // PostgreSQL takes none, and no name has one.
            return Err(QueryError(format!(
                "query contains a NUL character (position {})",
                at + 1
            )));
        }
        let mut parser = Parser {
            aliases,
            written: String::new(),
            names_division: false,
            tokens: tokens(text)?,
            next: 0,
            end: text.len() + 1,
            depth: 0,
            conditions: 0,
            values: 0,
            subject,
            id_prefix: "",
        };
        // A batch job whose condition was commented out must not select every workflow.
        let is_blank = text.chars().all(|c| c.is_whitespace() || c == ';');
        if !is_blank && matches!(parser.peek(), None | Some(Token::Sign(";"))) {
            return Err(parser.unexpected());
        }
        let mut query = parser.query(subject == Subject::OrderedWorkflows)?;
        query.without_divisions = !parser.names_division;
        // People end SQL with it.
        parser.sign(";");
        match parser.peek() {
            None => Ok(query),
            Some(_) => Err(parser.unexpected()),
        }
    }
}

/// What a filter is about.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    Workflows,
    OrderedWorkflows,
    Activities,
    Operations,
    Schedules,
}

struct Parser<'a> {
    subject: Subject,
    aliases: &'a Aliases,
    /// The name of the last column, as it is written.
    written: String,
    names_division: bool,
    tokens: Vec<Placed>,
    next: usize,
    end: usize,
    depth: usize,
    conditions: usize,
    values: usize,
    /// What a workflow id has before the id of a schedule or an activity, where the column was named by that.
    id_prefix: &'static str,
}

impl Parser<'_> {
    fn query(&mut self, may_order: bool) -> Result<Query, QueryError> {
        let mut query = Query::default();
        let is_clause = |word: &str| {
            ["ORDER", "GROUP", "LIMIT", "HAVING"]
                .iter()
                .any(|c| c.eq_ignore_ascii_case(word))
        };
        match self.peek() {
            None | Some(Token::Sign(";")) => return Ok(query),
            Some(Token::Word(word)) if is_clause(word) => {}
            Some(_) => query.filter = Some(self.or()?),
        }
        if self.word("GROUP") {
            self.expect_word("BY")?;
            query.group_by = Some(self.group()?);
        }
        if may_order && self.word("ORDER") {
            self.expect_word("BY")?;
            query.order_by = self.order()?;
        }
        for clause in ["HAVING", "ORDER", "LIMIT"] {
            if self.word(clause) {
                let clause = if clause == "ORDER" {
                    "ORDER BY"
                } else {
                    clause
                };
                return Err(QueryError(format!(
                    "operation is not supported: '{clause}' clause"
                )));
            }
        }
        Ok(query)
    }

    fn order(&mut self) -> Result<Vec<Sort>, QueryError> {
        let mut order = Vec::new();
        while order.len() < SORTS_MAX {
            let column = self.column()?;
            if column.is_list() {
                return Err(QueryError(format!(
                    "unable to sort by {}, which has many values; use an attribute of type Keyword",
                    self.written
                )));
            }
            let is_descending = !self.word("ASC") && self.word("DESC");
            order.push(Sort {
                column,
                is_descending,
            });
            if !self.sign(",") {
                return Ok(order);
            }
        }
        Err(QueryError(format!(
            "'ORDER BY' clause has more than {SORTS_MAX} fields"
        )))
    }

    fn group(&mut self) -> Result<Column, QueryError> {
        let column = self.column()?;
        if self.sign(",") {
            return Err(QueryError(
                "operation is not supported: 'GROUP BY' clause supports only a single field"
                    .to_owned(),
            ));
        }
        if !matches!(column, Column::ExecutionStatus | Column::DIVISION) {
            return Err(QueryError(format!(
                "operation is not supported: 'GROUP BY' clause is not supported for search attribute {}",
                self.written
            )));
        }
        Ok(column)
    }

    fn or(&mut self) -> Result<Expr, QueryError> {
        let mut operands = vec![self.and()?];
        while self.word("OR") {
            operands.push(self.and()?);
        }
        Ok(balanced(operands, Expr::Or))
    }

    fn and(&mut self) -> Result<Expr, QueryError> {
        let mut operands = vec![self.not()?];
        while self.word("AND") {
            operands.push(self.not()?);
        }
        Ok(balanced(operands, Expr::And))
    }

    fn not(&mut self) -> Result<Expr, QueryError> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(QueryError(format!(
                "query is nested deeper than {DEPTH_MAX}"
            )));
        }
        let expr = if self.word("NOT") {
            Expr::Not(Box::new(self.not()?))
        } else if self.sign("(") {
            let inner = self.or()?;
            self.expect_sign(")")?;
            inner
        } else {
            self.comparison()?
        };
        self.depth -= 1;
        Ok(expr)
    }

    fn comparison(&mut self) -> Result<Expr, QueryError> {
        self.conditions += 1;
        if self.conditions > CONDITIONS_MAX {
            return Err(QueryError(format!(
                "query has more than {CONDITIONS_MAX} conditions"
            )));
        }
        let column = self.compared_column()?;
        if self.word("IS") {
            let negated = self.word("NOT");
            self.expect_word("NULL")?;
            return Ok(negate(Expr::IsNull(column), negated));
        }
        let signs = [
            ("=", Op::Eq),
            ("!=", Op::Ne),
            ("<=", Op::Le),
            (">=", Op::Ge),
            ("<", Op::Lt),
            (">", Op::Gt),
        ];
        for (sign, op) in signs {
            if self.sign(sign) {
                if column.is_list() && !matches!(op, Op::Eq | Op::Ne) {
                    return Err(self.unsupported(column, sign));
                }
                if column.kind() == Kind::Text {
                    return self.any_term(column).map(|any| negate(any, op == Op::Ne));
                }
                return Ok(self.value(column)?.compare(column, op));
            }
        }
        let negated = self.word("NOT");
        let not = if negated { "NOT " } else { "" };
        let expr = if self.word("IN") {
            if column.kind() == Kind::Text {
                return Err(self.unsupported(column, &format!("{not}IN")));
            }
            self.in_list(column)?
        } else if self.word("BETWEEN") {
            if column.is_list() || column.takes_words() {
                return Err(QueryError(format!(
                    "invalid expression: cannot do range condition on search attribute '{}' of type {}",
                    self.written,
                    column.type_name(),
                )));
            }
            let low = self.value(column)?;
            self.expect_word("AND")?;
            low.between(column, self.value(column)?)
        } else if self.word("STARTS_WITH") {
            if column.kind() != Kind::Keyword {
                return Err(self.unsupported(column, &format!("{not}STARTS_WITH")));
            }
            self.value(column)?.compare(column, Op::StartsWith)
        } else {
            return Err(self.unexpected());
        };
        Ok(negate(expr, negated))
    }

    fn in_list(&mut self, column: Column) -> Result<Expr, QueryError> {
        self.expect_sign("(")?;
        let mut values = Vec::from_iter(self.value(column)?.into_exact());
        while self.sign(",") {
            values.extend(self.value(column)?.into_exact());
        }
        self.expect_sign(")")?;
        Ok(match values.is_empty() {
            true => never(column),
            false => Expr::In { column, values },
        })
    }

    /// Parses the value of a Text comparison, in which whitespace separates terms.
    fn any_term(&mut self, column: Column) -> Result<Expr, QueryError> {
        let Some(Value::Text(text)) = self.value(column)?.into_exact() else {
            return Err(self.unexpected());
        };
        let mut terms = Vec::new();
        for term in text.split_whitespace() {
            let count = words(term).len();
            self.values += count;
            self.check_values()?;
            terms.extend((count > 0).then(|| term.to_owned()));
        }
        if terms.is_empty() {
            return Err(QueryError(
                "invalid expression: unexpected value for Text type search attribute (no tokens found)"
                    .to_owned(),
            ));
        }
        Ok(Expr::Contains { column, terms })
    }

    fn compared_column(&mut self) -> Result<Column, QueryError> {
        let column = self.column()?;
        let describes_schedule = column.describes_schedule() || !self.id_prefix.is_empty();
        if self.subject == Subject::Schedules && !describes_schedule {
            return Err(QueryError(format!(
                "schedules cannot be filtered on {}; use ScheduleId, TemporalSchedulePaused or a custom search attribute",
                self.written
            )));
        }
        Ok(column)
    }

    fn column(&mut self) -> Result<Column, QueryError> {
        let at = self.at();
        let name = match self.peek() {
            Some(Token::Word(name) | Token::Name(name)) => name.clone(),
            _ => return Err(self.unexpected()),
        };
        self.next += 1;
        // A custom attribute of that name is itself.
        let (meant, prefix) = match (name.as_str(), self.subject) {
            (custom, _) if self.aliases.field(custom).is_some() => (custom, ""),
            ("ActivityId", Subject::Activities) => ("WorkflowId", WorkflowId::ACTIVITY_PREFIX),
            ("ActivityType", Subject::Activities) => ("WorkflowType", ""),
            ("OperationId", Subject::Operations) => ("WorkflowId", WorkflowId::OPERATION_PREFIX),
            ("Endpoint", Subject::Operations) => ("TaskQueue", ""),
            ("Service", Subject::Operations) => (standalone_operation::SERVICE_ATTRIBUTE, ""),
            ("Operation", Subject::Operations) => ("WorkflowType", ""),
            (name, _) if column::is_schedule_id(name) => (name, schedule::ID_PREFIX),
            (name, _) => (name, ""),
        };
        self.id_prefix = prefix;
        let column = Column::named(meant, self.aliases).ok_or_else(|| {
            QueryError(format!("invalid search attribute: {name} (position {at})"))
        })?;
        self.names_division |= column == Column::DIVISION;
        self.written = name;
        Ok(column)
    }

    fn check_values(&self) -> Result<(), QueryError> {
        match self.values > VALUES_MAX {
            true => Err(QueryError(format!(
                "query has more than {VALUES_MAX} values"
            ))),
            false => Ok(()),
        }
    }

    fn value(&mut self, column: Column) -> Result<Bounds, QueryError> {
        self.values += 1;
        self.check_values()?;
        let at = self.at();
        let prefixed;
        let literal = match self.peek() {
            Some(Token::Text(id)) if !self.id_prefix.is_empty() => {
                prefixed = format!("{}{id}", self.id_prefix);
                Literal::Text(&prefixed)
            }
            Some(Token::Text(text)) => Literal::Text(text),
            Some(Token::Number(number)) => Literal::Number(number),
            Some(Token::Word(word)) if column.takes_words() => Literal::Word(word),
            _ => return Err(self.unexpected()),
        };
        let value = literal::bounds(column, literal).map_err(|why| {
            let shown = self.peek().map(Token::shown).unwrap_or_default();
            QueryError(format!(
                "invalid value for search attribute {} of type {}: '{shown}'{why} (position {at})",
                self.written,
                column.type_name(),
            ))
        })?;
        self.next += 1;
        Ok(value)
    }

    fn peek(&self) -> Option<&Token> {
        self.tokens.get(self.next).map(|placed| &placed.token)
    }

    fn at(&self) -> usize {
        self.tokens
            .get(self.next)
            .map_or(self.end, |placed| placed.at)
    }

    fn word(&mut self, wanted: &str) -> bool {
        let found =
            matches!(self.peek(), Some(Token::Word(word)) if word.eq_ignore_ascii_case(wanted));
        self.next += usize::from(found);
        found
    }

    fn sign(&mut self, wanted: &str) -> bool {
        let found = matches!(self.peek(), Some(Token::Sign(sign)) if *sign == wanted);
        self.next += usize::from(found);
        found
    }

    fn expect_word(&mut self, wanted: &str) -> Result<(), QueryError> {
        if self.word(wanted) {
            Ok(())
        } else {
            Err(self.unexpected())
        }
    }

    fn expect_sign(&mut self, wanted: &str) -> Result<(), QueryError> {
        if self.sign(wanted) {
            Ok(())
        } else {
            Err(self.unexpected())
        }
    }

    fn unexpected(&self) -> QueryError {
        QueryError::syntax(self.at(), self.peek().map(Token::shown).unwrap_or_default())
    }

    fn unsupported(&self, column: Column, operator: &str) -> QueryError {
        QueryError(format!(
            "operation is not supported: operator '{operator}' not supported for {} type search attribute '{}'",
            column.type_name(),
            self.written,
        ))
    }
}

/// Joins one or more operands into a tree of logarithmic depth, which fits the stack and SQLite.
fn balanced(mut operands: Vec<Expr>, join: fn(Box<Expr>, Box<Expr>) -> Expr) -> Expr {
    if operands.len() == 1 {
        return operands.remove(0);
    }
    let right = balanced(operands.split_off(operands.len().div_ceil(2)), join);
    join(Box::new(balanced(operands, join)), Box::new(right))
}

fn negate(expr: Expr, negated: bool) -> Expr {
    if negated {
        Expr::Not(Box::new(expr))
    } else {
        expr
    }
}
