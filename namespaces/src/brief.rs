//! Namespaces and clusters in a few words, for the audit log.

use crate::{
    ClusterInfo, KeyLimitSetting, Namespace,
    rules::{authority::PROTECTED_KEYS, settings},
};

/// An entry has room for 1,000 characters.
const NAMES_MAX: usize = 8;
const NAME_CHARS_MAX: usize = 64;
/// Fits a whole synchronous phase, of which only the end may change.
const VALUE_CHARS_MAX: usize = 128;

impl Namespace {
    /// Where it is active, where it lives, and the numbers that rise with each change.
    pub fn brief(&self) -> String {
        let mut parts = Vec::new();
        if self.is_global {
            let clusters: Vec<_> = self.clusters.iter().map(|c| c.as_str()).collect();
            parts.push(format!(
                "active in {} of {} (version {})",
                self.active_cluster,
                clusters.join(", "),
                self.failover_version
            ));
        } else {
            parts.push("local".to_owned());
        }
        if self.pause.is_on() {
            parts.push("held".to_owned());
        }
        let days = self.retention.as_secs_f64() / 86_400.0;
        parts.push(format!("{} days kept", (days * 10.0).round() / 10.0));
        parts.push(self.api_state().as_str_name().to_owned());
        parts.push(format!("settings {}", self.config_version));
        let kept = self.nexus_endpoints.values();
        match kept.filter(|kept| kept.spec.is_some()).count() {
            0 => {}
            count => parts.push(format!("Nexus endpoints {count}")),
        }
        parts.join("; ")
    }

    /// Lists the settings that differ from `before`, for the end of [`Self::brief`]. It shows the values
    /// of Meridian's own keys, and only the names of the others, which may be secret.
    pub(crate) fn changes_since(&self, before: &Self) -> Option<String> {
        let mut protected = Vec::new();
        let mut names = Vec::new();
        for setting in settings::changed_keys(before, self) {
            match settings::data_key(&setting).filter(|key| is_own_key(key)) {
                Some(key) => {
                    let value = |namespace: &Self| match namespace.data.get(key) {
                        Some(value) => plain(value, VALUE_CHARS_MAX),
                        None => "unset".into(),
                    };
                    let name = plain(key, VALUE_CHARS_MAX);
                    let change = format!("{name} from {} to {}", value(before), value(self));
                    if PROTECTED_KEYS.contains(&key) {
                        protected.push(change);
                    } else {
                        names.push(change);
                    }
                }
                None => names.push(plain(&setting, NAME_CHARS_MAX)),
            }
        }
        if NAMES_MAX < names.len() {
            let more = format!("{} more", names.len() - NAMES_MAX);
            names.splice(NAMES_MAX.., [more]);
        }
        // First, so that no list of other names can push them out of the entry.
        protected.append(&mut names);
        (!protected.is_empty()).then(|| format!("changed {}", protected.join(", ")))
    }
}

fn is_own_key(data_key: &str) -> bool {
    PROTECTED_KEYS.contains(&data_key) || KeyLimitSetting::task_queue_of(data_key).is_some()
}

/// Shortens a caller's text, and keeps it from imitating other parts of an entry.
fn plain(text: &str, chars_max: usize) -> String {
    let chars = text.chars().take(chars_max);
    chars
        .map(|c| {
            if c == ';' || c.is_whitespace() {
                '_'
            } else {
                c
            }
        })
        .collect()
}

impl ClusterInfo {
    /// Where it is, and what passes between it and this one.
    pub fn brief(&self) -> String {
        let flow = match (self.connection_enabled, self.replication_enabled) {
            (false, _) => "not connected",
            (true, false) => "connected, not replicated with",
            (true, true) => "connected and replicated with",
        };
        format!("{} at {}, {flow}", self.name, self.address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DURABILITY_KEY;

    #[test]
    fn changes_show_the_values_of_meridians_keys_only() {
        let before = Namespace::default();
        assert_eq!(before.changes_since(&before), None);
        let data = [(DURABILITY_KEY, "async"), ("a; b", "secret")];
        let mut after = Namespace {
            data: data.map(|(key, value)| (key.into(), value.into())).into(),
            description: "secret".into(),
            ..before.clone()
        };
        let expected = "changed meridian.durability from unset to async, data/a__b, description";
        assert_eq!(after.changes_since(&before).as_deref(), Some(expected));

        after
            .data
            .extend((0..1_000).map(|n| (format!("{n:0>200}"), String::new())));
        let changes = after.changes_since(&before).unwrap();
        assert!(
            changes.starts_with("changed meridian.durability") && changes.ends_with("994 more")
        );
        assert!(changes.len() < 700);
    }
}
