//! Renders Temporal's configuration templates: Go's `if`, `else`, `with`, `range` and variables.
//!
//! Line breaks are never removed, even in a skipped branch or by `{{-`, so that an error in the
//! rendered YAML has the line number of the template.

mod expression;

use expression::{Scope, Token};

pub(crate) use expression::{Environment, Value};

use crate::yaml::Problem;

/// Temporal looks for the marker comment in this many bytes at the start of the file.
const MARKER_WITHIN: usize = 1_024;

/// The action is not repeated: its default may be a password.
const UNSUPPORTED: &str = "this template action is not supported, or uses an undefined variable; \
    see the functions in docs/reference/configuration.md, or render the file first";

const TOO_LARGE: &str =
    "this template repeats or copies more than 8 MiB of text; render the file first";

/// A part of the rendered file.
pub(crate) enum Piece<'a> {
    Text(&'a str),
    Value(Value),
}

/// An `if`, `with` or `range` whose `end` has not been reached.
struct Block<'a> {
    /// The text after the opening action.
    body: &'a str,
    is_rendering: bool,
    /// Whether all later branches are skipped.
    is_decided: bool,
    /// The remaining items of a `range`.
    items: std::vec::IntoIter<Value>,
    /// The number of variables that outlive the block.
    outer_variables: usize,
}

struct Renderer<'a, 'e> {
    rest: &'a str,
    scope: Scope<'a, 'e>,
    blocks: Vec<Block<'a>>,
    pieces: Vec<Piece<'a>>,
}

/// Whether the file has the comment `# enable-template` near its start, or a line that starts with
/// a condition. The templates of Temporal's older images have no marker.
pub(crate) fn is_enabled(text: &str) -> bool {
    let start = String::from_utf8_lossy(&text.as_bytes()[..text.len().min(MARKER_WITHIN)]);
    let mut comments = start.lines().filter(|l| l.trim_start().starts_with('#'));
    let mut actions = text
        .lines()
        .filter_map(|l| l.trim_start().strip_prefix("{{"));
    comments.any(|line| line.contains("enable-template"))
        || actions.any(|action| action.trim_start_matches(['-', ' ']).starts_with("if "))
}

/// Whether the text after `{{` looks like an action that reads an environment variable.
pub(crate) fn reads_environment(text: &str) -> bool {
    let action = text.split(['{', '}', '\n']).next().unwrap_or_default();
    let mut signs = [".Env.", "env \"", "env \\\""].into_iter();
    signs.any(|sign| action.contains(sign))
}

pub(crate) fn render<'a>(
    text: &'a str,
    environment: &Environment<'_>,
) -> Result<Vec<Piece<'a>>, Problem> {
    let problem_before = |rest: &str, message: &str| {
        let line = text[..text.len() - rest.len()].matches('\n').count() + 1;
        Problem::new(line, "", message)
    };
    let mut renderer = Renderer {
        rest: text,
        scope: Scope {
            environment,
            variables: Vec::new(),
            work: Default::default(),
        },
        blocks: Vec::new(),
        pieces: Vec::new(),
    };
    while let Some((before, action)) = renderer.rest.split_once("{{") {
        match renderer.is_rendering() {
            true => renderer.pieces.push(Piece::Text(before)),
            false => renderer.keep_line_breaks(before),
        }
        let executed = renderer.execute(action);
        let lines = before.matches('\n').count();
        if renderer.scope.charge(before.len(), lines + 1).is_none() {
            return Err(problem_before(action, TOO_LARGE));
        }
        executed.ok_or_else(|| problem_before(action, UNSUPPORTED))?;
    }
    if let Some(open) = renderer.blocks.last() {
        return Err(problem_before(
            open.body,
            "this template action has no `{{ end }}`",
        ));
    }
    renderer.pieces.push(Piece::Text(renderer.rest));
    Ok(renderer.pieces)
}

impl<'a> Renderer<'a, '_> {
    fn is_rendering(&self) -> bool {
        self.blocks.last().is_none_or(|block| block.is_rendering)
    }

    fn keep_line_breaks(&mut self, skipped: &'a str) {
        self.pieces.extend(skipped.matches('\n').map(Piece::Text));
    }

    /// Executes the action that follows `{{`. Returns `None` if it is invalid.
    fn execute(&mut self, action: &'a str) -> Option<()> {
        use Token::Word;
        let (tokens, rest) = expression::tokenize(action)?;
        let text = &action[..action.len() - rest.len()];
        self.scope.charge(text.len(), text.matches('\n').count())?;
        self.rest = rest;
        match tokens.as_slice() {
            [] => self.keep_line_breaks(text),
            [Word("if"), condition @ ..] => {
                self.open_block();
                self.enter_branch(condition)?;
            }
            [Word("else"), Word("if"), condition @ ..] => self.enter_branch(condition)?,
            [Word("else")] => self.enter_branch(&[Word("true")])?,
            [Word("range"), list @ ..] => self.enter_loop(list, |value| match value {
                Value::List(items) => Some(items),
                _ => None,
            })?,
            [Word("with"), value @ ..] => self.enter_loop(value, |value| {
                Some(Vec::from_iter(value.is_true().then_some(value)))
            })?,
            [Word("end")] => {
                if !self.next_item()? {
                    self.blocks.pop();
                }
            }
            // Skipping these would pair their `end` with another block.
            [Word("define" | "block" | "else"), ..] => return None,
            _ if !self.is_rendering() => {}
            [Word(name), Word(":="), value @ ..] if name.starts_with('$') => {
                let value = self.scope.evaluate(value)?;
                self.scope.variables.push((*name, value));
            }
            [Word(name), Word("="), value @ ..] => {
                let value = self.scope.evaluate(value)?;
                self.scope
                    .variables
                    .iter_mut()
                    .rfind(|(known, _)| known == name)?
                    .1 = value;
            }
            pipeline => match self.scope.evaluate(pipeline)? {
                Value::List(_) => return None,
                value => self.pieces.push(Piece::Value(value)),
            },
        }
        Some(())
    }

    fn open_block(&mut self) {
        self.blocks.push(Block {
            body: self.rest,
            is_rendering: false,
            is_decided: !self.is_rendering(),
            items: Default::default(),
            outer_variables: self.scope.variables.len(),
        });
    }

    fn enter_branch(&mut self, condition: &[Token<'_>]) -> Option<()> {
        let block = self.blocks.last_mut()?;
        block.is_rendering = !block.is_decided && self.scope.evaluate(condition)?.is_true();
        block.is_decided |= block.is_rendering;
        Some(())
    }

    /// Opens a block that is rendered once for each item of the pipeline's value.
    fn enter_loop(
        &mut self,
        pipeline: &[Token<'_>],
        items: fn(Value) -> Option<Vec<Value>>,
    ) -> Option<()> {
        self.open_block();
        let block = self.blocks.last_mut()?;
        if !block.is_decided {
            block.items = items(self.scope.evaluate(pipeline)?)?.into_iter();
            self.next_item()?;
        }
        Some(())
    }

    /// Drops the block's variables, and restarts its body if it has another item.
    fn next_item(&mut self) -> Option<bool> {
        let block = self.blocks.last_mut()?;
        self.scope.variables.truncate(block.outer_variables);
        let Some(item) = block.items.next() else {
            return Some(false);
        };
        self.scope.variables.push((".", item));
        (block.is_rendering, block.is_decided) = (true, true);
        self.rest = block.body;
        Some(true)
    }
}
