//! The progress of one phase, on standard error: a spinner on a terminal, otherwise plain lines.

use std::{
    io::IsTerminal,
    time::{Duration, Instant},
};

use indicatif::ProgressBar;

const SPINNER_INTERVAL: Duration = Duration::from_millis(100);
const LINE_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct Progress {
    phase: String,
    spinner: Option<ProgressBar>,
    updated: Instant,
}

impl Progress {
    pub(super) fn new(phase: String) -> Self {
        let spinner = std::io::stderr().is_terminal().then(|| {
            let spinner = ProgressBar::new_spinner().with_message(phase.clone());
            spinner.enable_steady_tick(SPINNER_INTERVAL);
            spinner
        });
        if spinner.is_none() {
            eprintln!("{phase}");
        }
        Self {
            phase,
            spinner,
            updated: Instant::now(),
        }
    }

    /// Shows `detail` unless the last update is recent.
    pub(super) fn update(&mut self, detail: impl FnOnce() -> String) {
        let interval = match self.spinner {
            Some(_) => SPINNER_INTERVAL,
            None => LINE_INTERVAL,
        };
        if self.updated.elapsed() < interval {
            return;
        }
        self.updated = Instant::now();
        let line = format!("{}: {}", self.phase, detail());
        match &self.spinner {
            Some(spinner) => spinner.set_message(line),
            None => eprintln!("{line}"),
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some(spinner) = &self.spinner {
            spinner.finish_and_clear();
        }
    }
}
