//! The file of live settings, in Temporal's format: for each key a list of values with constraints.

use serde_json::Value;

use crate::{
    nearest::{nearest, unknown_key},
    yaml::{self, Content, Entry, Node, Problem},
};

const FIELDS: [&str; 2] = ["value", "constraints"];

/// One value of a live setting, and where it applies.
#[derive(Debug)]
pub struct DynamicEntry {
    /// The name of the setting.
    pub key: String,
    /// The line on which the entry starts.
    pub line: usize,
    /// The value; null if it is missing.
    pub value: Value,
    /// The name and value of each constraint that is not blank.
    pub constraints: Vec<(String, String)>,
    /// Other fields of the entry, such as a description. Temporal ignores them too. A blank
    /// constraint is listed as `constraints.NAME`.
    pub ignored_fields: Vec<String>,
}

/// Parses such a file, and returns its entries in order. An error names the line and the key.
pub fn dynamic_entries(text: &str) -> Result<Vec<DynamicEntry>, String> {
    let entries = Node::parse(text).and_then(|root| entries(&root));
    entries.map_err(|problem| problem.explained(text).to_string())
}

fn entries(root: &Node) -> Result<Vec<DynamicEntry>, Problem> {
    let mut entries = Vec::new();
    for setting in map(
        root,
        "",
        "the file must be a map from setting names to lists",
    )? {
        match &setting.value.content {
            Content::List(items) => {
                for item in items {
                    entries.push(entry(&setting.key, item)?);
                }
            }
            _ if setting.value.is_blank() => {}
            _ => {
                let text = "must be a list, such as [{ value: 10 }]";
                return Err(Problem::new(setting.line, &setting.key, text));
            }
        }
    }
    Ok(entries)
}

fn entry(key: &str, node: &Node) -> Result<DynamicEntry, Problem> {
    let mut entry = DynamicEntry {
        key: key.to_owned(),
        line: node.line,
        value: Value::Null,
        constraints: Vec::new(),
        ignored_fields: Vec::new(),
    };
    for field in map(node, key, "each entry must be a map, such as { value: 10 }")? {
        match field.key.as_str() {
            "value" => entry.value = json(&field.value),
            "constraints" => read_constraints(&field.value, &mut entry)?,
            // Ignoring a misspelt or misplaced constraint would apply the value everywhere.
            name @ ("namespace" | "taskQueueName") => {
                let text = format!("`{name}` must be indented under `constraints`");
                return Err(Problem::new(field.line, key, text));
            }
            name if nearest(name, &FIELDS).is_some() => {
                return Err(Problem::new(field.line, key, unknown_key(name, &FIELDS)));
            }
            name => entry.ignored_fields.push(name.to_owned()),
        }
    }
    Ok(entry)
}

fn read_constraints(node: &Node, entry: &mut DynamicEntry) -> Result<(), Problem> {
    let expected = "constraints must be a map, such as { namespace: orders }";
    for constraint in map(node, &entry.key, expected)? {
        let name = &constraint.key;
        if constraint.value.is_blank() {
            entry.ignored_fields.push(format!("constraints.{name}"));
        } else if let Some(text) = constraint.value.text() {
            entry.constraints.push((name.clone(), text.to_owned()));
        } else {
            let text = format!("constraint {name} must be a single value");
            return Err(Problem::new(constraint.line, &entry.key, text));
        }
    }
    Ok(())
}

fn map<'a>(node: &'a Node, key: &str, expected: &str) -> Result<&'a [Entry], Problem> {
    match &node.content {
        // Without a space, `{ namespace:orders }` is one key with a blank value.
        Content::Map(entries) => match entries.iter().find(|entry| entry.key.contains(':')) {
            Some(entry) => Err(Problem::new(entry.line, key, unknown_key(&entry.key, &[]))),
            None => Ok(entries),
        },
        _ if node.is_blank() => Ok(&[]),
        _ => Err(Problem::new(node.line, key, expected)),
    }
}

/// Converts a value, inferring the type of unquoted scalars.
fn json(node: &Node) -> Value {
    match &node.content {
        Content::Null => Value::Null,
        Content::List(items) => items.iter().map(json).collect(),
        Content::Map(entries) => {
            let pairs = entries.iter().map(|e| (e.key.clone(), json(&e.value)));
            Value::Object(pairs.collect())
        }
        Content::Text { text, is_plain } => {
            let flag = text.to_ascii_lowercase().parse::<bool>().ok();
            let integer = yaml::integer(text).and_then(|n| i64::try_from(n).ok());
            let inferred = (flag.map(Value::from))
                .or(integer.map(Value::from))
                .or(yaml::float(text).map(Value::from));
            let inferred = inferred.filter(|_| *is_plain);
            inferred.unwrap_or_else(|| text.as_str().into())
        }
    }
}
