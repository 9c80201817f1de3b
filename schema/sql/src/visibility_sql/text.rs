//! Filters on Text attributes as SQL, for SQLite and PostgreSQL.
//!
//! A term matches if the row's phrase contains it. The row's word list is checked as well, because
//! PostgreSQL indexes it.
//!
//! A row that release 0.2.0 wrote has a word list with accents and no phrase, until the search
//! attribute backfill rewrites it. If such a row has all words of a term but does not contain the
//! term as written, the condition is null. Neither `=` nor `!=` then selects it for a batch job.

use std::fmt::Write;

use schema_store::visibility::{
    query::{Column, Value},
    text::{phrase, words},
};
use serde_json::json;

use super::{Dialect, Statement, sql_of};
use crate::search_attributes::{WORDS, phrase_key, unfolded_words};

impl Statement {
    /// Adds a condition that holds if any term matches. The tree is balanced, because SQLite limits
    /// the depth of expressions.
    pub(super) fn any_term(&mut self, column: Column, terms: &[String]) {
        match terms {
            [] => self.push("FALSE"),
            [term] => self.term(column, term),
            _ => {
                let (left, right) = terms.split_at(terms.len() / 2);
                self.push("(");
                self.any_term(column, left);
                self.push(") OR (");
                self.any_term(column, right);
                self.push(")");
            }
        }
    }

    fn term(&mut self, column: Column, term: &str) {
        let (position, present) = match self.dialect {
            Dialect::Sqlite => ("instr", sql_of(self.dialect, column).into_owned()),
            _ => ("strpos", format!("(search_attributes -> '{WORDS}')")),
        };
        let folded = words(term);
        let unfolded: Vec<_> = unfolded_words(term).collect();
        let mut has_words = self.has_all(column, &folded);
        if unfolded != folded && !unfolded.is_empty() {
            has_words = format!("{has_words} OR {}", self.has_all(column, &unfolded));
        }
        let name = column.name();
        let without_phrase = if folded.len() == 1 {
            "TRUE".to_owned()
        } else {
            let term = self.bind(Value::Text(format!(" {term} ")));
            let text = format!("' ' || (search_attributes -> 'Text' ->> '{name}') || ' '");
            format!("NULLIF({position}(lower({text}), lower({term})) > 0, FALSE)")
        };
        let stored = format!("search_attributes -> '{WORDS}' ->> '{}'", phrase_key(name));
        let wanted = self.bind(Value::Text(phrase(term)));
        let _ = write!(
            self.sql,
            "{present} IS NOT NULL AND COALESCE({position}({stored}, {wanted}) > 0, {without_phrase}) \
             AND ({has_words})"
        );
    }

    /// Returns a condition that holds if the row's word list has all of `words`.
    fn has_all(&mut self, column: Column, words: &[String]) -> String {
        match self.dialect {
            Dialect::Sqlite => {
                let wanted = self.bind(Value::Text(json!(words).to_string()));
                let stored = sql_of(self.dialect, column);
                format!(
                    "NOT EXISTS (SELECT 1 FROM json_each({wanted}) AS wanted \
                     WHERE wanted.value NOT IN (SELECT value FROM json_each({stored})))"
                )
            }
            _ => {
                let wanted = self.bind(Value::Text(json!({ column.name(): words }).to_string()));
                format!("(search_attributes -> '{WORDS}') @> CAST({wanted} AS JSONB)")
            }
        }
    }
}
