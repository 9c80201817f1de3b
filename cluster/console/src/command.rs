//! The CLI command that is equivalent to a page or an action.

use cluster_runtime::terminal::{shell_option, shell_word};
use maud::{Markup, Render, html};
use proto_messages::time;

use crate::visit::Visit;

/// A shell command. Rendered inside a form, it also gets the options of the fields with `data-flag`.
pub(crate) struct Command(String);

impl Command {
    /// Starts `meridian SUBCOMMAND`, addressed to this frontend.
    pub fn new(visit: &Visit, subcommand: &str) -> Self {
        Self(format!("meridian {subcommand}")).option("--address", &visit.grpc_address())
    }

    pub fn argument(self, value: &str) -> Self {
        Self(format!("{} {}", self.0, shell_word(value)))
    }

    /// Adds the option unless its value is empty.
    pub fn option(self, flag: &str, value: &str) -> Self {
        match value {
            "" => self,
            _ => Self(format!("{} {}", self.0, shell_option(flag, value))),
        }
    }

    pub fn duration(self, flag: &str, value: Option<&prost_types::Duration>) -> Self {
        let millis = value.map(|value| time::duration_from_proto(Some(value)).as_millis());
        let text = millis.map(|millis| match millis % 1_000 {
            0 => format!("{}s", millis / 1_000),
            _ => format!("{millis}ms"),
        });
        self.option(flag, &text.unwrap_or_default())
    }

    pub fn flag(self, flag: &str, is_set: bool) -> Self {
        match is_set {
            true => Self(format!("{} {flag}", self.0)),
            false => self,
        }
    }
}

impl Render for Command {
    fn render(&self) -> Markup {
        html! {
            div.command role="group" aria-label="Equivalent command" {
                code {
                    @for word in self.0.split_inclusive(' ') {
                        // A line must not break inside a flag.
                        @if word.starts_with("--") {
                            span.flag { (word.trim_end_matches(' ')) }
                            @if word.ends_with(' ') { " " }
                        } @else { (word) }
                    }
                    span.options {}
                }
                button.quiet.copy.scripted type="button" { "Copy" }
            }
        }
    }
}
