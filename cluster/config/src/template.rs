//! The part of Temporal's configuration templates that reads the environment: pipelines of `env`,
//! `default`, `quote`, `lower` and `upper`. Conditions, loops and variables are rejected.

use crate::environment::Environment;

/// Temporal looks for the marker comment in this many bytes at the start of the file.
const MARKER_WITHIN: usize = 1_024;
/// Maximum nesting of parentheses.
const DEPTH_MAX: usize = 16;

/// The result of an action.
pub(crate) enum Rendered {
    /// A non-empty value from the environment.
    Variable { name: String, value: String },
    /// Text from the file that passed through `quote`.
    Quoted(String),
    /// Other text from the file.
    Yaml(String),
}

/// Evaluates an action. Each method consumes the text that it has evaluated.
struct Evaluator<'a, 'b> {
    rest: &'a str,
    environment: &'b Environment<'b>,
}

/// Whether the file has the comment `# enable-template` near its start.
pub(crate) fn is_enabled(text: &str) -> bool {
    let start = String::from_utf8_lossy(&text.as_bytes()[..text.len().min(MARKER_WITHIN)]);
    let mut comments = start.lines().filter(|l| l.trim_start().starts_with('#'));
    comments.any(|line| line.contains("enable-template"))
}

/// Whether the text after `{{` looks like an action that reads an environment variable.
pub(crate) fn reads_environment(text: &str) -> bool {
    let action = text.split(['{', '}', '\n']).next().unwrap_or_default();
    let mut signs = [".Env.", "env \"", "env \\\""].into_iter();
    signs.any(|sign| action.contains(sign))
}

/// Evaluates the action that follows `{{`. Returns its result and the text after `}}`.
pub(crate) fn render<'a>(
    text: &'a str,
    environment: &Environment<'_>,
) -> Result<(Rendered, &'a str), String> {
    let rest = text.strip_prefix('-').unwrap_or(text);
    let mut evaluator = Evaluator { rest, environment };
    let rendered = evaluator.comment().or_else(|| evaluator.pipeline(0));
    match rendered {
        Some(rendered) if evaluator.take("}}") || evaluator.take("-}}") => {
            Ok((rendered, evaluator.rest))
        }
        // The action is not repeated: its default may be a password.
        _ => Err(
            "this template action is not supported; use `env \"NAME\"` with `default`, \
                  `quote`, `lower` or `upper`, or render the file first"
                .to_owned(),
        ),
    }
}

impl Rendered {
    fn text(&mut self) -> &mut String {
        match self {
            Self::Variable { value: text, .. } | Self::Quoted(text) | Self::Yaml(text) => text,
        }
    }
}

impl Evaluator<'_, '_> {
    fn take(&mut self, token: &str) -> bool {
        let rest = self.rest.trim_start().strip_prefix(token);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn comment(&mut self) -> Option<Rendered> {
        let inside = self.rest.trim_start().strip_prefix("/*")?;
        let (comment, rest) = inside.split_once("*/")?;
        self.rest = rest;
        // Later lines keep their numbers.
        Some(Rendered::Yaml(comment.matches('\n').collect()))
    }

    fn pipeline(&mut self, depth: usize) -> Option<Rendered> {
        let mut value = self.operand(depth).or_else(|| self.call(None, depth))?;
        while self.take("|") {
            value = self.call(Some(value), depth)?;
        }
        Some(value)
    }

    /// Calls a function. The value from the pipe is its last argument.
    fn call(&mut self, piped: Option<Rendered>, depth: usize) -> Option<Rendered> {
        let functions = ["env", "default", "quote", "lower", "upper"];
        let function = functions.into_iter().find(|name| self.take(name))?;
        let operands = std::iter::from_fn(|| self.operand(depth));
        let mut arguments: Vec<_> = operands.chain(piped).collect();
        let mut last = arguments.pop()?;
        Some(match (function, arguments.len()) {
            ("env", 0) => match (self.environment)(last.text()).filter(|v| !v.is_empty()) {
                Some(value) => {
                    let name = last.text().clone();
                    Rendered::Variable { name, value }
                }
                None => Rendered::Yaml(String::new()),
            },
            ("default", 1) if last.text().is_empty() => arguments.pop()?,
            ("default", 1) => last,
            ("quote", 0) => match last {
                Rendered::Yaml(text) => Rendered::Quoted(text),
                other => other,
            },
            ("lower" | "upper", 0) => {
                let text = last.text();
                *text = match function {
                    "lower" => text.to_lowercase(),
                    _ => text.to_uppercase(),
                };
                last
            }
            _ => return None,
        })
    }

    /// A string, a number or a pipeline in parentheses. Consumes nothing if there is none.
    fn operand(&mut self, depth: usize) -> Option<Rendered> {
        let start = self.rest.trim_start();
        if depth < DEPTH_MAX && self.take("(") {
            let value = self.pipeline(depth + 1).filter(|_| self.take(")"));
            if value.is_none() {
                self.rest = start;
            }
            return value;
        }
        let (text, length) = if start.starts_with('"') {
            // Go's common escapes are those of JSON.
            let mut strings = serde_json::Deserializer::from_str(start).into_iter::<String>();
            (strings.next()?.ok()?, strings.byte_offset())
        } else {
            let digits = start.find(|c: char| !c.is_ascii_digit());
            let digits = digits.filter(|digits| *digits > 0)?;
            (start[..digits].to_owned(), digits)
        };
        self.rest = &start[length..];
        Some(Rendered::Yaml(text))
    }
}
