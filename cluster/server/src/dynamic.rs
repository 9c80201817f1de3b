//! Live settings from a file in Temporal's format: for each key a list of values with constraints. The file
//! is looked at every few seconds; one that cannot be used leaves the values as they were. A value of the
//! wrong type is an error, an unknown key is named.

use std::{cmp::Ordering, collections::BTreeMap, path::Path, time::SystemTime};

use anyhow::Context;
use cluster_runtime::{
    AnyKey, Beat,
    settings::{KeyScope, Published, Scope, Scoped, Settings, Value},
    task::{TaskKind, Tasks},
};
use tokio::sync::watch;

mod temporal_keys;

use temporal_keys::{ALIASES, FIXED, ONCE_IGNORED, RENAMED};

use crate::config::{
    DynamicConfig, DynamicEntry, FileDigest, distance, dynamic_entries, parse_duration, read_text,
};

/// An unknown key this close to a known one is taken for a slip.
const SLIP: usize = 3;

/// Temporal's constraints that Meridian cannot evaluate, in lower case.
const UNSUPPORTED_CONSTRAINTS: [&str; 5] = [
    "chasmtasktype",
    "destination",
    "historytasktype",
    "namespaceid",
    "shardid",
];

/// The content of a file.
#[derive(Debug, Default)]
struct Read {
    values: Published,
    /// Unknown keys.
    unknown: Vec<String>,
    /// Warnings about entries that are partly or wholly ignored.
    warnings: Vec<String>,
    digest: String,
}

/// Every setting that some part of the server obeys.
pub fn known_settings() -> Vec<&'static dyn AnyKey> {
    let lists = [
        cluster_runtime::overload::SETTINGS,
        cluster_rpc::serve::SETTINGS,
        cluster_http::SETTINGS,
        cluster_audit::SETTINGS,
        namespaces::SETTINGS,
        namespaces::limits::SETTINGS,
        cluster_shard::SETTINGS,
        cluster_history::SETTINGS,
        cluster_worker::SETTINGS,
        replication::SETTINGS,
        replication_backup::SETTINGS,
        replication_failover::SETTINGS,
        replication_peer::SETTINGS,
        replication_verify::SETTINGS,
        replication_witness::SETTINGS,
        crate::node::SETTINGS,
        crate::node::PARALLELISM_SETTINGS,
        crate::throttle::SETTINGS,
    ];
    let mut all: Vec<_> = lists.into_iter().flatten().copied().collect();
    all.extend(cluster_matching::settings());
    all.extend(cluster_frontend::settings());
    all.extend(schema_dual::KEYS);
    all
}

/// Reads the file now (an error stops the start) and keeps it read. Returns the content in use.
pub(crate) async fn follow(
    config: DynamicConfig,
    settings: Settings,
    tasks: &Tasks,
) -> anyhow::Result<watch::Receiver<FileDigest>> {
    let at_start = modified(&config.path);
    let found = read(&config.path)?;
    log_notes(&config.path, &found);
    settings.publish(found.values);
    let (in_use, receiver) = watch::channel(FileDigest::new(config.path.clone(), found.digest));
    let beat = tasks.beat();
    tasks.spawn_restarting(TaskKind::Background, "dynamic-config", move || {
        keep_reading(
            config.clone(),
            settings.clone(),
            in_use.clone(),
            at_start,
            beat,
        )
    });
    Ok(receiver)
}

/// Reads the file whenever it changes from what it was at first.
async fn keep_reading(
    config: DynamicConfig,
    settings: Settings,
    in_use: watch::Sender<FileDigest>,
    mut seen: Option<(SystemTime, u64)>,
    beat: Beat,
) {
    loop {
        beat.sleep(config.interval).await;
        let now = modified(&config.path);
        if now == seen {
            continue;
        }
        seen = now;
        match read(&config.path) {
            Ok(found) => {
                tracing::info!(path = %config.path.display(), "reloaded the dynamic configuration");
                log_notes(&config.path, &found);
                settings.publish(found.values);
                in_use.send_modify(|file| file.digest = found.digest);
            }
            Err(error) => {
                tracing::warn!(path = %config.path.display(), error = format!("{error:#}"), "invalid dynamic configuration; keeping the previous values");
            }
        }
    }
}

/// The settings of a configuration, read once.
pub(crate) fn settings(config: Option<&DynamicConfig>) -> anyhow::Result<Settings> {
    let settings = Settings::new();
    if let Some(config) = config {
        settings.publish(read(&config.path)?.values);
    }
    Ok(settings)
}

/// Reads the file once, for its errors and what there is to say about it.
pub(crate) fn check(config: &DynamicConfig) -> anyhow::Result<Vec<String>> {
    Ok(notes(&read(&config.path)?))
}

/// Validates the text of a settings file, and describes the parts that have no effect.
pub fn check_settings(text: &str) -> anyhow::Result<Vec<String>> {
    Ok(notes(&parse(text)?))
}

/// Describes the parts of a file that have no effect.
fn notes(found: &Read) -> Vec<String> {
    [remarks(&found.unknown), found.warnings.clone()].concat()
}

fn log_notes(path: &Path, found: &Read) {
    for remark in notes(found) {
        tracing::warn!(path = %path.display(), "{remark}");
    }
}

/// Slips one by one, with what was meant; the rest in one line.
fn remarks(unknown: &[String]) -> Vec<String> {
    let known = known_settings();
    let mut lines = Vec::new();
    let mut rest = Vec::new();
    for key in unknown {
        if let Some((_, name)) = RENAMED
            .iter()
            .find(|(old, _)| old.eq_ignore_ascii_case(key))
        {
            lines.push(format!("ignoring {key}; the setting is now named {name}"));
            continue;
        }
        if let Some((_, behaviour)) = FIXED
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(key))
        {
            lines.push(format!("{key} has no effect: {behaviour}"));
            continue;
        }
        let folded = key.to_lowercase();
        let close = known
            .iter()
            .map(|k| (distance(&k.name().to_lowercase(), &folded), k.name()))
            .min()
            .filter(|(far, _)| *far <= SLIP);
        match close {
            Some((_, meant)) => {
                lines.push(format!("unknown setting {key}; did you mean {meant}?"));
            }
            None => rest.push(key.as_str()),
        }
    }
    if !rest.is_empty() {
        lines.push(format!(
            "ignoring settings that do not apply to Meridian: {}",
            rest.join(", ")
        ));
    }
    lines
}

fn modified(path: &Path) -> Option<(SystemTime, u64)> {
    let metadata = std::fs::metadata(path).ok()?;
    Some((metadata.modified().ok()?, metadata.len()))
}

fn read(path: &Path) -> anyhow::Result<Read> {
    let text = read_text(path).with_context(|| {
        format!(
            "cannot read {} (dynamicConfigClient.filepath)",
            path.display()
        )
    })?;
    let found = parse(&text).with_context(|| path.display().to_string())?;
    Ok(Read {
        digest: certs::digest(text.as_bytes()),
        ..found
    })
}

fn parse(text: &str) -> anyhow::Result<Read> {
    let file = dynamic_entries(text).map_err(anyhow::Error::msg)?;
    let known: BTreeMap<String, &dyn AnyKey> = known_settings()
        .into_iter()
        .map(|key| (key.name().to_lowercase(), key))
        .collect();
    let mut found = Read::default();
    for entry in file {
        let alias = ALIASES
            .iter()
            .find(|(alias, _)| alias.eq_ignore_ascii_case(&entry.key));
        let name = alias.map_or(entry.key.as_str(), |(_, name)| name);
        let Some(setting) = known.get(&name.to_lowercase()) else {
            found.unknown.push(entry.key);
            continue;
        };
        let place = format!("line {}: {}", entry.line, entry.key);
        let mut warn = |text: &str| found.warnings.push(format!("{place}: {text}"));
        let scoped = match scoped(*setting, entry, &mut warn) {
            // Earlier releases ignored the aliases too, and their files must still load.
            Err(error) if alias.is_some() || ONCE_IGNORED.contains(&setting.name()) => {
                warn(&format!("the entry is skipped: {error}"));
                None
            }
            scoped => scoped.with_context(|| place.clone())?,
        };
        if let Some(scoped) = scoped {
            let values = found.values.entry(setting.name().to_owned()).or_default();
            if let Some(reason) = why_unreachable(setting.scope(), &scoped.scope, values) {
                warn(&format!("the entry never applies, because {reason}"));
            }
            values.push(scoped);
        }
    }
    found.unknown.dedup();
    Ok(found)
}

/// Why no read of a setting can select an entry that follows its `earlier` entries.
fn why_unreachable(setting: KeyScope, entry: &Scope, earlier: &[Scoped]) -> Option<&'static str> {
    if setting == KeyScope::Global && *entry != Scope::default() {
        Some("the setting is global; remove the constraints")
    } else if setting == KeyScope::Namespace && entry.task_queue.is_some() {
        Some("the setting does not differ by task queue; remove taskQueueName")
    } else if earlier.iter().any(|other| other.scope == *entry) {
        Some("an earlier entry has the same constraints")
    } else {
        None
    }
}

/// Returns `None` for an entry that is skipped.
fn scoped(
    setting: &dyn AnyKey,
    entry: DynamicEntry,
    warn: &mut dyn FnMut(&str),
) -> anyhow::Result<Option<Scoped>> {
    let mut scope = Scope::default();
    for (name, text) in entry.constraints {
        match name.to_lowercase().as_str() {
            "namespace" => scope.namespace = Some(text),
            "taskqueuename" => scope.task_queue = Some(text),
            // No setting differs by task type.
            "tasktype" => {
                warn("the constraint taskType is ignored; the value applies to all task types");
            }
            folded if UNSUPPORTED_CONSTRAINTS.contains(&folded) => {
                warn(&format!(
                    "the entry is skipped, because the constraint {name} is not supported"
                ));
                return Ok(None);
            }
            _ => anyhow::bail!("unknown constraint {name}; use namespace or taskQueueName"),
        }
    }
    for name in &entry.ignored_fields {
        warn(&match name.strip_prefix("constraints.") {
            Some(name) => format!("the constraint {name} is blank, so it restricts nothing"),
            None => format!("the field {name} is ignored"),
        });
    }
    if let Some(text) = entry.value.as_str()
        && let Some(warning) = replication_witness::address_warning(setting, text)
    {
        warn(warning);
    }
    let Some(value) = typed(setting, entry.value)? else {
        warn("the entry is skipped, because it has no value");
        return Ok(None);
    };
    Ok(Some(Scoped { scope, value }))
}

/// Converts a value to the setting's type. Returns `None` if the value is blank.
fn typed(setting: &dyn AnyKey, json: serde_json::Value) -> anyhow::Result<Option<Value>> {
    let (shown, is_empty) = (json.to_string(), json == "");
    // Parse a duration once here, rather than each time the setting is read.
    let duration = json.as_str().and_then(parse_duration).map(Value::Duration);
    let value = duration.filter(|d| setting.accepts(d)).or(value(json));
    match value {
        Some(value) if setting.negative_is_zero() && value.sign() == Some(Ordering::Less) => {
            Ok(Some(Value::Int(0)))
        }
        Some(value) if !setting.accepts(&value) => {
            let (kind, default) = (setting.kind(), setting.default_text());
            anyhow::ensure!(is_empty, "{shown} is not {kind}; the default is {default}");
            Ok(None)
        }
        value => Ok(value),
    }
}

/// Returns `None` for null, and leaves nulls out of lists and maps.
fn value(json: serde_json::Value) -> Option<Value> {
    Some(match json {
        serde_json::Value::Bool(b) => Value::Bool(b),
        serde_json::Value::Number(n) => match n.as_i64() {
            Some(i) => Value::Int(i),
            None => Value::Float(n.as_f64()?),
        },
        serde_json::Value::String(s) => Value::Text(s),
        serde_json::Value::Array(list) => Value::List(list.into_iter().filter_map(value).collect()),
        serde_json::Value::Object(map) => {
            let entries = map.into_iter().filter_map(|(k, v)| Some((k, value(v)?)));
            Value::Map(entries.collect())
        }
        serde_json::Value::Null => return None,
    })
}

#[cfg(test)]
mod input_tests;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alias_sets_its_setting_and_never_fails_the_file() {
        for &(alias, name) in ALIASES {
            let known = known_settings();
            let setting = known.iter().find(|key| key.name() == name).unwrap();
            assert!(setting.doc().contains(alias), "{alias}");
            let value = setting.default_text();
            let text = format!("{alias}: [{{ value: {value} }}, {{ value: [wrong] }}]");
            let found = parse(&text).unwrap();
            assert_eq!(found.values[name].len(), 1);
            assert_eq!(notes(&found).len(), 1);
        }
    }

    #[test]
    fn an_invalid_value_that_an_earlier_release_ignored_is_only_reported() {
        for &name in ONCE_IGNORED {
            let found = parse(&format!("{name}: [{{ value: [yes] }}]")).unwrap();
            assert!(found.values.is_empty(), "{name}");
            assert!(found.warnings[0].contains("skipped"), "{name}");
        }
    }

    #[test]
    fn a_value_of_the_wrong_type_is_an_error_that_says_what_is_right() {
        for (text, expected) in [
            ("frontend.rps: [{ value: abc }]", "\"abc\" is not a number"),
            (
                "system.enableEagerWorkflowStart: [{ value: 3 }]",
                "true or false",
            ),
            (
                "history.queryTimeout: [{ value: soon }]",
                "a duration such as 10s",
            ),
            (
                "\nfrontend.rps: [{ value: 1, constraints: { region: 1 } }]",
                "line 2: frontend.rps: unknown constraint region",
            ),
        ] {
            let message = format!("{:#}", parse(text).expect_err(text));
            assert!(message.contains(expected), "{text}: {message}");
        }
    }

    #[test]
    fn constraints_of_release_0_1_0_keep_their_meaning() {
        let text = "
frontend.namespaceRPS:
  - { value: 50, constraints: { taskType: Workflow } }
  - { value: 60, constraints: { namespace: 2024, taskQueueName: null, taskType: 1 } }
";
        let found = parse(text).expect("read");
        assert_eq!(
            found.values["frontend.namespaceRPS"],
            [Scoped::everywhere(50), Scoped::in_namespace("2024", 60)]
        );
        let notes = notes(&found);
        assert_eq!(notes.len(), 3, "{notes:?}");
        assert!(notes[0].starts_with("line 3: frontend.namespaceRPS: the constraint taskType"));
    }

    #[test]
    fn keys_that_nobody_obeys_are_named() {
        let text = "
frontend.rsp: [{ value: 10 }]
FRONTEND.namespacerps: [{ value: 10, constraints: { namespace: a } }]
component.callbacks.allowedAddresses: [{ value: [{ Pattern: \"*\", AllowInsecure: true }] }]
history.enableChasm: [{ value: true, constraints: { namespaceID: x } }]
";
        let found = parse(text).expect("read");
        assert_eq!(found.values.len(), 1);
        let remarks = remarks(&found.unknown);
        assert_eq!(
            remarks,
            [
                "unknown setting frontend.rsp; did you mean frontend.rps?",
                "ignoring component.callbacks.allowedAddresses; the setting is now named callback.allowedAddresses",
                "ignoring settings that do not apply to Meridian: history.enableChasm",
            ]
        );
        assert!(
            parse("# nothing but a comment\n")
                .expect("empty")
                .values
                .is_empty()
        );
    }

    /// A setting that is missing in the lists would be obeyed and called unknown.
    #[test]
    fn every_key_in_the_source_is_listed() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let known: Vec<_> = known_settings().iter().map(|key| key.name()).collect();
        let different: std::collections::BTreeSet<_> = known.iter().collect();
        assert_eq!(different.len(), known.len(), "a key is declared once");
        let mut folders = vec![
            root.join("cluster"),
            root.join("namespaces"),
            root.join("replication"),
        ];
        let mut seen = 0;
        while let Some(folder) = folders.pop() {
            for entry in std::fs::read_dir(folder).expect("list").flatten() {
                let path = entry.path();
                if path.is_dir() {
                    folders.push(path);
                    continue;
                }
                if path.extension().is_none_or(|e| e != "rs")
                    || path.ends_with("runtime/src/settings.rs")
                {
                    continue;
                }
                let text = std::fs::read_to_string(&path).expect("read");
                for (at, _) in text.match_indices(" Key::new(") {
                    let Some((name, _)) = text[at + 10..]
                        .trim_start()
                        .strip_prefix('"')
                        .and_then(|t| t.split_once('"'))
                    else {
                        continue;
                    };
                    if !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '.') {
                        continue;
                    }
                    seen += 1;
                    assert!(
                        known.contains(&name),
                        "{name} of {} is in no list of settings",
                        path.display()
                    );
                }
            }
        }
        assert!(seen > 20, "only {seen} keys were found");
    }
}
