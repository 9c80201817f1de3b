//! Which other worker hosts take no connections. Gossip needs some seconds to be sure that a member is dead. Replication streams need not
//! wait for that, since a sender keeps only the newest of two.

use std::{collections::BTreeSet, time::Duration};

use cluster_membership::{Member, Membership, Role};
use cluster_rpc::Channels;
use cluster_runtime::{TaskKind, Tasks};
use futures::future::join_all;
use tokio::sync::watch;
use tonic::Code;
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

/// How often each is called, and how long its answer is waited for.
const CALL_EVERY: Duration = Duration::from_millis(250);

/// Their ids, kept up to date by a task of the group.
pub(super) fn unreachable(
    membership: Membership,
    channels: Channels,
    tasks: &Tasks,
) -> watch::Receiver<BTreeSet<String>> {
    let (known, told) = watch::channel(BTreeSet::new());
    tasks.spawn_restarting(TaskKind::Background, "other-workers", move || {
        keep_calling(membership.clone(), channels.clone(), known.clone())
    });
    told
}

async fn keep_calling(
    membership: Membership,
    channels: Channels,
    known: watch::Sender<BTreeSet<String>>,
) {
    let mut changes = membership.watch(Role::Worker);
    loop {
        let ring = membership.ring(Role::Worker);
        let others: Vec<_> = ring
            .members()
            .filter(|member| !membership.is_me(member))
            .collect();
        // Twice, since the first call may have met a connection that was just ending.
        let calls = others.iter().map(|member| async {
            (refuses(&channels, member).await && refuses(&channels, member).await)
                .then(|| member.id.clone())
        });
        let found: BTreeSet<_> = join_all(calls).await.into_iter().flatten().collect();
        for member in found.difference(&known.borrow()) {
            tracing::warn!(%member, "a worker host refuses connections; taking over its replication streams. \
                If the host is running, allow the other worker hosts to reach its gRPC port");
        }
        if *known.borrow() != found {
            known.send_replace(found);
        }
        if !others.is_empty() || changes.changed().await.is_err() {
            tokio::time::sleep(CALL_EVERY).await;
        }
    }
}

/// A host that is slow or silent is left to gossip.
async fn refuses(channels: &Channels, member: &Member) -> bool {
    let Some(Ok(channel)) = member.rpc(Role::Worker).map(|at| channels.get(at)) else {
        return false;
    };
    let answer = tokio::time::timeout(
        CALL_EVERY,
        HealthClient::new(channel).check(HealthCheckRequest::default()),
    )
    .await;
    matches!(answer, Ok(Err(status)) if status.code() == Code::Unavailable)
}
