//! Validates a request for a plan, and resolves its selectors to a fixed list of steps. Pure.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{
    CreatePlanRequest, PlanOptions, PlanProblem, PlanStep, PlanStepState, WaveSelector,
};
use proto_ids::ClusterName;
use proto_messages::time;

use crate::machine::handover::PAUSE_MAX;

pub(super) const UNDO_SUFFIX: &str = ".undo";
const NAME_LENGTH_MAX: usize = 64;
const CONCURRENCY_MAX: u32 = 256;
const REASON_BYTES_MAX: usize = 1_000;
const WAIT_MAX: Duration = Duration::from_secs(7 * 86_400);
/// With the longest details, this many steps fit in one record.
const STEPS_MAX: usize = 4_000;

/// Returns the steps, or every problem. `all` are this cluster's namespaces.
pub(super) fn resolve(
    request: &CreatePlanRequest,
    mut all: Vec<Arc<Namespace>>,
) -> Result<Vec<PlanStep>, Vec<PlanProblem>> {
    all.retain(|namespace| !namespace.is_deleted());
    all.sort_by(|a, b| a.name.as_str().cmp(b.name.as_str()));
    let mut selection = Selection {
        request,
        target: ClusterName::new(&request.target_cluster),
        all: &all,
        listed: request
            .waves
            .iter()
            .flat_map(|wave| &wave.namespaces)
            .map(String::as_str)
            .collect(),
        taken: BTreeSet::new(),
        problems: check_fields(request),
    };
    let (mut steps, mut wave) = (Vec::new(), 0);
    for (index, selector) in request.waves.iter().enumerate() {
        let selected = selection.select(index, selector);
        let size = Some(selector.size as usize).filter(|size| *size != 0);
        for chunk in selected.chunks(size.unwrap_or(usize::MAX)) {
            wave += 1;
            steps.extend(chunk.iter().map(|namespace| PlanStep {
                namespace: namespace.name.to_string(),
                namespace_id: namespace.id.to_string(),
                wave,
                source_cluster: namespace.active_cluster.to_string(),
                source_version: namespace.failover_version.get(),
                target_cluster: request.target_cluster.clone(),
                state: PlanStepState::Pending.into(),
                ..Default::default()
            }));
        }
    }
    let mut problems = selection.problems;
    if steps.is_empty() && problems.is_empty() {
        problems.push(problem(
            "waves",
            format!(
                "the plan selects no namespace that can move to {}",
                request.target_cluster
            ),
        ));
    }
    if STEPS_MAX < steps.len() {
        problems.push(problem(
            "waves",
            format!(
                "the plan selects {} namespaces, and the limit is {STEPS_MAX}; split it",
                steps.len()
            ),
        ));
    }
    if problems.is_empty() {
        Ok(steps)
    } else {
        Err(problems)
    }
}

pub(super) fn problem(field: &str, message: String) -> PlanProblem {
    PlanProblem {
        field: field.to_owned(),
        message,
        ..Default::default()
    }
}

fn check_fields(request: &CreatePlanRequest) -> Vec<PlanProblem> {
    let (name, options): (_, PlanOptions) =
        (&request.name, request.options.clone().unwrap_or_default());
    let is_name = name.len() <= NAME_LENGTH_MAX
        && !name.starts_with(['-', '.'])
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    let exceeds = |span: Option<_>, limit| {
        span.is_some_and(|span| {
            let length = time::duration_from_proto(Some(&span));
            limit < length || time::duration_to_proto(length) != span
        })
    };
    let forced_only =
        || "this applies only to forced failovers; allow those with force_if_down".to_owned();
    let rules = [
        (
            "name",
            !is_name,
            format!(
                "a name has at most {NAME_LENGTH_MAX} letters, digits, '-', '_' and '.', and starts with neither '-' nor '.'"
            ),
        ),
        (
            "name",
            name.ends_with(UNDO_SUFFIX),
            format!("names that end with {UNDO_SUFFIX} are reserved"),
        ),
        (
            "source_cluster",
            request.source_cluster == request.target_cluster,
            "the source and the target must differ".into(),
        ),
        (
            "concurrency",
            CONCURRENCY_MAX < options.concurrency,
            format!("the limit is {CONCURRENCY_MAX}"),
        ),
        (
            "reason",
            REASON_BYTES_MAX < options.reason.len(),
            format!("the limit is {REASON_BYTES_MAX} bytes"),
        ),
        (
            "max_pause",
            exceeds(options.max_pause, PAUSE_MAX),
            format!("the range is 0 to {PAUSE_MAX:?}"),
        ),
        (
            "wait_between_waves",
            exceeds(options.wait_between_waves, WAIT_MAX),
            "the range is 0 to 7 days".into(),
        ),
        (
            "accept_loss_window",
            exceeds(options.accept_loss_window, Duration::MAX),
            "it must not be negative".into(),
        ),
        (
            "accept_loss_window",
            options.accept_loss_window.is_some() && !options.force_if_down,
            forced_only(),
        ),
        (
            "accept_partial",
            options.accept_partial && !options.force_if_down,
            forced_only(),
        ),
    ];
    let broken = rules.into_iter().filter(|(_, is_broken, _)| *is_broken);
    broken
        .map(|(field, _, message)| problem(field, message))
        .collect()
}

struct Selection<'a> {
    request: &'a CreatePlanRequest,
    target: ClusterName,
    /// Sorted by name.
    all: &'a [Arc<Namespace>],
    /// The names that any wave lists.
    listed: BTreeSet<&'a str>,
    taken: BTreeSet<&'a str>,
    problems: Vec<PlanProblem>,
}

impl<'a> Selection<'a> {
    fn select(&mut self, wave: usize, selector: &WaveSelector) -> Vec<&'a Namespace> {
        let kinds = [
            !selector.namespaces.is_empty(),
            !selector.data.is_empty(),
            selector.all,
        ];
        match kinds {
            [true, false, false] => selector
                .namespaces
                .iter()
                .filter_map(|name| self.by_name(wave, name))
                .collect(),
            [false, true, false] | [false, false, true] => self.by_data(wave, selector),
            _ => {
                self.reject(
                    wave,
                    "",
                    "a wave needs exactly one of a list of namespaces, a selector and all".into(),
                );
                Vec::new()
            }
        }
    }

    fn by_name(&mut self, wave: usize, name: &str) -> Option<&'a Namespace> {
        let (all, target) = (self.all, &self.target);
        let found = all.binary_search_by(|namespace| namespace.name.as_str().cmp(name));
        let message = match found.map(|index| &*all[index]) {
            Err(_) => format!("{target} has no namespace {name}"),
            Ok(namespace) if !self.is_shared(namespace) => {
                format!("namespace {name} is not replicated between {target} and another cluster")
            }
            Ok(namespace) if self.taken.insert(namespace.name.as_str()) => return Some(namespace),
            Ok(_) => format!("namespace {name} is listed twice"),
        };
        self.reject(wave, name, message);
        None
    }

    fn by_data(&mut self, wave: usize, selector: &WaveSelector) -> Vec<&'a Namespace> {
        let source = &self.request.source_cluster;
        let matches = |namespace: &&Namespace| {
            self.is_shared(namespace)
                && selector
                    .data
                    .iter()
                    .all(|(key, value)| namespace.data.get(key) == Some(value))
        };
        let mut selected: Vec<&Namespace> = self.all.iter().map(|n| &**n).filter(matches).collect();
        // A misspelled selector must not look like a wave that has nothing left to move.
        if selected.is_empty() && !selector.all {
            self.reject(
                wave,
                "",
                "no replicated namespace has the data that the selector requires".into(),
            );
        }
        selected.retain(|namespace| {
            !namespace.is_active_in(&self.target)
                && (source.is_empty() || source == namespace.active_cluster.as_str())
                && !self.listed.contains(namespace.name.as_str())
        });
        selected.retain(|namespace| self.taken.insert(namespace.name.as_str()));
        selected
    }

    fn is_shared(&self, namespace: &Namespace) -> bool {
        namespace.is_replicated() && namespace.lives_in(&self.target)
    }

    fn reject(&mut self, wave: usize, namespace: &str, message: String) {
        self.problems.push(PlanProblem {
            wave: wave as u32,
            namespace: namespace.to_owned(),
            ..problem("waves", message)
        });
    }
}
