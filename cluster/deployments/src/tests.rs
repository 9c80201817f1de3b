//! Tests of routing, limits and the merge rule.

use proptest::prelude::*;
use proto_ids::{FailoverVersion, Timestamp};
use proto_messages::{
    meridian::record::v1::VersionDirective,
    temporal::api::{
        enums::v1::TaskQueueType::{Activity, Workflow},
        workflowservice::v1::UpdateWorkerDeploymentVersionMetadataRequest,
    },
};

use crate::{merge::TOMBSTONES_MAX, *};

const LIMITS: Limits = Limits {
    deployments: 1,
    versions: 3,
    task_queues: 2,
    bytes: 2 << 20,
};

fn build(id: &str) -> Version {
    version::new("shop", id)
}

/// The clock runs backwards with each failover, which must not matter.
fn edit(
    before: &Deployments,
    failover_version: i64,
    change: impl FnOnce(&mut Editor) -> Result<(), Error>,
) -> Result<Deployments, Error> {
    edit_within(LIMITS, before, failover_version, change)
}

fn edit_within(
    limits: Limits,
    before: &Deployments,
    failover_version: i64,
    change: impl FnOnce(&mut Editor) -> Result<(), Error>,
) -> Result<Deployments, Error> {
    let now = Timestamp::from_millis(1_000 - failover_version);
    let mut editor = Editor::new(before, FailoverVersion::new(failover_version), now, limits);
    change(&mut editor)?;
    Ok(editor.finish())
}

/// Versions `a` and `b` poll the task queue `q`, and `a` is current.
fn shop() -> Deployments {
    let created = edit(&Deployments::default(), 1, |e| {
        e.register(&build("a"), "q", Workflow)?;
        e.register(&build("b"), "q", Workflow)?;
        e.set_current("shop", "a", Caller::default())
    });
    created.unwrap()
}

fn target(deployments: &Deployments, workflow_id: &str) -> Option<Version> {
    deployments
        .destination("q", Workflow, workflow_id, None)
        .cloned()
}

fn set_metadata(editor: &mut Editor, id: &str, key: &str) -> Result<(), Error> {
    let request = UpdateWorkerDeploymentVersionMetadataRequest {
        upsert_entries: [(key.to_owned(), Default::default())].into(),
        ..Default::default()
    };
    editor.update_metadata(&build(id), &request)
}

#[test]
fn a_change_of_status_keeps_the_metadata_that_another_cluster_set() {
    let west = edit(&shop(), 1, |e| set_metadata(e, "a", "west")).unwrap();
    let east = edit(&shop(), 2, |e| {
        e.set_current("shop", "b", Caller::default())
    })
    .unwrap();
    let merged = west.merged(&east.to_wire());
    assert_eq!(merged, east.merged(&west.to_wire()));
    let version = merged.version(&build("a")).unwrap();
    assert!(version.state.metadata.contains_key("west") && !version.is_active());
    assert_ne!(version.state.last_deactivation_time, 0);
}

#[test]
fn raising_the_ramp_only_adds_workflows() {
    let ramped = |percentage| -> Vec<u32> {
        let all = edit(&shop(), 1, |e| {
            e.set_ramp("shop", "b", percentage, Caller::default())
        })
        .unwrap();
        (0..1_000)
            .filter(|n| target(&all, &format!("order-{n}")) == Some(build("b")))
            .collect()
    };
    assert_eq!((ramped(0.0).len(), ramped(100.0).len()), (0, 1_000));
    let (tenth, half) = (ramped(10.0), ramped(50.0));
    assert!((70..130).contains(&tenth.len()) && (450..550).contains(&half.len()));
    assert!(tenth.iter().all(|n| half.contains(n)));
}

#[test]
fn activities_are_pinned_only_on_task_queues_of_the_version() {
    let all = edit(&shop(), 1, |e| e.register(&build("b"), "q", Activity)).unwrap();
    let directive = VersionDirective {
        pinned: Some(build("b")),
        use_ramping: false,
    };
    let destination = |queue, kind| all.destination(queue, kind, "w", Some(&directive)).cloned();
    assert_eq!(destination("q", Activity), Some(build("b")));
    assert_eq!(destination("other", Activity), None);
    assert_eq!(destination("other", Workflow), Some(build("b")));
}

#[test]
fn limits_admit_the_maximum_and_reject_more() {
    let full = edit(&shop(), 1, |e| {
        e.register(&build("c"), "q", Workflow)?;
        e.register(&build("c"), "r", Workflow)?;
        e.register(&build("c"), "r", Activity)
    });
    let (full, huge) = (full.unwrap(), "q".repeat(1 << 20));
    for (version, queue) in [
        (build("c"), "s"),
        (build("d"), "q"),
        (version::new("other", "a"), "q"),
        (build("a"), &huge),
    ] {
        let result = edit(&full, 1, |e| e.register(&version, queue, Workflow));
        assert!(matches!(result, Err(Error::Limit(_))), "{version:?}");
    }
}

#[test]
fn a_poller_after_a_forced_failover_does_not_erase_unreplicated_routing() {
    let east = edit(&Deployments::default(), 2, |e| {
        e.register(&build("a"), "q", Workflow)
    })
    .unwrap();
    assert_eq!(
        target(&east.merged(&shop().to_wire()), "w"),
        Some(build("a"))
    );
}

#[test]
fn the_later_failover_decides_the_routing() {
    let west = edit(&shop(), 1, |e| e.set_current("shop", "", Caller::default())).unwrap();
    let east = edit(&shop(), 2, |e| {
        e.set_current("shop", "b", Caller::default())
    })
    .unwrap();
    assert_eq!(target(&west.merged(&east.to_wire()), "w"), Some(build("b")));
}

#[test]
fn setting_the_same_version_after_a_failover_overrides_an_unreplicated_change() {
    let set = |id, version| {
        edit(&shop(), version, |e| {
            e.set_current("shop", id, Caller::default())
        })
        .unwrap()
    };
    assert_eq!(set("a", 1), shop());
    assert_eq!(
        target(&set("a", 2).merged(&set("b", 1).to_wire()), "w"),
        Some(build("a"))
    );
}

#[test]
fn a_deletion_holds_unless_the_version_became_current() {
    let east = edit(&shop(), 2, |e| e.delete_version(&build("b"), None, false)).unwrap();
    assert!(east.merged(&shop().to_wire()).version(&build("b")).is_err());
    let west = edit(&shop(), 1, |e| {
        e.set_current("shop", "b", Caller::default())
    })
    .unwrap();
    assert_eq!(target(&east.merged(&west.to_wire()), "w"), Some(build("b")));
}

#[test]
fn tombstones_are_bounded_on_both_clusters() {
    let (mut active, mut standby) = (shop(), shop());
    for n in 1..50 {
        let version = build(&n.to_string());
        active = edit(&active, n, |e| e.ensure_version(&version)).unwrap();
        standby = standby.merged(&active.to_wire());
        active = edit(&active, n, |e| e.delete_version(&version, None, false)).unwrap();
        standby = standby.merged(&active.to_wire());
    }
    assert_eq!(active, standby);
    assert_eq!(active.records()["shop"].versions.len(), 2 + TOMBSTONES_MAX);
}

#[test]
fn deletions_replicate_although_the_clock_stands_still() {
    let (mut active, mut standby) = (Deployments::default(), Deployments::default());
    for n in 100..150 {
        let name = n.to_string();
        active = edit(&active, 1, |e| e.ensure(&name, "")).unwrap();
        standby = standby.merged(&active.to_wire());
        active = edit(&active, 1, |e| e.delete(&name)).unwrap();
        standby = standby.merged(&active.to_wire());
    }
    assert_eq!(active, standby);
}

#[test]
fn deleted_versions_make_room_on_both_clusters() {
    let (mut active, mut standby) = (shop(), shop());
    let large = "q".repeat(400_000);
    for n in 1..10 {
        let (version, stale) = (build(&n.to_string()), active.to_wire());
        active = edit(&active, n, |e| e.register(&version, &large, Workflow)).unwrap();
        active = edit(&active, n, |e| e.delete_version(&version, None, false)).unwrap();
        standby = standby.merged(&active.to_wire()).merged(&stale);
    }
    assert_eq!(active, standby);
    let route = active.route(&large, Workflow).unwrap();
    assert_eq!(route.deleted_versions, [build("8"), build("9")]);
}

#[test]
fn a_full_deployment_leaves_room_for_others_until_the_namespace_is_full() {
    let limits = Limits {
        deployments: 3,
        ..LIMITS
    };
    let mut editor = Editor::new(&shop(), Default::default(), Default::default(), limits);
    let large = "q".repeat(1_000_000);
    let mut register = |name| editor.register(&version::new(name, "a"), &large, Workflow);
    assert_eq!((register("shop"), register("second")), (Ok(()), Ok(())));
    assert!(matches!(register("third"), Err(Error::Limit(text)) if text.contains("namespace")));
}

#[test]
fn a_change_shares_the_routes_of_other_task_queues_and_changes_the_digest() {
    let before = shop();
    let after = edit(&before, 1, |e| e.register(&build("b"), "r", Workflow)).unwrap();
    let [old, new] = [&before, &after].map(|all| all.route("q", Workflow).unwrap());
    assert!(std::sync::Arc::ptr_eq(old, new));
    assert_ne!(before.digest(), after.digest());
}

proptest! {
    #[test]
    fn clusters_converge_in_any_order(steps in prop::collection::vec((0..3usize, 0..9, 0..3usize), 0..40)) {
        let mut clusters = [shop(), shop(), Deployments::default()];
        for (at, action, n) in steps {
            let id = ["a", "b", "c"][n];
            // Room for two large task queues, so that deleted versions lose theirs.
            let limits = Limits { bytes: 900, ..LIMITS };
            let changed = edit_within(limits, &clusters[at], at as i64 + 1, |e| match action {
                0 => e.register(&build(id), ["q", "r", "s"][at], Workflow),
                6 => e.register(&build(id), &"large".repeat(60), Workflow),
                1 => e.set_current("shop", ["a", "b", ""][n], Caller::default()),
                2 => e.set_ramp("shop", id, 10.0, Caller::default()),
                3 | 4 => e.delete_version(&build(id), None, true),
                8 => set_metadata(e, id, ["x", "y", "z"][at]),
                _ => e.delete("shop"),
            });
            clusters[at] = changed.unwrap_or_else(|_| clusters[at].merged(&clusters[n].to_wire()));
            let rebuilt = Deployments::from(clusters[at].to_wire());
            prop_assert_eq!(rebuilt.digest(), clusters[at].digest());
            for queue in ["q", "r", "s"] {
                prop_assert_eq!(rebuilt.route(queue, Workflow), clusters[at].route(queue, Workflow));
            }
        }
        let [x, y, z] = &clusters;
        let merged = x.merged(&y.to_wire()).merged(&z.to_wire());
        prop_assert_eq!(&merged, &z.merged(&y.merged(&x.to_wire()).to_wire()));
        prop_assert_eq!(&merged, &y.merged(&z.to_wire()).merged(&x.to_wire()));
        prop_assert_eq!(&merged, &merged.merged(&x.to_wire()));
        for current in merged.iter().filter_map(DeploymentView::current) {
            prop_assert!(merged.version(&current).is_ok());
        }
    }
}
