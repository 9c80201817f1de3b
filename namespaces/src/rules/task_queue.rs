//! The configuration of task queues. It is part of their namespace, and goes with it to other clusters.
//!
//! So does what a Temporal Server keeps beside it, the versions of workers. That server replaces all of a queue's data at once, and
//! takes the one with the later clock; so does a Meridian.

use std::collections::BTreeMap;

use prost::Message;
use proto_ids::{ClusterName, Timestamp};
use proto_messages::{
    meridian::record::v1::{ConfiguredTaskQueue, ConfiguredTaskQueues, Deployment},
    temporal::{
        api::{
            enums::v1::TaskQueueType,
            taskqueue::v1::{
                ConcurrencyLimitConfig, ConfigMetadata, RateLimitConfig, TaskQueueConfig,
            },
            workflowservice::v1::{
                UpdateTaskQueueConfigRequest, update_task_queue_config_request::RateLimitUpdate,
            },
        },
        server::api::{clock::v1::HybridLogicalClock, taskqueue::v1::TaskQueueUserData},
    },
    time,
};
use proto_replication::temporal::server::api::replication::v1::{
    NamespaceTaskAttributes, TaskQueueUserDataAttributes,
};

use crate::{
    error::Refusal,
    namespace::{Namespace, TaskQueueConfigs},
    rules::change::{Change, Stamp},
};

/// Task queues of a namespace that have a configuration: every host keeps all of them in memory.
const QUEUES_MAX: usize = 1_000;

/// Bytes about versions of workers that a namespace keeps: they go with every message about it.
const VERSIONING_BYTES_MAX: usize = 1 << 20;

/// The namespace, with the configuration of one of its task queues changed. A queue has `overrides_max` fairness weights at
/// most.
pub fn configure_task_queue(
    before: &Namespace,
    wanted: &UpdateTaskQueueConfigRequest,
    overrides_max: usize,
    stamp: Stamp,
) -> Result<Change, Refusal> {
    let mut after = before.clone();
    let key = (wanted.task_queue.clone(), wanted.task_queue_type);
    check_removal(before, wanted)?;
    let config = after.task_queues.entry(key.clone()).or_default();
    let metadata = |reason: &str| ConfigMetadata {
        reason: reason.to_owned(),
        update_identity: wanted.identity.clone(),
        update_time: Some(time::to_proto(stamp.now)),
    };
    let limit = |update: &RateLimitUpdate| {
        Some(RateLimitConfig {
            rate_limit: update.rate_limit,
            metadata: Some(metadata(&update.reason)),
        })
    };
    if let Some(update) = &wanted.update_queue_concurrency_limit {
        config.queue_concurrency_limit =
            update
                .concurrency_limit
                .map(|limit| ConcurrencyLimitConfig {
                    concurrency_limit: Some(limit),
                    metadata: Some(metadata(&update.reason)),
                });
    }
    if let Some(update) = &wanted.update_queue_rate_limit {
        config.queue_rate_limit = limit(update);
    }
    if let Some(update) = &wanted.update_fairness_key_rate_limit_default {
        config.fairness_keys_rate_limit_default = limit(update);
    }
    let weights = &mut config.fairness_weight_overrides;
    for key in &wanted.unset_fairness_weight_overrides {
        weights.remove(key);
    }
    weights.extend(wanted.set_fairness_weight_overrides.clone());
    if weights.len() > overrides_max {
        return Err(Refusal::invalid(
            "fairness weight overrides update rejected: exceeding maximum key size",
        ));
    }
    // A task queue whose only limit is removed no longer counts against the maximum.
    if wanted.update_queue_concurrency_limit.is_some() && *config == TaskQueueConfig::default() {
        after.task_queues.remove(&key);
    }
    check_count(before, &after)?;
    if let Some(kept) = after.worker_versioning.get_mut(&wanted.task_queue) {
        let clock = kept.clock.get_or_insert_default();
        clock.wall_clock = stamp.now.millis().max(clock.wall_clock.saturating_add(1));
    }
    after.config_version += 1;
    after.notification_version = stamp.notification_version;
    Ok(Change::of(Some(before), after))
}

/// Refuses to report the removal of a concurrency limit that stays, because the request has another type.
fn check_removal(before: &Namespace, wanted: &UpdateTaskQueueConfigRequest) -> Result<(), Refusal> {
    let limits = before.concurrency_limits(&wanted.task_queue);
    if wanted.update_queue_concurrency_limit.is_some()
        && wanted.task_queue_type() != TaskQueueType::Activity
        && limits.is_some_and(|limits| limits.total.is_some())
    {
        return Err(Refusal::invalid(
            "The concurrency limit belongs to the activity task queue. Set TaskQueueType to \
             TASK_QUEUE_TYPE_ACTIVITY.",
        ));
    }
    Ok(())
}

/// The namespace with the configuration of a task queue as a Temporal Server tells it. The active cluster replaces what is here; another
/// one only fills gaps, since its word may be old. The version of the namespace stays: that server does not count these changes.
pub fn merge_task_queue(
    before: &Namespace,
    source: &ClusterName,
    told: &TaskQueueUserDataAttributes,
    stamp: Stamp,
) -> Result<Option<Change>, Refusal> {
    if !before.is_global || !before.lives_in(source) {
        return Ok(None);
    }
    let mut namespace = before.clone();
    for (kind, data) in told.user_data.iter().flat_map(|data| &data.per_type) {
        let key = (told.task_queue_name.clone(), *kind);
        let counts = before.is_active_in(source) || !before.task_queues.contains_key(&key);
        if let Some(config) = data.config.clone().filter(|_| counts) {
            namespace.task_queues.insert(key, config);
        }
    }
    if let Some(data) = &told.user_data {
        keep_versioning(&mut namespace, &told.task_queue_name, data);
    }
    if namespace == *before {
        return Ok(None);
    }
    check_count(before, &namespace)?;
    namespace.notification_version = stamp.notification_version;
    Ok(Some(Change {
        namespace,
        publish: None,
    }))
}

/// Takes over what another Meridian has of versions of workers, whichever of the two has the later settings.
pub(crate) fn merge_versioning(namespace: &mut Namespace, told: Option<&ConfiguredTaskQueues>) {
    for (name, data) in told.iter().flat_map(|all| &all.versioning) {
        keep_versioning(namespace, name, data);
    }
    if let Some(remote) = told {
        namespace.deployments = namespace.deployments.merged(&remote.deployments);
    }
}

/// Keeps a queue's data, but for its configuration, unless later data is here. Where there is no room the queue is forgotten: a Temporal
/// Server must not be given old versions with the clock of a change that is made here.
fn keep_versioning(namespace: &mut Namespace, name: &str, told: &TaskQueueUserData) {
    let order = |data: &TaskQueueUserData| {
        data.clock
            .map(|at| (at.wall_clock, at.version, at.cluster_id))
    };
    let all = &mut namespace.worker_versioning;
    if all.get(name).is_some_and(|kept| order(kept) >= order(told)) {
        return;
    }
    let mut data = told.clone();
    for of_type in data.per_type.values_mut() {
        of_type.config = None;
    }
    all.insert(name.to_owned(), data);
    let bytes = all
        .iter()
        .map(|(name, data)| name.len() + data.encoded_len());
    if bytes.sum::<usize>() > VERSIONING_BYTES_MAX {
        all.remove(name);
    }
}

/// The task queues in a message about a namespace, as a Temporal Server takes them: it replaces all that it has of each, unless it has
/// changed that later. None unless the namespace is active `here`, since the word of another cluster may be old.
///
/// Of a queue that no such server has told of, it would lose the versions of workers. Those are told only with `others_at`, the time of
/// their change.
pub fn task_queues_for_temporal(
    told: &NamespaceTaskAttributes,
    here: &ClusterName,
    others_at: Option<Timestamp>,
) -> Vec<TaskQueueUserDataAttributes> {
    let active = told.replication_config.as_ref();
    let is_active = active.is_some_and(|config| config.active_cluster_name == here.as_str());
    let Some(all) = told.task_queues.as_ref().filter(|_| is_active) else {
        return Vec::new();
    };
    let mut by_name = all.versioning.clone();
    for queue in &all.queues {
        if let Some(at) = others_at {
            let data = by_name.entry(queue.name.clone()).or_default();
            data.clock.get_or_insert(HybridLogicalClock {
                wall_clock: at.millis(),
                ..Default::default()
            });
        }
        if let Some(data) = by_name.get_mut(&queue.name) {
            data.per_type.entry(queue.kind).or_default().config = queue.config.clone();
        }
    }
    let attributes = |(task_queue_name, data)| TaskQueueUserDataAttributes {
        namespace_id: told.id.clone(),
        task_queue_name,
        user_data: Some(data),
    };
    by_name.into_iter().map(attributes).collect()
}

/// A merge of two clusters' changes can exceed the limit. The existing queues stay configurable.
fn check_count(before: &Namespace, namespace: &Namespace) -> Result<(), Refusal> {
    if namespace.task_queues.len() <= QUEUES_MAX.max(before.task_queues.len()) {
        return Ok(());
    }
    Err(Refusal::Precondition(format!(
        "the limit of {QUEUES_MAX} configured task queues is reached in namespace {}",
        namespace.name
    )))
}

pub(crate) fn to_message(
    namespace: &Namespace,
    deployments: BTreeMap<String, Deployment>,
) -> ConfiguredTaskQueues {
    let queue = |((name, kind), config): (&(String, i32), &TaskQueueConfig)| ConfiguredTaskQueue {
        name: name.clone(),
        kind: *kind,
        config: Some(config.clone()),
    };
    ConfiguredTaskQueues {
        queues: namespace.task_queues.iter().map(queue).collect(),
        versioning: namespace.worker_versioning.clone(),
        deployments,
        deployments_digest: None,
    }
}

pub(crate) fn from_message(message: ConfiguredTaskQueues) -> TaskQueueConfigs {
    let config = |queue: ConfiguredTaskQueue| {
        let config = queue.config.unwrap_or_default();
        ((queue.name, queue.kind), config)
    };
    message
        .queues
        .into_iter()
        .map(config)
        .collect::<BTreeMap<_, _>>()
}

#[cfg(test)]
mod tests {
    use proto_messages::temporal::api::taskqueue::v1::RateLimit;

    use super::*;

    #[test]
    fn a_limit_is_set_and_unset_with_its_reason() {
        let stamp = Stamp::default();
        let mut namespace = Namespace::default();
        let mut wanted = UpdateTaskQueueConfigRequest {
            task_queue: "q".into(),
            task_queue_type: 2,
            identity: "ann".into(),
            set_fairness_weight_overrides: [("big".to_owned(), 5.0)].into(),
            ..Default::default()
        };
        for rate in [Some(2.0), None] {
            let rate_limit = rate.map(|requests_per_second| RateLimit {
                requests_per_second,
            });
            wanted.update_queue_rate_limit = Some(RateLimitUpdate {
                rate_limit,
                reason: format!("{rate:?}"),
            });
            namespace = configure_task_queue(&namespace, &wanted, 1, stamp)
                .unwrap()
                .namespace;
            let config = namespace.task_queue_config("q", 2).unwrap();
            let limit = config.queue_rate_limit.clone().unwrap();
            assert_eq!(limit.rate_limit, rate_limit);
            let told = limit.metadata.unwrap();
            assert_eq!(
                (told.reason, told.update_identity),
                (format!("{rate:?}"), "ann".into())
            );
            assert_eq!(config.fairness_weight_overrides["big"], 5.0);
        }
        wanted.set_fairness_weight_overrides = [("more".to_owned(), 1.0)].into();
        assert!(configure_task_queue(&namespace, &wanted, 1, stamp).is_err());
        wanted.unset_fairness_weight_overrides = vec!["big".into()];
        assert!(configure_task_queue(&namespace, &wanted, 1, stamp).is_ok());
        let kept = from_message(namespace.task_queues_message());
        assert_eq!(kept, namespace.task_queues);
    }

    #[test]
    fn the_active_cluster_replaces_a_configuration_and_another_only_brings_one() {
        let mut namespace = Namespace {
            is_global: true,
            active_cluster: "west".into(),
            clusters: vec!["west".into(), "east".into()],
            ..Default::default()
        };
        let stamp = Stamp {
            now: Default::default(),
            notification_version: 1,
            bounds: crate::rules::Bounds::DEFAULT,
        };
        let weights = [
            ("stranger", 1.0),
            ("east", 2.0),
            ("west", 3.0),
            ("east", 4.0),
        ]
        .map(|(source, weight)| {
            let mut told = TaskQueueUserDataAttributes {
                task_queue_name: "q".into(),
                ..Default::default()
            };
            let data = told
                .user_data
                .get_or_insert_default()
                .per_type
                .entry(2)
                .or_default();
            data.config
                .get_or_insert_default()
                .fairness_weight_overrides
                .insert("key".into(), weight);
            if let Some(change) =
                merge_task_queue(&namespace, &source.into(), &told, stamp).unwrap()
            {
                namespace = change.namespace;
            }
            Some(
                namespace
                    .task_queue_config("q", 2)?
                    .fairness_weight_overrides["key"],
            )
        });
        assert_eq!(
            (weights, namespace.config_version),
            ([None, Some(2.0), Some(3.0), Some(3.0)], 0)
        );
    }

    fn versions(clock: i64, text: &str) -> TaskQueueUserDataAttributes {
        let mut data = TaskQueueUserData {
            versioning_data: text.to_owned().into(),
            ..Default::default()
        };
        data.clock.get_or_insert_default().wall_clock = clock;
        data.per_type.entry(1).or_default().deployment_data = text.to_owned().into();
        TaskQueueUserDataAttributes {
            task_queue_name: "q".into(),
            user_data: Some(data),
            ..Default::default()
        }
    }

    #[test]
    fn the_latest_versions_of_workers_are_kept_and_go_back_with_a_change_of_the_configuration() {
        let mut namespace = Namespace {
            is_global: true,
            active_cluster: "west".into(),
            clusters: vec!["west".into(), "east".into()],
            ..Default::default()
        };
        let mut hears = |source: &str, told| {
            let change = merge_task_queue(&namespace, &source.into(), &told, Stamp::default());
            if let Some(change) = change.unwrap() {
                namespace = change.namespace;
            }
            let kept = namespace.worker_versioning.get("q");
            kept.map(|kept| kept.versioning_data.clone())
        };
        assert_eq!(hears("stranger", versions(9, "strange")), None);
        assert_eq!(hears("west", versions(2, "first")).unwrap(), "first");
        assert_eq!(
            hears("west", versions(3, &"x".repeat(VERSIONING_BYTES_MAX))),
            None
        );
        assert_eq!(hears("east", versions(5, "passive")).unwrap(), "passive");
        assert_eq!(hears("west", versions(4, "late")).unwrap(), "passive");

        let mut newcomer = Namespace::default();
        merge_versioning(&mut newcomer, Some(&namespace.task_queues_message()));
        assert_eq!(newcomer.worker_versioning, namespace.worker_versioning);

        let handed_back = |namespace: &Namespace, here: &str| {
            let message = NamespaceTaskAttributes {
                replication_config: Some(namespace.replication_config()),
                task_queues: Some(namespace.task_queues_message()),
                ..Default::default()
            };
            task_queues_for_temporal(&message, &here.into(), None)
        };
        assert_eq!(handed_back(&namespace, "west"), [versions(5, "passive")]);
        assert_eq!(handed_back(&namespace, "east"), []);
        for name in ["q", "of which no Temporal Server has told"] {
            let wanted = UpdateTaskQueueConfigRequest {
                task_queue: name.into(),
                task_queue_type: 1,
                ..Default::default()
            };
            let change = configure_task_queue(&namespace, &wanted, 1, Stamp::default());
            namespace = change.unwrap().namespace;
        }
        let mut changed = versions(6, "passive");
        let of_type = changed.user_data.as_mut().unwrap().per_type.entry(1);
        of_type.or_default().config = Some(Default::default());
        assert_eq!(handed_back(&namespace, "west"), [changed]);
    }
}
