//! Expands `${NAME}`, `${NAME:-default}`, `$$` and template actions in the configuration.
//!
//! Each reference becomes a placeholder before the YAML is parsed, and gets its value afterwards.
//! YAML therefore never interprets a value's characters, and a reference in a comment has no effect.

use crate::{
    template::{self, Environment, Piece, Value},
    yaml::{Content, Node, Problem, child_key, is_within},
};

/// A placeholder is an index between these two private-use characters.
const OPEN: char = '\u{e000}';
const CLOSE: char = '\u{e001}';

const UNRENDERED: &str = "`{{ ... }}` is a template action, but the file is not marked as a template; render the \
    file first, or start it with `# enable-template` and write `{{ env \"NAME\" }}`";

/// The parsed configuration with all references expanded.
pub(crate) struct Expanded {
    pub(crate) root: Node,
    /// Warnings about text that may not mean what its author intended.
    pub(crate) notices: Vec<String>,
    /// The dotted key, variable name and value of each use of the environment.
    uses: Vec<(String, String, String)>,
    /// Unquoted values that are template actions, in a file that is not a template.
    unrendered: Vec<Problem>,
}

/// What a placeholder stands for.
enum Reference {
    Variable {
        name: String,
        value: String,
    },
    Literal(String),
    /// `$$`.
    Dollar,
    /// The start of a template action in a file that is not a template.
    Unrendered,
    Invalid(String),
}

/// The text with placeholders.
#[derive(Default)]
struct Scanned {
    text: String,
    references: Vec<Reference>,
}

struct Resolver<'a> {
    references: &'a [Reference],
    notices: Vec<String>,
    uses: Vec<(String, String, String)>,
    unrendered: Vec<Problem>,
}

impl Expanded {
    pub(crate) fn parse(text: &str, environment: &Environment<'_>) -> Result<Self, Problem> {
        let scanned = Scanned::of(text.trim_start_matches('\u{feff}'), environment)?;
        let references = &scanned.references;
        let mut root = Node::parse(&scanned.text).map_err(|mut problem| {
            if references
                .iter()
                .any(|r| matches!(r, Reference::Unrendered))
            {
                problem.text = format!("{}. {UNRENDERED}", problem.text);
            }
            problem
        })?;
        let mut resolver = Resolver {
            references,
            notices: Vec::new(),
            uses: Vec::new(),
            unrendered: Vec::new(),
        };
        resolver.node(&mut root, "")?;
        Ok(Self {
            root,
            notices: resolver.notices,
            uses: resolver.uses,
            unrendered: resolver.unrendered,
        })
    }

    /// Rejects a template action that nothing rendered, unless its key is one of `ignored`.
    pub(crate) fn check_rendered(&mut self, ignored: &[String]) -> Result<(), Problem> {
        let is_used = |problem: &Problem| !ignored.iter().any(|key| is_within(&problem.key, key));
        self.unrendered.drain(..).find(is_used).map_or(Ok(()), Err)
    }

    /// Returns the first template action at or below `key` that nothing rendered.
    pub(crate) fn unrendered_within(&self, key: &str) -> Option<Problem> {
        let found = self.unrendered.iter().find(|p| is_within(&p.key, key))?;
        Some(Problem::new(found.line, &found.key, &found.text))
    }

    /// If the error quotes a value that its key took from the environment, shows the variable's
    /// name instead. Other text is never changed: a gap in a known message would reveal the value.
    pub(crate) fn redact(&self, mut problem: Problem) -> Problem {
        let uses = self.uses.iter();
        for (_, name, value) in uses.filter(|(key, ..)| is_within(key, &problem.key)) {
            let text = &problem.text;
            let whole = text.contains(&format!("`{value}`")).then_some(&**value);
            let overlaps = |quoted: &&str| {
                let (quoted, value) = (quoted.to_lowercase(), value.to_lowercase());
                quoted.contains(&value) || value.contains(&quoted)
            };
            if let Some(quoted) = whole.or(text.split('`').nth(1).filter(overlaps)) {
                problem.text = text.replacen(&format!("`{quoted}`"), &format!("`${{{name}}}`"), 1);
            }
        }
        problem
    }
}

impl Scanned {
    fn of(text: &str, environment: &Environment<'_>) -> Result<Self, Problem> {
        let pieces = match template::is_enabled(text) {
            true => template::render(text, environment)?,
            false => vec![Piece::Text(text)],
        };
        let mut scanned = Self::default();
        for piece in pieces {
            match piece {
                Piece::Text(text) => scanned.scan(text, environment),
                Piece::Value(Value::Variable { name, value }) => {
                    scanned.push_variable(&name, value)
                }
                Piece::Value(Value::Quoted(text)) => scanned.push(Reference::Literal(text)),
                Piece::Value(other) => scanned.text += other.text(),
            }
        }
        Ok(scanned)
    }

    fn scan(&mut self, text: &str, environment: &Environment<'_>) {
        // No reference extends past a `}` or a line's end. Finding those once keeps the time linear.
        for segment in text.split_inclusive(['}', '\n']) {
            self.scan_segment(segment, environment);
        }
    }

    fn scan_segment(&mut self, mut rest: &str, environment: &Environment<'_>) {
        while let Some(next) = rest.chars().next() {
            if let Some(after) = rest.strip_prefix("$$") {
                self.push(Reference::Dollar);
                rest = after;
            } else if let Some(after) = rest.strip_prefix("${") {
                rest = self.variable(after, environment);
            } else {
                if rest
                    .strip_prefix("{{")
                    .is_some_and(template::reads_environment)
                {
                    self.push(Reference::Unrendered);
                }
                match next {
                    OPEN => self.push(Reference::Literal(OPEN.into())),
                    _ => self.text.push(next),
                }
                rest = &rest[next.len_utf8()..];
            }
        }
    }

    fn push(&mut self, reference: Reference) {
        self.text += &format!("{OPEN}{}{CLOSE}", self.references.len());
        self.references.push(reference);
    }

    fn push_variable(&mut self, name: &str, value: String) {
        // In the place of a key, the variable holds a piece of YAML rather than one value.
        let before = self.text.trim_end_matches([' ', '\t']);
        if before.is_empty() || before.ends_with(['\n', '{']) {
            self.text += &value;
        } else {
            let name = name.to_owned();
            self.push(Reference::Variable { name, value });
        }
    }

    /// Expands the reference that follows `${`, and returns the rest of its segment.
    fn variable<'a>(&mut self, text: &'a str, environment: &Environment<'_>) -> &'a str {
        let Some(reference) = text.strip_suffix('}') else {
            let problem = "`${` has no closing `}`; write `$${` for these two characters";
            self.push(Reference::Invalid(problem.to_owned()));
            return text;
        };
        let (name, default) = match reference.split_once(":-") {
            Some((name, default)) => (name, Some(default)),
            None => (reference, None),
        };
        match (environment(name).filter(|value| !value.is_empty()), default) {
            (Some(value), _) => self.push_variable(name, value),
            (None, Some(default)) => self.text += default,
            (None, None) => self.push(Reference::Invalid(format!(
                "the environment variable {name} is not set; set it, or give a default with ${{{name}:-...}}"
            ))),
        }
        ""
    }
}

impl Resolver<'_> {
    fn node(&mut self, node: &mut Node, key: &str) -> Result<(), Problem> {
        match &mut node.content {
            Content::Null => {}
            Content::Text { text, is_plain } => {
                *text = self.text(text, *is_plain, node.line, key)?
            }
            Content::List(items) => {
                for item in items {
                    self.node(item, key)?;
                }
            }
            Content::Map(entries) => {
                for entry in entries {
                    entry.key = self.text(&entry.key, true, entry.line, key)?;
                    self.node(&mut entry.value, &child_key(key, &entry.key))?;
                }
            }
        }
        Ok(())
    }

    fn text(
        &mut self,
        text: &str,
        is_plain: bool,
        line: usize,
        key: &str,
    ) -> Result<String, Problem> {
        let at = |text: &str| Problem::new(line, key, text);
        let mut pieces = text.split(OPEN);
        let mut resolved = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let found = piece.split_once(CLOSE).and_then(|(index, after)| {
                Some((self.references.get(index.parse::<usize>().ok()?)?, after))
            });
            let Some((reference, after)) = found else {
                resolved.push(OPEN);
                resolved += piece;
                continue;
            };
            match reference {
                Reference::Variable { name, value } => {
                    resolved += value;
                    let used = (key.to_owned(), name.clone(), value.clone());
                    self.uses.push(used);
                }
                Reference::Literal(text) => resolved += text,
                Reference::Dollar => {
                    resolved.push('$');
                    let notice = "`$$` is read as one `$`; write `$$$$` for two";
                    self.notices.push(at(notice).to_string());
                }
                Reference::Unrendered if is_plain && resolved.is_empty() => {
                    self.unrendered.push(at(UNRENDERED));
                }
                Reference::Unrendered => {
                    let notice = format!("the value is used as written. {UNRENDERED}");
                    self.notices.push(at(&notice).to_string());
                }
                Reference::Invalid(problem) => return Err(at(problem)),
            }
            resolved += after;
        }
        self.notices.dedup();
        Ok(resolved)
    }
}
