//! `meridian namespace backup enable` and `disable`.

use std::{process::ExitCode, time::Duration};

use anyhow::Context;
use clap::{Args, builder::NonEmptyStringValueParser};
use cluster_cli_connection::{DEFAULT_NAMESPACE, Flag};
use cluster_runtime::terminal::counted;
use namespaces_keys::{BACKUP_RETENTION, Backup, BackupSetting, SHORTER_RETENTION_AFTER};
use proto_failover::meridian::backup::v1::{
    BackupControl, PrepareBackupRequest, PrepareBackupResponse,
};
use proto_ids::Timestamp;
use proto_messages::{
    temporal::api::{
        namespace::v1::UpdateNamespaceInfo, workflowservice::v1::UpdateNamespaceRequest,
    },
    time,
};
use replication_backup_log::times;
use serde::Serialize;

use super::writer::control;
use crate::{
    GlobalArgs,
    connect::Server,
    copies::CALL_TIMEOUT,
    inside,
    namespaces::{OneArgs, described},
    output,
};

const DEFAULT_RETENTION: Duration = Duration::from_secs(7 * 86_400);

/// The options of a backup.
#[derive(Clone, Debug, Args)]
pub struct EnableArgs {
    /// Namespace name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Where the servers write: file:///PATH, s3://BUCKET/PATH or gs://BUCKET/PATH. Each namespace
    /// needs its own URI. Required for a new backup.
    #[arg(long, value_name = "URI", value_parser = NonEmptyStringValueParser::new())]
    pub to: Option<String>,
    /// How far back the backup can restore, from 1m (a minute) to 3650d. A new backup gets 7d. A
    /// shorter one takes effect after a day.
    #[arg(long, value_name = "DURATION", value_parser = parse_retention)]
    pub retention: Option<Duration>,
    /// Apply a shorter retention immediately. This deletes the older times, and cannot be undone.
    #[arg(long, requires = "retention")]
    pub expire_now: bool,
    /// Where and how.
    #[command(flatten)]
    pub global: GlobalArgs,
}

#[derive(Debug, Default, Serialize)]
struct Configured {
    namespace: String,
    /// Both are unset if the backup is off.
    uri: Option<String>,
    retention_seconds: Option<u64>,
    is_encrypted: bool,
    /// Set if the retention is shorter than the one in force.
    shortened: Option<Shortened>,
    /// The last time that a backup which was turned off can restore, if it is known.
    latest_time: Option<String>,
    warnings: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Shortened {
    former_retention_seconds: u64,
    #[serde(skip)]
    is_pending: bool,
    /// When the older objects are deleted, at the latest.
    effective_time: String,
    /// The times that are given up then. Both are unset if there is none.
    expires_from_time: Option<String>,
    expires_until_time: Option<String>,
}

fn parse_retention(text: &str) -> Result<Duration, String> {
    let retention = proto_ids::duration_argument(text)?;
    if !BACKUP_RETENTION.contains(&retention) {
        return Err("the retention must be from 1m to 3650d".to_owned());
    }
    Ok(retention)
}

pub(super) async fn enable(mut args: EnableArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let server = args.global.connect.connect().await?;
    let request = PrepareBackupRequest {
        namespace: args.namespace.to_string(),
        uri: args.to.clone().unwrap_or_default(),
    };
    let prepared = server
        .within(CALL_TIMEOUT, server.backup().prepare_backup(request))
        .await;
    let prepared = prepared.map_err(|status| server.backup_error("prepare the backup", status))?;
    let prepared = prepared.into_inner();
    let in_force = (prepared.retention.as_ref()).map(|it| output::wire_span(Some(it)));
    let current = read(&server, &args.namespace).await?;
    let kept = current.map(|backup| backup.retention).or(in_force);
    // Release 0.6.0 returns no URI.
    let canonical = Some(prepared.uri.clone()).filter(|uri| !uri.is_empty());
    let backup = Backup {
        uri: canonical.or(args.to).unwrap_or_default(),
        retention: args.retention.or(kept).unwrap_or(DEFAULT_RETENTION),
    };
    store(&server, &args.namespace, BackupSetting::On(backup.clone())).await?;
    let has_runs = prepared.earliest_time.is_some();
    let former = in_force.filter(|in_force| has_runs && backup.retention < *in_force);
    let mut delay = SHORTER_RETENTION_AFTER;
    if args.expire_now && former.is_some() {
        let action = "apply the retention now; it is stored, and takes effect after a day";
        control(&server, &args.namespace, BackupControl::Expire, action).await?;
        delay = Duration::ZERO;
    }
    let configured = Configured {
        namespace: args.namespace.to_string(),
        retention_seconds: Some(backup.retention.as_secs()),
        shortened: former.map(|former| shortened(&prepared, former, backup.retention, delay)),
        uri: Some(backup.uri),
        is_encrypted: prepared.is_encrypted,
        latest_time: None,
        warnings: prepared.warnings,
    };
    args.global.output.print(&configured, describe)?;
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn disable(mut args: OneArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let server = args.global.connect.connect().await?;
    let mut configured = Configured {
        namespace: args.namespace.to_string(),
        ..Configured::default()
    };
    if read(&server, &args.namespace).await?.is_some() {
        tell!("storing the last changes");
        let action = "store the last changes, so the backup may be missing them";
        // A backup whose storage is gone must still be possible to turn off.
        match control(&server, &args.namespace, BackupControl::Flush, action).await {
            Ok(flushed) => configured.latest_time = output::moment(flushed.latest_time.as_ref()),
            Err(error) => configured.warnings.push(output::explain(&error)),
        }
    }
    store(&server, &args.namespace, BackupSetting::Off).await?;
    args.global.output.print(&configured, describe)?;
    Ok(ExitCode::SUCCESS)
}

fn shortened(
    prepared: &PrepareBackupResponse,
    former: Duration,
    retention: Duration,
    delay: Duration,
) -> Shortened {
    let now = inside::now().duration_since(std::time::UNIX_EPOCH);
    let pending = (prepared.shorter_retention)
        .filter(|it| output::wire_span(it.retention.as_ref()) == retention)
        .map_or(Timestamp::MAX, |it| times::from_wire(it.from_time));
    let effective = pending.min(Timestamp::ZERO.plus(now.unwrap_or_default() + delay));
    let until = effective.minus(retention);
    let earliest = prepared.earliest_time.as_ref().map(time::from_proto);
    let from = earliest.filter(|earliest| *earliest < until);
    Shortened {
        former_retention_seconds: former.as_secs(),
        is_pending: !delay.is_zero(),
        effective_time: times::text(effective),
        expires_from_time: from.map(times::text),
        expires_until_time: from.map(|_| times::text(until)),
    }
}

fn describe(configured: &Configured) -> Vec<String> {
    let namespace = &configured.namespace;
    let mut lines = vec![
        match configured.uri.as_ref().zip(configured.retention_seconds) {
            Some((uri, seconds)) => format!(
                "The backup of {namespace} to {uri} is on, {}with a retention of {}. `meridian status` \
             shows the times that it can restore.",
                if configured.is_encrypted {
                    "encrypted, "
                } else {
                    ""
                },
                retention_text(seconds)
            ),
            None => format!(
                "The backup of {namespace} is off. Whatever it has stored stays until you delete it."
            ),
        },
    ];
    let latest = configured.latest_time.as_ref();
    lines.extend(latest.map(|time| format!("It can restore the times up to {time}.")));
    if let Some(shortened) = &configured.shortened {
        let expiring =
            (shortened.expires_from_time.as_ref()).zip(shortened.expires_until_time.as_ref());
        lines.push(format!(
            "That is shorter than {}. It takes effect at {}{}.{}",
            retention_text(shortened.former_retention_seconds),
            shortened.effective_time,
            expiring.map_or(String::new(), |(from, until)| format!(
                ", and GIVES UP the times from {from} to {until}"
            )),
            if shortened.is_pending {
                " Until then, a longer --retention takes it back."
            } else {
                ""
            }
        ));
    }
    lines.extend(
        configured
            .warnings
            .iter()
            .map(|text| format!("Warning: {text}.")),
    );
    lines
}

/// Names the unit, because `1m` is easily meant as a month.
fn retention_text(seconds: u64) -> String {
    let units = [(86_400, "day"), (3_600, "hour"), (60, "minute")];
    let unit = units
        .into_iter()
        .find(|(length, _)| seconds.is_multiple_of(*length));
    let (length, name) = unit.unwrap_or((1, "second"));
    counted(seconds / length, name)
}

async fn read(server: &Server, namespace: &str) -> anyhow::Result<Option<Backup>> {
    let info = described(server, namespace).await?.namespace_info;
    Ok(match BackupSetting::read(&info.unwrap_or_default().data) {
        Ok(BackupSetting::On(backup)) => Some(backup),
        Ok(BackupSetting::Off) | Err(_) => None,
    })
}

async fn store(server: &Server, namespace: &str, setting: BackupSetting) -> anyhow::Result<()> {
    let request = UpdateNamespaceRequest {
        namespace: namespace.to_owned(),
        update_info: Some(UpdateNamespaceInfo {
            data: setting.to_data(),
            ..UpdateNamespaceInfo::default()
        }),
        ..UpdateNamespaceRequest::default()
    };
    let updated = server
        .within(CALL_TIMEOUT, server.workflow().update_namespace(request))
        .await;
    updated.context(server.cannot(&format!("update namespace {namespace}")))?;
    Ok(())
}
