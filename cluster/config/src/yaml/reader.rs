//! Reads typed values from a YAML tree. A blank value counts as absent.
//!
//! Every error has its key and line. An error about a value's type never repeats the value, which
//! may be a misplaced password.

use std::{cell::RefCell, fmt::Display};

use serde::de::{
    self, DeserializeOwned, Deserializer, IntoDeserializer, Visitor,
    value::{MapDeserializer, SeqDeserializer},
};

use super::{Content, Entry, Node, Problem, child_key, float, integer};
use crate::nearest::unknown_key;

/// Returns the value, and the dotted keys that the type accepts but ignores.
pub(crate) fn read<T: DeserializeOwned>(node: &Node) -> Result<(T, Vec<String>), Problem> {
    let ignored = RefCell::default();
    let value = T::deserialize(Reader {
        node,
        key: String::new(),
        line: node.line,
        ignored: &ignored,
    })?;
    Ok((value, ignored.into_inner()))
}

struct Reader<'a> {
    node: &'a Node,
    key: String,
    line: usize,
    ignored: &'a RefCell<Vec<String>>,
}

impl de::Error for Problem {
    fn custom<T: Display>(text: T) -> Self {
        Self::new(0, "", text.to_string())
    }

    fn invalid_type(_: de::Unexpected<'_>, expected: &dyn de::Expected) -> Self {
        Self::custom(format!("must be {expected}"))
    }

    fn invalid_value(_: de::Unexpected<'_>, expected: &dyn de::Expected) -> Self {
        Self::custom(format!("must be {expected}"))
    }

    fn unknown_variant(variant: &str, expected: &'static [&'static str]) -> Self {
        let expected = expected.join(", ");
        Self::custom(format!(
            "`{variant}` is not supported; use one of {expected}"
        ))
    }
}

impl<'a> Reader<'a> {
    fn must_be(&self, kind: &str) -> Problem {
        let subject = if self.key.is_empty() { "the file " } else { "" };
        Problem::new(self.line, &self.key, format!("{subject}must be {kind}"))
    }

    /// Adds the key and line to an error that has neither.
    fn locate<T>(&self, result: Result<T, Problem>) -> Result<T, Problem> {
        result.map_err(|problem| match problem.line {
            0 => Problem::new(self.line, &self.key, problem.text),
            _ => problem,
        })
    }

    fn entries(&self) -> Result<&'a [Entry], Problem> {
        match &self.node.content {
            Content::Map(entries) => Ok(entries),
            Content::Null => Ok(&[]),
            // From an environment variable, whose value stays text until its type is known.
            Content::Text { text, is_plain } if *is_plain && super::means_null(text) => Ok(&[]),
            _ => Err(self.must_be("a map of `key: value` pairs")),
        }
    }
}

impl IntoDeserializer<'_, Problem> for Reader<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

macro_rules! integers {
    ($($method:ident $visit:ident $t:ty),*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
            let number = self.node.text().and_then(integer).and_then(|n| <$t>::try_from(n).ok());
            let range = || format!("a whole number from {} to {}", <$t>::MIN, <$t>::MAX);
            self.locate(visitor.$visit(number.ok_or_else(|| self.must_be(&range()))?))
        }
    )*};
}

impl<'de> Deserializer<'de> for Reader<'_> {
    type Error = Problem;

    /// Infers a type only if printing the value gives the same text again.
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        let (text, is_plain) = match &self.node.content {
            Content::Null => return self.locate(visitor.visit_unit()),
            Content::List(_) => return self.deserialize_seq(visitor),
            Content::Map(_) => return self.deserialize_map(visitor),
            Content::Text { text, is_plain } => (text, *is_plain),
        };
        self.locate(match (text.parse::<bool>(), text.parse::<i64>()) {
            (Ok(flag), _) if is_plain => visitor.visit_bool(flag),
            (_, Ok(number)) if is_plain && number.to_string() == *text => visitor.visit_i64(number),
            _ => visitor.visit_str(text),
        })
    }

    /// Accepts the YAML 1.1 spellings too, as Temporal does.
    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        let text = self.node.text().unwrap_or_default();
        match text.trim().to_ascii_lowercase().as_str() {
            "true" | "yes" | "y" | "on" => visitor.visit_bool(true),
            "false" | "no" | "n" | "off" => visitor.visit_bool(false),
            _ => Err(self.must_be("true or false")),
        }
    }

    integers!(
        deserialize_u16 visit_u16 u16, deserialize_u32 visit_u32 u32, deserialize_u64 visit_u64 u64,
        deserialize_i32 visit_i32 i32, deserialize_i64 visit_i64 i64
    );

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        let number = self.node.text().and_then(float);
        self.locate(visitor.visit_f64(number.ok_or_else(|| self.must_be("a number"))?))
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        let wrong = || self.must_be("text; quote a value that starts with `[` or `{`");
        self.locate(visitor.visit_str(self.node.text().ok_or_else(wrong)?))
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        self.deserialize_str(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Problem> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        let Content::List(items) = &self.node.content else {
            return Err(self.must_be("a list, such as [a, b]"));
        };
        // An empty string is a valid argument of a command.
        let is_arguments = self.key.ends_with(".args");
        let is_given = |item: &&Node| !item.is_blank() || is_arguments && item.text().is_some();
        let items = items.iter().filter(is_given).map(|node| Reader {
            node,
            key: self.key.clone(),
            line: node.line,
            ignored: self.ignored,
        });
        self.locate(visitor.visit_seq(SeqDeserializer::new(items)))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        let given = self.entries()?.iter().filter(|e| !e.value.is_blank());
        let entries = given.map(|entry| {
            let value = Reader {
                node: &entry.value,
                key: child_key(&self.key, &entry.key),
                line: entry.line,
                ignored: self.ignored,
            };
            (entry.key.as_str(), value)
        });
        self.locate(visitor.visit_map(MapDeserializer::new(entries)))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Problem> {
        let mut entries = self.entries()?.iter();
        match entries.find(|entry| !fields.contains(&entry.key.as_str())) {
            Some(entry) => {
                let text = unknown_key(&entry.key, fields);
                Err(Problem::new(entry.line, &self.key, text))
            }
            None => self.deserialize_map(visitor),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Problem> {
        let wrong = || self.must_be(&format!("one of {}", variants.join(", ")));
        let text = self.node.text().ok_or_else(wrong)?;
        self.locate(visitor.visit_enum(text.into_deserializer()))
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        self.ignored.borrow_mut().push(self.key);
        visitor.visit_unit()
    }

    serde::forward_to_deserialize_any! {
        i8 i16 u8 f32 char bytes byte_buf unit unit_struct tuple tuple_struct identifier
    }
}
