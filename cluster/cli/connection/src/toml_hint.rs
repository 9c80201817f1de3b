//! Explains a syntax error that is invisible in an editor. Every reader of a TOML file uses it.

/// Returns a remark to append to the error, which is empty unless a no-break space may be its cause.
pub fn no_break_space_hint(text: &str, error: &toml::de::Error) -> &'static str {
    let line = error.span().and_then(|span| {
        let before = text.get(..span.start)?;
        text.lines().nth(before.matches('\n').count())
    });
    if line.is_some_and(|line| line.contains('\u{a0}')) {
        " (the line has a no-break space; replace it with a space)"
    } else {
        ""
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_no_break_space_in_the_failing_line_is_named() {
        for (text, is_named) in [
            ("a = 1\nb =\u{a0}'x'", true),
            ("a = 1\n\u{a0}b = 2", true),
            ("a = '\u{a0}'\nb = x", false),
        ] {
            let error = toml::from_str::<toml::Table>(text).unwrap_err();
            let hint = no_break_space_hint(text, &error);
            assert_eq!(hint.contains("no-break space"), is_named, "{text:?}");
        }
    }
}
