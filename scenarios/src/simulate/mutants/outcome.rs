//! The result of `meridian drill mutants` for one mutant, as JSON and as text.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use proto_ids::mutant::Mutant;
use serde::Serialize;

use crate::{
    check::{Checker, Judgement},
    report::{Report, Verdict},
};

/// Whether a mutant was caught.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Status {
    /// The expected checker failed, and the control run passed.
    Caught,
    /// The expected checker failed on no seed, or the mutant has no drill.
    Missed,
    /// The drill also fails without the defect, so the failure proves nothing.
    ControlFailed,
}

/// The runs of one mutant.
#[derive(Debug, Serialize)]
pub(super) struct Outcome {
    mutant: &'static str,
    summary: &'static str,
    pub(super) status: Status,
    /// `None` accepts any checker.
    expected_checker: Option<Checker>,
    /// The runs with the defect, in the order of their seeds.
    runs: Vec<Attempt>,
    failed_control: Option<Attempt>,
}

/// One run of one drill with one seed.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Attempt {
    pub(super) drill: PathBuf,
    pub(super) seed: u64,
    pub(super) verdict: Verdict,
    /// Why the drill could not run.
    reason: Option<String>,
    failures: Vec<Judgement>,
}

impl Outcome {
    pub(super) fn new(mutant: Mutant, expected_checker: Option<Checker>) -> Self {
        Self {
            mutant: mutant.name(),
            summary: mutant.summary(),
            status: Status::Missed,
            expected_checker,
            runs: Vec::new(),
            failed_control: None,
        }
    }

    /// Adds a run with the defect.
    pub(super) fn record(&mut self, run: Attempt) {
        if self.expected_failure(&run).is_some() {
            self.status = Status::Caught;
        }
        self.runs.push(run);
    }

    /// Invalidates the catch if `control` has the drill and the seed of a catching run.
    pub(super) fn record_failed_control(&mut self, control: &Attempt) {
        let is_same = |run: &Attempt| run.drill == control.drill && run.seed == control.seed;
        if self.failed_control.is_none() && self.catches().any(is_same) {
            self.status = Status::ControlFailed;
            self.failed_control = Some(control.clone());
        }
    }

    /// Returns the runs in which the expected checker failed.
    pub(super) fn catches(&self) -> impl Iterator<Item = &Attempt> {
        let runs = self.runs.iter();
        runs.filter(|run| self.expected_failure(run).is_some())
    }

    fn expected_failure<'a>(&self, run: &'a Attempt) -> Option<&'a Judgement> {
        let expected = self.expected_checker;
        let mut failures = run.failures.iter();
        failures.find(|failure| expected.is_none_or(|checker| checker == failure.checker))
    }

    fn first_catch(&self) -> Option<(&Attempt, &Judgement)> {
        let mut runs = self.runs.iter();
        runs.find_map(|run| Some((run, self.expected_failure(run)?)))
    }

    /// Returns the result as one line.
    pub(super) fn text(&self) -> String {
        let (name, runs) = (self.mutant, self.runs.len());
        if let Some(control) = &self.failed_control {
            return format!(
                "INVALID {name:<26} the control run without the defect did not pass ({}): \
                 meridian drill run {} --simulate --seed {}",
                control.summary(),
                cluster_runtime::terminal::shell_word(&control.drill.to_string_lossy()),
                control.seed
            );
        }
        if let Some((run, failure)) = self.first_catch() {
            return format!(
                "caught  {name:<26} {} --seed {}: {}: {} ({} of {runs} runs)",
                run.drill.file_stem().unwrap_or_default().display(),
                run.seed,
                failure.checker,
                failure.finding,
                self.catches().count()
            );
        }
        format!("ESCAPED {name:<26} {}", self.miss_reason())
    }

    fn miss_reason(&self) -> String {
        if self.runs.is_empty() {
            return "nothing was run: the mutants file names no drill, or --seeds is 0".to_owned();
        }
        let runs = self.runs.len();
        let mut text = match self.expected_checker {
            Some(checker) => format!("{checker} failed in none of {runs} runs"),
            None => format!("no checker failed in {runs} runs"),
        };
        let others = checker_ids(self.runs.iter().flat_map(|run| &run.failures));
        if !others.is_empty() {
            text.push_str(&format!("; failed instead: {others}"));
        }
        if let Some(reason) = self.runs.iter().find_map(|run| run.reason.as_ref()) {
            text.push_str(&format!("; could not run: {reason}"));
        }
        text
    }

    /// Returns the result as a comment, followed by an entry for the mutants file if it was caught.
    pub(super) fn file_entry(&self) -> String {
        let comment = format!("# {}", self.text().replace('\n', " "));
        match self.first_catch() {
            Some((run, failure)) if self.status == Status::Caught => format!(
                "{comment}\n{} = {{ drill = {:?}, checker = \"{}\", seed = {} }}",
                self.mutant,
                run.drill.display().to_string(),
                failure.checker,
                run.seed
            ),
            _ => comment,
        }
    }
}

impl Attempt {
    pub(super) fn new(drill: &Path, seed: u64, mut report: Report) -> Self {
        report.judgements.retain(|judgement| !judgement.passed);
        Self {
            drill: drill.to_owned(),
            seed,
            verdict: report.verdict,
            reason: report.reason,
            failures: report.judgements,
        }
    }

    /// Returns the verdict with the failed checkers, or with the reason why the drill did not run.
    pub(super) fn summary(&self) -> String {
        let word = self.verdict.word();
        match (self.failures.is_empty(), &self.reason) {
            (false, _) => format!("{word}: {}", checker_ids(&self.failures)),
            (true, Some(reason)) => format!("{word}: {reason}"),
            (true, None) => word.to_owned(),
        }
    }
}

fn checker_ids<'a>(failures: impl IntoIterator<Item = &'a Judgement>) -> String {
    let checkers: BTreeSet<Checker> = failures.into_iter().map(|j| j.checker).collect();
    let ids: Vec<String> = checkers.iter().map(Checker::to_string).collect();
    ids.join(", ")
}
