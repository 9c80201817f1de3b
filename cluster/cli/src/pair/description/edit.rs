//! The changes that a move makes in `pair.toml`. They keep the operator's comments and layout. Pure.

use std::path::Path;

use anyhow::Context;
use toml_edit::{Array, ArrayOfTables, DocumentMut, Item, Table, value};

/// Returns `text` with the `[[namespace]]` of that name as it is in `source`.
pub(in crate::pair) fn with_namespace_of(
    text: &str,
    source: &str,
    name: &str,
) -> anyhow::Result<String> {
    let (mut document, mut source): (DocumentMut, DocumentMut) = (text.parse()?, source.parse()?);
    let is_named = |table: &Table| table.get("name").and_then(Item::as_str) == Some(name);
    let original = tables(&mut source, "namespace")?
        .iter()
        .find(|it| is_named(it));
    let original = original.context("it has no such [[namespace]]; add one, and apply that")?;
    let own = find_or_add(tables(&mut document, "namespace")?, is_named);
    own.retain(|key, _| original.contains_key(key));
    for (key, item) in original {
        own[key] = item.clone();
    }
    Ok(document.to_string())
}

/// Returns `text` with a connected `[[neighbour]]` that has the namespace.
pub(in crate::pair) fn with_shared_namespace(
    text: &str,
    directory: &Path,
    name: &str,
) -> anyhow::Result<String> {
    let mut document: DocumentMut = text.parse()?;
    let shown = directory
        .to_str()
        .context("the pair's path is not valid UTF-8")?;
    let neighbour = find_or_add(tables(&mut document, "neighbour")?, |it| {
        is_at(it, directory)
    });
    neighbour.entry("directory").or_insert(value(shown));
    let names = neighbour.entry("namespaces").or_insert(value(Array::new()));
    let names = names.as_array_mut().context("namespaces must be a list")?;
    if !names.iter().any(|it| it.as_str() == Some(name)) {
        names.push(name);
    }
    neighbour["connected"] = value(true);
    Ok(document.to_string())
}

/// Returns `text` with `connected = false` for that neighbour, if it has one.
pub(in crate::pair) fn disconnected(text: &str, directory: &Path) -> anyhow::Result<String> {
    let mut document: DocumentMut = text.parse()?;
    let neighbours = tables(&mut document, "neighbour")?;
    let Some(neighbour) = neighbours.iter_mut().find(|it| is_at(it, directory)) else {
        return Ok(text.to_owned());
    };
    neighbour["connected"] = value(false);
    Ok(document.to_string())
}

fn is_at(neighbour: &Table, directory: &Path) -> bool {
    let stated = neighbour.get("directory").and_then(Item::as_str);
    stated.is_some_and(|stated| Path::new(stated) == directory)
}

fn tables<'a>(document: &'a mut DocumentMut, key: &str) -> anyhow::Result<&'a mut ArrayOfTables> {
    let item = document.entry(key).or_insert(ArrayOfTables::new().into());
    (item.as_array_of_tables_mut())
        .with_context(|| format!("write each {key} as a table [[{key}]]"))
}

fn find_or_add(tables: &mut ArrayOfTables, is_wanted: impl Fn(&Table) -> bool) -> &mut Table {
    let found = tables.iter().position(is_wanted);
    let index = found.unwrap_or(tables.len());
    if found.is_none() {
        tables.push(Table::new());
    }
    tables.get_mut(index).expect("it was found or added")
}
