//! Makes text from users safe to print. Commands, drills and the console log all use this module,
//! so an id or a name can neither control the terminal nor start a line of its own.
//!
//! Backslashes are not escaped, so escaping twice changes nothing. JSON output has the exact text.

use std::fmt::{self, Write};

/// Returns the text on one line, with control characters written as `\n`, `\u{1b}` and so on.
pub fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        // Writing to a `String` cannot fail.
        let _ = write_escaped(&mut escaped, c);
    }
    escaped
}

/// Escapes each line and joins them. The result has exactly one line per item.
pub fn join_lines(lines: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let lines = lines.into_iter().map(|line| escape(line.as_ref()));
    lines.collect::<Vec<_>>().join("\n")
}

/// Escapes a message that needs several lines, such as a parse error with an excerpt of the file.
/// Lines after the first are indented, so they cannot be mistaken for another message.
pub fn escape_block(text: &str) -> String {
    join_lines(text.lines()).replace('\n', "\n  ")
}

/// Quotes the text as one word of a shell command that the operator can paste.
///
/// Text with control characters uses `$'...'`, which bash, zsh and POSIX.1-2024 shells support.
pub fn shell_word(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-.,:/@+".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    if !text.chars().any(needs_escape) {
        return format!("'{}'", text.replace('\'', r"'\''"));
    }
    let mut word = String::from("$'");
    for c in text.chars() {
        if needs_escape(c) || matches!(c, '\'' | '\\') {
            // Octal escapes end after three digits, whatever character follows.
            let bytes = c.to_string().into_bytes();
            word.extend(bytes.iter().map(|byte| format!("\\{byte:03o}")));
        } else {
            word.push(c);
        }
    }
    word + "'"
}

/// Formats a flag and its quoted value. A value that looks like a flag is attached with `=`.
pub fn shell_option(flag: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!("{flag}{separator}{}", shell_word(value))
}

/// Writes one character, escaped if necessary.
pub(crate) fn write_escaped(into: &mut dyn Write, c: char) -> fmt::Result {
    match needs_escape(c) {
        true => write!(into, "{}", c.escape_default()),
        false => into.write_char(c),
    }
}

/// True for control characters, Unicode line separators, and characters that reorder a line.
fn needs_escape(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns the count and the noun, with a plural `s` unless the count is 1.
pub fn counted(count: impl fmt::Display, noun: &str) -> String {
    let count = count.to_string();
    let ending = if count == "1" { "" } else { "s" };
    format!("{count} {noun}{ending}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_once() {
        for (text, expected) in [
            ("tail\u{1b}[31m\nDONE", r"tail\u{1b}[31m\nDONE"),
            ("a\r\tb\u{7f}\u{9b}", r"a\r\tb\u{7f}\u{9b}"),
            ("a\u{2028}b\u{202e}c", r"a\u{2028}b\u{202e}c"),
            (r#"größe 注文 "x" C:\dir"#, r#"größe 注文 "x" C:\dir"#),
        ] {
            assert_eq!(escape(text), expected);
            assert_eq!(escape(expected), expected);
        }
    }

    #[test]
    fn only_the_caller_starts_lines() {
        assert_eq!(join_lines(["a\nb", "", "c"]), "a\\nb\n\nc");
        assert_eq!(escape_block("a\u{7}\nb\n"), "a\\u{7}\n  b");
    }

    #[test]
    fn shell_words_are_quoted() {
        for (text, expected) in [
            ("orders-1.eu", "orders-1.eu"),
            ("", "''"),
            ("a b;$(c)", "'a b;$(c)'"),
            ("it's", r"'it'\''s'"),
            ("a\n1'\\\u{9b}", r"$'a\0121\047\134\302\233'"),
        ] {
            assert_eq!(shell_word(text), expected);
        }
        assert_eq!(shell_option("--to", "a b"), "--to 'a b'");
        assert_eq!(shell_option("--to", "-x"), "--to=-x");
    }

    #[test]
    fn only_a_count_of_one_is_singular() {
        let texts = [0, 1, 11].map(|count| counted(count, "run"));
        assert_eq!(texts, ["0 runs", "1 run", "11 runs"]);
    }
}
