//! Shows each cause once on a page. One failed database otherwise ends every line with its error.

/// A shorter text is not worth a reference, and may be equal by chance.
const TEXT_BYTES_MIN: usize = 30;
/// Unrelated faults end with the same error of the operating system, which is shorter than this.
const CAUSE_BYTES_MIN: usize = 45;

/// The texts that a page has shown so far.
#[derive(Debug, Default)]
pub struct ShownCauses(Vec<String>);

impl ShownCauses {
    /// Returns the text without the end that an earlier one has shown, or `None` if nothing is new.
    /// Texts are chains of causes, separated by `: `.
    pub fn shorten(&mut self, text: &str) -> Option<String> {
        let is_shown = |part: &str, bytes_min| {
            bytes_min <= part.len() && self.0.iter().any(|shown| shown.contains(part))
        };
        if is_shown(text, TEXT_BYTES_MIN) {
            return None;
        }
        let mut separators = text.match_indices(": ");
        let repeat = separators
            .find(|(at, separator)| is_shown(&text[at + separator.len()..], CAUSE_BYTES_MIN));
        self.0.push(text.to_owned());
        match repeat.map(|(at, _)| &text[..at]) {
            None => Some(text.to_owned()),
            // Only the name of a cluster is left.
            Some(start) if !start.contains(' ') => None,
            Some(start) => Some(format!("{start} (same cause)")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_shown_with_its_first_effect() {
        let cause = "the store is unavailable: PostgreSQL cannot be reached: check it";
        let mut shown = ShownCauses::default();
        let first = format!("in west, history cannot commit: {cause}");
        assert_eq!(shown.shorten(&first), Some(first.clone()));
        let second = shown.shorten(&format!("in west, matching failed: cannot read: {cause}"));
        assert_eq!(
            second.unwrap(),
            "in west, matching failed: cannot read (same cause)"
        );
        assert_eq!(shown.shorten(&format!("west: {cause}")), None);
        assert_eq!(shown.shorten(&first), None);
        for server in ["east", "the issuer"] {
            let text = format!("cannot reach {server}: Connection refused (os error 111)");
            assert_eq!(shown.shorten(&text), Some(text));
        }
    }
}
