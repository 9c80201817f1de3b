//! Changing a namespace: its description, settings, clusters and active cluster.

use std::collections::{BTreeMap, HashMap};

use namespaces_keys::KeyLimitSetting;
use proto_ids::ClusterName;
use proto_messages::{
    attributes::Aliases,
    temporal::api::{
        enums::v1::NamespaceState,
        namespace::v1::{BadBinaryInfo, NamespaceConfig},
    },
    time,
};

use crate::{
    error::Refusal,
    namespace::Namespace,
    rules::{
        change::{Change, Stamp},
        directory::Topology,
        failover,
        register::{NOT_MASTER, check_retention},
        replicas,
        transition::{Expected, Transition},
    },
};

/// The changes to a namespace. A field that is empty or `None` stays.
#[derive(Clone, Debug, Default)]
pub struct Update {
    /// Its description.
    pub description: String,
    /// Whom to ask.
    pub owner_email: String,
    /// Merged by key.
    pub data: HashMap<String, String>,
    /// The state, unless unspecified.
    pub state: NamespaceState,
    /// Settings; fields that are not set stay, bad binaries and aliases are merged by key.
    pub config: Option<NamespaceConfig>,
    /// A bad binary's checksum to forget.
    pub delete_bad_binary: String,
    /// All its clusters.
    pub clusters: Vec<ClusterName>,
    /// Whether a local namespace becomes global.
    pub promote: bool,
    /// A handover or a failover.
    pub transition: Transition,
    /// The row that it may change.
    pub expected: Expected,
    /// The witness's register already allows this change.
    pub has_witness_consent: bool,
}

impl Update {
    /// An update that changes no setting.
    pub fn of(transition: Transition, expected: Expected) -> Self {
        Self {
            transition,
            expected,
            ..Self::default()
        }
    }
}

/// Why a field gets no second name.
pub const ALLOCATED: &str = "Custom search attribute field name already allocated.";

/// The namespace after the update; `None` when nothing would change.
pub fn update(
    topology: &Topology,
    before: &Namespace,
    wanted: Update,
    stamp: Stamp,
) -> Result<Option<Change>, Refusal> {
    wanted.expected.check(before)?;
    wanted.transition.check(before)?;
    let mut after = before.clone();
    let fails_over = matches!(
        wanted.transition,
        Transition::Activate(..) | Transition::ActivatePair(_)
    );
    let promotes = wanted.promote && !before.is_global;
    describe(&mut after, &wanted, fails_over)?;
    if let Some(config) = wanted.config {
        configure(&mut after, config, stamp)?;
    }
    if !wanted.delete_bad_binary.is_empty()
        && after
            .bad_binaries
            .remove(&wanted.delete_bad_binary)
            .is_none()
    {
        return Err(Refusal::Invalid(format!(
            "Bad binary checksum {} doesn't exists.",
            wanted.delete_bad_binary
        )));
    }
    let clusters = replicas::distinct(wanted.clusters);
    if !clusters.is_empty() {
        after.clusters = clusters;
    }
    if promotes {
        super::copy::check_promotion(before)?;
        failover::promote(topology, &mut after, stamp)?;
    }
    super::durability::apply(&topology.current, Some(before), &mut after)?;
    crate::reconnect_timeout::check(topology, Some(before), &after)?;
    crate::concurrency::check(topology, Some(before), &after)?;
    crate::backup::check(topology, Some(before), &after)?;
    crate::moving::check(Some(before), &after)?;
    if before.is_global && fails_over && differs(before, &after) {
        return Err(Refusal::invalid(
            "Cannot set active cluster to current cluster when other parameters are set.",
        ));
    }
    if differs(before, &after) {
        after.config_version += 1;
    }
    wanted
        .transition
        .apply(topology, before, &mut after, stamp)?;
    match before.is_global && fails_over {
        true => replicas::check_active(topology, &after)?,
        false => replicas::check(topology, &after)?,
    }
    super::partial::give_up_the_gone(&mut after, &topology.current);
    if after == *before {
        return Ok(None);
    }
    after.notification_version = stamp.notification_version;
    Ok(Some(Change::of(Some(before), after)))
}

/// The namespace, closed to new workflows.
pub fn deprecate(
    before: &Namespace,
    is_master: bool,
    stamp: Stamp,
) -> Result<Option<Change>, Refusal> {
    if before.is_global && !is_master {
        return Err(Refusal::invalid(NOT_MASTER));
    }
    let mut after = before.clone();
    set_state(&mut after, NamespaceState::Deprecated)?;
    if after == *before {
        return Ok(None);
    }
    after.config_version += 1;
    after.notification_version = stamp.notification_version;
    Ok(Some(Change::of(Some(before), after)))
}

/// Whether settings, description or clusters differ: everything that `config_version` counts.
fn differs(before: &Namespace, after: &Namespace) -> bool {
    let neutral = Namespace {
        is_global: before.is_global,
        active_cluster: before.active_cluster.clone(),
        failover_version: before.failover_version,
        failover_notification_version: before.failover_notification_version,
        failover_history: before.failover_history.clone(),
        pause: before.pause,
        ..after.clone()
    };
    neutral != *before
}

fn describe(after: &mut Namespace, wanted: &Update, fails_over: bool) -> Result<(), Refusal> {
    if !wanted.description.is_empty() {
        after.description.clone_from(&wanted.description);
    }
    if !wanted.owner_email.is_empty() {
        after.owner_email.clone_from(&wanted.owner_email);
    }
    for (key, value) in &wanted.data {
        match KeyLimitSetting::is_removal(key, value) {
            true => after.data.remove(key),
            false => after.data.insert(key.clone(), value.clone()),
        };
    }
    if wanted.state != NamespaceState::Unspecified && wanted.state as i32 != after.state {
        if after.pause.is_on() && !fails_over {
            return Err(Refusal::invalid(
                "cannot update namespace state while its replication state in handover",
            ));
        }
        set_state(after, wanted.state)?;
    }
    Ok(())
}

fn set_state(namespace: &mut Namespace, to: NamespaceState) -> Result<(), Refusal> {
    use NamespaceState::{Deleted, Deprecated, Registered};
    let from = namespace.api_state();
    let allowed = from == to
        || matches!(
            (from, to),
            (Registered, Deprecated | Deleted) | (Deprecated, Deleted)
        );
    if !allowed {
        return Err(Refusal::invalid("Invalid namespace state update."));
    }
    namespace.state = to as i32;
    Ok(())
}

fn configure(after: &mut Namespace, config: NamespaceConfig, stamp: Stamp) -> Result<(), Refusal> {
    if let Some(mut retention) = config.workflow_execution_retention_ttl {
        time::cap_duration(Some(&mut retention));
        let retention = time::duration_from_proto(Some(&retention));
        check_retention(retention, after.is_global, stamp)?;
        after.retention = retention;
    }
    if config.history_archival_state != 0 {
        after.archival.history_state = config.history_archival_state;
    }
    if !config.history_archival_uri.is_empty() {
        after.archival.history_uri = config.history_archival_uri;
    }
    if config.visibility_archival_state != 0 {
        after.archival.visibility_state = config.visibility_archival_state;
    }
    if !config.visibility_archival_uri.is_empty() {
        after.archival.visibility_uri = config.visibility_archival_uri;
    }
    // A merge of two clusters' changes can exceed the limit, which must not block other changes.
    let allowed = stamp.bounds.bad_binaries;
    let limit = allowed.max(after.bad_binaries.len());
    for (checksum, info) in config.bad_binaries.unwrap_or_default().binaries {
        let create_time = Some(time::to_proto(stamp.now));
        after.bad_binaries.insert(
            checksum,
            BadBinaryInfo {
                create_time,
                ..info
            },
        );
    }
    if after.bad_binaries.len() > limit {
        return Err(Refusal::Invalid(format!(
            "Total resetBinaries cannot exceed the max limit: {allowed}"
        )));
    }
    alias(after, config.custom_search_attribute_aliases)
}

/// Names fields and, where the name is empty, takes names away. A field keeps its name until then, and a name that is there
/// its field.
fn alias(after: &mut Namespace, aliases: HashMap<String, String>) -> Result<(), Refusal> {
    let before = after.custom_search_attribute_aliases.clone();
    let names = &mut after.custom_search_attribute_aliases;
    // In the order of fields, so that of two fields with one name it is always the same that gets it.
    for (field, name) in aliases.into_iter().collect::<BTreeMap<_, _>>() {
        if name.is_empty() {
            names.remove(&field);
            continue;
        }
        let is_there = |aliases: &Aliases| aliases.iter().any(|(_, known)| known == name);
        if is_there(&before) || is_there(names) {
            continue;
        }
        if before.name(&field).is_some() {
            return Err(Refusal::invalid(ALLOCATED));
        }
        names.insert(field, name);
    }
    Ok(())
}

#[cfg(test)]
mod tests;
