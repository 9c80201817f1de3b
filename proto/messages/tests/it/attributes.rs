//! Which search attributes a client may set.

use proto_messages::{
    attributes::{PREDEFINED, check},
    temporal::api::common::v1::{Payload, SearchAttributes},
};

#[test]
fn only_known_names_that_are_not_the_servers_own_can_be_set() {
    let with = |name: &str, encoding: &'static str, json: &'static str| {
        let payload = Payload {
            metadata: [("encoding".to_owned(), encoding.into())].into(),
            data: json.into(),
            ..Default::default()
        };
        let attributes = SearchAttributes {
            indexed_fields: [(name.to_owned(), payload)].into(),
        };
        let aliases = [("Int01", "Amount"), ("Colour", "Shade")];
        let aliases = aliases.map(|(field, alias)| (field.to_owned(), alias.to_owned()));
        let aliases = aliases.into_iter().collect();
        check(&attributes, &aliases, "orders")
            .err()
            .unwrap_or_default()
    };
    let text = |name| with(name, "json/plain", "null");
    for (name, _) in PREDEFINED {
        assert_eq!(text(name), "");
    }
    for (name, good) in [
        ("TemporalChangeVersion", r#"["a","b"]"#),
        ("TemporalChangeVersion", r#""a""#),
        ("BatcherUser", r#""ann""#),
        ("TemporalSchedulePaused", "true"),
    ] {
        assert_eq!(with(name, "json/plain", good), "", "{good}");
    }
    for (name, bad) in [
        ("TemporalChangeVersion", "5"),
        ("TemporalChangeVersion", r#"["a",5]"#),
        ("TemporalSchedulePaused", r#""true""#),
        ("BatcherUser", "{"),
    ] {
        assert!(
            with(name, "json/plain", bad).starts_with("invalid value for"),
            "{bad}"
        );
    }
    assert!(with("BatcherUser", "binary/plain", r#""ann""#).starts_with("invalid value for"));
    assert_eq!(with("BatcherUser", "binary/null", ""), "");
    for name in ["StartTime", "WorkflowType", "TemporalWorkerDeployment"] {
        assert_eq!(
            text(name),
            format!("{name} attribute can't be set in SearchAttributes")
        );
    }
    assert_eq!(with("Amount", "json/plain", "7"), "");
    assert_eq!(
        with("Amount", "json/plain", r#"["a",7,null]"#),
        "invalid value for search attribute Amount of type Int: [a 7 <nil>]"
    );
    assert_eq!(text("Shade"), "search attribute Shade is not defined");
    for name in ["Color", "Int01"] {
        assert_eq!(
            text(name),
            format!("Namespace orders has no mapping defined for search attribute {name}")
        );
    }
}
