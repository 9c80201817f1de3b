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

#[derive(Deserialize)]
struct Fields {
    #[serde(rename = "do")]
    kind: Kind,
    #[serde(flatten)]
    rest: toml::Table,
}

/// The name of an action. It is checked by itself, so that an error points at its line.
struct Kind(String);

impl<'de> Deserialize<'de> for Kind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        let alone = toml::Table::from_iter([("do".to_owned(), name.clone().into())]);
        match Action::deserialize(toml::Value::Table(alone)) {
            Err(error) if error.message().starts_with("unknown variant") => {
                Err(D::Error::custom(error))
            }
            _ => Ok(Self(name)),
        }
    }
}

impl<'de> Deserialize<'de> for Step {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Fields {
            kind,
            rest: mut table,
        } = Fields::deserialize(deserializer)?;
        table.insert("do".to_owned(), kind.0.into());
        let say = match table.remove("say") {
            Some(toml::Value::String(text)) => Some(text),
            Some(_) => return Err(D::Error::custom("`say` must be a string")),
            None => None,
        };
        let action = Action::deserialize(toml::Value::Table(table)).map_err(D::Error::custom)?;
        Ok(Self { say, action })
    }
}

#[cfg(test)]
mod tests {
    use crate::definition::Drill;

    #[test]
    fn an_unknown_action_is_reported_at_its_own_line() {
        let text = "name = 'a'\n[[steps]]\nsay = 'wait'\ndo = 'rnu'\n";
        let error = Drill::parse(text).unwrap_err().to_string();
        assert!(error.contains("line 4") && error.contains("rnu"), "{error}");
    }
}
