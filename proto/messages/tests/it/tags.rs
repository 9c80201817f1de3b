//! Tags, which tie a stored value to its search attribute.

use proto_messages::{
    attributes::{Aliases, SearchAttributeValue, has_tags, prepare_upsert},
    temporal::api::common::v1::SearchAttributes,
};

fn aliases(pairs: &[(&str, &str)]) -> Aliases {
    let owned = |(field, name): &(&str, &str)| ((*field).to_owned(), (*name).to_owned());
    let mut aliases: Aliases = pairs.iter().map(owned).collect();
    aliases.set_tagged(pairs.iter().map(|(_, name)| (*name).to_owned()));
    aliases
}

fn stored(aliases: &Aliases, name: &str, text: &str) -> SearchAttributes {
    let payload = SearchAttributeValue::Keyword(text.to_owned()).to_payload();
    let mut attributes = SearchAttributes {
        indexed_fields: [(name.to_owned(), payload)].into(),
    };
    aliases.to_fields(&mut attributes);
    attributes
}

fn shown(aliases: &Aliases, stored: &SearchAttributes) -> String {
    let mut attributes = stored.clone();
    aliases.to_names(&mut attributes);
    assert!(!has_tags(&attributes));
    let values = attributes.indexed_fields.iter();
    let mut shown: Vec<_> = values
        .map(|(name, payload)| format!("{name}={}", String::from_utf8_lossy(&payload.data)))
        .collect();
    shown.sort();
    shown.join(" ")
}

#[test]
fn a_tagged_value_follows_its_attribute() {
    let before = aliases(&[("Keyword01", "Customer")]);
    let run = stored(&before, "Customer", "alice");
    assert_eq!(shown(&before, &run), r#"Customer="alice""#);
    let moved = aliases(&[("Keyword01", "Region"), ("Keyword02", "Customer")]);
    assert_eq!(shown(&moved, &run), r#"Customer="alice""#);
    assert_eq!(shown(&aliases(&[("Keyword01", "Region")]), &run), "");
    assert_eq!(shown(&aliases(&[("Int01", "Customer")]), &run), "");
}

#[test]
fn an_upsert_replaces_only_the_value_of_its_attribute() {
    let mut run = stored(&aliases(&[("Keyword01", "Customer")]), "Customer", "alice");
    let moved = aliases(&[("Keyword01", "Region"), ("Keyword02", "Customer")]);
    for (name, text, expected) in [
        ("Region", "eu", r#"Customer="alice" Region="eu""#),
        ("Region", "us", r#"Customer="alice" Region="us""#),
        ("Customer", "bob", r#"Customer="bob" Region="us""#),
    ] {
        let upserted = stored(&moved, name, text).indexed_fields;
        prepare_upsert(&mut run.indexed_fields, &upserted);
        run.indexed_fields.extend(upserted);
        assert_eq!(shown(&moved, &run), expected);
        assert_eq!(run.indexed_fields.len(), 2);
    }
}

#[test]
fn a_tag_from_a_client_is_discarded() {
    let mut given = stored(&aliases(&[("Keyword01", "Customer")]), "Customer", "alice");
    let payload = given.indexed_fields.remove("Keyword01").unwrap();
    given.indexed_fields.insert("Region".to_owned(), payload);
    let untagged: Aliases = [("Keyword02".to_owned(), "Region".to_owned())]
        .into_iter()
        .collect();
    untagged.to_fields(&mut given);
    assert_eq!(shown(&untagged, &given), r#"Region="alice""#);
}
