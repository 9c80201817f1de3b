//! Repeats a report until the command is stopped.

use std::{io::IsTerminal, process::ExitCode, time::Duration};

use cluster_runtime::terminal::join_lines;
use serde::Serialize;

use crate::{
    inside,
    output::{self, Format},
};

const INTERVAL: Duration = Duration::from_secs(2);
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

/// Fails only if the first read fails. Later failures are shown, and the command keeps trying.
pub(crate) async fn repeat<T: Serialize>(
    format: Format,
    read: impl AsyncFn() -> anyhow::Result<T>,
    screen: impl Fn(T) -> Vec<String>,
) -> anyhow::Result<ExitCode> {
    let mut report = Ok(read().await?);
    loop {
        match (format, report) {
            (Format::Json, Ok(report)) => inside::say_json(&serde_json::to_string(&report)?),
            (Format::Json, Err(error)) => tell!("warning: {}", output::explain(&error)),
            (Format::Text, Ok(report)) => draw(screen(report)),
            (Format::Text, Err(error)) => draw(vec![output::explain(&error)]),
        }
        tokio::time::sleep(INTERVAL).await;
        report = read().await;
    }
}

/// Replaces a terminal's content. Other output gets one block after another.
fn draw(lines: Vec<String>) {
    let now = output::moment(Some(&inside::now().into())).unwrap_or_default();
    let heading = format!("{now}   every {} s; Ctrl-C stops", INTERVAL.as_secs());
    let clear = if std::io::stdout().is_terminal() {
        CLEAR_SCREEN
    } else {
        ""
    };
    println!("{clear}{heading}\n\n{}\n", join_lines(lines));
}
