//! `meridian namespace backup base` and `succeed`, which instruct the backup's writer.

use std::{process::ExitCode, time::Duration};

use anyhow::{Context, ensure};
use clap::Args;
use proto_failover::meridian::{
    backup::v1::{BackupControl, BackupStatus, ControlBackupRequest, ControlBackupResponse},
    failover::v1::GetStatusRequest,
};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::{
    connect::Server,
    copies::{CALL_TIMEOUT, ProgressLines},
    namespaces::OneArgs,
    output,
};

/// The server's own limit ends sooner, and names a cause.
const CONTROL_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_EVERY: Duration = Duration::from_secs(1);
/// How long a base may report an error before the command gives up.
const FAILING_FOR_MAX: Duration = Duration::from_secs(60);

/// Names the namespace whose backup gets a new writer.
#[derive(Clone, Debug, Args)]
pub struct SucceedArgs {
    /// Replace the other writer even if it is running. It then stops writing the backup.
    #[arg(long)]
    pub displace: bool,
    /// Which namespace, where and how.
    #[command(flatten)]
    pub one: OneArgs,
}

#[derive(Debug, Serialize)]
struct Instructed {
    namespace: String,
    /// False if there was nothing to do.
    is_changed: bool,
    latest_time: Option<String>,
}

pub(super) async fn base(mut args: OneArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let server = args.global.connect.connect().await?;
    control(
        &server,
        &args.namespace,
        BackupControl::Base,
        "begin a base",
    )
    .await?;
    let done = Instructed {
        namespace: args.namespace.to_string(),
        is_changed: true,
        latest_time: finish_base(&server, &args.namespace).await?,
    };
    let text =
        |done: &Instructed| vec![format!("The backup of {} has a new base.", done.namespace)];
    args.global.output.print(&done, text)?;
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn succeed(args: SucceedArgs) -> anyhow::Result<ExitCode> {
    let OneArgs {
        mut namespace,
        global,
    } = args.one;
    global.connect.resolve_namespace(&mut namespace)?;
    let server = global.connect.connect().await?;
    let request = if args.displace {
        BackupControl::Displace
    } else {
        BackupControl::Succeed
    };
    let response = control(&server, &namespace, request, "declare the successor").await?;
    let mut done = Instructed {
        namespace: namespace.to_string(),
        is_changed: !response.is_unchanged,
        latest_time: output::moment(response.latest_time.as_ref()),
    };
    if done.is_changed {
        done.latest_time = finish_base(&server, &namespace).await?;
    }
    global.output.print(&done, |done| {
        vec![if done.is_changed {
            format!(
                "This cluster now writes the backup of {namespace}, and has stored all its runs."
            )
        } else {
            format!(
                "The backup of {namespace} does not refuse this cluster, so nothing was changed."
            )
        }]
    })?;
    Ok(ExitCode::SUCCESS)
}

/// Returns when the writer has carried the request out. `action` is for the error.
pub(super) async fn control(
    server: &Server,
    namespace: &str,
    control: BackupControl,
    action: &str,
) -> anyhow::Result<ControlBackupResponse> {
    let request = ControlBackupRequest {
        namespace: namespace.to_owned(),
        control: control.into(),
    };
    let response = server
        .within(CONTROL_TIMEOUT, server.backup().control_backup(request))
        .await;
    let response = response.map_err(|status| server.error_since("0.7.0", action, status))?;
    Ok(response.into_inner())
}

/// Waits until the base that has begun can be restored, and returns the backup's latest time.
async fn finish_base(server: &Server, namespace: &str) -> anyhow::Result<Option<String>> {
    let mut lines = ProgressLines::default();
    let mut healthy_at = Instant::now();
    loop {
        // The writer reports its round just after it has cleared the request.
        sleep(POLL_EVERY).await;
        let status = read_status(server, namespace).await?;
        if status.error.is_empty() {
            healthy_at = Instant::now();
        }
        ensure!(
            healthy_at.elapsed() < FAILING_FOR_MAX,
            "the base does not advance, but the server keeps trying: {}",
            status.error
        );
        match status.base_fraction {
            Some(fraction) => lines.show(format!(
                "storing the runs: {} %",
                (fraction * 100.0).floor()
            )),
            None if status.error.is_empty() => break,
            None => {}
        }
    }
    let flushed = control(server, namespace, BackupControl::Flush, "finish the base").await?;
    Ok(output::moment(flushed.latest_time.as_ref()))
}

async fn read_status(server: &Server, namespace: &str) -> anyhow::Result<BackupStatus> {
    let request = GetStatusRequest {
        namespace: namespace.to_owned(),
        wait: None,
    };
    let response = server
        .within(CALL_TIMEOUT, server.failover().get_status(request))
        .await;
    let response = response.map_err(|status| server.failover_error("read the status", status))?;
    let mut backups = response.into_inner().backups.into_iter();
    (backups.find(|backup| backup.namespace == namespace)).context("the backup was turned off")
}
