//! A forced failover through `UpdateNamespace`, where the failover service is missing or denied:
//! in Temporal clusters, in releases before 0.4.0, and on an unauthenticated client port. The
//! command applies the limits itself. New rules belong in the server only.

use std::{process::ExitCode, time::Duration};

use anyhow::Context;
use proto_failover::meridian::failover::v1::Outcome;
use proto_messages::temporal::api::{
    enums::v1::ReplicationState, replication::v1::NamespaceReplicationConfig,
    workflowservice::v1::UpdateNamespaceRequest,
};
use tonic::Code;

use super::{COMPARE_WITHIN, FailoverArgs, Report, conclude, forecast, tail, third, view};
use crate::{
    Format, UNKNOWN, completeness, connect::Server, grpc_error, inside, last_contact::LastContact,
    output, recovery::Recovery,
};

/// How long the target may take to say that it is active.
const CONFIRM_WITHIN: Duration = Duration::from_secs(15);
/// Pause between two looks at the target.
const LOOK_EVERY: Duration = Duration::from_millis(100);
const NO_DRAIN: &str = "warning: the server's failover service is missing or denied, so \
    --accept-loss 0 does not pause writes; those after the forecast can be lost";

pub(super) async fn run(args: FailoverArgs, server: Server) -> anyhow::Result<ExitCode> {
    let described = crate::namespaces::described(&server, &args.namespace).await?;
    let replication = described.replication_config.unwrap_or_default();
    let is_held = replication.state() == ReplicationState::Handover;
    let from = replication.active_cluster_name.clone();
    anyhow::ensure!(
        described.is_global_namespace,
        "namespace {} is local and cannot fail over; add clusters first with `meridian namespace \
         update --clusters`",
        args.namespace
    );
    let clusters = replication.clusters.into_iter().map(|c| c.cluster_name);
    let clusters: Vec<_> = clusters.collect();
    anyhow::ensure!(
        clusters.contains(&args.to),
        "namespace {} is not replicated to {}; its clusters are {}",
        args.namespace,
        args.to,
        clusters.join(", ")
    );
    if from == args.to && is_held {
        return release(&args, &server).await;
    }
    anyhow::ensure!(
        from != args.to,
        "{} is already active in {} (version {})",
        args.namespace,
        args.to,
        described.failover_version
    );
    let namespace_id = described.namespace_info.unwrap_or_default().id;
    let version = described.failover_version;
    let mut report = look(&args, &server, &namespace_id, (from, version), &clusters).await;
    if args.global.output == Format::Text {
        inside::say(&forecast(&report));
    }
    let is_known = report.lacking.known || args.accept_unknown;
    let (outcome, detail) = match refusal(&args, &report) {
        Some(refusal) => refusal,
        None if args.dry_run && is_known => (Outcome::Ready, String::new()),
        None if args.dry_run => (Outcome::LossUnknown, String::new()),
        None => {
            if args.accept_loss == Some(0) {
                tell!("{NO_DRAIN}");
            }
            let version = make_active(&args, &server).await?;
            report.failover_version = Some(version);
            let change = format!("failover version {version} makes {} active", args.to);
            match confirm(&server, &args, version).await {
                Ok(()) => (Outcome::Done, String::new()),
                Err(cause) => (Outcome::Open, format!("{change}, but {cause}")),
            }
        }
    };
    report.confirmed = outcome == Outcome::Done;
    conclude(&args, &report, outcome, &detail)
}

/// What it would cost to take the namespace from the cluster that is active under this version.
async fn look(
    args: &FailoverArgs,
    server: &Server,
    namespace_id: &str,
    (from, version): (String, i64),
    clusters: &[String],
) -> Report {
    let question = completeness::question(&args.namespace, None, &args.to);
    let (tail, mut lacking, target, living, target_recovery) = tokio::join!(
        tail::of(args, server, &from, namespace_id),
        completeness::ask(server, question, Some(COMPARE_WITHIN)),
        view::soon(server, &args.namespace, &args.to),
        third::living(args, server, clusters),
        Recovery::read(server, &args.to),
    );
    if !lacking.known && !lacking.old_copy {
        lacking.reason = format!("cannot compare {from} with {}: {}", args.to, lacking.reason);
    }
    let (thirds, last_contact) = match lacking.known {
        true => (Vec::new(), None),
        false => tokio::join!(
            third::compare(args, server, &from, living),
            LastContact::read(server, &from),
        ),
    };
    Report {
        // A comparison that finds nothing lacking ends that.
        partial: target.map(|view| view.is_partial && !lacking.is_complete()),
        tail,
        lacking,
        thirds,
        last_contact,
        target_recovery,
        confirmed: false,
        operation_id: None,
        preflight: None,
        namespace: args.namespace.to_string(),
        to: args.to.clone(),
        failover_version_before: version,
        failover_version: None,
        from,
    }
}

/// Ends a hold where it is: of a namespace whose cluster was put back from a copy, and of a switchover that goes on.
async fn release(args: &FailoverArgs, server: &Server) -> anyhow::Result<ExitCode> {
    if !args.accept_unknown || args.dry_run {
        if let Some(recovery) = Recovery::read(server, &args.to).await {
            tell!("{}", recovery.description);
        }
        tell!(
            "refused: writes to {} are paused in {} (handover). If the database of {} was \
             restored from a backup, another cluster may have newer data: fail over to that \
             cluster with --to, then switch back with a switchover. To make {} active anyway \
             with a higher failover version, pass --accept-unknown; conflicting writes in other \
             clusters then lose. See docs/runbooks/restored-database.md",
            args.namespace,
            args.to,
            args.to,
            args.to
        );
        return Ok(ExitCode::from(UNKNOWN));
    }
    let version = make_active(args, server).await?;
    say!(
        "DONE  {} is active in {} (version {version})",
        args.namespace,
        args.to
    );
    Ok(ExitCode::SUCCESS)
}

/// The change itself; the version it made.
async fn make_active(args: &FailoverArgs, server: &Server) -> anyhow::Result<i64> {
    let request = UpdateNamespaceRequest {
        namespace: args.namespace.to_string(),
        replication_config: Some(NamespaceReplicationConfig {
            active_cluster_name: args.to.clone(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let action = format!("make {} active for namespace {}", args.to, args.namespace);
    let updated = server
        .workflow()
        .update_namespace(request)
        .await
        .context(server.cannot(&action))?;
    Ok(updated.into_inner().failover_version)
}

/// Returns the outcome and the reason if the limits forbid the failover.
fn refusal(args: &FailoverArgs, report: &Report) -> Option<(Outcome, String)> {
    if report.lacking.old_copy {
        return Some((Outcome::Refused, report.lacking.reason.clone()));
    }
    if report.partial == Some(true) && !args.accept_partial {
        let text = format!(
            "{} is a partial replica. The workflows it is missing make no progress until it \
             reaches a cluster that has them, and their workflow IDs can be reused meanwhile. \
             Pass --accept-partial to fail over anyway",
            args.to
        );
        return Some((Outcome::Refused, text));
    }
    let limit = args.accept_loss?;
    // The same runs may be in each of them, so they are not added up.
    let elsewhere = report
        .thirds
        .iter()
        .map(|third| third.target_lacks.runs_left_behind());
    let elsewhere = usize::try_from(elsewhere.max().unwrap_or(0)).unwrap_or(usize::MAX);
    let at_least = report.tail.workflows.unwrap_or(0).max(elsewhere);
    let lacking = usize::try_from(report.lacking.runs_left_behind()).unwrap_or(usize::MAX);
    let (known, lost) = match report.lacking.known {
        true => (true, lacking),
        false => (false, at_least.max(lacking)),
    };
    if lost > limit {
        let text = format!(
            "{lost} workflows have changes that {} is missing, and --accept-loss is {limit}. \
             Wait for replication, use a switchover, or raise --accept-loss",
            args.to
        );
        return Some((Outcome::Refused, text));
    }
    if !known && !args.accept_unknown {
        let text = format!(
            "cannot determine how many workflows have changes that {} is missing ({}), and \
             --accept-loss is {limit}. Pass --accept-unknown to fail over anyway",
            args.to, report.lacking.reason
        );
        return Some((Outcome::LossUnknown, text));
    }
    if known && report.lacking.dead_letters > 0 && limit == 0 {
        let text = format!(
            "{} replication tasks are in the dead-letter queue of {}, and --accept-loss is 0. \
             Replay them with `meridian dlq replay`, or raise --accept-loss",
            report.lacking.dead_letters, args.to
        );
        return Some((Outcome::Refused, text));
    }
    None
}

/// Waits until the target itself reports that it is active. The error has the cause and the remedy.
async fn confirm(server: &Server, args: &FailoverArgs, version: i64) -> Result<(), String> {
    let (to, until) = (&args.to, tokio::time::Instant::now() + CONFIRM_WITHIN);
    loop {
        let view = view::active_in(server, &args.namespace, to);
        let why = match tokio::time::timeout_at(until, view).await {
            Ok(Ok(view)) => {
                if view.active_cluster == *to && view.failover_version >= version {
                    return Ok(());
                }
                format!(
                    "it still reports {} as active (version {})",
                    view.active_cluster, view.failover_version
                )
            }
            Ok(Err(status)) if status.code() == Code::PermissionDenied => {
                return Err(format!(
                    "this connection may not read whether {to} has received it. The addressed \
                     cluster has stored the change and replicates it. To check, run `meridian \
                     namespace describe` with --address set to a frontend of {to}"
                ));
            }
            Ok(Err(status)) => format!("the request failed: {}", grpc_error::cause(&status)),
            Err(_) => "it did not respond".to_owned(),
        };
        if tokio::time::Instant::now() + LOOK_EVERY >= until {
            return Err(format!(
                "{to} did not confirm it within {}: {why}. The change takes effect there when the \
                 clusters reconnect. To apply it now, run this command again with --address set \
                 to the target's own frontend",
                output::span(CONFIRM_WITHIN)
            ));
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use proto_messages::temporal::api::common::v1::WorkflowExecution;
    use proto_replication::meridian::replication::v1::{
        Completeness, RunDifference, run_difference::Kind,
    };

    use super::{tail::Tail, *};
    use crate::completeness::Found;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: FailoverArgs,
    }

    fn report(lacking: Found) -> Report {
        Report {
            namespace: "orders".into(),
            from: "west".into(),
            to: "east".into(),
            failover_version_before: 1,
            failover_version: None,
            confirmed: false,
            operation_id: None,
            preflight: None,
            partial: Some(false),
            tail: Tail {
                known: true,
                reason: String::new(),
                workflows: Some(0),
                events: Some(0),
                runs: vec![],
            },
            lacking,
            thirds: Vec::new(),
            last_contact: None,
            target_recovery: None,
        }
    }

    /// A signal that was accepted while a worker has the workflow task is in no event and in no task yet.
    #[test]
    fn buffered_events_count_as_left_behind_by_a_forced_failover() {
        let finding = Completeness {
            checked_runs: 3,
            buffered_runs: 1,
            differences: vec![RunDifference {
                execution: Some(WorkflowExecution {
                    workflow_id: "order-1".into(),
                    run_id: "r".into(),
                }),
                kind: Kind::Buffered as i32,
                ..Default::default()
            }],
            ..Default::default()
        };
        let report = report(finding.into());
        let text = forecast(&report).join("\n");
        assert!(text.contains("INCOMPLETE: 1 of 3 runs in east:"), "{text}");
        assert!(text.contains("order-1 (r) has buffered events"), "{text}");
        let line = ["failover", "--to", "east", "--accept-loss", "0"];
        let Line { args } = Line::parse_from(line);
        let (code, _) = refusal(&args, &report).unwrap();
        assert_eq!(code, Outcome::Refused);
        let line = ["failover", "--to", "east", "--accept-loss", "1"];
        let Line { args } = Line::parse_from(line);
        assert!(refusal(&args, &report).is_none());
    }
}
