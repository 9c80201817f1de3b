//! The live settings, from the keys that the server's crates declare.

use cluster_runtime::{
    AnyKey,
    settings::{KeyScope, Value},
};

use crate::{
    page::{self, code},
    snapshot::Surface,
};

const INTRODUCTION: &str = "# Live settings

Live settings change without a restart. Put them in the file that `dynamicConfigClient.filepath` names, or pass
`meridian up --settings FILE`. The format is that of Temporal's dynamic configuration: each key has a list of values,
and each value may have constraints.

```yaml
frontend.namespaceRPS:
  - value: 100
  - value: 20
    constraints: { namespace: orders }
```

- The constraints are `namespace` and `taskQueueName`. The most specific matching value wins; among equals, the first.
  `taskType` is accepted and ignored with a warning, so the value applies to all task types. An entry with another of
  Temporal's constraints, such as `shardID`, or without a value is skipped with a warning.
- A setting's scope gives the constraints that it supports: none for `global`, `namespace` for `namespace`, and both for
  `task queue`. The log and `meridian server --check` warn of an entry that can never apply, because of its constraints
  or because an earlier entry has the same ones.
- A limit of 0 allows nothing, unless its description gives 0 another meaning. Where Temporal treats a negative
  value like 0, so does Meridian. A rate limit of 0 means no limit, whereas Temporal then rejects every call.
- Keys are case-insensitive. An unknown key is logged and ignored.
- A value of the wrong type or outside its range invalidates the whole file. The server then refuses to start or, if it
  is running, keeps the previous values. For the Temporal settings that an earlier release ignored, such as
  `activity.enableCallbacks`, the entry is skipped with a warning instead.
- Durations are written like `500ms`, `1m30s` or `3d`. A bare number means seconds.

";

fn kind(key: &dyn AnyKey) -> &'static str {
    // A key that takes words may also accept the booleans that YAML 1.1 makes of them.
    let is_boolean = key.default_text().parse::<bool>().is_ok();
    [
        (Value::Bool(true), "boolean"),
        (Value::Duration(std::time::Duration::ZERO), "duration"),
        (Value::Float(0.5), "number"),
        (Value::Int(1), "integer"),
        (Value::List(Vec::new()), "list"),
        (Value::Map(Default::default()), "map"),
    ]
    .into_iter()
    .filter(|(_, kind)| is_boolean || *kind != "boolean")
    .find(|(sample, _)| key.accepts(sample))
    .map_or("string", |(_, kind)| kind)
}

/// The range of numbers that the key accepts, found by probing the bounds of the integer types.
fn range(key: &dyn AnyKey) -> String {
    if !matches!(kind(key), "integer" | "number" | "duration") {
        return String::new();
    }
    let accepted = |bounds: &[i64]| {
        let mut bounds = bounds.iter().copied();
        bounds
            .find(|n| key.accepts(&Value::Int(*n)))
            .expect("a bound")
    };
    let min = accepted(&[i64::MIN, i32::MIN.into(), 0]);
    match (min, accepted(&[i64::MAX, u32::MAX.into(), i32::MAX.into()])) {
        (i64::MIN, i64::MAX) => "any".to_owned(),
        (min, i64::MAX) => format!("{min} or more"),
        (min, max) => format!("{min} to {max}"),
    }
}

fn default(key: &dyn AnyKey) -> String {
    let text = key.default_text();
    match cluster_server::config::parse_duration(&text) {
        Some(duration) if kind(key) == "duration" => page::duration(duration),
        _ => text.strip_suffix(".0").unwrap_or(&text).to_owned(),
    }
}

fn scope(key: &dyn AnyKey) -> &'static str {
    match key.scope() {
        KeyScope::Global => "global",
        KeyScope::Namespace => "namespace",
        KeyScope::TaskQueue => "task queue",
    }
}

pub fn add_settings(surface: &mut Surface) {
    for setting in cluster_server::known_settings() {
        let key = format!("setting {}", setting.name().to_lowercase());
        surface.set(&key, "type", kind(setting));
        surface.set(&key, "default", default(setting));
        if !range(setting).is_empty() {
            surface.set(&key, "range", range(setting));
        }
    }
}

pub fn page() -> String {
    let mut settings = cluster_server::known_settings();
    settings.sort_by_key(|key| key.name().to_lowercase());
    let group = |key: &dyn AnyKey| key.name().split('.').next().unwrap_or_default();
    let mut text = INTRODUCTION.to_owned();
    for keys in settings.chunk_by(|a, b| group(*a) == group(*b)) {
        let rows = keys.iter().map(|&key| {
            let (kind, doc) = (kind(key).to_owned(), key.doc().to_owned());
            [
                code(key.name()),
                kind,
                range(key),
                code(&default(key)),
                scope(key).to_owned(),
                doc,
            ]
        });
        let header = ["Key", "Type", "Range", "Default", "Scope", "Description"];
        text += &format!("## {}\n\n", group(keys[0]));
        text += &page::table(header, &rows.collect::<Vec<_>>());
    }
    text
}
