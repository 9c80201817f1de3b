//! The entries of a drill's `steps`, and of a `run` step's `meanwhile`.

use serde::{Deserialize, Deserializer, de::Error};

use super::Action;

/// One step and what to tell the reader about it.
#[derive(Clone, Debug)]
pub struct Step {
    /// Text shown while the step runs and on the timeline. If unset, a description of the action.
    pub say: Option<String>,
    /// The action.
    pub action: Action,
}

/// A command of an operator, as in [`Action::Command`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Line {
    /// Cluster that receives the command.
    pub cluster: String,
    /// Arguments after `meridian`, as in the `command` step.
    pub line: String,
}

impl Step {
    /// The text to show for it.
    pub fn describe(&self) -> String {
        self.say.clone().unwrap_or_else(|| self.action.describe())
    }
}

impl<'de> Deserialize<'de> for Step {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut table = toml::Table::deserialize(deserializer)?;
        let say = match table.remove("say") {
            Some(toml::Value::String(text)) => Some(text),
            Some(_) => return Err(D::Error::custom("`say` must be a string")),
            None => None,
        };
        let action = Action::deserialize(toml::Value::Table(table)).map_err(D::Error::custom)?;
        Ok(Self { say, action })
    }
}
