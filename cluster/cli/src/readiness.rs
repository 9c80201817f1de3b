//! `meridian readiness`, and the server's verdicts as the other commands show them.

use std::{collections::BTreeMap, process::ExitCode, time::Duration};

use clap::{Args, builder::NonEmptyStringValueParser};
use proto_failover::meridian::failover::v1::{self as wire, GetReadinessRequest, ReadinessState};
use serde::Serialize;
use tonic::Status;

use crate::{
    Format, GlobalArgs, REFUSED,
    connect::Server,
    grpc_error,
    loss_window::Window,
    output::{self, enum_name},
};

/// The server waits at most 6 s for another cluster.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const GROUPS_SHOWN: usize = 20;

/// The options of `meridian readiness`.
#[derive(Clone, Debug, Args)]
pub struct ReadinessArgs {
    /// Only this namespace. By default, all are shown.
    #[arg(long, short, value_parser = NonEmptyStringValueParser::new())]
    pub namespace: Option<String>,
    /// The server and the output format.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// The verdict on moving one namespace to one standby.
#[derive(Debug, Serialize)]
pub(crate) struct Readiness {
    pub namespace: String,
    pub from: String,
    /// `None` if the namespace is not replicated.
    pub to: Option<String>,
    pub is_ready: bool,
    verdict: String,
    pub state: String,
    cause: String,
    remedy: String,
    pub loss_window: Option<Window>,
    #[serde(skip)]
    pub wire_state: ReadinessState,
}

pub(crate) async fn run(args: ReadinessArgs) -> anyhow::Result<ExitCode> {
    let server = args.global.connect.connect().await?;
    let is_one = args.namespace.is_some();
    let all = read(&server, args.namespace.unwrap_or_default()).await;
    let all = all.map_err(|status| match status.code() {
        tonic::Code::Unimplemented => {
            anyhow::anyhow!(
                "this needs a server with Meridian 0.5.0 or later; use `meridian preflight`"
            )
        }
        _ => server.failover_error("read the readiness", status),
    })?;
    let judged = all.iter().filter(|one| is_one || one.to.is_some());
    conclude(&all, judged, args.global.output)
}

/// Prints all verdicts, and succeeds if those that are judged are GO.
pub(crate) fn conclude<'a>(
    all: &[Readiness],
    judged: impl Iterator<Item = &'a Readiness>,
    output: Format,
) -> anyhow::Result<ExitCode> {
    let judged = Vec::from_iter(judged);
    let failures = judged.iter().filter(|one| !one.is_ready).count();
    let conclusion = match (judged.len(), failures) {
        (0, _) => "NOT READY  no namespace is replicated".to_owned(),
        (total, 0) => format!("READY  {total} of {total} replicas can take over without loss"),
        (total, _) => format!(
            "NOT READY  {} of {total} replicas can take over without loss",
            total - failures
        ),
    };
    output.print(&all, |_| [lines(all), vec![conclusion]].concat())?;
    Ok(match judged.is_empty() || failures != 0 {
        true => ExitCode::from(REFUSED),
        false => ExitCode::SUCCESS,
    })
}

/// Reads the verdicts of one namespace, or of all if the name is empty.
pub(crate) async fn read(server: &Server, namespace: String) -> Result<Vec<Readiness>, Status> {
    let mut client = server.failover();
    let call = client.get_readiness(GetReadinessRequest { namespace });
    let response = server.within(CALL_TIMEOUT, call).await?.into_inner();
    Ok(response
        .namespaces
        .into_iter()
        .map(Readiness::from)
        .collect())
}

impl From<wire::Readiness> for Readiness {
    fn from(readiness: wire::Readiness) -> Self {
        Self {
            is_ready: readiness.verdict() == wire::Verdict::Go,
            verdict: enum_name(readiness.verdict().as_str_name(), "VERDICT_"),
            state: enum_name(readiness.state().as_str_name(), "READINESS_STATE_"),
            wire_state: readiness.state(),
            namespace: readiness.namespace,
            from: readiness.active_cluster,
            to: Some(readiness.standby_cluster).filter(|name| !name.is_empty()),
            cause: grpc_error::reword(&readiness.cause),
            remedy: readiness.remedy,
            loss_window: readiness.window.map(Window::from),
        }
    }
}

impl Readiness {
    /// The state and its cause, unless all is well.
    pub(crate) fn reason(&self) -> Option<String> {
        (!self.cause.is_empty())
            .then(|| format!("{}: {}", self.state.replace('_', " "), self.cause))
    }
}

/// A table with the most urgent first, and then the causes. Namespaces with the same verdict and
/// cause share a row.
pub(crate) fn lines<'a>(all: impl IntoIterator<Item = &'a Readiness>) -> Vec<String> {
    let mut groups: BTreeMap<_, Vec<&Readiness>> = BTreeMap::new();
    for one in all {
        let key = (one.wire_state, &one.verdict, &one.from, &one.to, &one.cause);
        groups.entry(key).or_default().push(one);
    }
    if groups.is_empty() {
        return Vec::new();
    }
    let names = |group: &[&Readiness]| match group.len() {
        ..=3 => Vec::from_iter(group.iter().map(|one| one.namespace.as_str())).join(", "),
        count => format!("{} and {} more", group[0].namespace, count - 1),
    };
    let shown = || groups.values().take(GROUPS_SHOWN);
    let rows = shown().map(|group| {
        let first = group[0];
        vec![
            names(group),
            first.from.clone(),
            first.to.clone().unwrap_or_else(|| "-".to_owned()),
            first.verdict.replace('_', " ").to_uppercase(),
            first.state.replace('_', " "),
        ]
    });
    let mut lines = output::table(
        &["namespace", "active", "standby", "verdict", "state"],
        rows,
    );
    for group in shown().filter(|group| !group[0].cause.is_empty()) {
        lines.push(format!(
            "  {}: {}. {}",
            names(group),
            group[0].cause,
            group[0].remedy
        ));
    }
    let omitted: usize = groups.values().skip(GROUPS_SHOWN).map(Vec::len).sum();
    if omitted != 0 {
        lines.push(format!(
            "  and {omitted} more; `meridian readiness --output json` lists all"
        ));
    }
    lines
}
