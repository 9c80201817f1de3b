//! Temporal's live settings for dual visibility.

use cluster_runtime::{
    AnyKey, Key, Settings,
    settings::{Setting, Value},
};

/// The settings that this crate reads.
pub static KEYS: &[&dyn AnyKey] = &[&WRITING_MODE, &READ_SECONDARY];

pub(crate) static WRITING_MODE: Key<WritingMode> = Key::new(
    "system.secondaryVisibilityWritingMode",
    WritingMode::Off,
    "Which visibility stores receive writes: the primary (`off`), both (`dual`) or the secondary \
     (`on`). Writes to a complete store continue until the other one is complete.",
);

pub(crate) static READ_SECONDARY: Key<bool> = Key::new(
    "system.enableReadFromSecondaryVisibility",
    false,
    "Whether lists and counts use the secondary visibility store, once it is complete.",
)
.per_namespace();

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WritingMode {
    Off,
    Dual,
    On,
}

impl Setting for WritingMode {
    const KIND: &'static str = "off, dual or on";

    fn read(value: &Value) -> Option<Self> {
        // Tools that use YAML 1.1 rewrite an unquoted `off` or `on` as a boolean.
        if let Value::Bool(is_on) = value {
            return Some(if *is_on { Self::On } else { Self::Off });
        }
        match String::read(value)?.to_ascii_lowercase().as_str() {
            "off" => Some(Self::Off),
            "dual" => Some(Self::Dual),
            "on" => Some(Self::On),
            _ => None,
        }
    }
}

/// Returns true if the settings send writes to the secondary store.
pub fn is_secondary_enabled(settings: &Settings) -> bool {
    settings.get(&WRITING_MODE) != WritingMode::Off
}
