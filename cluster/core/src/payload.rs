//! Payloads that the server makes itself.

use proto_messages::temporal::api::common::v1::{Payload, Payloads};

/// A text as SDKs encode it. It must not need escapes.
pub fn text(text: &str) -> Payloads {
    Payloads {
        payloads: vec![Payload {
            metadata: [("encoding".to_owned(), "json/plain".into())].into(),
            data: quoted(text).into(),
            ..Default::default()
        }],
    }
}

/// As a string of JSON.
fn quoted(text: &str) -> String {
    let escaped = text.chars().map(|c| match c {
        '"' | '\\' => format!("\\{c}"),
        ..' ' => format!("\\u{:04x}", u32::from(c)),
        _ => c.to_string(),
    });
    format!("\"{}\"", escaped.collect::<String>())
}
