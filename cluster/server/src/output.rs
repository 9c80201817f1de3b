//! The output of `meridian schema` and `meridian backup`.

use clap::ValueEnum;
use serde_json::Value;

/// How a command prints its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum Output {
    /// Human-readable text.
    #[value(alias = "table")]
    Text,
    /// One JSON document.
    Json,
}

impl Output {
    /// Prints a line of the text form. The caller escapes it.
    pub(crate) fn line(self, line: &str) {
        if self == Self::Text {
            println!("{line}");
        }
    }

    /// Prints the JSON form.
    pub(crate) fn document(self, document: &Value) {
        if self == Self::Json {
            println!("{document:#}");
        }
    }
}
