//! Determines whether versions are drained, by counting their open pinned workflows.
//!
//! The count runs periodically, and when a caller needs the status. So a drained version is draining
//! again once an override, a reset or late replication gives it a workflow. A count of zero is
//! trusted only after every shard has confirmed that visibility is current.

use cluster_deployments::{Deployments, Editor, Version, VersionView, version};
use namespaces::Namespace;
use proto_ids::Timestamp;
use proto_messages::{
    temporal::api::{
        deployment::v1::VersionDrainageInfo,
        enums::v1::WorkerDeploymentVersionStatus::{Drained, Draining},
        workflowservice::v1::CountWorkflowExecutionsRequest,
    },
    time,
};
use tonic::Status;

use super::store;
use crate::{
    edge::{Call, Serve},
    frontend::Host,
    limits, refusal,
};

/// One check of a namespace's draining versions.
#[derive(Clone, Copy)]
pub(super) struct DrainageCheck {
    began: Timestamp,
    /// A version that began to drain after this time is still in its grace period.
    settled: Timestamp,
}

impl DrainageCheck {
    /// Returns `None` in a standby or a partial replica, which may be missing pinned workflows.
    pub(super) fn begin(host: &Host, namespace: &Namespace) -> Option<Self> {
        if namespace.is_partial() || store::check_writable(host, namespace).is_err() {
            return None;
        }
        let grace = host
            .settings
            .get_for_namespace(&limits::DRAINAGE_GRACE, namespace.name.as_str());
        let began = Timestamp::from_nanos(host.clock.now_nanos());
        Some(Self {
            began,
            settled: began.minus(grace),
        })
    }

    /// Whether the version is draining, and its grace period is over.
    pub(super) fn covers(self, version: VersionView<'_>) -> bool {
        version.status() == Draining && version.state.drainage_changed_time <= self.settled.nanos()
    }
}

/// The deployments for a description.
pub(super) struct Refreshed {
    pub deployments: Deployments,
    /// `None` if the status is only the stored one.
    check: Option<DrainageCheck>,
}

impl Refreshed {
    /// Adds the time of this check to a version's description. That time is not stored, because
    /// every check would then write and replicate the namespace.
    pub(super) fn set_checked_time(
        &self,
        version: &Version,
        info: Option<&mut VersionDrainageInfo>,
    ) {
        if let (Some(check), Some(info)) = (self.check, info)
            && self
                .deployments
                .version(version)
                .is_ok_and(|found| check.covers(found))
        {
            info.last_checked_time = Some(time::to_proto(check.began));
        }
    }
}

/// Returns the stored deployments, with the drainage of the named one up to date.
pub(super) async fn refresh(host: &Host, call: &Call, name: &str) -> Result<Deployments, Status> {
    let stored = store::read(host, call).await?;
    // A standby reports the active cluster's status, because its own runs may lag.
    let (Ok(deployment), Ok(())) = (
        stored.get(name),
        store::check_writable(host, &call.namespace),
    ) else {
        return Ok(stored);
    };
    let (draining, idle): (Vec<_>, Vec<_>) = deployment
        .versions()
        .filter(|version| !version.is_active())
        .partition(|version| version.status() == Draining);
    let check = DrainageCheck::begin(host, &call.namespace);
    let mut unused = Vec::new();
    for version in draining {
        let can_know = check.is_some_and(|check| check.covers(version));
        if can_know && !has_workflows(host, call, &[version]).await? {
            unused.push(version);
        }
    }
    if !unused.is_empty()
        && let Err(error) = await_visibility(host, call).await
    {
        tracing::info!(
            deployment = name,
            error = error.message(),
            "versions stay draining"
        );
        unused.clear();
    }
    let mut changes = Vec::new();
    for version in unused {
        if !has_workflows(host, call, &[version]).await? {
            changes.push((version, Drained));
        }
    }
    // One count usually covers all the old versions.
    if !idle.is_empty() && has_workflows(host, call, &idle).await? {
        for version in idle {
            if has_workflows(host, call, &[version]).await? {
                changes.push((version, Draining));
            }
        }
    }
    if changes.is_empty() {
        return Ok(stored);
    }
    let apply = |editor: &mut Editor| {
        for (version, status) in &changes {
            editor.set_drainage(*version, *status);
        }
        Ok(())
    };
    store::maintain(host, call, apply).await?;
    store::read(host, call).await
}

/// [`refresh`] for descriptions. A rollback needs their conflict token while visibility is down too.
pub(super) async fn refresh_or_read(
    host: &Host,
    call: &Call,
    name: &str,
) -> Result<Refreshed, Status> {
    let check = DrainageCheck::begin(host, &call.namespace);
    match refresh(host, call, name).await {
        Ok(deployments) => Ok(Refreshed { deployments, check }),
        Err(error) => {
            tracing::info!(deployment = name, %error, "cannot refresh the drainage status");
            Ok(Refreshed {
                deployments: store::read(host, call).await?,
                check: None,
            })
        }
    }
}

/// [`refresh`] before a deletion. Fails if the version seems unused while visibility is behind.
pub(super) async fn refresh_for_deletion(
    host: &Host,
    call: &Call,
    version: &Version,
) -> Result<Deployments, Status> {
    let all = refresh(host, call, &version.deployment_name).await?;
    let found = all.version(version);
    let seems_unused = found.is_ok_and(|found| !found.is_active() && found.status() != Draining);
    if !seems_unused || store::check_writable(host, &call.namespace).is_err() {
        return Ok(all);
    }
    await_visibility(host, call).await?;
    refresh(host, call, &version.deployment_name).await
}

/// Succeeds if later counts include every write that was acknowledged before the call.
async fn await_visibility(host: &Host, call: &Call) -> Result<(), Status> {
    match host.history.await_visibility(&call.namespace_id()).await {
        0 => (host.visibility.visibility_refresh().await).map_err(refusal::of_store),
        behind => Err(Status::unavailable(format!(
            "cannot count the version's pinned workflows: visibility is behind (shards: {behind}). \
             Check the visibility store and `meridian dlq list`, then retry"
        ))),
    }
}

async fn has_workflows(
    host: &Host,
    call: &Call,
    versions: &[VersionView<'_>],
) -> Result<bool, Status> {
    let versions: Vec<_> = versions.iter().map(|view| view.version()).collect();
    let request = CountWorkflowExecutionsRequest {
        query: version::pinned_workflows_query(&versions),
        ..Default::default()
    };
    Ok(0 < request.serve(host, call).await?.count)
}
