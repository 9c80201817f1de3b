//! The Rust API of `cluster-server`, which programs use to embed a node.
//!
//! The entries come from the source text. Their keys omit private modules, so an item can move
//! between the files of its crate.

use std::{collections::BTreeSet, path::Path};

use quote::ToTokens;
use syn::{
    Attribute, Fields, FnArg, ImplItem, Item, ItemImpl, Signature, Token, Type, UseTree,
    Visibility, punctuated::Punctuated,
};

use crate::{serde_types::parse_files, snapshot::Surface};

/// The types that `cluster-server` re-exports, and the folders that define them.
const REEXPORTED: [(&str, &str); 3] = [
    ("Env", "cluster/runtime/src"),
    ("Release", "proto/ids/src"),
    ("Role", "cluster/membership/src"),
];

pub fn add_items(source: &Path, surface: &mut Surface) {
    let server = source.join("cluster/server/src");
    let mut names = add_exports(&server, "", surface);
    // Not exported, but a variant of `SchemaCommand` contains it.
    names.insert("AuditedArgs".to_owned());
    for (key, item) in definitions(&server, "", &names) {
        add_item(&key, &item, surface);
        if let Some(members) = exhaustive_members(&item) {
            surface.set(&key, "members", members);
        }
    }

    // The types of other crates may gain members, as every new configuration key requires.
    let config = source.join("cluster/config/src");
    let names = add_exports(&config, "config::", surface);
    let mut items = definitions(&config, "config::", &names);
    for (name, folder) in REEXPORTED {
        let names = BTreeSet::from([name.to_owned()]);
        items.extend(definitions(&source.join(folder), "", &names));
    }
    for (key, item) in items {
        add_item(&key, &item, surface);
    }
}

/// Returns the keys of the configuration types that a new member would break.
pub fn exhaustive_config_types(source: &Path) -> Vec<String> {
    let config = source.join("cluster/config/src");
    let names = add_exports(&config, "config::", &mut Surface::default());
    let items = definitions(&config, "config::", &names).into_iter();
    items
        .filter(|(_, item)| exhaustive_members(item).is_some())
        .map(|(key, _)| key)
        .collect()
}

/// Adds the names that the crate's root exports, and returns them.
fn add_exports(folder: &Path, prefix: &str, surface: &mut Surface) -> BTreeSet<String> {
    let root = std::fs::read_to_string(folder.join("lib.rs")).expect("read lib.rs");
    let mut names = BTreeSet::new();
    for item in syn::parse_file(&root).expect("valid Rust").items {
        match &item {
            Item::Use(used) if is_public(&used.vis) => names.extend(imported_names(&used.tree)),
            Item::Impl(_) => {}
            _ => names.extend(public_name(&item)),
        }
    }
    for name in &names {
        surface.entry(format!("rust {prefix}{name}"));
    }
    names
}

fn imported_names(tree: &UseTree) -> Vec<String> {
    match tree {
        UseTree::Path(path) => imported_names(&path.tree),
        UseTree::Name(name) => vec![name.ident.to_string()],
        UseTree::Rename(rename) => vec![rename.rename.to_string()],
        UseTree::Group(group) => group.items.iter().flat_map(imported_names).collect(),
        UseTree::Glob(_) => panic!("list the exported names instead of `*`"),
    }
}

/// Returns the public items with these names and their `impl` blocks, each with its key.
fn definitions(folder: &Path, prefix: &str, names: &BTreeSet<String>) -> Vec<(String, Item)> {
    let mentions_name = |text: &str| names.iter().any(|name| text.contains(name.as_str()));
    let files = parse_files(folder, &mentions_name).into_iter();
    files
        .flat_map(|(_, file)| file.items)
        .filter_map(|item| {
            let name = names.get(&public_name(&item)?)?;
            Some((format!("rust {prefix}{name}"), item))
        })
        .collect()
}

/// Returns the name of a public item, or of the type of an `impl` block.
fn public_name(item: &Item) -> Option<String> {
    let (visibility, name) = match item {
        Item::Const(item) => (&item.vis, &item.ident),
        Item::Enum(item) => (&item.vis, &item.ident),
        Item::Fn(item) => (&item.vis, &item.sig.ident),
        Item::Struct(item) => (&item.vis, &item.ident),
        Item::Impl(item) => {
            let Type::Path(implemented) = &*item.self_ty else {
                return None;
            };
            return Some(implemented.path.segments.last()?.ident.to_string());
        }
        _ => return None,
    };
    is_public(visibility).then(|| name.to_string())
}

fn add_item(key: &str, item: &Item, surface: &mut Surface) {
    match item {
        Item::Const(item) => surface.set(key, "type", source_text(&item.ty)),
        Item::Fn(item) => surface.set(key, "type", function_type(&item.sig)),
        Item::Impl(item) => add_impl(key, item, surface),
        Item::Struct(item) => {
            add_derives(key, &item.attrs, surface);
            for (member, field) in item.fields.members().zip(&item.fields) {
                if is_public(&field.vis) {
                    let key = format!("{key}.{}", source_text(&member));
                    surface.set(&key, "type", source_text(&field.ty));
                }
            }
        }
        Item::Enum(item) => {
            add_derives(key, &item.attrs, surface);
            for variant in &item.variants {
                let key = format!("{key}::{}", variant.ident);
                surface.set(&key, "fields", field_list(&variant.fields));
            }
        }
        _ => {}
    }
}

fn add_impl(key: &str, block: &ItemImpl, surface: &mut Surface) {
    if let Some((implemented, _)) = &block.trait_ {
        add_trait(key, implemented, surface);
    }
    for item in &block.items {
        let (name, kind) = match item {
            ImplItem::Const(item) if is_public(&item.vis) => (&item.ident, source_text(&item.ty)),
            ImplItem::Fn(item) if is_public(&item.vis) => {
                (&item.sig.ident, function_type(&item.sig))
            }
            _ => continue,
        };
        surface.set(&format!("{key}::{name}"), "type", kind);
    }
}

fn add_derives(key: &str, attributes: &[Attribute], surface: &mut Surface) {
    for derive in attributes.iter().filter(|a| a.path().is_ident("derive")) {
        let traits = derive.parse_args_with(Punctuated::<syn::Path, Token![,]>::parse_terminated);
        for derived in traits.expect("a list of traits") {
            add_trait(key, &derived, surface);
        }
    }
}

fn add_trait(key: &str, path: &syn::Path, surface: &mut Surface) {
    let name = path.segments.last().expect("a trait name");
    surface.entry(format!("{key}: {}", source_text(name)));
}

/// Returns the members of a type that a program can construct or match in full. A new member
/// would break that program.
fn exhaustive_members(item: &Item) -> Option<String> {
    let (attributes, mut members): (_, Vec<String>) = match item {
        Item::Struct(item) if item.fields.iter().all(|field| is_public(&field.vis)) => {
            let names = item.fields.members().map(|member| source_text(&member));
            (&item.attrs, names.collect())
        }
        Item::Enum(item) => {
            let names = item.variants.iter().map(|v| v.ident.to_string());
            (&item.attrs, names.collect())
        }
        _ => return None,
    };
    if attributes
        .iter()
        .any(|a| a.path().is_ident("non_exhaustive"))
    {
        return None;
    }
    members.sort();
    Some(members.join(","))
}

fn field_list(fields: &Fields) -> String {
    let named = fields.members().zip(fields);
    let fields: Vec<_> = named
        .map(|(member, field)| format!("{}:{}", source_text(&member), source_text(&field.ty)))
        .collect();
    fields.join(",")
}

/// Omits the names of the parameters, on which callers do not depend.
fn function_type(signature: &Signature) -> String {
    let parameter_type = |input: &FnArg| match input {
        FnArg::Receiver(receiver) => match &receiver.kind {
            syn::ReceiverKind::Typed(_, ty) => source_text(ty),
            syn::ReceiverKind::Reference(_, lifetime, mutable) => {
                source_text(&quote::quote!(&#lifetime #mutable Self))
            }
            _ => "Self".to_owned(),
        },
        FnArg::Typed(parameter) => source_text(&parameter.ty),
    };
    let parameters: Vec<_> = signature.inputs.iter().map(parameter_type).collect();
    format!(
        "{}{}({}){}",
        signature.asyncness.map_or("fn", |_| "async fn"),
        source_text(&signature.generics),
        parameters.join(","),
        source_text(&signature.output)
    )
}

/// Prints the tokens with spaces only between words.
fn source_text(tokens: &impl ToTokens) -> String {
    let mut text = String::new();
    for token in tokens.to_token_stream().to_string().split_whitespace() {
        if text.ends_with(char::is_alphanumeric) && token.starts_with(char::is_alphanumeric) {
            text.push(' ');
        }
        text.push_str(token);
    }
    text
}

fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}
