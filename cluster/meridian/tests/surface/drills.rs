//! The keys and steps of drill files, and the drills of this repository.

use std::path::{Path, PathBuf};

use scenarios::definition::Drill;

use crate::{
    page::{self, code},
    process::repository,
    serde_types::{Definition, Field, Types, Variant, required},
    snapshot::Surface,
};

const FORMAT_INTRODUCTION: &str = r#"# Drill format

A drill is a TOML file that describes clusters, a workload, a sequence of steps, and the limits that must hold.
`meridian drill check FILE` validates it; an unknown key is an error. See the [guide](../guides/drills.md) for how to
run drills, and the [list of drills](drills.md) for examples. With `--live`, only
[some steps and keys](../guides/drills.md#drill-your-own-clusters) are allowed.

```toml
name = "small"
title = "Switchover under load"
summary = "A switchover loses no writes."

[limits]
write_pause = "5s"

[[steps]]
do = "run"
for = "10s"

[[steps]]
do = "switchover"
to = "east"
max_pause = "5s"
```

Durations are strings such as `"500ms"`, `"30s"` or `"2m"`. An optional key without a default is unset or empty.

"#;

const LIST_INTRODUCTION: &str = "# Drills

Run a drill with `meridian drill run FILE`, or in simulated time with `--simulate`. See the [guide](../guides/drills.md)
and the [file format](drill-format.md).

";

const FOLDERS: [(&str, &str); 4] = [
    ("drills", "Drills for real processes"),
    ("stores", "Drills that need MySQL or Cassandra"),
    ("simulated", "Drills for the simulator"),
    (
        "field",
        "Drills based on public bug reports about other systems",
    ),
];

struct Format {
    types: Types,
    file: PathBuf,
}

impl Format {
    fn read(source: &Path) -> Self {
        let file = source.join("scenarios/src/definition.rs");
        let types = Types::read(&[source.join("scenarios/src")], "Deserialize");
        Self { types, file }
    }

    fn find(&self, name: &str) -> &Definition {
        self.types.find(name, &self.file).expect(name)
    }

    /// The table or choice that a field holds, unless it holds steps.
    fn inner(&self, field: &Field) -> Option<&Definition> {
        let inner = self.types.find(field.shape.innermost(), &self.file);
        inner.filter(|inner| !matches!(inner.name.as_str(), "Step" | "Action"))
    }

    fn steps(&self) -> Vec<&Variant> {
        let mut steps: Vec<_> = self.find("Action").variants.iter().collect();
        steps.sort_by_key(|step| &step.key);
        steps
    }

    fn add(&self, owner: &str, fields: &[Field], surface: &mut Surface) {
        surface.set(owner, "requires", required(fields));
        for field in fields {
            for name in field.aliases.iter().chain([&field.key]) {
                let key = format!("{owner} {name}");
                surface.set(&key, "type", self.types.describe(&field.shape, &self.file));
                if let Some(default) = self.types.default_of(field, &self.file) {
                    surface.set(&key, "default", default);
                }
                match self.inner(field) {
                    Some(table) if table.variants.is_empty() => {
                        self.add(&key, &table.fields, surface);
                    }
                    Some(choices) => choices.variants.iter().for_each(|choice| {
                        surface.entry(format!("{key} = {}", choice.key));
                    }),
                    None => {}
                }
            }
        }
    }

    fn rows(&self, prefix: &str, fields: &[Field], rows: &mut Vec<[String; 4]>) {
        for field in fields {
            let default = match self.types.default_of(field, &self.file) {
                _ if field.is_required => "required".to_owned(),
                default => code(&default.unwrap_or_default()),
            };
            let mut text = field.doc.clone();
            for choice in self.inner(field).iter().flat_map(|inner| &inner.variants) {
                text += &format!("<br>`{}`: {}", choice.key, choice.doc);
            }
            let key = format!("{prefix}{}", field.key);
            let kind = self.types.describe(&field.shape, &self.file);
            rows.push([code(&key), kind, default, text]);
            if let Some(inner) = self.inner(field) {
                let prefix = format!("{key}{}.", field.shape.suffix());
                self.rows(&prefix, &inner.fields, rows);
            }
        }
    }

    fn table(&self, fields: &[Field]) -> String {
        let mut rows = Vec::new();
        self.rows("", fields, &mut rows);
        page::table(["Key", "Type", "Default", "Description"], &rows)
    }
}

pub fn add_keys(source: &Path, surface: &mut Surface) {
    let format = Format::read(source);
    format.add("drill", &format.find("Drill").fields, surface);
    // `Step` parses this key by hand.
    let say =
        "name = 'a'\ntitle = ''\nsummary = ''\nlimits = {}\nsteps = [{ do = 'heal', say = 'a' }]";
    if Drill::parse(say).is_ok_and(|drill| drill.steps[0].say.is_some()) {
        surface.set("drill steps say", "type", "string");
    }
    for step in format.steps() {
        for name in step.aliases.iter().chain([&step.key]) {
            format.add(&format!("drill-step {name}"), &step.fields, surface);
        }
    }
}

pub fn format_page() -> String {
    let format = Format::read(&repository());
    let mut text = format!("{FORMAT_INTRODUCTION}## Keys\n\n");
    text += &format.table(&format.find("Drill").fields);
    text += "## Steps\n\nEach step finishes before the next starts, while the workload continues. \
             The key `do` names the step. The optional key\n`say` sets the text that is shown while \
             the step runs and on the timeline.\n\n";
    for step in format.steps() {
        text += &format!("### {}\n\n{}\n\n", step.key, step.doc);
        text += &format.table(&step.fields);
    }
    text
}

pub fn list_page() -> String {
    let mut text = LIST_INTRODUCTION.to_owned();
    for (folder, title) in FOLDERS {
        let files = std::fs::read_dir(repository().join("scenarios").join(folder));
        let mut rows = Vec::new();
        for file in files.expect("list the drills") {
            let drill = Drill::read(&file.expect("a file").path()).expect("a valid drill");
            let link = format!("[{0}](../../scenarios/{folder}/{0}.toml)", drill.name);
            let only = if drill.is_simulated_only() { "yes" } else { "" };
            rows.push([link, drill.title, only.to_owned()]);
        }
        rows.sort();
        text += &format!("## {title}\n\nIn `scenarios/{folder}`.\n\n");
        text += &page::table(["Drill", "Title", "Simulation only"], &rows);
    }
    text
}
