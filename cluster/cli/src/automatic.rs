//! `meridian auto`: sets a namespace's policy of automatic failover, and shows its state.

use std::{
    process::ExitCode,
    time::{Duration, UNIX_EPOCH},
};

use anyhow::{Context, bail, ensure};
use clap::{Args, Subcommand, ValueEnum, builder::NonEmptyStringValueParser};
use cluster_cli_connection::{DEFAULT_NAMESPACE, Flag};
use namespaces_keys::{Policy, Setting};
use proto_failover::meridian::failover::v1::{
    self as wire, AutomaticState, GetAutomaticFailoverRequest, GetAutomaticFailoverResponse,
};
use proto_ids::duration_argument;
use proto_messages::temporal::api::{
    namespace::v1::UpdateNamespaceInfo, workflowservice::v1::UpdateNamespaceRequest,
};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::{Format, GlobalArgs, REFUSED, connect::Server, output};

/// The server waits for the witness and the standby for at most 8 s.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long `auto disable --until` waits for the witness to be armed under the new policy.
const REARM_TIMEOUT: Duration = Duration::from_secs(15);

/// The commands of automatic failover.
#[derive(Clone, Debug, Subcommand)]
pub enum AutoCommand {
    /// Turn automatic failover on for a synchronous namespace, and wait until it is armed.
    Enable(EnableArgs),
    /// Turn automatic failover off, for good or for maintenance.
    Disable(DisableArgs),
    /// Show whether the standby of each namespace would take over, and if not, why.
    Status(StatusArgs),
}

/// What the active cluster does without its standby.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum WithoutStandby {
    /// Acknowledge writes alone. No failover happens until the standby has caught up.
    Continue,
    /// Refuse writes until the standby returns. A standby that has taken over still serves alone.
    Wait,
}

/// The options of `meridian auto enable`.
#[derive(Clone, Debug, Args)]
pub struct EnableArgs {
    /// Namespace name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Only record what would have been done; see `meridian failover list`.
    #[arg(long)]
    pub observe: bool,
    /// What the active cluster does while its standby is down.
    #[arg(long, value_enum, default_value_t = WithoutStandby::Continue)]
    pub without_standby: WithoutStandby,
    /// Minimum time from a forced or automatic failover to the next automatic one.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = duration_argument)]
    pub min_interval: Duration,
    /// How long to wait until it is armed. The server continues after that.
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = duration_argument)]
    pub wait: Duration,
    /// The active cluster and the output format.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// The options of `meridian auto disable`.
#[derive(Clone, Debug, Args)]
pub struct DisableArgs {
    /// Namespace name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Turn it on again by itself: after a duration such as 2h, or at an RFC 3339 time.
    #[arg(long, value_name = "TIME", value_parser = end_time)]
    pub until: Option<i64>,
    /// Do not involve the witness; works in either cluster. The other cluster may still take over or
    /// continue alone, so make sure that it is stopped.
    #[arg(long, conflicts_with = "until")]
    pub override_witness: bool,
    /// The active cluster and the output format.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// The options of `meridian auto status`.
#[derive(Clone, Debug, Args)]
pub struct StatusArgs {
    /// Only this namespace. By default, all that have automatic failover are shown.
    #[arg(long, short, value_parser = NonEmptyStringValueParser::new())]
    pub namespace: Option<String>,
    /// The server and the output format.
    #[command(flatten)]
    pub global: GlobalArgs,
}

#[derive(Serialize)]
struct Report {
    cluster: String,
    witness: Option<String>,
    witness_error: Option<String>,
    namespaces: Vec<Shown>,
    problems: Vec<Problem>,
}

#[derive(Serialize)]
pub(crate) struct Problem {
    kind: String,
    cluster: String,
    pub detail: String,
}

#[derive(Serialize)]
struct Shown {
    namespace: String,
    active: String,
    standby: Option<String>,
    policy: String,
    state: String,
    is_armed: bool,
    /// Only while it is suspended.
    #[serde(skip_serializing_if = "Option::is_none")]
    is_armed_afterwards: Option<bool>,
    detail: String,
}

pub(crate) async fn run(command: AutoCommand) -> anyhow::Result<ExitCode> {
    match command {
        AutoCommand::Enable(args) => enable(args).await,
        AutoCommand::Disable(args) => disable(args).await,
        AutoCommand::Status(args) => {
            let server = args.global.connect.connect().await?;
            let report = read(&server, &args.namespace.unwrap_or_default()).await?;
            report.print(args.global.output)?;
            Ok(ExitCode::from(if report.is_armed() { 0 } else { REFUSED }))
        }
    }
}

async fn enable(mut args: EnableArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let (server, name) = (args.global.connect.connect().await?, &args.namespace);
    let before = read(&server, name).await?;
    // For an asynchronous namespace, the server's refusal is the more useful one.
    if let Some(error) = before
        .witness_error
        .as_ref()
        .filter(|_| before.has_standby())
    {
        bail!(
            "cannot enable automatic failover in {}: {error}",
            before.cluster
        );
    }
    let policy = Policy {
        observes: args.observe,
        waits: args.without_standby == WithoutStandby::Wait,
        interval: args.min_interval,
        from: 0,
    };
    set(&server, name, Setting::On(policy)).await?;
    let (began, mut printed) = (Instant::now(), String::new());
    loop {
        sleep(POLL_INTERVAL).await;
        let report = read(&server, name).await?;
        if report.is_armed() {
            report.print(args.global.output)?;
            return Ok(ExitCode::SUCCESS);
        }
        let detail = report.namespaces.first().map_or("", |shown| &shown.detail);
        ensure!(
            began.elapsed() < args.wait,
            "automatic failover is on, but not armed after {}: {detail}",
            output::span(args.wait)
        );
        // A countdown would fill the screen.
        let words = detail.replace(char::is_numeric, "");
        if std::mem::replace(&mut printed, words) != printed {
            tell!("not armed yet: {detail}");
        }
    }
}

async fn disable(mut args: DisableArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let (server, name) = (args.global.connect.connect().await?, &args.namespace);
    let mut was_armed = false;
    let setting = match args.until {
        None if args.override_witness => Setting::Overridden,
        None => Setting::Off,
        Some(from) => {
            let report = read(&server, name).await?;
            was_armed = report.is_armed() || report.is_armed_afterwards() == Some(true);
            match report.namespaces.first().map(|shown| shown.policy.parse()) {
                Some(Ok(Setting::On(policy))) => Setting::On(Policy { from, ..policy }),
                _ => bail!(
                    "automatic failover of namespace {name} is off, so --until cannot resume it"
                ),
            }
        }
    };
    set(&server, name, setting).await?;
    let report = if was_armed {
        read_when_rearmed(&server, name).await?
    } else {
        read(&server, name).await?
    };
    report.print(args.global.output)?;
    Ok(ExitCode::SUCCESS)
}

/// A new policy disarms the witness, and only the active cluster can arm it again. Operators suspend
/// failover in order to stop that cluster, so the command must not return in between.
async fn read_when_rearmed(server: &Server, namespace: &str) -> anyhow::Result<Report> {
    let deadline = Instant::now() + REARM_TIMEOUT;
    let mut report = read(server, namespace).await?;
    if report.is_armed_afterwards() == Some(false) {
        tell!("suspended; arming the witness for the time after the suspension");
    }
    while report.is_armed_afterwards() == Some(false) && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        report = read(server, namespace).await?;
    }
    Ok(report)
}

async fn set(server: &Server, namespace: &str, setting: Setting) -> anyhow::Result<()> {
    let request = UpdateNamespaceRequest {
        namespace: namespace.to_owned(),
        update_info: Some(UpdateNamespaceInfo {
            data: setting.to_data(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let updated = server.workflow().update_namespace(request).await;
    (updated.map(drop)).context(server.cannot("change automatic failover"))
}

async fn read(server: &Server, namespace: &str) -> anyhow::Result<Report> {
    let (mut client, namespace) = (server.failover(), namespace.to_owned());
    let call = client.get_automatic_failover(GetAutomaticFailoverRequest { namespace });
    match server.within(CALL_TIMEOUT, call).await {
        Ok(response) => Ok(response.into_inner().into()),
        Err(status) if status.code() == tonic::Code::Unimplemented => {
            bail!("automatic failover needs a server with Meridian 0.5.0 or later")
        }
        Err(status) => Err(server.failover_error("read the state of automatic failover", status)),
    }
}

/// The state shows a suspension. A policy of a later release is shown as it is stored.
fn describe_policy(stored: &str) -> String {
    let Ok(Setting::On(policy)) = stored.parse() else {
        return stored.to_owned();
    };
    let mode = if policy.observes { "observe" } else { "on" };
    let waits = if policy.waits {
        ", waits for the standby"
    } else {
        ""
    };
    let interval = match policy.interval.as_secs() {
        0 => String::new(),
        seconds if seconds % 60 == 0 => format!(", at most every {} min", seconds / 60),
        seconds => format!(", at most every {seconds} s"),
    };
    format!("{mode}{waits}{interval}")
}

/// Parses `--until` into seconds since the epoch.
fn end_time(text: &str) -> Result<i64, String> {
    let now = crate::inside::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    let end = match (text.parse::<jiff::Timestamp>(), duration_argument(text)) {
        (Ok(time), _) => u64::try_from(time.as_second()).unwrap_or(0),
        (_, Ok(duration)) => now.saturating_add(duration).as_secs().saturating_add(1),
        _ => {
            return Err(
                "give a duration such as 2h, or a time such as 2027-01-31T22:00:00Z".into(),
            );
        }
    };
    match u32::try_from(end) {
        Ok(end) if now.as_secs() < u64::from(end) => Ok(end.into()),
        _ => Err("the time must be in the future, and before the year 2106".into()),
    }
}

impl From<GetAutomaticFailoverResponse> for Report {
    fn from(response: GetAutomaticFailoverResponse) -> Self {
        let given = |text: String| Some(text).filter(|text| !text.is_empty());
        let namespaces = response.namespaces.into_iter().map(|one| Shown {
            state: output::enum_name(one.state().as_str_name(), "AUTOMATIC_STATE_"),
            is_armed: matches!(
                one.state(),
                AutomaticState::Armed | AutomaticState::Observing
            ),
            is_armed_afterwards: one.is_armed_afterwards,
            namespace: one.namespace,
            active: one.active_cluster,
            standby: given(one.standby_cluster),
            policy: one.policy,
            detail: one.detail,
        });
        Self {
            problems: response.problems.into_iter().map(Problem::from).collect(),
            cluster: response.cluster,
            witness: given(response.witness_address),
            witness_error: given(response.witness_error),
            namespaces: namespaces.collect(),
        }
    }
}

impl From<wire::Problem> for Problem {
    fn from(problem: wire::Problem) -> Self {
        Self {
            kind: output::enum_name(problem.kind().as_str_name(), "PROBLEM_KIND_"),
            cluster: problem.cluster,
            detail: problem.detail,
        }
    }
}

impl Report {
    fn is_armed(&self) -> bool {
        !self.namespaces.is_empty() && self.namespaces.iter().all(|shown| shown.is_armed)
    }

    /// `None` unless the namespace is suspended, and the server runs 0.6.0 or later.
    fn is_armed_afterwards(&self) -> Option<bool> {
        self.namespaces.first()?.is_armed_afterwards
    }

    fn has_standby(&self) -> bool {
        self.namespaces.iter().all(|shown| shown.standby.is_some())
    }

    fn print(&self, format: Format) -> anyhow::Result<()> {
        format.print(self, |report| {
            let rows = report.namespaces.iter().map(|n| {
                let standby = n.standby.as_deref().unwrap_or("-");
                let cells = [
                    &*n.namespace,
                    &n.active,
                    standby,
                    &describe_policy(&n.policy),
                    &n.state,
                    &n.detail,
                ];
                cells.map(str::to_owned).into()
            });
            let header = [
                "namespace",
                "active",
                "standby",
                "policy",
                "state",
                "detail",
            ];
            let mut lines = match report.namespaces.is_empty() {
                true => vec!["no namespace has automatic failover".to_owned()],
                false => output::table(&header, rows),
            };
            lines.push(report.witness_error.clone().unwrap_or_else(|| {
                let witness = report.witness.as_deref().unwrap_or_default();
                format!("{} reaches the witness at {witness}", report.cluster)
            }));
            lines.extend(
                report
                    .problems
                    .iter()
                    .map(|problem| format!("problem: {}", problem.detail)),
            );
            lines
        })
    }
}
