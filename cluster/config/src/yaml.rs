//! A YAML document as a tree that keeps each scalar's exact text and each node's line.
//!
//! Aliases and merge keys are expanded, within a size limit. Scalars get their type only when a
//! key is read, so `0123` stays `0123` as a password.

mod reader;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use base64::{Engine, prelude::BASE64_STANDARD};
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, StrInput, Tag};

pub(crate) use reader::read;

/// Maximum nesting of lists and maps.
const DEPTH_MAX: usize = 64;
/// Maximum estimated size of all copies that anchors and aliases make.
const COPIED_BYTES_MAX: usize = 64 << 20;

/// A value and the line on which it starts.
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) line: usize,
    pub(crate) content: Content,
}

#[derive(Clone)]
pub(crate) enum Content {
    Null,
    /// A scalar. Only a plain (unquoted) scalar can be inferred to be a number or a boolean.
    Text {
        text: String,
        is_plain: bool,
    },
    List(Vec<Node>),
    Map(Vec<Entry>),
}

/// A key of a map, with its value.
#[derive(Clone)]
pub(crate) struct Entry {
    pub(crate) key: String,
    pub(crate) line: usize,
    pub(crate) value: Node,
}

/// An error in a document.
#[derive(Debug)]
pub(crate) struct Problem {
    /// 0 if unknown.
    pub(crate) line: usize,
    /// The dotted key; empty if unknown.
    pub(crate) key: String,
    pub(crate) text: String,
}

struct Builder<'a> {
    events: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Node>,
    copied_bytes: usize,
}

impl Node {
    /// Parses a text with at most one document. An empty text is null.
    pub(crate) fn parse(text: &str) -> Result<Self, Problem> {
        let mut builder = Builder {
            events: Parser::new_from_str(text.trim_start_matches('\u{feff}')),
            anchors: BTreeMap::new(),
            copied_bytes: 0,
        };
        let mut root = Self {
            line: 1,
            content: Content::Null,
        };
        while let Some(document) = builder.node(0)? {
            match (&root.content, &document.content) {
                (_, Content::Null) => {}
                (Content::Null, _) => root = document,
                _ => {
                    let text = "a second YAML document starts here; remove the `---` before it";
                    return Err(Problem::new(document.line, "", text));
                }
            }
        }
        Ok(root)
    }

    /// The text of a scalar that is not null.
    pub(crate) fn text(&self) -> Option<&str> {
        match &self.content {
            Content::Text { text, .. } => Some(text),
            _ => None,
        }
    }

    /// Whether the value is null or an empty string.
    pub(crate) fn is_blank(&self) -> bool {
        matches!(self.content, Content::Null) || self.text() == Some("")
    }

    /// The line of a dotted key, or of its closest ancestor in the document.
    pub(crate) fn line_of(&self, key: &str) -> Option<usize> {
        let Content::Map(entries) = &self.content else {
            return None;
        };
        // Names of hosts contain dots, so several entries can match.
        let matching = entries.iter().filter(|entry| is_within(key, &entry.key));
        let entry = matching.max_by_key(|entry| entry.key.len())?;
        let rest = key[entry.key.len()..].trim_start_matches('.');
        Some(entry.value.line_of(rest).unwrap_or(entry.line))
    }

    /// The estimated size in bytes, and the depth of nesting.
    fn measure(&self) -> (usize, usize) {
        let own = (size_of::<Entry>() + self.text().map_or(0, str::len), 0);
        let add = |(bytes, depth): (usize, usize), (key, child): (&str, &Self)| {
            let inner = child.measure();
            (bytes + key.len() + inner.0, depth.max(inner.1 + 1))
        };
        match &self.content {
            Content::List(items) => items.iter().map(|item| ("", item)).fold(own, add),
            Content::Map(entries) => entries.iter().map(|e| (&*e.key, &e.value)).fold(own, add),
            _ => own,
        }
    }
}

impl Problem {
    pub(crate) fn new(line: usize, key: &str, text: impl Into<String>) -> Self {
        Self {
            line,
            key: key.to_owned(),
            text: text.into(),
        }
    }

    /// Mentions a no-break space where YAML needs a space, which editors do not show.
    pub(crate) fn explained(mut self, source: &str) -> Self {
        let has_one = |line: &str| {
            line.contains(":\u{a0}") || line.trim_start_matches([' ', '-']).starts_with('\u{a0}')
        };
        if let Some(index) = source.lines().position(has_one) {
            let line = index + 1;
            self.text += &format!(" (line {line} has a no-break space; replace it with a space)");
        }
        self
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.line > 0 {
            write!(f, "line {}: ", self.line)?;
        }
        if !self.key.is_empty() {
            write!(f, "{}: ", self.key)?;
        }
        f.write_str(&self.text)
    }
}

impl std::error::Error for Problem {}

impl Builder<'_> {
    /// Reads the next node. Returns `None` at the end of the enclosing list, map or text.
    fn node(&mut self, depth: usize) -> Result<Option<Node>, Problem> {
        while let Some(event) = self.events.next() {
            let (event, span) = event.map_err(|error| {
                let text = format!("invalid YAML: {}", error.info());
                Problem::new(error.marker().line(), "", text)
            })?;
            let line = span.start.line();
            let wrong = |text: &str| Problem::new(line, "", text);
            if depth > DEPTH_MAX {
                return Err(wrong("lists and maps are nested too deeply"));
            }
            let (content, anchor) = match event {
                Event::Scalar {
                    value,
                    style,
                    anchor_id,
                    tag,
                    ..
                } => (
                    scalar(&value, style, tag.as_deref()).map_err(wrong)?,
                    anchor_id,
                ),
                Event::SequenceStart { anchor_id, .. } => {
                    let items = std::iter::from_fn(|| self.node(depth + 1).transpose());
                    (Content::List(items.collect::<Result<_, _>>()?), anchor_id)
                }
                Event::MappingStart { anchor_id, .. } => {
                    (Content::Map(self.map(depth + 1)?), anchor_id)
                }
                Event::Alias { anchor_id, .. } => {
                    let node = self.anchors.get(&anchor_id).cloned();
                    let node = node.ok_or_else(|| wrong("an alias cannot be inside its anchor"))?;
                    self.count_copy(&node, depth).map_err(wrong)?;
                    (node.content, 0)
                }
                Event::SequenceEnd { .. } | Event::MappingEnd { .. } | Event::StreamEnd { .. } => {
                    break;
                }
                _ => continue,
            };
            let node = Node { line, content };
            if anchor != 0 {
                self.count_copy(&node, depth).map_err(wrong)?;
                self.anchors.insert(anchor, node.clone());
            }
            return Ok(Some(node));
        }
        Ok(None)
    }

    fn map(&mut self, depth: usize) -> Result<Vec<Entry>, Problem> {
        let (mut entries, mut merged, mut keys) = (Vec::new(), Vec::new(), BTreeSet::new());
        while let Some(Node { line, content }) = self.node(depth)? {
            let wrong = |text: &str| Problem::new(line, "", text);
            let Content::Text {
                text: key,
                is_plain,
            } = content
            else {
                return Err(wrong(
                    "a key must be text; quote a value that starts with `{`",
                ));
            };
            let value = self.node(depth)?;
            let value = value.ok_or_else(|| wrong("the key has no value"))?;
            if is_plain && key == "<<" {
                merge(value, &mut merged)?;
            } else if keys.insert(key.clone()) {
                entries.push(Entry { key, line, value });
            } else {
                return Err(wrong(&format!("duplicate key `{key}`; keep one")));
            }
        }
        // A map's own keys override merged keys, and an earlier merge overrides a later merge.
        merged.retain(|entry| keys.insert(entry.key.clone()));
        entries.append(&mut merged);
        Ok(entries)
    }

    fn count_copy(&mut self, node: &Node, depth: usize) -> Result<(), &'static str> {
        let (bytes, height) = node.measure();
        self.copied_bytes += bytes;
        match self.copied_bytes <= COPIED_BYTES_MAX && depth + height <= DEPTH_MAX {
            true => Ok(()),
            false => Err("aliases expand to more than 64 MiB or 64 levels; use fewer aliases"),
        }
    }
}

/// Whether the dotted key is `parent` or a key below it.
pub(crate) fn is_within(key: &str, parent: &str) -> bool {
    let rest = key.strip_prefix(parent);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// The dotted key of an entry of the map at `parent`.
pub(crate) fn child_key(parent: &str, name: &str) -> String {
    match parent {
        "" => name.to_owned(),
        _ => format!("{parent}.{name}"),
    }
}

/// Parses a YAML integer: decimal, `0x`, `0o` or `0b`, with optional underscores.
pub(crate) fn integer(text: &str) -> Option<i128> {
    let digits = text.trim().replace('_', "").to_ascii_lowercase();
    let mut prefixes = [("0x", 16), ("0o", 8), ("0b", 2)].into_iter();
    let prefixed = prefixes.find_map(|(prefix, radix)| Some((digits.strip_prefix(prefix)?, radix)));
    let (digits, radix) = prefixed.unwrap_or((&digits, 10));
    let is_number = !text.starts_with('_');
    i128::from_str_radix(digits, radix)
        .ok()
        .filter(|_| is_number)
}

/// Parses a finite YAML float.
pub(crate) fn float(text: &str) -> Option<f64> {
    let number = text.trim().replace('_', "").parse::<f64>().ok();
    number.filter(|number| number.is_finite() && !text.starts_with('_'))
}

fn scalar(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Result<Content, &'static str> {
    let core_tag = tag.and_then(Tag::core_suffix);
    let is_typed = matches!(core_tag, Some("int" | "float" | "bool"));
    let is_plain =
        is_typed || matches!(style, ScalarStyle::Plain { .. }) && core_tag != Some("str");
    let is_null = is_plain && means_null(text);
    if is_null && tag.is_some() && core_tag.is_none() {
        return Err("YAML reads a value that starts with `!` as a tag; quote the value");
    }
    if is_null {
        return Ok(Content::Null);
    }
    if tag.is_some_and(|tag| tag.suffix() == "binary") {
        let bytes = BASE64_STANDARD.decode(text.split_whitespace().collect::<String>());
        let text = bytes.ok().and_then(|bytes| String::from_utf8(bytes).ok());
        let text = text.ok_or("a !!binary value must be base64-encoded UTF-8")?;
        let is_plain = false;
        return Ok(Content::Text { text, is_plain });
    }
    let text = text.to_owned();
    Ok(Content::Text { text, is_plain })
}

/// Whether an unquoted scalar with this text is null.
fn means_null(text: &str) -> bool {
    matches!(text, "" | "~" | "null" | "Null" | "NULL")
}

fn merge(node: Node, merged: &mut Vec<Entry>) -> Result<(), Problem> {
    match node.content {
        Content::Null => {}
        Content::Map(entries) => merged.extend(entries),
        Content::List(maps) => return maps.into_iter().try_for_each(|map| merge(map, merged)),
        Content::Text { .. } => {
            return Err(Problem::new(node.line, "", "`<<` must refer to a map"));
        }
    }
    Ok(())
}
