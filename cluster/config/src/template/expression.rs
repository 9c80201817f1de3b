//! Evaluates the pipeline of one template action. `None` means that it is invalid or unsupported.

use std::cell::Cell;

/// The bytes that one rendering may read and copy. Loops and variables multiply a short template.
const WORK_MAX: usize = 8 << 20;

/// Maximum nesting of parentheses.
const DEPTH_MAX: usize = 16;

/// Returns the value of an environment variable.
pub(crate) type Environment<'a> = dyn Fn(&str) -> Option<String> + 'a;

/// The result of a pipeline.
#[derive(Clone)]
pub(crate) enum Value {
    /// Text that derives from an environment variable. YAML must not interpret it.
    Variable {
        name: String,
        value: String,
    },
    /// Text from the file that passed through `quote`.
    Quoted(String),
    /// Other text from the file.
    Yaml(String),
    Bool(bool),
    List(Vec<Value>),
}

pub(super) enum Token<'a> {
    Word(&'a str),
    Literal(String),
}

/// The names that a pipeline can read.
pub(super) struct Scope<'a, 'e> {
    pub(super) environment: &'e Environment<'e>,
    /// Innermost last.
    pub(super) variables: Vec<(&'a str, Value)>,
    /// The bytes that were read and copied so far.
    pub(super) work: Cell<usize>,
}

/// Splits the action that follows `{{`. Also returns the text after `}}`.
pub(super) fn tokenize(action: &str) -> Option<(Vec<Token<'_>>, &str)> {
    let mut rest = action.strip_prefix('-').unwrap_or(action);
    let mut tokens = Vec::new();
    loop {
        rest = rest.trim_start();
        if let Some(after) = rest.strip_prefix("}}").or(rest.strip_prefix("-}}")) {
            return Some((tokens, after));
        }
        let length = if rest.starts_with("/*") {
            rest.find("*/")? + 2
        } else if rest.starts_with('"') {
            // Go's common escapes are those of JSON.
            let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
            tokens.push(Token::Literal(strings.next()?.ok()?));
            strings.byte_offset()
        } else {
            let length = match rest.find(|c: char| !c.is_alphanumeric() && !"$._".contains(c))? {
                0 if rest.starts_with(":=") => 2,
                0 => rest.chars().next()?.len_utf8(),
                length => length,
            };
            tokens.push(Token::Word(&rest[..length]));
            length
        };
        rest = &rest[length..];
    }
}

impl Value {
    pub(crate) fn text(&self) -> &str {
        match self {
            Self::Variable { value: text, .. } | Self::Quoted(text) | Self::Yaml(text) => text,
            Self::Bool(true) => "true",
            Self::Bool(false) => "false",
            Self::List(_) => "",
        }
    }

    pub(super) fn is_true(&self) -> bool {
        match self {
            Self::Bool(value) => *value,
            Self::List(items) => !items.is_empty(),
            other => !other.text().is_empty(),
        }
    }

    /// Returns other text with the origin of this value.
    fn with_text(&self, text: impl Into<String>) -> Self {
        match self {
            Self::Variable { name, .. } => Self::Variable {
                name: name.clone(),
                value: text.into(),
            },
            Self::Quoted(_) => Self::Quoted(text.into()),
            _ => Self::Yaml(text.into()),
        }
    }
}

impl Scope<'_, '_> {
    /// Adds `bytes` of text in `values` separate values to the work. Returns `None` beyond the limit.
    pub(super) fn charge(&self, bytes: usize, values: usize) -> Option<()> {
        self.work
            .set(self.work.get() + bytes + values * size_of::<Value>());
        (self.work.get() <= WORK_MAX).then_some(())
    }

    fn charge_for(&self, value: &Value) -> Option<()> {
        match value {
            Value::List(items) => items.iter().try_for_each(|item| self.charge_for(item)),
            Value::Variable { name, value } => self.charge(name.len() + value.len(), 1),
            other => self.charge(other.text().len(), 1),
        }
    }

    pub(super) fn evaluate(&self, mut tokens: &[Token<'_>]) -> Option<Value> {
        let value = self.pipeline(&mut tokens, 0)?;
        tokens.is_empty().then_some(value)
    }

    fn pipeline(&self, tokens: &mut &[Token<'_>], depth: usize) -> Option<Value> {
        let mut value = self.command(tokens, None, depth)?;
        while let [Token::Word("|"), rest @ ..] = *tokens {
            *tokens = rest;
            value = self.command(tokens, Some(value), depth)?;
        }
        Some(value)
    }

    /// Evaluates an operand or a call. The value from the pipe is the call's last argument.
    fn command(
        &self,
        tokens: &mut &[Token<'_>],
        piped: Option<Value>,
        depth: usize,
    ) -> Option<Value> {
        let function = match tokens.first()? {
            Token::Word(word)
                if word.starts_with(char::is_alphabetic) && word.parse::<bool>().is_err() =>
            {
                *word
            }
            _ => return self.operand(tokens, depth).filter(|_| piped.is_none()),
        };
        tokens.split_off_first();
        let starts_with_field =
            matches!(tokens.first(), Some(Token::Word(word)) if word.starts_with(".Env."));
        let mut arguments = Vec::new();
        while !matches!(tokens.first(), None | Some(Token::Word("|" | ")"))) {
            arguments.push(self.operand(tokens, depth)?);
        }
        arguments.extend(piped);
        // Temporal's older images render with dockerize, whose `default` takes the fallback last.
        if function == "default" && starts_with_field {
            arguments.reverse();
        }
        let value = self.call(function, &arguments)?;
        self.charge_for(&value).map(|()| value)
    }

    fn call(&self, function: &str, arguments: &[Value]) -> Option<Value> {
        Some(match (function, arguments) {
            ("env", [name]) => self.read_environment(name.text()),
            ("default", [_, value]) if value.is_true() => value.clone(),
            ("default", [fallback, _]) => fallback.clone(),
            ("quote", [value @ Value::Variable { .. }]) => value.clone(),
            ("quote", [value]) => Value::Quoted(value.text().to_owned()),
            ("lower", [value]) => value.with_text(value.text().to_lowercase()),
            ("upper", [value]) => value.with_text(value.text().to_uppercase()),
            ("trim", [value]) => value.with_text(value.text().trim()),
            ("eq", [first, others @ ..]) if !others.is_empty() => {
                Value::Bool(others.iter().any(|other| other.text() == first.text()))
            }
            ("ne", [left, right]) => Value::Bool(left.text() != right.text()),
            ("not", [value]) => Value::Bool(!value.is_true()),
            ("and", [.., last]) => arguments
                .iter()
                .find(|a| !a.is_true())
                .unwrap_or(last)
                .clone(),
            ("or" | "coalesce", [.., last]) => arguments
                .iter()
                .find(|a| a.is_true())
                .unwrap_or(last)
                .clone(),
            ("print", [first, ..]) => {
                let origin = arguments
                    .iter()
                    .find(|a| matches!(a, Value::Variable { .. }));
                origin
                    .unwrap_or(first)
                    .with_text(arguments.iter().map(Value::text).collect::<String>())
            }
            ("split", [value, separator]) | ("splitList", [separator, value]) => {
                let parts = value.text().split(separator.text());
                self.charge(0, parts.clone().count())?;
                Value::List(parts.map(|part| value.with_text(part)).collect())
            }
            _ => return None,
        })
    }

    fn operand(&self, tokens: &mut &[Token<'_>], depth: usize) -> Option<Value> {
        let word = match tokens.split_off_first()? {
            Token::Literal(text) => return Some(Value::Yaml(text.clone())),
            Token::Word(word) => *word,
        };
        if word == "(" && depth < DEPTH_MAX {
            let value = self.pipeline(tokens, depth + 1)?;
            matches!(tokens.split_off_first()?, Token::Word(")")).then_some(value)
        } else if let Some(name) = word.strip_prefix(".Env.") {
            Some(self.read_environment(name))
        } else if let Ok(value) = word.parse() {
            Some(Value::Bool(value))
        } else if word.bytes().all(|byte| byte.is_ascii_digit()) {
            Some(Value::Yaml(word.to_owned()))
        } else {
            let (_, value) = self.variables.iter().rfind(|(name, _)| *name == word)?;
            self.charge_for(value).map(|()| value.clone())
        }
    }

    fn read_environment(&self, name: &str) -> Value {
        match (self.environment)(name).filter(|value| !value.is_empty()) {
            Some(value) => Value::Variable {
                name: name.to_owned(),
                value,
            },
            None => Value::Yaml(String::new()),
        }
    }
}
