//! Search attribute names, and the fields that store them.

use proto_messages::{
    attributes::Aliases,
    temporal::api::common::v1::{Payload, SearchAttributes},
};

#[test]
fn names_become_fields_and_fields_names() {
    let of = |names: &[&str]| SearchAttributes {
        indexed_fields: names
            .iter()
            .map(|name| ((*name).to_owned(), Payload::default()))
            .collect(),
    };
    let names = |attributes: &SearchAttributes| {
        let mut names: Vec<String> = attributes.indexed_fields.keys().cloned().collect();
        names.sort();
        names.join(" ")
    };
    let pairs = [("Keyword01", "Region"), ("Int02", "StartTime")];
    let aliases: Aliases = pairs
        .map(|(field, name)| (field.to_owned(), name.to_owned()))
        .into_iter()
        .collect();
    let mut attributes = of(&["Region", "BuildIds"]);
    aliases.to_fields(&mut attributes);
    assert_eq!(names(&attributes), "BuildIds Keyword01");
    assert_eq!(aliases.field("StartTime"), None, "the server's own wins");

    let mut stored = of(&["Keyword01", "Keyword02", "BuildIds", "FromElsewhere"]);
    aliases.to_names(&mut stored);
    assert_eq!(names(&stored), "BuildIds FromElsewhere Region");
    assert_eq!(stored.indexed_fields["Region"].metadata["type"], "Keyword");
    assert_eq!(
        stored.indexed_fields["BuildIds"].metadata["type"],
        "KeywordList"
    );
}
