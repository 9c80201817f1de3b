//! Commands run by another program instead of a shell: drills in simulated time type what an operator would.

use std::{collections::BTreeMap, ffi::OsString, process::ExitCode, time::SystemTime};

use clap::Parser;
use cluster_cli_connection::Environment;
use cluster_runtime::terminal;
use futures::future::LocalBoxFuture;
use tokio::sync::mpsc::UnboundedSender;
use tonic::{metadata::MetadataMap, transport::Channel};

use crate::{Command, USAGE, code_of, output};

tokio::task_local! {
    static INSIDE: Inside;
    static METADATA: MetadataMap;
}

/// What a command has when it has no terminal.
pub struct Inside {
    /// The way to the server, whatever address is named that `others` does not have.
    pub channel: Channel,
    /// The ways to other servers, by their address.
    pub others: BTreeMap<String, Channel>,
    /// Takes what it prints, in pieces of whole lines: data and talk alike.
    pub said: UnboundedSender<String>,
    /// The time of day.
    pub now: Box<dyn Fn() -> SystemTime>,
}

#[derive(Parser)]
#[command(name = "meridian")]
struct Typed {
    #[command(subcommand)]
    command: Command,
}

/// Runs the command that these words stand for, as typed behind the program's name. Errors are printed, too.
pub fn run_inside(
    words: impl IntoIterator<Item = String>,
    inside: Inside,
) -> LocalBoxFuture<'static, ExitCode> {
    let words = std::iter::once("meridian".to_owned()).chain(words);
    let words: Vec<_> = words.map(OsString::from).collect();
    Box::pin(INSIDE.scope(inside, async {
        // Parsed within the scope, because a relative time such as `--until 5s` reads the clock.
        let error = match Typed::try_parse_from(words) {
            Ok(typed) => match crate::run(typed.command).await {
                Ok(code) => return code,
                Err(error) => error,
            },
            Err(wrong) => {
                say_error(&Vec::from_iter(wrong.to_string().lines().map(String::from)));
                return ExitCode::from(USAGE);
            }
        };
        tell!("error: {}", output::explain(&error));
        ExitCode::from(code_of(&error))
    }))
}

/// Like [`run_inside`], but every call carries these headers, such as the caller's credentials.
pub fn run_inside_as(
    words: impl IntoIterator<Item = String>,
    inside: Inside,
    metadata: MetadataMap,
) -> LocalBoxFuture<'static, ExitCode> {
    Box::pin(METADATA.scope(metadata, run_inside(words, inside)))
}

/// Returns the headers that were passed to [`run_inside_as`].
pub(crate) fn metadata() -> Option<MetadataMap> {
    METADATA.try_with(Clone::clone).ok()
}

/// Prints lines of data, each escaped.
pub(crate) fn say(lines: &[String]) {
    if !lines.is_empty() {
        say_json(&terminal::join_lines(lines));
    }
}

/// Prints JSON exactly as it is. JSON has its own escapes, and the audit chain hashes the bytes.
pub(crate) fn say_json(json: &str) {
    if !said_inside(json) {
        println!("{json}");
    }
}

/// Prints lines to standard error, each escaped.
pub(crate) fn say_error(lines: &[String]) {
    let text = terminal::join_lines(lines);
    if !said_inside(&text) {
        eprintln!("{text}");
    }
}

fn said_inside(text: &str) -> bool {
    // Who does not listen any more does not want to know.
    let said = INSIDE.try_with(|inside| drop(inside.said.send(text.to_owned())));
    said.is_ok()
}

/// The variables of the command. A command inside another program has none.
pub(crate) fn environment() -> Environment {
    match is_inside() {
        true => Environment::default(),
        false => Environment::of_process(),
    }
}

/// The way to an address that was given, if any was.
pub(crate) fn channel(address: &str) -> Option<Channel> {
    let way = |inside: &Inside| {
        inside
            .others
            .get(address)
            .unwrap_or(&inside.channel)
            .clone()
    };
    INSIDE.try_with(way).ok()
}

/// Whether another program runs the command.
pub(crate) fn is_inside() -> bool {
    INSIDE.try_with(|_| ()).is_ok()
}

/// The user of this terminal, as USER@HOST; "drill" where there is none.
pub(crate) fn user() -> String {
    if is_inside() {
        return "drill".to_owned();
    }
    let user = std::env::var("USER").unwrap_or_else(|_| "unknown".to_owned());
    let host = std::env::var("HOSTNAME").or_else(|_| std::fs::read_to_string("/etc/hostname"));
    match host {
        Ok(host) => format!("{user}@{}", host.trim()),
        Err(_) => user,
    }
}

/// The time of day.
pub(crate) fn now() -> SystemTime {
    let given = INSIDE.try_with(|inside| (inside.now)());
    given.unwrap_or_else(|_| SystemTime::now())
}
