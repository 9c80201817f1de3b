//! Reads serde types from source code: their keys, types, defaults and doc comments.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use heck::{ToKebabCase, ToLowerCamelCase, ToSnakeCase};
use quote::ToTokens;
use syn::{Attribute, Expr, Item, Lit, Token, punctuated::Punctuated};

/// The structs and enums of some folders.
pub struct Types(Vec<Definition>);

pub struct Definition {
    pub name: String,
    pub file: PathBuf,
    pub fields: Vec<Field>,
    /// Empty for a struct.
    pub variants: Vec<Variant>,
}

pub struct Variant {
    pub key: String,
    pub aliases: Vec<String>,
    pub doc: String,
    pub fields: Vec<Field>,
    is_default: bool,
    /// In a tagged enum, the struct whose fields stand beside the tag.
    wraps: Option<Shape>,
}

#[derive(Clone)]
pub struct Field {
    pub key: String,
    pub aliases: Vec<String>,
    pub doc: String,
    pub shape: Shape,
    pub is_required: bool,
    /// Whether serialization may leave it out.
    pub is_omittable: bool,
    pub is_flattened: bool,
    /// The expression of an explicit default.
    default: Option<Expr>,
}

#[derive(Clone)]
pub enum Shape {
    Named(String),
    Optional(Box<Shape>),
    List(Box<Shape>),
    Map(Box<Shape>),
}

/// Parses the Rust files below `folder` whose text passes the filter, except for tests.
pub fn parse_files(folder: &Path, filter: &dyn Fn(&str) -> bool) -> Vec<(PathBuf, syn::File)> {
    let entries = std::fs::read_dir(folder).into_iter().flatten();
    let mut paths: Vec<_> = entries.map(|e| e.expect("an entry").path()).collect();
    paths.sort();
    let mut files = Vec::new();
    for path in paths {
        let name = path.file_stem().unwrap_or_default().to_owned();
        if name.to_string_lossy().ends_with("tests") {
            continue;
        }
        if path.is_dir() {
            files.extend(parse_files(&path, filter));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path).expect("read a source file");
            if filter(&text) {
                let mut file = syn::parse_file(&text).expect("valid Rust");
                let is_test = |item: &Item| matches!(item, Item::Mod(m) if m.ident == "tests");
                file.items.retain(|item| !is_test(item));
                files.push((path, file));
            }
        }
    }
    files
}

impl Types {
    /// Reads the types that derive or implement the trait `Serialize` or `Deserialize`.
    pub fn read(folders: &[PathBuf], serde_trait: &str) -> Self {
        let filter = |text: &str| text.contains(serde_trait);
        let mut definitions = Vec::new();
        for (path, file) in folders.iter().flat_map(|f| parse_files(f, &filter)) {
            let found = file.items.iter();
            definitions.extend(found.filter_map(|item| definition(item, &file, &path)));
        }
        let structs = BTreeMap::from_iter(
            definitions
                .iter()
                .map(|d| (d.name.clone(), d.fields.clone())),
        );
        for variant in definitions.iter_mut().flat_map(|d| &mut d.variants) {
            if let Some(fields) = variant
                .wraps
                .as_ref()
                .and_then(|shape| structs.get(shape.innermost()))
            {
                variant.fields.clone_from(fields);
            }
        }
        Self(definitions)
    }

    /// Finds a type by name. Of several, takes the one whose file is closest to `near`.
    pub fn find(&self, name: &str, near: &Path) -> Option<&Definition> {
        let near = near.to_string_lossy();
        let closeness = |definition: &&Definition| {
            let file = definition.file.to_string_lossy();
            let pairs = file.bytes().zip(near.bytes());
            pairs.take_while(|(a, b)| a == b).count()
        };
        let named = self.0.iter().filter(|definition| definition.name == name);
        named.max_by_key(closeness)
    }

    /// The type of a key in a file that users write.
    pub fn describe(&self, shape: &Shape, near: &Path) -> String {
        match shape {
            Shape::Optional(inner) => self.describe(inner, near),
            Shape::List(inner) => format!("list of {}s", self.describe(inner, near)),
            Shape::Map(inner) => format!("map of {}s", self.describe(inner, near)),
            Shape::Named(name) => match (name.as_str(), scalar(name), self.find(name, near)) {
                (_, Some(scalar), _) => scalar,
                ("Unused", ..) => "ignored",
                ("Span", ..) => "duration",
                ("Step" | "Action", ..) => "step",
                ("Value", ..) => "value",
                (_, _, Some(found)) if found.variants.is_empty() => "table",
                (_, _, Some(_)) => "string",
                _ => panic!("add the type {name} to serde_types.rs"),
            }
            .to_owned(),
        }
    }

    /// The default of a field, unless it is required, unset, empty or a table.
    pub fn default_of(&self, field: &Field, near: &Path) -> Option<String> {
        if let Some(expression) = &field.default {
            return Some(value(expression)).filter(|text| !text.is_empty());
        }
        let Shape::Named(name) = &field.shape else {
            return None;
        };
        match scalar(name) {
            _ if field.is_required => None,
            Some("boolean") => Some("false".to_owned()),
            Some("integer" | "number") => Some("0".to_owned()),
            Some(_) => None,
            None => {
                let mut variants = self.find(name, near)?.variants.iter();
                variants.find(|v| v.is_default).map(|v| v.key.clone())
            }
        }
    }
}

impl Shape {
    /// The name of the type inside all options, lists and maps.
    pub fn innermost(&self) -> &str {
        match self {
            Self::Named(name) => name,
            Self::Optional(inner) | Self::List(inner) | Self::Map(inner) => inner.innermost(),
        }
    }

    /// What lists and maps add to a dotted key: `[]` and `.NAME`.
    pub fn suffix(&self) -> String {
        match self {
            Self::Named(_) => String::new(),
            Self::Optional(inner) => inner.suffix(),
            Self::List(inner) => format!("[]{}", inner.suffix()),
            Self::Map(inner) => format!(".NAME{}", inner.suffix()),
        }
    }
}

/// The JSON type of a Rust type that has no fields.
pub fn scalar(name: &str) -> Option<&'static str> {
    match name {
        "bool" => Some("boolean"),
        "f32" | "f64" => Some("number"),
        "u8" | "u16" | "u32" | "u64" | "u128" | "usize" | "i32" | "i64" => Some("integer"),
        "String" | "str" | "PathBuf" | "Secret" | "Scalar" => Some("string"),
        _ => None,
    }
}

/// The comma-separated keys of the required fields.
pub fn required(fields: &[Field]) -> String {
    let required = fields.iter().filter(|field| field.is_required);
    let keys: Vec<_> = required.map(|field| field.key.as_str()).collect();
    keys.join(",")
}

/// The arguments of all `#[serde(...)]` attributes of an item.
struct Serde(Vec<(String, String)>);

impl Serde {
    fn of(attributes: &[Attribute]) -> Self {
        let mut arguments = Vec::new();
        for attribute in attributes.iter().filter(|a| a.path().is_ident("serde")) {
            let parsed = attribute.parse_nested_meta(|meta| {
                let value = meta.value().and_then(|v| v.parse::<syn::LitStr>());
                let name = meta.path.to_token_stream().to_string();
                arguments.push((name, value.map(|v| v.value()).unwrap_or_default()));
                Ok(())
            });
            parsed.expect("a serde attribute");
        }
        Self(arguments)
    }

    fn all(&self, name: &str) -> Vec<String> {
        let named = self.0.iter().filter(|(n, _)| n == name);
        named.map(|(_, value)| value.clone()).collect()
    }

    fn get(&self, name: &str) -> Option<String> {
        self.all(name).pop()
    }

    fn key(&self, ident: &syn::Ident, container: &Self) -> String {
        let name = ident.to_string();
        let renamed = match container.get("rename_all").as_deref() {
            None => name,
            Some("camelCase") => name.to_lower_camel_case(),
            Some("snake_case") => name.to_snake_case(),
            Some("kebab-case") => name.to_kebab_case(),
            Some("lowercase") => name.to_lowercase(),
            Some(other) => panic!("add rename_all = {other:?} to serde_types.rs"),
        };
        self.get("rename").unwrap_or(renamed)
    }
}

fn definition(item: &Item, file: &syn::File, path: &Path) -> Option<Definition> {
    let (name, fields, variants) = match item {
        Item::Struct(item) if matches!(item.fields, syn::Fields::Named(_)) => {
            let defaults = match function_result(file, Some(&item.ident), "default") {
                Some(Expr::Struct(defaults)) => Some(defaults),
                _ => None,
            };
            let fields = fields(&item.fields, &Serde::of(&item.attrs), defaults, file);
            (&item.ident, fields, Vec::new())
        }
        Item::Enum(item) => {
            let variants = item.variants.iter().map(|variant| {
                let serde = Serde::of(&variant.attrs);
                let is_tagged = Serde::of(&item.attrs).get("tag").is_some();
                let wrapped = variant
                    .fields
                    .iter()
                    .find(|field| is_tagged && field.ident.is_none());
                Variant {
                    wraps: wrapped.map(|field| shape(&field.ty)),
                    key: serde.key(&variant.ident, &Serde::of(&item.attrs)),
                    aliases: serde.all("alias"),
                    doc: doc(&variant.attrs),
                    fields: fields(&variant.fields, &serde, None, file),
                    is_default: variant.attrs.iter().any(|a| a.path().is_ident("default")),
                }
            });
            (&item.ident, Vec::new(), variants.collect())
        }
        _ => return None,
    };
    Some(Definition {
        name: name.to_string(),
        file: path.to_owned(),
        fields,
        variants,
    })
}

fn fields(
    fields: &syn::Fields,
    container: &Serde,
    defaults: Option<&syn::ExprStruct>,
    file: &syn::File,
) -> Vec<Field> {
    let field = |field: &syn::Field| {
        let (ident, serde) = (field.ident.as_ref()?, Serde::of(&field.attrs));
        let shape = shape(&field.ty);
        let default = match serde.get("default").filter(|path| !path.is_empty()) {
            Some(path) => function_result(file, None, path.rsplit("::").next()?),
            None => {
                let mut values = defaults.iter().flat_map(|defaults| &defaults.fields);
                let member = syn::Member::Named(ident.clone());
                values.find(|v| v.member == member).map(|v| &v.expr)
            }
        };
        let has_default = serde.get("default").or(container.get("default")).is_some();
        let is_skipped = serde.get("skip").is_some();
        (!is_skipped).then(|| Field {
            key: serde.key(ident, container),
            aliases: serde.all("alias"),
            doc: doc(&field.attrs),
            is_required: !has_default && !matches!(shape, Shape::Optional(_)),
            is_omittable: serde.get("skip_serializing_if").is_some(),
            is_flattened: serde.get("flatten").is_some(),
            default: default.cloned(),
            shape,
        })
    };
    fields.iter().filter_map(field).collect()
}

/// The last expression of the function `name`: a method of `owner`, or any function of the file.
fn function_result<'a>(
    file: &'a syn::File,
    owner: Option<&syn::Ident>,
    name: &str,
) -> Option<&'a Expr> {
    let block = file.items.iter().find_map(|item| match item {
        Item::Fn(function) if owner.is_none() && function.sig.ident == name => {
            Some(&*function.block)
        }
        Item::Impl(block) if owner.is_none_or(|o| o == shape(&block.self_ty).innermost()) => {
            block.items.iter().find_map(|item| match item {
                syn::ImplItem::Fn(method) if method.sig.ident == name => Some(&method.block),
                _ => None,
            })
        }
        _ => None,
    })?;
    match block.stmts.last()? {
        syn::Stmt::Expr(result, None) => Some(result),
        _ => None,
    }
}

fn shape(ty: &syn::Type) -> Shape {
    let segment = match ty {
        syn::Type::Reference(reference) => return shape(&reference.elem),
        syn::Type::Slice(slice) => return Shape::List(Box::new(shape(&slice.elem))),
        syn::Type::Path(path) => path.path.segments.last().expect("a type name"),
        other => return Shape::Named(other.to_token_stream().to_string()),
    };
    let argument = match &segment.arguments {
        syn::PathArguments::AngleBracketed(arguments) => arguments.args.last(),
        _ => None,
    };
    let name = segment.ident.to_string();
    let Some(syn::GenericArgument::Type(inner)) = argument else {
        return Shape::Named(name);
    };
    let inner = Box::new(shape(inner));
    match name.as_str() {
        "Option" => Shape::Optional(inner),
        "Vec" | "BTreeSet" => Shape::List(inner),
        "BTreeMap" | "HashMap" => Shape::Map(inner),
        _ => *inner,
    }
}

fn doc(attributes: &[Attribute]) -> String {
    let lines = attributes.iter().filter_map(|a| match &a.meta {
        syn::Meta::NameValue(pair) if pair.path.is_ident("doc") => string(&pair.value),
        _ => None,
    });
    let lines: Vec<_> = lines.map(|line| line.trim().to_owned()).collect();
    lines.join(" ")
}

/// The value of a string literal.
pub fn string(expression: &Expr) -> Option<String> {
    match expression {
        Expr::Lit(syn::ExprLit {
            lit: Lit::Str(text),
            ..
        }) => Some(text.value()),
        _ => None,
    }
}

/// Evaluates a default as users would write it. Empty collections and `None` give an empty text.
fn value(expression: &Expr) -> String {
    let source = expression.to_token_stream().to_string().replace(' ', "");
    let number = |e: &Expr| value(e).parse::<u64>().expect("a whole number");
    match expression {
        Expr::Lit(_) => string(expression).map_or(source.replace('_', ""), |s| format!("{s:?}")),
        Expr::MethodCall(call) => value(&call.receiver),
        Expr::Path(_) if source == "None" => String::new(),
        Expr::Path(_) => source.rsplit("::").next().unwrap_or("").to_snake_case(),
        Expr::Binary(product) if matches!(product.op, syn::BinOp::Mul(_)) => {
            (number(&product.left) * number(&product.right)).to_string()
        }
        Expr::Macro(list) => {
            let parser = Punctuated::<Expr, Token![,]>::parse_terminated;
            let items = list.mac.parse_body_with(parser).expect("a list");
            let items: Vec<_> = items.iter().map(value).collect();
            format!("[{}]", items.join(", "))
        }
        Expr::Call(call) if call.args.is_empty() => String::new(),
        Expr::Call(call) if source.starts_with("Span::") => {
            let unit = if source.contains("millis") { 1 } else { 1_000 };
            let span = std::time::Duration::from_millis(number(&call.args[0]) * unit);
            format!("{:?}", crate::page::duration(span))
        }
        _ => panic!("add the default `{source}` to serde_types.rs"),
    }
}
