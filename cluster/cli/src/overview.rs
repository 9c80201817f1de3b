//! `meridian status`: requests the server's status within a time limit.

use std::{process::ExitCode, time::Duration};

use clap::{Args, builder::NonEmptyStringValueParser};
use proto_failover::meridian::failover::v1::{Availability, GetStatusRequest};
use proto_messages::time::duration_to_proto;
use report::Report;
use tokio::time::{Instant, timeout};
use tonic::{Code, Status};

use crate::{GlobalArgs, REFUSED, output, watch};

mod backups;
mod report;
mod screen;

/// For the start of this process, and for the response.
const RESERVE: Duration = Duration::from_millis(200);

/// The options of `meridian status`.
#[derive(Clone, Debug, Args)]
pub struct StatusArgs {
    /// Only this namespace. By default, all are shown.
    #[arg(long, short, value_parser = NonEmptyStringValueParser::new())]
    pub namespace: Option<String>,
    /// Repeat every 2 seconds, until Ctrl-C. With --output json, prints one document per line.
    #[arg(long)]
    pub watch: bool,
    /// Time limit, from 1s to 10s. A cluster, database or witness that takes longer is reported as
    /// not responding.
    #[arg(long, value_name = "DURATION", default_value = "2s", value_parser = time_limit)]
    pub timeout: Duration,
    /// Any cluster, and the output format.
    #[command(flatten)]
    pub global: GlobalArgs,
}

pub(crate) async fn run(args: StatusArgs) -> anyhow::Result<ExitCode> {
    let format = args.global.output;
    if args.watch {
        return watch::repeat(
            format,
            async || read(&args).await,
            |report| screen::lines(&report),
        )
        .await;
    }
    let report = read(&args).await?;
    format.print(&report, screen::lines)?;
    // A namespace without a standby has all of its protection also while its cluster is down.
    let is_down = (report.namespaces.iter()).any(|it| it.wire_availability == Availability::Down);
    Ok(ExitCode::from(if report.is_protected && !is_down {
        0
    } else {
        REFUSED
    }))
}

async fn read(args: &StatusArgs) -> anyhow::Result<Report> {
    timeout(args.timeout, request(args)).await.map_err(|_| {
        Status::unavailable(format!(
            "the server did not respond within {}; run this against another cluster, or raise --timeout",
            output::span(args.timeout)
        ))
    })?
}

/// Connects each time, so that `--watch` does not stay on a connection to a frozen frontend.
async fn request(args: &StatusArgs) -> anyhow::Result<Report> {
    let began = Instant::now();
    let server = args.global.connect.connect().await?;
    // The call's round trip takes no longer than connecting did.
    let left = args
        .timeout
        .saturating_sub(2 * began.elapsed() + RESERVE)
        .max(args.timeout / 4);
    // The server's messages name the time, so it is a round number.
    let wait = Duration::from_millis(left.as_millis() as u64 / 100 * 100);
    let request = GetStatusRequest {
        namespace: args.namespace.clone().unwrap_or_default(),
        wait: Some(duration_to_proto(wait)),
    };
    match server.failover().get_status(request).await {
        Ok(response) => Ok(Report {
            connection: args.global.connect.typed(),
            ..response.into_inner().into()
        }),
        Err(status) if status.code() == Code::Unimplemented => {
            anyhow::bail!(
                "this needs a server with Meridian 0.6.0 or later; use `meridian readiness`"
            )
        }
        Err(status) => Err(server.failover_error("read the status", status)),
    }
}

fn time_limit(text: &str) -> Result<Duration, String> {
    let limit = proto_ids::duration_argument(text)?;
    if (Duration::from_secs(1)..=Duration::from_secs(10)).contains(&limit) {
        Ok(limit)
    } else {
        Err("give a time from 1s to 10s".to_owned())
    }
}
