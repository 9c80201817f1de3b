//! Search attribute values as payloads.

use proto_messages::{
    attributes::{SearchAttributeValue, WrongType, type_named},
    temporal::api::common::v1::Payload,
};

#[test]
fn payloads_of_every_type_come_back() {
    for (kind, json) in [
        ("Bool", "true"),
        ("Datetime", "\"2020-09-13T12:26:40.500Z\""),
        ("Double", "1.5"),
        ("Int", "-7"),
        ("Keyword", "\"a\""),
        ("KeywordList", r#"["a","b"]"#),
        ("Text", "\"a b\""),
    ] {
        let payload = |json: String| Payload {
            metadata: [("encoding", "json/plain"), ("type", kind)]
                .map(|(name, value)| (name.into(), value.into()))
                .into(),
            data: json.into(),
            ..Default::default()
        };
        let read = |json| {
            SearchAttributeValue::from_payload(type_named(kind).expect(kind), &payload(json))
        };
        let value = read(json.into()).expect(kind).expect(kind);
        assert_eq!(value.to_payload(), payload(json.into()));
        for unset in ["null", "[]"] {
            assert_eq!(read(unset.into()), Ok(None), "{kind}");
        }
        for wrong in ["{}", "[[1]]", r#""a\u0000""#, "", "[true,1]"] {
            assert_eq!(read(wrong.into()), Err(WrongType), "{kind}: {wrong}");
        }
        if kind != "KeywordList" {
            assert_eq!(read(format!("[{json}]")), Ok(Some(value)));
            assert_eq!(read(format!("[{json},{json}]")), Err(WrongType));
        }
    }
}
