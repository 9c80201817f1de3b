//! Tokenization of Text search attributes and of the terms that filters search them for.
//!
//! The rules follow Temporal on SQLite: punctuation separates words, case and the accents of Latin
//! letters are ignored, and a term of several words matches only those words in sequence.

use unicode_normalization::{UnicodeNormalization, char::is_combining_mark};

/// Returns the words of `text` in order, in lower case and without accents on Latin letters.
pub fn words(text: &str) -> Vec<String> {
    let mut folded = String::with_capacity(text.len());
    for c in text.nfd() {
        if !is_combining_mark(c) {
            folded.push(if c.is_alphanumeric() { c } else { ' ' });
        } else if folded.ends_with(|base: char| !base.is_ascii()) {
            // Other scripts spell different words with their marks.
            folded.push(c);
        }
    }
    let compose = |word: &str| word.to_lowercase().nfc().collect();
    folded.split_ascii_whitespace().map(compose).collect()
}

/// Returns the [`words`] of `text` with a space around each.
///
/// A term matches a text if the text's phrase contains the term's phrase.
pub fn phrase(text: &str) -> String {
    format!(" {} ", words(text).join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_latin_accents_are_folded() {
        for (text, wanted) in [
            ("com.shop.Order_7", " com shop order 7 "),
            ("JOSÉ, Jose\u{301}phine", " jose josephine "),
            ("İzmir Việt", " izmir viet "),
            ("МОЙ мои", " мой мои "),
            ("がっこう 한글", " がっこう 한글 "),
            ("\u{301}a - \u{301}", " a "),
        ] {
            assert_eq!(phrase(text), wanted);
        }
    }
}
