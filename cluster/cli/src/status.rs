//! `meridian replication`: how far the other clusters are with what this one wrote, what they lack, and sending
//! it again. That streams are caught up says nothing about what was never sent, so the runs are compared.

use std::{collections::BTreeSet, process::ExitCode, time::Duration};

use anyhow::Context;
use clap::Subcommand;
use proto_failover::meridian::failover::v1::ReadinessState;
use proto_replication::meridian::replication::v1::{
    GetReplicationStatusRequest, GetReplicationStatusResponse, GetVerificationRequest,
};
use serde::Serialize;
use tokio::time::Instant;

use crate::{
    GlobalArgs,
    completeness::Found,
    connect::Server,
    output,
    readiness::{self, Readiness},
    recovery::Recovery,
    verification::{self, ReadError, RunFinding, Verification, VerificationState},
};

mod comparisons;
mod incoming;
mod releases;
mod remote;
mod repair;
mod watch;

use comparisons::Comparisons;
use incoming::{Incoming, UnreachableActive};
use remote::{Remote, summary};
pub use repair::RepairArgs;

/// Commands on replication.
#[derive(Clone, Debug, Subcommand)]
pub enum ReplicationCommand {
    /// Show replication lag, missing runs and verification results for each remote cluster.
    ///
    /// The first two tables show replication from the cluster at --address to each remote cluster,
    /// and from each remote cluster to it. A cluster that does not respond within 3 seconds is
    /// reported as unreachable, with the time of last contact.
    ///
    /// The third table compares runs. It covers each namespace that is active in this cluster, and
    /// each namespace whose active cluster is a partial replica. The fourth table shows the stored
    /// results of `meridian verify`, and the last one the verdicts of `meridian readiness`.
    #[command(after_help = crate::help::STATUS)]
    Status {
        /// Show only the replication streams. Skips all checks of namespaces, so an unreachable
        /// cluster does not affect the exit code.
        #[arg(long)]
        streams_only: bool,
        /// Time limit for comparing all namespaces. A namespace that was not compared in time is
        /// reported as unknown.
        #[arg(
            long,
            default_value = "60s",
            value_parser = proto_ids::duration_argument,
            conflicts_with = "streams_only"
        )]
        timeout: Duration,
        /// Show the streams and the stored verification results every 2 seconds, until Ctrl-C.
        /// Compares no runs. With --output json, prints one document per line.
        #[arg(long, conflicts_with = "timeout")]
        watch: bool,
        /// Where and how.
        #[command(flatten)]
        global: GlobalArgs,
    },
    /// Resend runs that another cluster is missing.
    ///
    /// With --to, the clusters are compared and only missing runs are resent; --address can be any
    /// cluster of the namespace. With --workflow-id or --query, the cluster at --address resends
    /// the selected runs to all other clusters without comparing.
    #[command(after_help = crate::help::REPAIR)]
    Repair(RepairArgs),
}

/// All that is printed.
#[derive(Debug, Default, Serialize)]
struct Status {
    /// The addressed cluster.
    cluster: String,
    /// What the server has to tell beside.
    warnings: Vec<String>,
    /// Of each cluster that is refused as an old copy: what happened, and the remedy.
    old_copies: Vec<String>,
    /// The clusters whose database went back in time. `old_copies` has their descriptions too.
    recoveries: Vec<Recovery>,
    /// Outgoing replication.
    remotes: Vec<Remote>,
    /// `None` if the server is older than 0.3.0.
    incoming: Option<Vec<Incoming>>,
    unreachable_active_clusters: Vec<UnreachableActive>,
    namespaces: Vec<Held>,
    /// Only the outgoing directions if a cluster is unreachable.
    verifications: Vec<Verification>,
    /// Why the verification results could not be read.
    verification_error: Option<String>,
    /// `None` if the server is older than 0.5.0, or did not respond.
    readiness: Option<Vec<Readiness>>,
    releases: releases::Releases,
}

/// The state of a namespace in a cluster.
#[derive(Debug, Serialize)]
struct Held {
    namespace: String,
    cluster: String,
    completeness: Found,
}

pub(crate) async fn run(command: ReplicationCommand) -> anyhow::Result<ExitCode> {
    let (global, streams_only, timeout) = match command {
        ReplicationCommand::Status {
            global,
            streams_only,
            watch: true,
            ..
        } => return watch::run(global, streams_only).await,
        ReplicationCommand::Status {
            global,
            streams_only,
            timeout,
            ..
        } => (global, streams_only, timeout),
        ReplicationCommand::Repair(args) => return repair::run(args).await,
    };
    let server = global.connect.connect().await?;
    let (mut shown, status) = Status::read(&server, streams_only).await?;
    if !streams_only {
        shown.check_namespaces(&server, timeout).await?;
    }
    shown.remotes = summary(status, &complete(&shown.namespaces));
    let with_releases = |status: &Status| {
        let mut lines = [text(status), status.releases.text()].concat();
        let unreachable = status.unreachable_active_clusters.iter();
        lines.extend(unreachable.flat_map(UnreachableActive::text));
        lines
    };
    global.output.print(&shown, with_releases)?;
    Ok(match shown.is_healthy() {
        true => ExitCode::SUCCESS,
        false => ExitCode::from(crate::REFUSED),
    })
}

impl Status {
    /// Reads the streams and the verdicts. Also returns the response, from which the caller fills `remotes`.
    async fn read(
        server: &Server,
        streams_only: bool,
    ) -> anyhow::Result<(Self, GetReplicationStatusResponse)> {
        let request = GetReplicationStatusRequest {
            by_namespace: true,
            include_peers: true,
            ..Default::default()
        };
        let verdicts = async {
            match streams_only {
                true => None,
                false => readiness::read(server, String::new()).await.ok(),
            }
        };
        let mut client = server.replication();
        let (status, mut readiness) =
            tokio::join!(client.get_replication_status(request), verdicts);
        if let Some(all) = &mut readiness {
            all.retain(|one| one.to.is_some());
        }
        let status = status.context(server.cannot("read the replication status"))?;
        let warnings = output::warnings(&status);
        let mut status = status.into_inner();
        let recoveries = Recovery::all(&status);
        let peers = std::mem::take(&mut status.peers).into_iter();
        let incoming = peers.map(|peer| Incoming::of(peer, &status.cluster));
        let shown = Status {
            cluster: status.cluster.clone(),
            releases: releases::Releases::of(&status),
            readiness,
            warnings,
            recoveries,
            old_copies: status.old_copies.clone(),
            // Both fields of the response were added in 0.3.0.
            incoming: (!status.releases.is_empty()).then(|| incoming.collect()),
            ..Status::default()
        };
        Ok((shown, status))
    }

    /// Compares the namespaces, and reads their verification results.
    async fn check_namespaces(&mut self, server: &Server, timeout: Duration) -> anyhow::Result<()> {
        let deadline = Instant::now() + timeout;
        let namespaces = comparisons::list(server, &self.cluster).await?;
        let comparisons = Comparisons {
            server,
            here: &self.cluster,
            level: self.releases.own_level(),
            unreachable: self.unreachable().map(str::to_owned).collect(),
            deadline,
            timeout,
        };
        let request = GetVerificationRequest {
            namespace: String::new(),
            // The server would wait for the unreachable cluster again.
            local_only: !comparisons.unreachable.is_empty(),
        };
        let (compared, verifications) = tokio::join!(
            comparisons.run(&namespaces),
            verification::read(server, request)
        );
        self.namespaces = compared;
        self.set_verifications(verifications);
        if let Some(incoming) = &self.incoming {
            self.unreachable_active_clusters =
                incoming::unreachable_active(incoming, &namespaces, &self.cluster);
        }
        Ok(())
    }

    fn set_verifications(&mut self, verifications: Result<Vec<Verification>, ReadError>) {
        match verifications {
            Ok(verifications) => self.verifications = verifications,
            Err(error) => self.verification_error = Some(error.to_string()),
        }
        // The stored result learns of a stale peer only at its next check.
        for result in &mut self.verifications {
            if result.state == VerificationState::Verified
                && names_any(&self.old_copies, [result.from.as_str(), result.to.as_str()])
            {
                result.state = VerificationState::Stale;
            }
        }
    }

    fn unreachable(&self) -> impl Iterator<Item = &str> {
        let peers = self.incoming.iter().flatten();
        let unreachable = peers.filter(|peer| !peer.reachable);
        unreachable.map(|peer| peer.cluster.as_str())
    }

    /// The verdict decides about outages only. Its checks of the data use stored results, which are
    /// older than this command's comparison, and a server before 0.5.0 has no verdict.
    ///
    /// A verification that is pending, stale or unknown is no failure: it found no difference.
    fn is_healthy(&self) -> bool {
        let mut compared = self.namespaces.iter();
        compared.all(|held| held.completeness.is_complete())
            && !self
                .readiness
                .iter()
                .flatten()
                .any(|one| self.is_outage(one))
            && self.old_copies.is_empty()
            && self.unreachable_active_clusters.is_empty()
            && !self.verifications.iter().any(|v| self.still_differs(v))
    }

    /// The exit code is about the data, so states such as a reconnection do not affect it.
    fn is_outage(&self, readiness: &Readiness) -> bool {
        use ReadinessState::{ActiveDown, StandbyDown};
        let is_own = readiness.from == self.cluster || readiness.to.as_ref() == Some(&self.cluster);
        is_own && matches!(readiness.wire_state, ActiveDown | StandbyDown)
    }

    /// False if this command's own, newer comparison has checked every stored difference again.
    /// It covers the runs that a standby was missing, and the standby's damaged copies.
    fn still_differs(&self, result: &Verification) -> bool {
        let is_outgoing = result.from == self.cluster;
        let standby = if is_outgoing {
            &result.to
        } else {
            &result.from
        };
        let is_rechecked = |finding: &RunFinding| {
            (finding.kind == "damaged" && finding.cluster == *standby)
                || (is_outgoing && !finding.needs_replacement())
        };
        let is_listed = result.differing_runs == i64::try_from(result.findings.len()).ok();
        let is_superseded = result.differing_settings.is_empty()
            && (is_outgoing || (result.to == self.cluster && is_listed))
            && result.findings.iter().all(is_rechecked)
            && self.namespaces.iter().any(|held| {
                (&held.namespace, &held.cluster) == (&result.namespace, standby)
                    && held.completeness.is_complete()
            });
        result.state == VerificationState::Different && !is_superseded
    }

    fn verification_text(&self) -> Vec<String> {
        let mut text = Vec::new();
        if let Some(error) = &self.verification_error {
            text.extend([String::new(), format!("verification unknown: {error}")]);
        }
        if !self.verifications.is_empty() {
            text.push(String::new());
            text.extend(verification::table(&self.verifications));
        }
        let is_outdated =
            |v: &Verification| v.state == VerificationState::Different && !self.still_differs(v);
        for result in self.verifications.iter().filter(|v| is_outdated(v)) {
            text.push(format!(
                "  {} from {} to {}: the stored result is outdated; the runs were just compared and are equal",
                result.namespace, result.from, result.to
            ));
        }
        let mut states = self.verifications.iter().map(|result| result.state);
        if states.any(|state| state != VerificationState::Verified) {
            text.push("  run `meridian verify` for the causes and the next steps".to_owned());
        }
        text
    }
}

fn text(status: &Status) -> Vec<String> {
    let mut text = match status.remotes.is_empty() {
        true => vec!["no other cluster replicates from this one; run `meridian cluster list` to check for disabled connections".into()],
        false => {
            let header = ["replicating to", "streams", "caught up", "lag", "pending"];
            output::table(
                &header,
                status.remotes.iter().map(|r| {
                    let [streams, mut caught_up, mut lag, pending] = r.cells();
                    // Nothing is pending, but these cells would look like those of a healthy peer.
                    if r.lag_ms_max == Some(0) && status.unreachable().any(|c| c == r.cluster) {
                        (caught_up, lag) = ("-".to_owned(), "-".to_owned());
                    }
                    vec![r.cluster.clone(), streams, caught_up, lag, pending]
                }),
            )
        }
    };
    for remote in &status.remotes {
        for line in remote.lines() {
            text.push(format!("  {}: {line}", remote.cluster));
        }
    }
    match &status.incoming {
        Some(incoming) => text.extend(incoming::text(incoming)),
        None => text.push(
            "incoming replication is unknown: the server is older than 0.3.0. Point --address at \
             the sending cluster"
                .to_owned(),
        ),
    }
    for refusal in &status.old_copies {
        text.push(format!("  {refusal}"));
    }
    for warning in &status.warnings {
        text.push(format!("warning: {warning}"));
    }
    text.extend(comparison_text(status));
    text.extend(status.verification_text());
    let verdicts = readiness::lines(status.readiness.iter().flatten());
    if !verdicts.is_empty() {
        text.push(String::new());
        text.extend(verdicts);
    }
    text
}

/// Whether a warning about a stale or rolled-back database names one of the clusters.
fn names_any(warnings: &[String], clusters: [&str; 2]) -> bool {
    clusters.iter().any(|cluster| {
        let name = format!("cluster {cluster} ");
        warnings.iter().any(|warning| warning.contains(&name))
    })
}

fn comparison_text(status: &Status) -> Vec<String> {
    let namespaces = &status.namespaces;
    let mut text = Vec::new();
    if namespaces.is_empty() {
        return text;
    }
    let header = ["namespace", "cluster", "completeness"];
    let rows = namespaces.iter().map(|h| {
        let is_unreliable = h.completeness.is_complete()
            && names_any(
                &status.old_copies,
                [status.cluster.as_str(), h.cluster.as_str()],
            );
        let summary = match is_unreliable {
            true => "unreliable: a database went back in time".to_owned(),
            false => h.completeness.brief(),
        };
        vec![h.namespace.clone(), h.cluster.clone(), summary]
    });
    text.push(String::new());
    text.extend(output::table(&header, rows));
    for held in namespaces {
        for line in held
            .completeness
            .progress()
            .into_iter()
            .chain(held.completeness.lines())
        {
            text.push(format!("  {} in {}: {line}", held.namespace, held.cluster));
        }
    }
    text
}

/// Clusters that were found to have everything of the namespaces that are active here.
fn complete(namespaces: &[Held]) -> BTreeSet<String> {
    let (has, lacks): (Vec<_>, Vec<_>) = namespaces
        .iter()
        .partition(|held| held.completeness.is_complete());
    let mut complete: BTreeSet<_> = has.into_iter().map(|held| held.cluster.clone()).collect();
    complete.retain(|cluster| lacks.iter().all(|held| held.cluster != *cluster));
    complete
}

#[cfg(test)]
mod tests;
