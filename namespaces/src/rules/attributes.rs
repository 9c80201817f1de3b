//! Which fields get names when custom search attributes are added, and which lose theirs.

use std::collections::{BTreeMap, HashMap};

use proto_messages::{
    attributes::{self, Aliases},
    temporal::api::enums::v1::IndexedValueType,
};

use crate::error::Refusal;

/// Names that rows of visibility have for themselves in Temporal.
const FIELDS: [&str; 4] = ["NamespaceId", "MemoEncoding", "Memo", "VisibilityTaskKey"];

/// The change to a namespace that adds attributes, given by name and type: the names that fields get. An attribute that is
/// there already is left out. `field_count` returns how many fields of a type may be used.
pub fn add_search_attributes(
    there: &Aliases,
    wanted: &BTreeMap<String, i32>,
    field_count: impl Fn(IndexedValueType) -> usize,
) -> Result<HashMap<String, String>, Refusal> {
    let mut types = Vec::with_capacity(wanted.len());
    for (name, kind) in wanted {
        if is_reserved(name) {
            let text = format!("Search attribute {name} is reserved by system.");
            return Err(Refusal::Invalid(text));
        }
        let known = IndexedValueType::try_from(*kind);
        let unknown = |_| Refusal::Invalid(format!("Unknown search attribute type: {kind}."));
        types.push((name, known.map_err(unknown)?));
    }
    let mut named: HashMap<String, String> = HashMap::default();
    for (name, kind) in types {
        if there.field(name).is_some() {
            continue;
        }
        let fields = attributes::fields().filter(|(_, of)| *of == kind);
        let fields = fields.take(field_count(kind));
        let mut free = fields.clone().map(|(field, _)| field);
        let free = free.find(|f| there.name(f).is_none() && !named.contains_key(*f));
        let Some(field) = free else {
            let most = fields.count();
            return Err(Refusal::Invalid(format!(
                "Unable to create search attributes: cannot have more than {most} search attribute of type {kind:?}."
            )));
        };
        named.insert(field.to_owned(), name.clone());
    }
    Ok(named)
}

/// The change to a namespace that takes attributes away. Those that are not there are left out.
pub fn remove_search_attributes(
    there: &Aliases,
    names: &[String],
) -> Result<HashMap<String, String>, Refusal> {
    let mut freed = HashMap::default();
    for name in names {
        if let Some(field) = there.field(name) {
            freed.insert(field.to_owned(), String::new());
        } else if attributes::type_of(name).is_some() {
            return Err(Refusal::Invalid(format!(
                "Unable to remove non-custom search attributes: {name}."
            )));
        }
    }
    Ok(freed)
}

fn is_reserved(name: &str) -> bool {
    attributes::is_known(name) || FIELDS.contains(&name) || name.starts_with("Temporal")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_has_so_many_attributes_of_each_type() {
        use IndexedValueType as T;
        let add = |there: &Aliases, wanted: &[(&str, i32)]| {
            let wanted = wanted
                .iter()
                .map(|(name, kind)| ((*name).to_owned(), *kind));
            add_search_attributes(there, &wanted.collect(), |kind| {
                attributes::CUSTOM
                    .iter()
                    .filter(|(_, of)| *of == kind)
                    .count()
            })
        };
        let refuse =
            |there: &Aliases, name, kind| add(there, &[(name, kind)]).unwrap_err().to_string();
        let int = T::Int as i32;
        let mut there = Aliases::default();
        let first = add(&there, &[("A", int), ("B", int), ("C", T::Text as i32)]).unwrap();
        there.extend(first);
        assert_eq!(
            (there.name("Int01"), there.name("Int02")),
            (Some("A"), Some("B"))
        );
        assert_eq!(there.name("Text01"), Some("C"));
        assert!(add(&there, &[("A", int)]).unwrap().is_empty());
        there.extend(add(&there, &[("D", int), ("B", int)]).unwrap());
        assert_eq!(
            refuse(&there, "E", int),
            "Unable to create search attributes: cannot have more than 3 search attribute of type Int."
        );
        for name in ["StartTime", "BuildIds", "Memo", "TemporalAnything"] {
            let reserved = format!("Search attribute {name} is reserved by system.");
            assert_eq!(refuse(&there, name, int), reserved);
        }
        assert_eq!(
            refuse(&there, "E", 77),
            "Unknown search attribute type: 77."
        );

        let remove = |name: &str| remove_search_attributes(&there, &[name.to_owned()]);
        assert_eq!(
            remove("B").unwrap(),
            [("Int02".to_owned(), String::new())].into()
        );
        assert!(remove("Nowhere").unwrap().is_empty());
        assert_eq!(
            remove("StartTime").unwrap_err().to_string(),
            "Unable to remove non-custom search attributes: StartTime."
        );
    }
}
