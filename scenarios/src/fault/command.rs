//! The operator's commands, as the operator types them: programs of their own, or, where servers are simulated or live, run
//! within this one.

use std::{
    collections::BTreeMap,
    process::{ExitCode, Stdio},
    time::Duration,
};

use anyhow::Context;
use cluster_cli::{Inside, run_inside, run_inside_as};
use futures::future::LocalBoxFuture;
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, BufReader},
    process::Command,
    sync::mpsc::{self, UnboundedReceiver, UnboundedSender},
    time::Instant,
};

use super::{Done, Hands};
use crate::{
    definition::{Ends, Line, Span},
    timeline::Kind,
};

/// How long an operator's command may take.
pub(super) const COMMAND_MAX: Duration = Duration::from_secs(60);

/// Pause before a command is typed again.
const AGAIN_AFTER: Duration = Duration::from_millis(500);

/// Between two commands of operators who do not wait for one another, on average.
const TYPED_EVERY: Duration = Duration::from_secs(1);

/// How a command ended.
pub(super) struct Said {
    pub(super) code: u8,
    /// The command, how it ended, and what it printed.
    pub(super) text: String,
}

/// A command that was just typed: it goes on while its end is awaited, and prints lines meanwhile.
pub(super) struct Typed {
    pub(super) end: LocalBoxFuture<'static, anyhow::Result<u8>>,
    pub(super) lines: UnboundedReceiver<String>,
}

impl Typed {
    /// Waits for its end; its exit code, and what it printed.
    pub(super) async fn ended(mut self, what: &str) -> anyhow::Result<(u8, Vec<String>)> {
        let ended = tokio::time::timeout(COMMAND_MAX, self.end).await;
        let code =
            ended.with_context(|| format!("`{what}` did not finish within {COMMAND_MAX:?}"))??;
        Ok((
            code,
            std::iter::from_fn(|| self.lines.try_recv().ok()).collect(),
        ))
    }
}

impl Said {
    pub(super) fn is_done(&self) -> bool {
        self.code == 0
    }

    fn new(words: &[&str], code: u8, lines: &[String]) -> Self {
        let ended = match code {
            0 => "done".to_owned(),
            code => format!("exit code {code}"),
        };
        let verb: Vec<_> = words
            .iter()
            .take_while(|word| !word.starts_with('-'))
            .copied()
            .collect();
        Self {
            code,
            text: format!("{} ({ended}): {}", verb.join(" "), lines.join("\n").trim()),
        }
    }
}

impl Hands<'_> {
    /// Types a command at a cluster that lives.
    pub(super) fn type_in(&self, at: &str, words: &[&str]) -> anyhow::Result<Typed> {
        let (said, lines) = mpsc::unbounded_channel();
        let side = self.side(at)?;
        if !side.is_live && self.world.machine.simulation().is_none() {
            let end = Box::pin(run_program(self.program(at, words)?, said));
            return Ok(Typed { end, lines });
        }
        let (machine, connections) = (self.world.machine.clone(), side.client.connections());
        let others = self.world.clusters.iter();
        let others = others.map(|c| (c.name.clone(), c.connections().channel()));
        let mut others = BTreeMap::from_iter(others);
        // A command can also call the address that the cluster has stored for a peer.
        for link in self.world.links.iter().filter(|link| link.from == at) {
            others.extend(
                others
                    .get(&link.to)
                    .cloned()
                    .map(|it| (link.address.to_string(), it)),
            );
        }
        let inside = Inside {
            others,
            channel: connections.channel(),
            said,
            now: Box::new(move || machine.wall()),
        };
        let words = words.iter().map(|word| (*word).to_owned());
        let ended = match side.is_live {
            true => {
                // The command uses the channel, but its errors name the address.
                let words = words.chain(["--address".to_owned(), connections.addresses()]);
                run_inside_as(words, inside, connections.metadata())
            }
            false => run_inside(words, inside),
        };
        let end = Box::pin(async { Ok(number(ended.await)) });
        Ok(Typed { end, lines })
    }

    /// This same program with a command for a cluster.
    fn program(&self, at: &str, words: &[&str]) -> anyhow::Result<Command> {
        let mut command = Command::new(self.world.machine.binary()?);
        cluster_cli_connection::isolate(command.as_std_mut());
        command
            .args(words)
            .arg("--address")
            .arg(self.world.cluster(at)?.frontend().to_string())
            .kill_on_drop(true);
        if let Some(tls) = self.world.certificates.as_ref().map(|c| c.client()) {
            let flags = [
                ("--tls-ca-path", tls.ca),
                ("--tls-cert-path", tls.cert),
                ("--tls-key-path", tls.key),
            ];
            for (flag, path) in flags {
                if let Some(path) = path {
                    command.arg(flag).arg(path);
                }
            }
            command
                .arg("--tls-server-name")
                .arg(tls.server_name.unwrap_or_default());
        }
        Ok(command)
    }

    /// Runs a command to its end and notes what it said.
    pub(super) async fn run(&self, at: &str, words: &[&str]) -> anyhow::Result<Said> {
        let (code, printed) = self.type_in(at, words)?.ended(&words.join(" ")).await?;
        Ok(self.noted(at, words, code, &printed))
    }

    /// The same, about the drill's namespace.
    pub(super) async fn run_on_namespace(&self, at: &str, words: &[&str]) -> anyhow::Result<Said> {
        let namespace = self.side(at)?.client.namespace();
        self.run(at, &[words, &["--namespace", namespace]].concat())
            .await
    }

    pub(super) fn noted(&self, at: &str, words: &[&str], code: u8, lines: &[String]) -> Said {
        let said = Said::new(words, code, lines);
        self.timeline.mark(Kind::Note, Some(at), said.text.clone());
        said
    }

    /// Types some of the lines at moments within `length` from its first poll, and waits for their ends.
    pub(super) fn operators(
        &self,
        lines: &[Line],
        length: Duration,
    ) -> anyhow::Result<impl Future<Output = anyhow::Result<()>> + use<>> {
        let count = match lines {
            [] => 0,
            _ => length.div_duration_f64(TYPED_EVERY).ceil() as usize,
        };
        let mut commands = Vec::new();
        for _ in 0..count {
            let Line { cluster, line } = lines[self.chance.number() as usize % lines.len()].clone();
            let after = length.mul_f64(self.chance.part());
            let filled = self.with_addresses(&cluster, &line);
            let typed = self.type_in(&cluster, &filled.split_whitespace().collect::<Vec<_>>())?;
            let timeline = self.timeline.clone();
            commands.push(async move {
                tokio::time::sleep(after).await;
                timeline.mark(Kind::Action, Some(&cluster), line.clone());
                let (code, printed) = typed.ended(&line).await?;
                let said = Said::new(&[&line], code, &printed);
                anyhow::ensure!(code != cluster_cli::USAGE, "{}", said.text);
                timeline.mark(Kind::Note, Some(&cluster), said.text);
                Ok(())
            });
        }
        Ok(async { futures::future::try_join_all(commands).await.map(drop) })
    }

    /// Replaces `{NAME}` by the address at which a cluster reaches that other one, and `{@NAME}` by the one at which operators do.
    fn with_addresses(&self, at: &str, line: &str) -> String {
        let line = self
            .world
            .clusters
            .iter()
            .fold(line.to_owned(), |line, cluster| {
                let address = match self.world.machine.simulation() {
                    Some(_) => cluster.name.clone(),
                    None => cluster.frontend().to_string(),
                };
                line.replace(&format!("{{@{}}}", cluster.name), &address)
            });
        let links = self.world.links.iter().filter(|link| link.from == at);
        links.fold(line, |line, link| {
            line.replace(&format!("{{{}}}", link.to), &link.address.to_string())
        })
    }

    /// Runs a line of the drill's file, until it ends and says what it has to.
    pub(super) async fn operate(
        &self,
        at: &str,
        line: &str,
        ends: Ends,
        says: &[String],
        within: Option<Span>,
    ) -> anyhow::Result<Done> {
        let line = self.with_addresses(at, line);
        let words: Vec<&str> = line.split_whitespace().collect();
        let begun = Instant::now();
        loop {
            let said = self.run(at, &words).await?;
            let missing: Vec<_> = says
                .iter()
                .filter(|text| !said.text.contains(*text))
                .collect();
            let held = ends.is(said.code) && missing.is_empty();
            if held || within.is_none_or(|within| begun.elapsed() > within.get()) {
                let why = match missing.first() {
                    Some(text) => format!("{}\nthe output does not contain {text:?}", said.text),
                    None => said.text,
                };
                return Ok(Done::Expected(held, why));
            }
            tokio::time::sleep(AGAIN_AFTER).await;
        }
    }
}

/// An exit code, which cannot be asked for its number.
fn number(code: ExitCode) -> u8 {
    (0..=u8::MAX)
        .find(|n| ExitCode::from(*n) == code)
        .unwrap_or(u8::MAX)
}

async fn run_program(mut command: Command, said: UnboundedSender<String>) -> anyhow::Result<u8> {
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .context("cannot start the operator command")?;
    let (out, err) = (child.stdout.take(), child.stderr.take());
    tokio::join!(hand_on(out, &said), hand_on(err, &said));
    let ended = child
        .wait()
        .await
        .context("cannot wait for the operator command")?;
    // No code means that a signal ended it.
    Ok(ended
        .code()
        .and_then(|code| u8::try_from(code).ok())
        .unwrap_or(u8::MAX))
}

async fn hand_on(output: Option<impl AsyncRead + Unpin>, said: &UnboundedSender<String>) {
    let Some(output) = output else { return };
    let mut lines = BufReader::new(output).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let _ = said.send(line);
    }
}
