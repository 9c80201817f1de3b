//! Finds the actions that make running clusters match their description. Pure.
//!
//! No action changes a namespace's active cluster. That is the job of a failover, so a description
//! can never undo one.

use anyhow::ensure;
use namespaces_keys::{Backup, Policy, Setting};

use super::{
    action::{Action, Change, RETENTION_DAYS, is_current},
    description::{Backups, Description, Namespace, Protection},
    observed::{Observed, Replica},
};
use crate::automatic::WithoutStandby;

/// Returns the actions in their order. The caller runs the first, and then observes again.
///
/// # Errors
///
/// Fails if connecting the sites would put data at risk.
pub(super) fn actions(
    description: &Description,
    observed: &Observed,
) -> anyhow::Result<Vec<Action>> {
    // A silent site may have a namespace that the other has lost. Registering it again would
    // create a second, empty namespace of that name.
    if observed.clusters.len() < description.sites.len() {
        return Ok(Vec::new());
    }
    check_replicas(description, observed)?;
    let mut actions = connections(description, observed);
    let mut managed = Vec::new();
    for wanted in &description.namespaces {
        if is_managed(description, observed, &wanted.name) {
            managed.push((
                wanted,
                replicate(description, observed, wanted, &mut actions),
            ));
        }
    }
    // Temporal leaves after the second site has joined, so there are always two copies.
    if let Some(temporal) = &description.temporal
        && !temporal.keep_replica
        && !observed
            .namespaces()
            .iter()
            .any(|one| one.active == temporal.name)
        && managed.len() == description.namespaces.len()
    {
        actions.extend(removal(&temporal.name, observed));
    }
    for (wanted, namespace) in &managed {
        if let Some(standby) = description.peer_of(&namespace.active) {
            let changes = protect(namespace, wanted, &standby.name);
            actions.extend(
                changes
                    .into_iter()
                    .map(|change| change.at(&namespace.active)),
            );
        }
    }
    for (wanted, namespace) in &managed {
        let changes = retain(namespace, wanted, description.backups.as_ref());
        actions.extend(changes.map(|change| change.at(&namespace.active)));
    }
    Ok(actions)
}

/// Whether this pair alone decides the namespace's clusters and protection. It never registers one
/// that may be in a neighbour.
fn is_managed(description: &Description, observed: &Observed, name: &str) -> bool {
    let is_here = match observed.namespace(name) {
        Some(namespace) => namespace.unfinished_move.is_none(),
        None => !description.shares(name),
    };
    is_here && !awaits_migration(description, observed, name)
}

/// Whether the namespace should have the described protection here, even if it is moving.
pub(super) fn is_judged(description: &Description, observed: &Observed, name: &str) -> bool {
    match observed.namespace(name) {
        Some(namespace) if namespace.unfinished_move.is_some() => {
            description.site(&namespace.active).is_some()
        }
        _ => is_managed(description, observed, name),
    }
}

/// Whether the namespace has not left Temporal yet, or must stay able to move back.
pub(super) fn awaits_migration(description: &Description, observed: &Observed, name: &str) -> bool {
    description.temporal.as_ref().is_some_and(|temporal| {
        observed.namespace(name).is_none_or(|namespace| {
            namespace.active == temporal.name
                || (temporal.keep_replica && namespace.lists(&temporal.name))
        })
    })
}

/// Returns the actions that remove a cluster, which must not be active for any namespace.
pub(super) fn removal(cluster: &str, observed: &Observed) -> Vec<Action> {
    let mut actions = Vec::new();
    for namespace in observed
        .namespaces()
        .into_iter()
        .filter(|one| one.lists(cluster))
    {
        if namespace.synchronous.iter().any(|name| name == cluster) {
            actions.push(
                Change::MakeAsynchronous {
                    namespace: namespace.name.clone(),
                }
                .at(&namespace.active),
            );
        }
        let change = Change::RemoveReplica {
            namespace: namespace.clone(),
            cluster: cluster.to_owned(),
        };
        actions.push(change.at(&namespace.active));
    }
    for (name, site) in &observed.clusters {
        if site.peers.contains_key(cluster) {
            actions.push(
                Change::Disconnect {
                    peer: cluster.to_owned(),
                }
                .at(name),
            );
        }
    }
    actions
}

fn check_replicas(description: &Description, observed: &Observed) -> anyhow::Result<()> {
    for (site, cluster) in &observed.clusters {
        for (name, replica) in &cluster.replicas {
            let newest = observed.namespace(name).unwrap_or(replica);
            let is_described = description.namespaces.iter().any(|one| one.name == *name);
            ensure!(
                replica.id == newest.id || !is_described,
                "each site has its own namespace named {name}, and they cannot be merged; delete one of them"
            );
            // The empty site would learn that it is active, and serve without the existing runs.
            let active = &newest.active;
            ensure!(
                observed
                    .clusters
                    .get(active)
                    .is_none_or(|active| active.has(newest)),
                "{name} is active in {active}, whose database no longer has it, so {site} has the only copy. \
                 First make {site} active; see docs/runbooks/forced-failover.md"
            );
        }
    }
    Ok(())
}

fn connections(description: &Description, observed: &Observed) -> Vec<Action> {
    let missing = observed.clusters.iter().filter_map(|(name, cluster)| {
        let peer = description.peer_of(name)?;
        let actual = &observed.clusters.get(&peer.name)?.own;
        let address = peer.address_for_peer();
        let stored = cluster.peers.get(&peer.name);
        if stored
            .is_some_and(|stored| is_current(stored, actual) && stored.cluster_address == address)
        {
            return None;
        }
        Some(Change::connect(&peer.name, address, stored).at(name))
    });
    missing.collect()
}

/// Adds the actions that give every site a replica, and returns the namespace.
fn replicate(
    description: &Description,
    observed: &Observed,
    wanted: &Namespace,
    actions: &mut Vec<Action>,
) -> Replica {
    let sites = description.sites.iter().map(|site| site.name.clone());
    let Some(namespace) = observed.namespace(&wanted.name) else {
        let master = &description.master().name;
        let change = Change::Register {
            namespace: wanted.name.clone(),
            clusters: sites.collect(),
            // A later action sets a described retention, which must never count as shorter.
            retention_days: wanted.retention.map_or(RETENTION_DAYS, |_| 1),
        };
        actions.push(change.at(master));
        return Replica {
            name: wanted.name.clone(),
            active: master.clone(),
            ..Replica::default()
        };
    };
    for cluster in sites.filter(|site| !namespace.lists(site)) {
        actions.push(
            Change::AddReplica {
                namespace: namespace.clone(),
                cluster,
            }
            .at(&namespace.active),
        );
    }
    namespace.clone()
}

fn protect(replica: &Replica, described: &Namespace, standby: &str) -> Vec<Change> {
    let wanted = described.protection;
    let namespace = replica.name.clone();
    let current = replica.protection();
    if wanted < current {
        return vec![if wanted == Protection::Asynchronous {
            Change::MakeAsynchronous { namespace }
        } else {
            Change::Disarm { namespace }
        }];
    }
    let mut changes = Vec::new();
    if Protection::Synchronous <= wanted && !replica.synchronous.iter().any(|name| name == standby)
    {
        changes.push(Change::MakeSynchronous {
            namespace: namespace.clone(),
            standby: standby.to_owned(),
        });
    }
    let policy = policy(replica.automatic, described);
    if wanted == Protection::Automatic && replica.automatic != Setting::On(policy) {
        changes.push(Change::Arm { namespace, policy });
    }
    changes
}

/// Returns the changes of the namespace's retention and backup. A running backup keeps its URI.
fn retain(
    replica: &Replica,
    described: &Namespace,
    backups: Option<&Backups>,
) -> impl Iterator<Item = Change> + use<> {
    let retention = described.retention.filter(|it| *it != replica.retention);
    let retention = retention.map(|retention| Change::SetRetention {
        namespace: replica.name.clone(),
        retention,
        is_shorter: retention < replica.retention,
    });
    let running = replica.backup.as_ref();
    let wanted =
        (described.backup_retention).filter(|it| Some(*it) != running.map(|it| it.retention));
    let backup = wanted.zip(backups).map(|(retention, backups)| {
        let own = || format!("{}/{}", backups.storage.trim_end_matches('/'), replica.name);
        Change::BackUp {
            namespace: replica.name.clone(),
            backup: Backup {
                uri: running.map_or_else(own, |it| it.uri.clone()),
                retention,
            },
            is_shorter: running.is_some_and(|it| retention < it.retention),
        }
    });
    retention.into_iter().chain(backup)
}

/// A suspension stays, and so do the options that the description omits.
fn policy(running: Setting, described: &Namespace) -> Policy {
    let running = match running {
        Setting::On(policy) => policy,
        Setting::Off | Setting::Overridden => Policy::default(),
    };
    Policy {
        observes: false,
        waits: described
            .without_standby
            .map_or(running.waits, |choice| choice == WithoutStandby::Wait),
        interval: described.min_interval.unwrap_or(running.interval),
        from: running.from,
    }
}
