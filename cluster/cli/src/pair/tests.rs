//! The rules of a pair, without servers. `scenarios/deploy` runs the commands on real ones.

mod beside;
mod description;
mod edits;
mod files;
mod kubernetes;
mod neighbours;

use super::description::Description;

/// Returns the example of the reference, with these replacements.
fn text(edits: &[(&str, &str)]) -> String {
    let reference = include_str!("../../../../docs/reference/pair.md");
    let mut text = reference
        .split("```")
        .nth(1)
        .unwrap()
        .trim_start_matches("toml\n")
        .to_owned();
    for (old, new) in edits {
        assert!(text.contains(old), "{old}");
        text = text.replacen(old, new, 1);
    }
    text
}

fn described(edits: &[(&str, &str)]) -> Description {
    Description::parse(&text(edits)).unwrap()
}

const WITH_TEMPORAL: (&str, &str) = (
    "[[namespace]]",
    "[temporal]\nname = 'active'\naddress = 'old:7233'\nkeep_replica = true\n[[namespace]]",
);
const ONE_HOST: (&str, &str) = ("hosts =", "#");

#[test]
fn an_error_names_the_key_or_the_remedy() {
    for (edit, expected) in [
        (("[[namespace]]", "[namespace]"), "double brackets"),
        (("witness = \"", "witness = \"not a host "), "witness: "),
    ] {
        let error = format!("{:#}", Description::parse(&text(&[edit])).unwrap_err());
        assert!(error.contains(expected), "{error}");
    }
}
