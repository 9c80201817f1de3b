use std::time::Duration;

use namespaces_keys::{AUTOMATIC_FAILOVER_KEY, DURABILITY_KEY};
use proto_ids::Timestamp;
use proto_messages::temporal::api::namespace::v1::BadBinaries;

use super::*;
use crate::{
    Pause,
    rules::{HANDOVER_MAX, failover::fail_over, samples},
};

const STAMP: Stamp = Stamp {
    now: Timestamp::from_millis(5_000),
    notification_version: 42,
    bounds: crate::rules::Bounds::DEFAULT,
};

fn apply(before: &Namespace, wanted: Update) -> Change {
    update(&samples::topology("west"), before, wanted, STAMP)
        .unwrap()
        .unwrap()
}

fn refuse(before: &Namespace, wanted: Update) -> String {
    update(&samples::topology("west"), before, wanted, STAMP)
        .unwrap_err()
        .to_string()
}

fn to(cluster: &str) -> Update {
    Update::of(Transition::activate(cluster), Expected::Any)
}

fn hold(handover: bool) -> Update {
    Update::of(
        if handover {
            Transition::BeginHandover(HANDOVER_MAX)
        } else {
            Transition::EndHandover
        },
        Expected::Any,
    )
}

fn described(text: &str) -> Update {
    Update {
        description: text.into(),
        ..Default::default()
    }
}

#[test]
fn failing_over_there_and_back() {
    let mut namespace = samples::global("west");
    for (i, cluster) in ["east", "west"].into_iter().cycle().take(12).enumerate() {
        let change = apply(&namespace, to(cluster));
        assert!(change.publish.is_some());
        let after = change.namespace;
        assert!(after.failover_version > namespace.failover_version);
        assert_eq!(
            samples::topology("west")
                .cluster_of(after.failover_version)
                .as_str(),
            cluster
        );
        assert_eq!(after.config_version, namespace.config_version);
        assert_eq!(after.failover_notification_version, 42);
        assert_eq!(after.failover_history.len(), (i + 1).min(10));
        assert_eq!(
            after.failover_history.last().unwrap().1,
            after.failover_version
        );
        namespace = after;
    }
    assert_eq!(namespace.failover_version.get(), 601);
    assert_eq!(namespace.failover_history[0].1.get(), 102);
}

#[test]
fn switchovers_do_not_end_the_minimum_time_after_a_forced_failover() {
    for (policy, is_remembered) in [("on,interval=300", true), ("on,interval=0", false)] {
        let mut namespace = apply(&samples::global("west"), to("east")).namespace;
        let data = &mut namespace.data;
        data.insert(DURABILITY_KEY.into(), "sync:west,east".into());
        data.insert(AUTOMATIC_FAILOVER_KEY.into(), policy.into());
        for target in ["west", "east"].into_iter().cycle().take(12) {
            let here = samples::topology(namespace.active_cluster.as_str());
            namespace.pause = Pause::Handover { until: STAMP.now };
            fail_over(&here, &mut namespace, &target.into(), STAMP).unwrap();
        }

        assert_eq!(namespace.last_forced_failover().is_some(), is_remembered);
        assert_eq!(namespace.failover_history.len(), 10);
        assert_eq!(namespace.failover_history[9].1, namespace.failover_version);
    }
}

#[test]
fn naming_the_active_cluster_keeps_the_version_and_ends_handover() {
    let held = apply(&samples::global("west"), hold(true)).namespace;
    assert!(held.pause.is_on());
    let after = apply(&held, to("west")).namespace;
    assert!(!after.pause.is_on());
    assert_eq!(after.failover_version.get(), 1);
    assert!(after.failover_history.is_empty());
    let over = apply(&held, to("east")).namespace;
    assert!(!over.pause.is_on());
    assert_eq!(over.failover_version.get(), 2);
}

#[test]
fn handover_has_conditions() {
    let global = samples::global("west");
    assert!(refuse(&samples::local(), hold(true)).contains("not a global namespace"));
    let alone = Namespace {
        clusters: vec!["west".into()],
        ..global.clone()
    };
    assert!(refuse(&alone, hold(true)).contains("two replicated clusters"));
    let old = Namespace {
        state: 2,
        ..global.clone()
    };
    assert!(refuse(&old, hold(true)).contains("registered"));
    let held = apply(&global, hold(true)).namespace;
    assert_eq!(held.config_version, global.config_version);
    let deprecated = Update {
        state: NamespaceState::Deprecated,
        ..Default::default()
    };
    assert!(refuse(&held, deprecated).contains("replication state"));
    assert!(!apply(&held, hold(false)).namespace.pause.is_on());
}

#[test]
fn one_call_changes_settings_or_the_active_cluster() {
    let both = Update {
        description: "new".into(),
        ..to("east")
    };
    assert_eq!(
        refuse(&samples::global("west"), both),
        "Cannot set active cluster to current cluster when other parameters are set."
    );
    assert_eq!(
        refuse(&samples::global("west"), to("mars")),
        "Invalid cluster name: mars."
    );
    assert_eq!(
        refuse(&samples::local(), to("east")),
        "Invalid local namespace active cluster."
    );
}

#[test]
fn settings_are_merged_and_counted() {
    let before = Namespace {
        data: [
            ("a".to_owned(), "1".to_owned()),
            ("b".to_owned(), "1".to_owned()),
        ]
        .into(),
        ..samples::global("west")
    };
    let config = NamespaceConfig {
        workflow_execution_retention_ttl: Some(time::duration_to_proto(Duration::from_secs(
            172_800,
        ))),
        bad_binaries: Some(BadBinaries {
            binaries: [("x".to_owned(), Default::default())].into(),
        }),
        custom_search_attribute_aliases: [("Keyword01".to_owned(), "Region".to_owned())].into(),
        ..Default::default()
    };
    let wanted = Update {
        data: [("b".to_owned(), "2".to_owned())].into(),
        config: Some(config),
        ..described("new")
    };
    let after = apply(&before, wanted.clone()).namespace;
    assert_eq!(
        (after.data["a"].as_str(), after.data["b"].as_str()),
        ("1", "2")
    );
    assert_eq!(after.retention, Duration::from_secs(172_800));
    assert_eq!(after.config_version, before.config_version + 1);
    assert_eq!(after.failover_version, before.failover_version);
    assert_eq!(after.bad_binaries["x"].create_time.unwrap().seconds, 5);

    let mut other = wanted.config.unwrap();
    other.custom_search_attribute_aliases = [("Keyword01".to_owned(), "Zone".to_owned())].into();
    let taken = Update {
        config: Some(other),
        ..Default::default()
    };
    assert_eq!(
        refuse(&after, taken),
        "Custom search attribute field name already allocated."
    );

    // A name that is there stays where it is, and an empty one frees its field.
    let alias = |field: &str, name: &str| Update {
        config: Some(NamespaceConfig {
            custom_search_attribute_aliases: [(field.to_owned(), name.to_owned())].into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let again = update(
        &samples::topology("west"),
        &after,
        alias("Keyword02", "Region"),
        STAMP,
    );
    assert!(again.unwrap().is_none());
    let freed = apply(&after, alias("Keyword01", "")).namespace;
    let renamed = apply(&freed, alias("Keyword01", "Zone")).namespace;
    let names = renamed.custom_search_attribute_aliases;
    assert_eq!(
        (names.name("Keyword01"), names.field("Region")),
        (Some("Zone"), None)
    );

    let forget = |sum: &str| Update {
        delete_bad_binary: sum.into(),
        ..Default::default()
    };
    assert!(apply(&after, forget("x")).namespace.bad_binaries.is_empty());
    assert_eq!(
        refuse(&after, forget("y")),
        "Bad binary checksum y doesn't exists."
    );
    let nothing = update(&samples::topology("west"), &after, Update::default(), STAMP).unwrap();
    assert!(nothing.is_none());
}

#[test]
fn promotion_gives_the_first_version_and_clusters_come_after() {
    let promote = Update {
        promote: true,
        ..Default::default()
    };
    let change = apply(&samples::local(), promote);
    assert!(change.publish.is_none());
    let global = change.namespace;
    assert!(global.is_global);
    assert_eq!(global.failover_version.get(), 1);
    let spread = Update {
        clusters: vec!["west".into(), "east".into()],
        ..Default::default()
    };
    let change = apply(&global, spread);
    assert!(change.publish.is_some());
    assert_eq!(change.namespace.config_version, global.config_version + 1);
    // The cluster that is removed is notified of it once more.
    let shrink = Update {
        clusters: vec!["west".into()],
        ..Default::default()
    };
    let change = apply(&change.namespace, shrink);
    assert!(change.publish.is_some());
    assert!(apply(&change.namespace, described("x")).publish.is_none());
}

#[test]
fn states_only_go_down() {
    let of = |state| Update {
        state,
        ..Default::default()
    };
    let old = apply(&samples::local(), of(NamespaceState::Deprecated)).namespace;
    assert_eq!(
        refuse(&old, of(NamespaceState::Registered)),
        "Invalid namespace state update."
    );
    let gone = apply(&old, of(NamespaceState::Deleted)).namespace;
    assert!(gone.is_deleted());
    assert!(deprecate(&gone, true, STAMP).is_err());
    assert!(deprecate(&old, true, STAMP).unwrap().is_none());
    assert!(deprecate(&samples::global("west"), false, STAMP).is_err());
}

#[test]
fn a_hold_since_a_restore_ends_with_a_higher_version_only() {
    let mut restored = samples::global("west");
    restored.pause = Pause::Rollback {
        resumes_itself: false,
    };
    assert!(refuse(&restored, hold(false)).contains("restored from a backup"));
    assert!(refuse(&restored, hold(true)).contains("restored from a backup"));
    let own = restored.active_cluster.clone();
    let before = restored.failover_version;
    let here = apply(&restored, to(own.as_str()));
    assert!(!here.namespace.pause.is_on() && here.namespace.failover_version > before);
    assert_eq!(here.namespace.active_cluster, own);
    assert!(here.publish.is_some(), "the others hear of it");
    let other = if own.as_str() == "west" {
        "east"
    } else {
        "west"
    };
    let there = apply(&restored, to(other)).namespace;
    assert!(!there.pause.is_on() && there.failover_version > before);
    assert_eq!(there.active_cluster.as_str(), other);
}

#[test]
fn a_removed_limit_per_key_leaves_no_key_in_the_data() {
    let mut before = samples::global("west");
    before.data.insert("feature".into(), "off".into());
    let without_limit = before.data.clone();
    let limit: KeyLimitSetting = "2".parse().unwrap();
    before.data.extend(limit.to_data("pay"));
    let removal = Update {
        data: KeyLimitSetting::Off.to_data("pay"),
        ..Default::default()
    };
    assert_eq!(apply(&before, removal).namespace.data, without_limit);
}
