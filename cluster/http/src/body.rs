//! Reads a JSON request body into a message, within a memory budget.
//!
//! A parsed JSON value takes up to a thousand times the size of its text. The content of payloads
//! therefore stays text, and every other value is charged to a budget before it is allocated. The
//! reader also expands the short forms of payloads and enum names.

use std::{cell::Cell, fmt};

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value as Json};

use crate::{
    compact::CompactJson,
    json,
    payload::{self, Part},
};

/// The budget of every request, whatever its size.
const BUDGET_BYTES_BASE: usize = 32 << 20;

/// The budget for each byte of the body. Copies of the text itself take about six more.
const BUDGET_BYTES_PER_BYTE: usize = 3;

/// The estimated size of a JSON object together with the message that is built from it.
const OBJECT_BYTES: usize = 1400;

/// The estimated size of any other value.
const VALUE_BYTES: usize = 128;

/// Reads a body. The error is a message for the caller.
pub(crate) fn read(
    body: &[u8],
    descriptor: &MessageDescriptor,
    is_short: bool,
) -> Result<DynamicMessage, String> {
    let budget = Cell::new(BUDGET_BYTES_BASE + BUDGET_BYTES_PER_BYTE * body.len());
    let reader = Reader {
        shape: Shape::Single(Kind::Message(descriptor.clone())),
        is_short,
        budget: &budget,
    };
    let json = reader.parse(body).map_err(|error| match error.is_data() {
        true => error.to_string(),
        false => format!("the request body is not valid JSON: {error}"),
    })?;
    DynamicMessage::deserialize(descriptor.clone(), json).map_err(|error| error.to_string())
}

/// The value that the descriptors expect at one position of the body.
#[derive(Clone)]
enum Shape {
    Single(Kind),
    List(Kind),
    Map(Kind),
    Unknown,
}

struct Reader<'b> {
    shape: Shape,
    is_short: bool,
    budget: &'b Cell<usize>,
}

impl Shape {
    fn of_field(field: &FieldDescriptor) -> Self {
        match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                Self::Map(entry.map_entry_value_field().kind())
            }
            kind if field.is_list() => Self::List(kind),
            kind => Self::Single(kind),
        }
    }

    fn of_entry(&self, key: &str) -> Self {
        match self {
            Self::Map(kind) => Self::Single(kind.clone()),
            Self::Single(Kind::Message(message)) => {
                let field = message.get_field_by_json_name(key);
                let field = field.or_else(|| message.get_field_by_name(key));
                field.as_ref().map_or(Self::Unknown, Self::of_field)
            }
            _ => Self::Unknown,
        }
    }

    fn of_element(&self) -> Self {
        match self {
            Self::List(kind) => Self::Single(kind.clone()),
            _ => Self::Unknown,
        }
    }
}

impl Reader<'_> {
    fn parse(self, text: &[u8]) -> serde_json::Result<Json> {
        let mut deserializer = serde_json::Deserializer::from_slice(text);
        let json = self.deserialize(&mut deserializer)?;
        deserializer.end()?;
        Ok(json)
    }

    fn expecting_shape(&self, shape: Shape) -> Self {
        Self { shape, ..*self }
    }

    /// Returns which short form is allowed at this position.
    fn short_form(&self) -> Option<Part> {
        match &self.shape {
            Shape::Single(Kind::Message(message)) if self.is_short => Part::of(message),
            _ => None,
        }
    }

    fn charge<E: Error>(&self, bytes: usize) -> Result<(), E> {
        let left = self.budget.get().checked_sub(bytes).ok_or_else(|| {
            E::custom(
                "the request has too many payloads, list elements or map entries. Each element of \
                 a list of payloads is one argument; to pass a list as one argument, write \
                 [[1, 2, ...]]. The limit was reached",
            )
        })?;
        self.budget.set(left);
        Ok(())
    }

    fn read_payload<'de, D: Deserializer<'de>>(&self, from: D) -> Result<Json, D::Error> {
        let content = CompactJson::read(from)?;
        self.charge(2 * (OBJECT_BYTES + content.text().len()))?;
        if payload::may_be_full_form(&content) {
            // The only possible error is an exhausted budget, which the second charge reports.
            let parsed = self.expecting_shape(Shape::Unknown).parse(content.text());
            match parsed {
                Ok(json) if payload::is_complete(&json) => return Ok(json),
                Ok(_) => {}
                Err(_) => self.charge(usize::MAX)?,
            }
        }
        Ok(payload::expand(&content))
    }
}

impl<'de> DeserializeSeed<'de> for Reader<'_> {
    type Value = Json;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Json, D::Error> {
        self.charge(VALUE_BYTES)?;
        match self.short_form() {
            Some(Part::One) => self.read_payload(from),
            _ => from.deserialize_any(self),
        }
    }
}

impl<'de> Visitor<'de> for Reader<'_> {
    type Value = Json;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Json, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Json, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Json, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Json, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, text: &str) -> Result<Json, E> {
        let full_name = match &self.shape {
            Shape::Single(Kind::Enum(names)) => json::enum_value(text, names),
            _ => None,
        };
        Ok(full_name.unwrap_or_else(|| text.to_owned()).into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Json, A::Error> {
        if self.short_form() == Some(Part::List) {
            self.charge(OBJECT_BYTES)?;
            let list = self.expecting_shape(self.shape.of_entry(payload::LIST_FIELD));
            let field = (payload::LIST_FIELD.to_owned(), list.visit_seq(elements)?);
            return Ok(Json::Object(Map::from_iter([field])));
        }
        let shape = self.shape.of_element();
        let mut list = Vec::new();
        while let Some(element) = elements.next_element_seed(self.expecting_shape(shape.clone()))? {
            list.push(element);
        }
        Ok(Json::Array(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Json, A::Error> {
        self.charge(OBJECT_BYTES)?;
        let mut object = Map::new();
        while let Some(key) = entries.next_key::<String>()? {
            let value = entries.next_value_seed(self.expecting_shape(self.shape.of_entry(&key)))?;
            object.insert(key, value);
        }
        Ok(Json::Object(object))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::api::Api;

    fn read_start(body: &str) -> Result<Json, String> {
        let name = "temporal.api.workflowservice.v1.StartWorkflowExecutionRequest";
        let descriptor = Api::get().message(name).unwrap();
        let message = read(body.as_bytes(), &descriptor, true)?;
        Ok(json::from_message(&message, true))
    }

    fn repeated(item: impl Fn(usize) -> String, count: usize) -> String {
        (0..count).map(item).collect::<Vec<_>>().join(",")
    }

    #[test]
    fn too_many_small_values_are_rejected_before_the_rest_is_read() {
        let entries = repeated(|n| format!(r#""k{n}":"""#), 400_000);
        // The unfinished bodies show that the reader stops early.
        for body in [
            format!(r#"{{"input":[{}"#, repeated(|_| "1".into(), 400_000)),
            format!(r#"{{"links":[{}"#, repeated(|_| "{}".into(), 400_000)),
            format!(r#"{{"unknown":[{}"#, repeated(|_| "[]".into(), 400_000)),
            format!(r#"{{"memo":{{"fields":{{{entries}"#),
            format!(r#"{{"input":[{{"metadata":{{"encoding":"",{entries}}}}}"#),
        ] {
            let error = read_start(&body).unwrap_err();
            assert!(error.contains("too many payloads"), "{error}");
        }
    }

    #[test]
    fn one_payload_may_hold_many_values_and_a_request_many_payloads() {
        let objects = repeated(|n| format!(r#"{{"n":{n}}}"#), 100_000);
        let request = read_start(&format!(r#"{{"input":[[{objects}]]}}"#)).unwrap();
        assert_eq!(request["input"][0][99_999], json!({ "n": 99_999 }));

        let arguments = repeated(|n| n.to_string(), 10_000);
        let request = read_start(&format!(r#"{{"input":[{arguments}]}}"#)).unwrap();
        assert_eq!(request["input"][9_999], 9_999);

        let files = repeated(|_| r#"{"encoding":"utf-8"}"#.into(), 50_000);
        let request = read_start(&format!(
            r#"{{"input":[{{"metadata":{{"files":[{files}]}}}}]}}"#
        ));
        assert_eq!(
            request.unwrap()["input"][0]["metadata"]["files"][49_999]["encoding"],
            "utf-8"
        );
    }

    #[test]
    fn doubles_keep_their_last_digit() {
        let body = r#"{"input":[449.49106478873813]}"#;
        let descriptor = Api::get()
            .message("temporal.api.common.v1.Payloads")
            .unwrap();
        let payloads = read(b"[449.49106478873813]", &descriptor, true).unwrap();
        let full = json::from_message(&payloads, false);
        assert_eq!(full["payloads"][0]["data"], "NDQ5LjQ5MTA2NDc4ODczODEz");
        assert_eq!(read_start(body).unwrap().to_string(), body);
    }

    #[test]
    fn a_payload_that_resembles_the_full_form_stays_plain_json() {
        let input = json!([
            { "metadata": { "encoding": "utf-8" }, "data": "text" },
            { "metadata": { "encoding": "AAAA" }, "data": [1] },
            { "_protoMessageType": 4 },
        ]);
        let request = read_start(&json!({ "input": input }).to_string()).unwrap();
        assert_eq!(request["input"], input);
    }
}
