//! Suggestions for unknown keys.

/// Describes an unknown key, with the known key that was probably meant.
pub(crate) fn unknown_key(key: &str, known: &[&str]) -> String {
    // Without a space after the colon, YAML makes the value part of the key.
    if let Some((name, _)) = key.split_once([':', '=', ' ']) {
        return format!("unknown key that starts with `{name}`; write `key: value`");
    }
    match nearest(key, known) {
        Some(meant) => format!("unknown key `{key}`; did you mean `{meant}`?"),
        None => format!(
            "unknown key `{key}`; the keys here are {}",
            known.join(", ")
        ),
    }
}

/// The known word that differs from `word` in about a third of its letters at most, or that
/// starts with it.
pub(crate) fn nearest<'a>(word: &str, known: &[&'a str]) -> Option<&'a str> {
    let word = word.to_lowercase();
    let close = known.iter().filter_map(|known| {
        let folded = known.to_lowercase();
        let edits = distance(&folded, &word);
        let is_prefix = word.len() >= 4 && folded.starts_with(&word);
        (edits <= (folded.len() + 1) / 3 || is_prefix).then_some((edits, *known))
    });
    close.min().map(|(_, known)| known)
}

/// Edit distance: insertions, deletions and replacements.
pub fn distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, ca) in a.chars().enumerate() {
        let mut corner = row[0];
        row[0] = i + 1;
        for (j, cb) in b.iter().enumerate() {
            let replaced = corner + usize::from(ca != *cb);
            corner = row[j + 1];
            row[j + 1] = replaced.min(row[j] + 1).min(corner + 1);
        }
    }
    row[b.len()]
}
