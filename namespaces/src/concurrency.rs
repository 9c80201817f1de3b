//! The concurrency limits of a namespace's task queues.
//!
//! The limit of a whole task queue is in its configuration, as in Temporal's API. The limit per
//! fairness key is a key of the namespace's data. Both replicate and merge like any other setting.

use std::{collections::BTreeSet, num::NonZeroU32};

use namespaces_keys::{KEY_LIMIT_PREFIX, KeyLimitSetting};
use proto_ids::{ClusterName, FormatLevel};
use proto_messages::temporal::api::enums::v1::TaskQueueType;

use crate::{error::Refusal, namespace::Namespace, rules::Topology};

/// Hosts below this level ignore the limits, and cannot read the slot logs.
pub const CONCURRENCY_LIMITS_FROM: FormatLevel = FormatLevel::V7;

const ACTIVITY: i32 = TaskQueueType::Activity as i32;

/// The limits of a task queue's name.
const NAME_BYTES_MAX: usize = 1_000;
const RESERVED_PREFIX: &str = "/_sys/";

/// Every shard keeps their names in memory.
const LIMITED_QUEUES_MAX: usize = 1_000;

/// How many activity attempts a task queue may have started. At least one limit is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConcurrencyLimits {
    /// In the whole task queue. 0 starts none.
    pub total: Option<u32>,
    /// With one fairness key. The tasks without a key share one.
    pub per_key: Option<NonZeroU32>,
}

impl Namespace {
    /// Returns the limits of an activity task queue, if it has any.
    pub fn concurrency_limits(&self, task_queue: &str) -> Option<ConcurrencyLimits> {
        let config = self.task_queue_config(task_queue, ACTIVITY);
        let total = config.and_then(|it| it.queue_concurrency_limit.as_ref()?.concurrency_limit);
        let limits = ConcurrencyLimits {
            total: total.and_then(|limit| limit.concurrent_tasks.try_into().ok()),
            per_key: KeyLimitSetting::limit(&self.data, task_queue),
        };
        (limits.total.is_some() || limits.per_key.is_some()).then_some(limits)
    }

    /// Returns the task queues that have [`Self::concurrency_limits`].
    pub fn limited_task_queues(&self) -> BTreeSet<String> {
        let configured = self.task_queues.keys().map(|(name, _)| name.as_str());
        let data_keys = self.data.keys();
        let keyed = data_keys.filter_map(|key| KeyLimitSetting::task_queue_of(key));
        configured
            .chain(keyed)
            .filter(|name| self.concurrency_limits(name).is_some())
            .map(str::to_owned)
            .collect()
    }
}

/// Validates the limits that a change sets, and the clusters that it adds to a namespace with
/// limits. `before` is `None` for a new namespace. Removing a limit always works.
pub(crate) fn check(
    topology: &Topology,
    before: Option<&Namespace>,
    after: &Namespace,
) -> Result<(), Refusal> {
    check_key_limits(before, after)?;
    let limited = after.limited_task_queues();
    let Some(first) = limited.first() else {
        return Ok(());
    };
    let earlier = before.map(Namespace::limited_task_queues);
    let earlier = earlier.unwrap_or_default();
    if LIMITED_QUEUES_MAX.max(earlier.len()) < limited.len() {
        return Err(Refusal::Precondition(format!(
            "namespace {} already has {LIMITED_QUEUES_MAX} task queues with a concurrency limit",
            after.name
        )));
    }
    let added = limited.difference(&earlier).next();
    let is_affected = |cluster: &&ClusterName| {
        added.is_some() || before.is_some_and(|before| !before.lives_in(cluster))
    };
    let is_outdated =
        |cluster: &&ClusterName| topology.format_level(cluster) < Some(CONCURRENCY_LIMITS_FROM);
    match after.clusters.iter().filter(is_affected).find(is_outdated) {
        Some(cluster) => Err(Refusal::Precondition(format!(
            "cluster {cluster} would ignore the concurrency limit of task queue {}, because it is \
             not known to run Meridian 0.7.0 or later on every host. Upgrade or connect it first",
            added.unwrap_or(first)
        ))),
        None => Ok(()),
    }
}

fn check_key_limits(before: Option<&Namespace>, after: &Namespace) -> Result<(), Refusal> {
    for (key, value) in &after.data {
        // A key in another letter case is a mistake, and would be ignored.
        let is_meant = (key.get(..KEY_LIMIT_PREFIX.len()))
            .is_some_and(|start| start.eq_ignore_ascii_case(KEY_LIMIT_PREFIX));
        if !is_meant || before.is_some_and(|before| before.data.get(key) == Some(value)) {
            continue;
        }
        let is_name = |name: &str| {
            (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.starts_with(RESERVED_PREFIX)
        };
        if !KeyLimitSetting::task_queue_of(key).is_some_and(is_name) {
            return Err(Refusal::Invalid(format!(
                "the key of a limit per fairness key must be {KEY_LIMIT_PREFIX} and the name of a task \
                 queue, which has 1 to {NAME_BYTES_MAX} bytes and does not begin with {RESERVED_PREFIX}"
            )));
        }
        let parsed = value.parse::<KeyLimitSetting>();
        parsed.map_err(|error| Refusal::Invalid(format!("{key}: {error}")))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proto_ids::Release;

    use super::*;
    use crate::ClusterInfo;

    fn namespace(per_key: &str, clusters: &[&str]) -> Namespace {
        Namespace {
            data: [(format!("{KEY_LIMIT_PREFIX}pay"), per_key.to_owned())].into(),
            is_global: true,
            clusters: clusters.iter().map(|name| (*name).into()).collect(),
            active_cluster: "west".into(),
            ..Default::default()
        }
    }

    /// East runs 0.7.0, north 0.6.0, and south Temporal.
    fn topology() -> Topology {
        let peer = |level: Option<FormatLevel>| ClusterInfo {
            release: level.map(Release::unannounced),
            ..Default::default()
        };
        let west = ClusterInfo {
            format_level: Some(FormatLevel::V7),
            ..Default::default()
        };
        let clusters = [
            ("west", west),
            ("east", peer(Some(FormatLevel::V7))),
            ("north", peer(Some(FormatLevel::V6))),
            ("south", peer(None)),
        ];
        Topology {
            current: "west".into(),
            clusters: clusters
                .map(|(name, it)| (name.into(), Arc::new(it)))
                .into(),
        }
    }

    #[test]
    fn a_limit_per_key_must_be_a_positive_number() {
        for value in ["0", "-1", "1.5", "", "Off", "many"] {
            let invalid = namespace(value, &["west"]);
            let refused = check(&topology(), None, &invalid);
            assert!(matches!(refused, Err(Refusal::Invalid(_))), "{value}");
            assert_eq!(invalid.concurrency_limits("pay"), None);
        }
        let valid = namespace("3", &["west", "east"]);
        assert!(check(&topology(), None, &valid).is_ok());
        let per_key = valid.concurrency_limits("pay").unwrap().per_key;
        assert_eq!(per_key, NonZeroU32::new(3));
        assert!(namespace("off", &["west"]).limited_task_queues().is_empty());
    }

    #[test]
    fn a_limit_per_key_must_name_a_possible_task_queue() {
        let names = [String::new(), "/_sys/pay/1".to_owned(), "x".repeat(1_001)];
        let keys = names.map(|name| format!("{KEY_LIMIT_PREFIX}{name}"));
        for key in keys
            .into_iter()
            .chain(["meridian.concurrencyperkey/pay".to_owned()])
        {
            let mut invalid = namespace("off", &["west"]);
            invalid.data.insert(key.clone(), "1".into());
            assert!(check(&topology(), None, &invalid).is_err(), "{key}");
        }
    }

    #[test]
    fn a_limit_and_a_cluster_that_would_ignore_it_exclude_each_other() {
        for outdated in ["north", "south"] {
            let both = namespace("3", &["west", outdated]);
            let unlimited = namespace("off", &["west", outdated]);
            for before in [&unlimited, &namespace("3", &["west"])] {
                let refusal = check(&topology(), Some(before), &both).unwrap_err();
                assert!(refusal.to_string().contains(outdated), "{refusal}");
            }
            // A merge can bring both together. That must block neither a failover nor the removal.
            assert!(check(&topology(), Some(&both), &both).is_ok());
            assert!(check(&topology(), Some(&both), &unlimited).is_ok());
        }
    }
}
