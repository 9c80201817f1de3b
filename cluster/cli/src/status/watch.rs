//! `meridian replication status --watch`: repeats the cheap part of the status until it is stopped.

use std::{collections::BTreeSet, process::ExitCode, time::Duration};

use anyhow::Context;
use cluster_runtime::terminal::counted;
use proto_replication::meridian::replication::v1::GetVerificationRequest;

use super::{Status, summary, text};
use crate::{
    GlobalArgs,
    connect::Server,
    verification::{self, VerificationState},
};

/// The server may wait 6 s for another cluster, and then 1 s for its verification results.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The verification results that fit a screen beside the streams.
const RESULTS_SHOWN: usize = 10;

pub(super) async fn run(global: GlobalArgs, streams_only: bool) -> anyhow::Result<ExitCode> {
    let server = global.connect.connect().await?;
    crate::watch::repeat(
        global.output,
        async || read(&server, streams_only).await,
        screen,
    )
    .await
}

async fn read(server: &Server, streams_only: bool) -> anyhow::Result<Status> {
    let read = async {
        let (mut status, response) = Status::read(server, streams_only).await?;
        if !streams_only {
            let request = GetVerificationRequest {
                namespace: String::new(),
                local_only: status.unreachable().next().is_some(),
            };
            status.set_verifications(verification::read(server, request).await);
        }
        status.remotes = summary(response, &verified_clusters(&status));
        Ok(status)
    };
    let timed = tokio::time::timeout(READ_TIMEOUT, read).await;
    timed.context(server.cannot("read the replication status"))?
}

/// The clusters that have everything of this one, by the stored results.
fn verified_clusters(status: &Status) -> BTreeSet<String> {
    let outgoing = status
        .verifications
        .iter()
        .filter(|v| v.from == status.cluster);
    let (verified, others): (Vec<_>, Vec<_>) =
        outgoing.partition(|v| v.state == VerificationState::Verified);
    let mut clusters = BTreeSet::from_iter(verified.into_iter().map(|v| v.to.clone()));
    clusters.retain(|cluster| others.iter().all(|v| v.to != *cluster));
    clusters
}

/// Lists the worst verification results first, and omits those that do not fit.
fn screen(mut status: Status) -> Vec<String> {
    let results = &mut status.verifications;
    results.sort_by_key(|result| std::cmp::Reverse(result.state));
    let omitted = results.split_off(results.len().min(RESULTS_SHOWN));
    let mut lines = text(&status);
    if !omitted.is_empty() {
        let verified = omitted
            .iter()
            .filter(|v| v.state == VerificationState::Verified);
        lines.push(format!(
            "  and {}, {} of them verified",
            counted(omitted.len(), "more result"),
            verified.count()
        ));
    }
    lines
}
