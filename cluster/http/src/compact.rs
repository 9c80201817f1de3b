//! Rewrites any JSON value as compact text with sorted keys, without building a tree of values.
//!
//! Temporal's gateway stores short-form payloads in this form. Of duplicate keys, the last wins.

use std::{fmt, ops::Range};

use serde::{
    Serialize,
    de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor},
};

/// A JSON value as compact text.
pub(crate) struct CompactJson {
    text: Vec<u8>,
    /// The entries of the value, if it is an object.
    entries: Vec<Entry>,
}

/// The position of `"key":value` in the text. The offsets are small because a body can hold half a
/// million entries.
#[derive(Clone, Copy)]
struct Entry {
    start: u32,
    colon: u32,
    end: u32,
}

/// Appends one value to the text, and returns its entries if it is an object.
struct Writer<'t>(&'t mut Vec<u8>);

impl CompactJson {
    pub(crate) fn read<'de, D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut text = Vec::new();
        let entries = Writer(&mut text).deserialize(from)?;
        Ok(Self { text, entries })
    }

    pub(crate) fn text(&self) -> &[u8] {
        &self.text
    }

    /// Returns the keys, without quotes, and the values of an object. Other values have none.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let text = &self.text;
        (self.entries.iter()).map(move |entry| (&text[entry.key()], &text[entry.value()]))
    }

    /// Returns the text of an object without one of its entries.
    pub(crate) fn without(&self, key: &str) -> Vec<u8> {
        let mut text = vec![b'{'];
        for entry in &self.entries {
            if &self.text[entry.key()] != key.as_bytes() {
                text.extend_from_slice(&self.text[entry.whole()]);
                text.push(b',');
            }
        }
        close(&mut text, b'}');
        text
    }
}

impl Entry {
    fn whole(self) -> Range<usize> {
        self.start as usize..self.end as usize
    }

    fn key(self) -> Range<usize> {
        self.start as usize + 1..self.colon as usize - 1
    }

    fn value(self) -> Range<usize> {
        self.colon as usize + 1..self.end as usize
    }
}

impl Writer<'_> {
    fn write<E: Error>(self, value: impl Serialize) -> Result<Vec<Entry>, E> {
        serde_json::to_writer(self.0, &value).map_err(E::custom)?;
        Ok(Vec::new())
    }
}

impl<'de> DeserializeSeed<'de> for Writer<'_> {
    type Value = Vec<Entry>;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Vec<Entry>, D::Error> {
        from.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Writer<'_> {
    type Value = Vec<Entry>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_unit<E: Error>(self) -> Result<Vec<Entry>, E> {
        self.write(())
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Vec<Entry>, E> {
        self.write(value)
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Vec<Entry>, E> {
        self.write(value)
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Vec<Entry>, E> {
        self.write(value)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Vec<Entry>, E> {
        self.write(value)
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Vec<Entry>, E> {
        self.write(value)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Vec<Entry>, A::Error> {
        let text = self.0;
        text.push(b'[');
        while elements.next_element_seed(Writer(text))?.is_some() {
            text.push(b',');
        }
        close(text, b']');
        Ok(Vec::new())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Vec<Entry>, A::Error> {
        let text = self.0;
        text.push(b'{');
        let mut entries = Vec::new();
        let mut start = length(text);
        while map.next_key_seed(Writer(text))?.is_some() {
            let colon = length(text);
            text.push(b':');
            map.next_value_seed(Writer(text))?;
            let end = length(text);
            entries.push(Entry { start, colon, end });
            text.push(b',');
            start = length(text);
        }
        sort(text, &mut entries);
        close(text, b'}');
        Ok(entries)
    }
}

/// The body limit keeps the text far below 4 GiB.
fn length(text: &[u8]) -> u32 {
    u32::try_from(text.len()).unwrap_or(u32::MAX)
}

/// Ends an array or object whose members are each followed by a comma.
fn close(text: &mut Vec<u8>, bracket: u8) {
    text.pop_if(|last| *last == b',');
    text.push(bracket);
}

/// Sorts the entries at the end of the text, and drops all but the last entry of each key.
fn sort(text: &mut Vec<u8>, entries: &mut Vec<Entry>) {
    if entries.is_sorted_by(|a, b| text[a.key()] < text[b.key()]) {
        return;
    }
    let first = entries[0].start;
    entries.sort_unstable_by_key(|entry| (&text[entry.key()], std::cmp::Reverse(entry.start)));
    entries.dedup_by(|a, b| text[a.key()] == text[b.key()]);
    let unsorted = text.split_off(first as usize);
    for entry in entries {
        let start = length(text);
        text.extend_from_slice(&unsorted[(entry.start - first) as usize..][..entry.whole().len()]);
        *entry = Entry {
            start,
            colon: start + (entry.colon - entry.start),
            end: length(text),
        };
        text.push(b',');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compact(text: &str) -> CompactJson {
        CompactJson::read(&mut serde_json::Deserializer::from_str(text)).unwrap()
    }

    #[test]
    fn the_text_equals_that_of_a_parsed_value() {
        for text in [
            "null",
            " [ ] ",
            "{ }",
            r#""a,""#,
            r#"[1, -2, 1e2, 18446744073709551615, true, "\u00e9\n,", [[], {}]]"#,
            r#"{"b": {"z": 1, "y": [{"d": 1, "c": 2}]}, "a": 1, "": 0, "a b": 3, "a": "last"}"#,
        ] {
            let parsed: serde_json::Value = serde_json::from_str(text).unwrap();
            assert_eq!(
                compact(text).text(),
                parsed.to_string().as_bytes(),
                "{text}"
            );
        }
    }

    #[test]
    fn entries_are_found_after_sorting() {
        let object = compact(r#"{"c": [3], "a": 1, "b": "two"}"#);
        assert_eq!(object.entries().nth(1), Some((&b"b"[..], &b"\"two\""[..])));
        assert_eq!(object.without("b"), br#"{"a":1,"c":[3]}"#);
        assert_eq!(compact(r#"{"a": 1}"#).without("a"), b"{}");
    }
}
