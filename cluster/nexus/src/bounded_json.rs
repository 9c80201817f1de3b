//! Parses JSON from outside the cluster, unless the parsed values would take too much memory.

use serde_json::Value as Json;

/// The memory that any document may take, whatever its size.
const BUDGET_BYTES_BASE: usize = 8 << 20;

/// The additional memory for each byte of the document.
const BUDGET_BYTES_PER_BYTE: usize = 3;

/// The estimated size of a parsed object together with the message that is built from it.
const OBJECT_BYTES: usize = 1400;

/// The estimated size of any other value.
const VALUE_BYTES: usize = 128;

/// Parses a document. The error is a message for the caller.
pub(crate) fn parse(text: &[u8]) -> Result<Json, String> {
    if parsed_bytes(text) > BUDGET_BYTES_BASE + BUDGET_BYTES_PER_BYTE * text.len() {
        return Err("the JSON has too many objects and list elements".to_owned());
    }
    serde_json::from_slice(text).map_err(|error| error.to_string())
}

/// Estimates the size of the parsed document from the punctuation outside its strings.
fn parsed_bytes(text: &[u8]) -> usize {
    let (mut total, mut is_in_string) = (0, false);
    let mut bytes = text.iter();
    while let Some(byte) = bytes.next() {
        match (byte, is_in_string) {
            (b'"', _) => is_in_string = !is_in_string,
            (b'\\', true) => _ = bytes.next(),
            (b'{', false) => total += OBJECT_BYTES,
            (b'[' | b',', false) => total += VALUE_BYTES,
            _ => {}
        }
    }
    total
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_values_are_rejected_and_long_strings_are_not() {
        let values = "{},".repeat(100_000);
        let error = parse(format!("[{values}1]").as_bytes()).unwrap_err();
        assert!(error.contains("too many objects"), "{error}");
        let string = parse(format!(r#""\"{values}""#).as_bytes()).unwrap();
        assert_eq!(string, format!("\"{values}"));
    }
}
