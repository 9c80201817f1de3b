//! Tells which changes of a configuration file need a restart. A server and `meridian pair` must agree.

/// No other key of the file has one of these names, but `namespaceDefaults.archival`, which is reloaded too.
const RELOADED: [&str; 4] = ["certificates:", "clusterIssuer:", "issuers:", "archival:"];

/// Returns the text without the keys that are reloaded.
///
/// It reads lines, because a file with templates is not YAML yet. It recognizes only a key that begins
/// its line, so any other layout needs a restart.
pub fn without_reloaded_sections(text: &str) -> String {
    let mut kept = String::new();
    let mut key_indent = None;
    for line in text.lines() {
        let content = line.trim_start();
        let indent = line.len() - content.len();
        let is_inside = |key: &mut usize| {
            let is_item = indent == *key && content.starts_with("- ");
            *key < indent || is_item || content.is_empty() || content.starts_with('#')
        };
        key_indent.take_if(|key| !is_inside(key));
        if key_indent.is_none() && RELOADED.iter().any(|key| content.starts_with(key)) {
            key_indent = Some(indent);
        }
        if key_indent.is_none() {
            kept.extend([line, "\n"]);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_rules_are_left_out() {
        for rules in [
            " []",
            "\n    - a\n\n    # b\n    - { c: d,\n        e: f }",
            "\r\n  - a\r",
        ] {
            let text = format!(
                "authorization:\n  certificates:{rules}\n  issuers:{rules}\n  clusterIssuer: z\n  audience: x\narchival:\n  a: b\nlog: y\n"
            );
            assert_eq!(
                without_reloaded_sections(&text),
                "authorization:\n  audience: x\nlog: y\n"
            );
        }
    }
}
