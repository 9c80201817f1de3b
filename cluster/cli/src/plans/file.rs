//! The TOML form of a plan.

use std::{collections::BTreeMap, num::NonZeroU32, path::Path};

use anyhow::{Context, anyhow};
use proto_failover::meridian::failover::v1::{
    CreatePlanRequest, PlanOptions, PlanProblem, WaveSelector,
};
use proto_messages::time;
use serde::Deserialize;
use toml::Spanned;

/// A parsed file, with the positions that error messages need.
pub(super) struct PlanFile {
    pub request: CreatePlanRequest,
    path: String,
    text: String,
    waves: Vec<Spanned<Wave>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    #[serde(default)]
    name: String,
    #[serde(default)]
    to: String,
    #[serde(default)]
    from: String,
    #[serde(default)]
    reason: String,
    concurrency: Option<NonZeroU32>,
    max_pause: Option<Span>,
    wait_between_waves: Option<Span>,
    accept_loss_window: Option<Span>,
    #[serde(default)]
    strict: bool,
    #[serde(default)]
    continue_on_failure: bool,
    #[serde(default)]
    force_if_down: bool,
    #[serde(default)]
    accept_partial: bool,
    #[serde(default)]
    accept_unknown: bool,
    wave: Vec<Spanned<Wave>>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Wave {
    namespaces: Vec<Spanned<String>>,
    select: BTreeMap<String, String>,
    all: bool,
    size: Option<NonZeroU32>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "String")]
struct Span(prost_types::Duration);

impl TryFrom<String> for Span {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        proto_ids::duration_argument(&text)
            .map(time::duration_to_proto)
            .map(Self)
    }
}

impl PlanFile {
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let text = std::fs::read_to_string(path);
        let text = text.with_context(|| format!("cannot read {} as UTF-8 text", path.display()))?;
        Self::parse(path.display().to_string(), text)
    }

    fn parse(path: String, text: String) -> anyhow::Result<Self> {
        let document: Document = toml::from_str(&text).map_err(|error| {
            let offset = error.span().map_or(0, |span| span.start);
            let hint = cluster_cli_connection::no_break_space_hint(&text, &error);
            anyhow!(
                "the plan is invalid: {}: {}{hint}",
                position(&path, &text, offset),
                error.message()
            )
        })?;
        let selector = |wave: &Wave| WaveSelector {
            namespaces: wave
                .namespaces
                .iter()
                .map(|name| name.get_ref().clone())
                .collect(),
            data: wave.select.clone().into_iter().collect(),
            all: wave.all,
            size: wave.size.map_or(0, NonZeroU32::get),
        };
        let request = CreatePlanRequest {
            name: document.name,
            target_cluster: document.to,
            source_cluster: document.from,
            waves: document
                .wave
                .iter()
                .map(|wave| selector(wave.get_ref()))
                .collect(),
            options: Some(PlanOptions {
                reason: document.reason,
                concurrency: document.concurrency.map_or(0, NonZeroU32::get),
                max_pause: document.max_pause.map(|span| span.0),
                wait_between_waves: document.wait_between_waves.map(|span| span.0),
                accept_loss_window: document.accept_loss_window.map(|span| span.0),
                strict: document.strict,
                continue_on_failure: document.continue_on_failure,
                force_if_down: document.force_if_down,
                accept_partial: document.accept_partial,
                accept_unknown: document.accept_unknown,
            }),
            ..Default::default()
        };
        Ok(Self {
            request,
            path,
            text,
            waves: document.wave,
        })
    }

    /// Returns the file and line of a problem that the server found.
    pub fn place(&self, problem: &PlanProblem) -> Option<String> {
        let offset = match problem.field.as_str() {
            "waves" => {
                let wave = self.waves.get(problem.wave as usize)?;
                let name = wave
                    .get_ref()
                    .namespaces
                    .iter()
                    .rfind(|name| *name.get_ref() == problem.namespace);
                name.map_or(wave.span(), Spanned::span).start
            }
            "target_cluster" => self.offset_of("to")?,
            "source_cluster" => self.offset_of("from")?,
            key => self.offset_of(key)?,
        };
        Some(position(&self.path, &self.text, offset))
    }

    fn offset_of(&self, key: &str) -> Option<usize> {
        let table = toml::de::DeTable::parse(&self.text).ok()?.into_inner();
        let (found, _) = table.iter().find(|(name, _)| name.get_ref() == key)?;
        Some(found.span().start)
    }
}

fn position(path: &str, text: &str, offset: usize) -> String {
    let breaks = text.bytes().take(offset).filter(|byte| *byte == b'\n');
    format!("{path}, line {}", breaks.count() + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAN: &str =
        "name = 'p'\nto = 'east'\n[[wave]]\nall = true\n[[wave]]\nnamespaces = [\n'a',\n'b']\n";

    #[test]
    fn a_syntax_error_names_its_line_and_cause() {
        for (old, new, expected) in [
            ("to =", "too =", "p.toml, line 2: unknown field `too`"),
            (
                "all = true",
                "size = 0",
                "p.toml, line 4: invalid value: integer `0`",
            ),
            (
                "to = 'east'",
                "max_pause = 'soon'",
                "p.toml, line 2: `soon` is not a duration",
            ),
        ] {
            let error = PlanFile::parse("p.toml".into(), PLAN.replace(old, new))
                .err()
                .unwrap();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }

    #[test]
    fn a_problem_from_the_server_has_its_line_in_a_windows_file() {
        let text = format!("\u{feff}{}", PLAN.replace('\n', "\r\n"));
        let file = PlanFile::parse("p.toml".into(), text).unwrap();
        for (field, wave, namespace, line) in [
            ("target_cluster", 0, "", 2),
            ("waves", 0, "", 3),
            ("waves", 1, "b", 8),
        ] {
            let problem = PlanProblem {
                field: field.into(),
                wave,
                namespace: namespace.into(),
                ..Default::default()
            };
            assert_eq!(file.place(&problem), Some(format!("p.toml, line {line}")));
        }
    }
}
