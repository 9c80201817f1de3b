//! Configuration templates, and the variables of Temporal's images.

use std::{collections::BTreeMap, path::Path};

use cluster_server::config::{ImageInputs, parse};

use super::{bounded, with_pieces};
use crate::{Findings, dice::Dice};

/// The template of `--from-env`.
const BUILT_IN: &str = include_str!("../../../src/from_env.yaml");
const TEMPLATE: &str = r#"# enable-template
{{ $a := default "a,b" (env "A") }}
{{- if eq (lower $a) "x" }} {{- else if not .Env.B }} {{- else }} {{- end }}
{{ range splitList "," $a }} # {{ . | quote }}
{{ end }}
{{ with trim "a.db" }}
persistence: { datastores: { default: { sql: { pluginName: sqlite, databaseName: {{ . }} } } } }
{{ end }}
archival: { history: { state: enabled, provider: { filestore: { fileMode: "0640" } } } }
"#;
const PIECES: [&str; 14] = [
    "{{",
    "}}",
    "(",
    "| upper ",
    "\"\\",
    "/*",
    "é",
    "{{ end }}",
    "{{ else }}",
    "{{ if $a }}",
    "{{ $a }}",
    "{{ $b := $a }}",
    "{{ $a = print $a $a }}",
    "{{ range split $a \"\" }}",
];
const VALUES: [&str; 16] = [
    "true",
    "postgres12",
    "mysql8",
    "cassandra",
    "0",
    "-1",
    "65536",
    "99999999999999999999",
    "a,b,,",
    "[::1",
    "a: {b",
    "\"'\n- ",
    "{{ .Env.DB }}",
    "${DB}",
    "\u{e000}0\u{e001}",
    "é",
];

pub async fn fuzz(dice: &mut Dice, count: usize, findings: &Findings) {
    parse(TEMPLATE, Path::new("file"), &|_| None).expect("the template is valid");
    let is_name = |c: char| c.is_ascii_uppercase() || c == '_';
    let names = BUILT_IN
        .split(|c| !is_name(c))
        .filter(|word| 1 < word.len());
    let names: Vec<_> = names
        .chain(["TEMPORAL_ROOT", "TEMPORAL_ENVIRONMENT"])
        .collect();
    let (home, mut accepted) = (tempfile::tempdir().expect("a folder"), 0);
    for _ in 0..count {
        let mut text = with_pieces(dice, TEMPLATE, &PIECES);
        if dice.once_in(50) {
            // Each level multiplies the work or the memory.
            let (piece, depth) = (*dice.pick(&PIECES[12..]), 1 + dice.below(26));
            let ends = "{{ end }}".repeat(depth * usize::from(piece.contains("range")));
            text = format!("{TEMPLATE}{}{ends}", piece.repeat(depth));
        }
        let render = async { parse(&text, Path::new("file"), &|_| None).is_ok() };
        accepted += usize::from(bounded(findings, "a template", &text, render).await == Some(true));

        let mut variables = BTreeMap::from([("DB", *dice.pick(&VALUES[1..4]))]);
        variables.extend((0..dice.below(6)).map(|_| (*dice.pick(&names), *dice.pick(&VALUES))));
        let variable = |name: &str| variables.get(name).map(|value| (*value).to_owned());
        let image = ImageInputs {
            home: home.path(),
            variable: &variable,
        };
        let load = async {
            drop((image.config_file(), image.check_variables()));
            drop(parse(BUILT_IN, Path::new("environment"), &variable));
        };
        bounded(findings, "the image", &format!("{variables:?}"), load).await;
    }
    assert!(count / 50 <= accepted, "{accepted} of {count} were valid");
}
