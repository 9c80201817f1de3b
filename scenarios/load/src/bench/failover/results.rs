//! The results of `meridian bench-failover`, as a table or as JSON.

use std::io::Write;

use cluster_runtime::terminal;
use comfy_table::{Table, presets};
use serde::Serialize;

use super::pair::Outcome;
use crate::bench::Output;

#[derive(Debug, Serialize)]
pub(super) struct FailoverBench {
    pub shards: u16,
    /// Whether the commands ran with a current verification result.
    pub verified: bool,
    pub sizes: Vec<SizeResult>,
}

#[derive(Debug, Serialize)]
pub(super) struct SizeResult {
    pub open_runs: u64,
    /// The time to open the runs that the previous size did not have.
    pub open_seconds: f64,
    /// The time from the last start until replication and verification had caught up.
    pub wait_seconds: f64,
    pub rest_cpu_percent: RestCpu,
    pub commands: Vec<Timing>,
}

/// In percent of one core. `None` on a system without `/proc`.
#[derive(Debug, Serialize)]
pub(super) struct RestCpu {
    pub active: Option<f64>,
    pub standby: Option<f64>,
}

#[derive(Debug, Serialize)]
pub(super) struct Timing {
    command: &'static str,
    /// The duration of each successful repetition.
    seconds: Vec<f64>,
    /// The output of each failed repetition.
    failures: Vec<String>,
}

impl Timing {
    pub(super) fn new(command: &'static str) -> Self {
        Self {
            command,
            seconds: Vec::new(),
            failures: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, outcome: &Outcome) {
        let seconds = outcome.elapsed.as_secs_f64();
        match outcome.exit_code {
            Some(0) => self.seconds.push(seconds),
            _ => {
                let failure = format!("failed after {seconds:.2} s: {}", outcome.text);
                self.failures.push(failure);
            }
        }
    }

    fn row(&self) -> [String; 4] {
        let mut sorted = self.seconds.clone();
        sorted.sort_by(f64::total_cmp);
        let cell = |seconds: Option<&f64>| seconds.map_or("-".to_owned(), |s| format!("{s:.2}"));
        [
            self.command.to_owned(),
            cell(sorted.get(sorted.len() / 2)),
            cell(sorted.last()),
            self.failures.len().to_string(),
        ]
    }
}

impl SizeResult {
    pub(super) fn succeeded(&self) -> bool {
        self.commands.iter().all(|c| c.failures.is_empty())
    }
}

impl FailoverBench {
    /// Writes the results to standard output.
    pub(super) fn print(&self, output: Output) -> anyhow::Result<()> {
        let mut out = std::io::stdout().lock();
        if output == Output::Json {
            serde_json::to_writer_pretty(&mut out, self)?;
            writeln!(out)?;
            return Ok(());
        }
        let percent = |cpu: Option<f64>| cpu.map_or("-".to_owned(), |cpu| format!("{cpu:.1} %"));
        for size in &self.sizes {
            writeln!(
                out,
                "{} open runs   opened in {:.1} s   {} {:.1} s later",
                size.open_runs,
                size.open_seconds,
                if self.verified {
                    "verified"
                } else {
                    "replicated"
                },
                size.wait_seconds
            )?;
            writeln!(
                out,
                "CPU at rest, of one core: active {}, standby {}",
                percent(size.rest_cpu_percent.active),
                percent(size.rest_cpu_percent.standby)
            )?;
            let mut table = Table::new();
            table.load_style(presets::UTF8_BORDERS_ONLY);
            table.set_header(["command", "median (s)", "max (s)", "failures"]);
            table.add_rows(size.commands.iter().map(Timing::row));
            writeln!(out, "{table}")?;
            for timing in &size.commands {
                if let Some(failure) = timing.failures.first() {
                    writeln!(out, "{} {}", timing.command, terminal::escape(failure))?;
                }
            }
            writeln!(out)?;
        }
        Ok(())
    }
}
