//! Reads a YAML file in UTF-8, or in UTF-16 with a byte order mark.

use std::{io, path::Path};

/// Returns the text of a configuration or settings file.
///
/// # Errors
///
/// Fails if the file cannot be read or has another encoding. The error names the first invalid line.
pub fn read_text(path: &Path) -> io::Result<String> {
    let bytes = std::fs::read(path)?;
    let invalid = |text: String| io::Error::new(io::ErrorKind::InvalidData, text);
    let unit: fn([u8; 2]) -> u16 = match bytes[..] {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => {
            return String::from_utf8(bytes).map_err(|error| {
                let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
                let line = valid.split(|byte| *byte == b'\n').count();
                invalid(format!(
                    "line {line} is not valid UTF-8; save the file as UTF-8"
                ))
            });
        }
    };
    let (pairs, rest) = bytes[2..].as_chunks::<2>();
    let units: Vec<_> = pairs.iter().copied().map(unit).collect();
    let text = String::from_utf16(&units).ok().filter(|_| rest.is_empty());
    text.ok_or_else(|| invalid("the file is not valid UTF-16; save it as UTF-8".to_owned()))
}
