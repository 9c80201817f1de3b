//! The scrub finds damaged rows, the comparison finds different copies, and neither reports a
//! healthy run.

use cluster_core::{
    Durability, MutableState, Transition,
    component::{
        activity::{ActivityRef, Heartbeat, PauseActivity, Selection, StartActivity},
        close::Terminate,
    },
};
use cluster_shard::{ShardError, Txn, stored::StoredShard};
use proto_ids::ShardId;
use proto_messages::temporal::api::{
    command::v1::{Command, StartTimerCommandAttributes, command::Attributes},
    common::v1::{Payload, Payloads, WorkflowExecution},
    enums::v1::CommandType,
};
use proto_replication::meridian::replication::v1::{
    CompareShardRunsRequest, ListShardRunsRequest, RunStanding, run_difference::Kind,
};
use schema_store::memory::{RowDamage, RunRow};

use crate::{
    two_clusters::{equal, schedule_activity},
    world::{Cluster, NAMESPACE, World, key, namespace, until},
};

pub const RUN: &str = "6a7e2b30-4c9c-4f6a-9a6c-d4c1a5b0e001";
const OTHER: &str = "7a7e2b30-4c9c-4f6a-9a6c-d4c1a5b0e002";
const DAMAGE: [RowDamage; 3] = [RowDamage::Flip, RowDamage::Drop, RowDamage::Duplicate];

/// Two replicated workflows, "wf" and "other", each with a pending activity and a long timer.
/// Replication is stopped afterwards.
async fn replicated() -> World {
    let world = World::new(1, 1).await;
    let pulling = world.east.pull().await;
    for (workflow, run) in [("wf", RUN), ("other", OTHER)] {
        let timer = Command {
            command_type: CommandType::StartTimer as i32,
            attributes: Some(Attributes::StartTimerCommandAttributes(
                StartTimerCommandAttributes {
                    timer_id: "timer".to_owned(),
                    start_to_fire_timeout: Some(prost_types::Duration {
                        seconds: 7_200,
                        nanos: 0,
                    }),
                },
            )),
            ..Default::default()
        };
        world.west.start(workflow, run).await;
        world.west.start_task(workflow, run, 2).await;
        let commands = vec![schedule_activity("a"), timer];
        world.west.complete_task(workflow, run, 3, commands).await;
        equal(&world, workflow, run).await;
    }
    pulling.stop().await;
    for cluster in [&world.west, &world.east] {
        until("visibility is written", || has_visibility(cluster)).await;
    }
    world
}

async fn has_visibility(cluster: &Cluster) -> bool {
    let store = cluster.rows.store().visibility;
    let mut has_all = store.visibility_is_complete(ShardId::new(1)).await.unwrap();
    for key in [key("wf", RUN), key("other", OTHER)] {
        let row = store
            .visibility_get(&key.namespace_id, &key.run_id)
            .await
            .unwrap();
        has_all &= row
            .is_some_and(|row| row.workflow_id == key.workflow_id && row.workflow_type == "type");
    }
    has_all
}

pub async fn list(cluster: &Cluster, scrub: bool) -> RunStanding {
    let request = ListShardRunsRequest {
        shard_id: 1,
        namespace_id: NAMESPACE.to_owned(),
        executions: vec![WorkflowExecution {
            workflow_id: "wf".to_owned(),
            run_id: RUN.to_owned(),
        }],
        scrub,
        ..Default::default()
    };
    cluster
        .client
        .list_shard_runs(request)
        .await
        .unwrap()
        .runs
        .remove(0)
}

pub async fn compare(cluster: &Cluster, theirs: RunStanding) -> Option<Kind> {
    let request = CompareShardRunsRequest {
        spans_shards: false,
        shard_id: 1,
        namespace_id: NAMESPACE.to_owned(),
        runs: vec![theirs],
    };
    let compared = cluster.client.compare_shard_runs(request).await.unwrap();
    compared
        .differences
        .first()
        .map(|difference| difference.kind())
}

/// The lines of the scrub's counters of damage and repairs.
fn findings(cluster: &Cluster) -> Vec<String> {
    let text = cluster.metrics.text();
    let lines = text
        .lines()
        .filter(|line| line.starts_with("meridian_scrub_") && line.contains("kind="));
    lines.map(str::to_owned).collect()
}

/// Writes the run again after `change`, without tasks.
async fn rewrite(cluster: &Cluster, change: fn(&mut MutableState)) {
    let (key, shard) = (key("wf", RUN), cluster.shard("wf").await);
    let write = async |txn: &mut Txn| {
        change(txn.run(&key.run_id).await?.unwrap());
        let transition = Transition {
            durability: Durability::Durable,
            ..Default::default()
        };
        txn.put(&key.run_id, transition)?;
        Ok::<_, ShardError>(())
    };
    shard
        .replicate(&key.namespace_id, &key.workflow_id, write)
        .await
        .unwrap();
}

async fn heartbeat(cluster: &Cluster) {
    let start = StartActivity {
        scheduled_event_id: 5.into(),
        attempt: 1,
        stamp: 0,
        request_id: "poll".to_owned(),
        identity: "worker".to_owned(),
    };
    cluster.ask(&key("wf", RUN), start).await;
    let payload = Payload {
        data: "half".into(),
        ..Default::default()
    };
    let heartbeat = Heartbeat {
        activity: ActivityRef::Id("a".to_owned()),
        details: Some(Payloads {
            payloads: vec![payload],
        }),
        identity: "worker".to_owned(),
    };
    cluster.ask(&key("wf", RUN), heartbeat).await;
}

#[tokio::test]
async fn damaged_history_and_state_are_reported_despite_caches_and_reloads() {
    for row in [RunRow::History, RunRow::Run, RunRow::Item] {
        for (choice, damage) in DAMAGE.into_iter().enumerate() {
            if (row, damage) == (RunRow::Run, RowDamage::Drop) {
                continue;
            }
            let World { west, east } = &replicated().await;
            // This stores any missing digest.
            assert_eq!(list(east, true).await.damaged, "");
            assert!(east.rows.damage(RUN, row, damage, 641 + choice));
            assert_ne!(list(east, true).await.damaged, "", "{row:?} {damage:?}");
            assert_ne!(list(east, false).await.damaged, "", "{row:?} {damage:?}");
            assert_eq!(findings(east).len(), 1);
            east.reload_shard("wf").await;
            let found = compare(east, list(west, false).await).await;
            assert_eq!(found, Some(Kind::Damaged), "{row:?} {damage:?}");
        }
    }
}

#[tokio::test]
async fn rewriting_a_damaged_run_does_not_hide_the_damage() {
    let east = &replicated().await.east;
    assert!(east.rows.damage(RUN, RunRow::Item, RowDamage::Drop, 1));
    east.reload_shard("wf").await;
    rewrite(east, |_| ()).await;
    assert!(list(east, true).await.damaged.contains("checksum"));
}

#[tokio::test]
async fn damage_is_no_longer_reported_once_the_rows_are_intact() {
    let east = &replicated().await.east;
    assert!(east.rows.damage(RUN, RunRow::Run, RowDamage::Flip, 640));
    assert_ne!(list(east, true).await.damaged, "");
    // The cached state is intact, and replaces the damaged record.
    rewrite(east, |_| ()).await;
    assert_eq!(list(east, false).await.damaged, "");
}

#[tokio::test]
async fn dropped_run_is_missing_although_it_is_cached() {
    let World { west, east } = &replicated().await;
    assert!(east.rows.damage(RUN, RunRow::Run, RowDamage::Drop, 0));
    assert_eq!(
        compare(east, list(west, true).await).await,
        Some(Kind::Missing)
    );
}

#[tokio::test]
async fn derived_rows_are_rebuilt_once() {
    let rows = [
        (RunRow::Pointer, "pointer"),
        (RunRow::Timer, "timer"),
        (RunRow::Visibility, "visibility"),
    ];
    for (row, label) in rows {
        for damage in DAMAGE {
            let east = &replicated().await.east;
            let (store, key) = (east.rows.store(), key("wf", RUN));
            assert!(east.rows.damage(RUN, row, damage, 0));
            for _ in 0..2 {
                let listed = list(east, true).await;
                assert_eq!((listed.damaged.as_str(), listed.is_current), ("", true));
                until("visibility is written", || has_visibility(east)).await;
            }
            let counted = format!("meridian_scrub_repairs_total{{kind=\"{label}\"}} 1");
            assert_eq!(findings(east), [counted], "{damage:?}");
            let pointer =
                store
                    .execution
                    .current_load(ShardId::new(1), &key.namespace_id, &key.workflow_id);
            assert_eq!(pointer.await.unwrap().unwrap().run_id, key.run_id);
            let stored = StoredShard::read(&store, ShardId::new(1)).await.unwrap();
            let timers = stored.tasks.iter().filter(|task| {
                task.run == key
                    && matches!(task.task.kind, cluster_core::TaskKind::UserTimer { .. })
            });
            assert_eq!(timers.count(), 1, "{row:?} {damage:?}");
        }
    }
}

#[tokio::test]
async fn missing_digest_is_computed_only_by_a_scrub_and_stored_without_replication() {
    let World { west, east } = &replicated().await;
    let original = list(west, false).await.branch_digest;
    assert!(!original.is_empty());
    rewrite(west, |run| run.versions.current_mut().digest = None).await;
    let shard = west.shard("wf").await;
    let before = west.read("wf", RUN, MutableState::clone).await.unwrap();
    let end = *shard.replication_watermark().borrow();
    let listed = list(west, false).await;
    assert!(listed.branch_digest.is_empty() && !listed.last_event_digest.is_empty());
    assert_eq!(compare(east, listed).await, None);
    let computed = list(west, true).await.branch_digest;
    assert_eq!(computed, original);
    assert_eq!(*shard.replication_watermark().borrow(), end);
    west.reload_shard("wf").await;
    let mut after = west.read("wf", RUN, MutableState::clone).await.unwrap();
    let stored = after.versions.current_mut().digest.take();
    assert_eq!(stored.unwrap().as_bytes(), &computed[..]);
    assert_eq!(after, before);
}

#[tokio::test]
async fn different_events_under_the_same_ids_are_diverged() {
    let World { west, east } = &replicated().await;
    // East writes under west's version, as after a database rollback.
    east.registry.set(vec![crate::world::namespace("east", 1)]);
    west.signal("wf", RUN, "one").await;
    east.signal("wf", RUN, "another").await;
    assert_eq!(
        compare(east, list(west, false).await).await,
        Some(Kind::Diverged)
    );
    east.signal("wf", RUN, "more").await;
    assert_eq!(
        compare(east, list(west, true).await).await,
        Some(Kind::Diverged)
    );
}

#[tokio::test]
async fn state_without_events_is_compared_in_one_direction() {
    let world = replicated().await;
    let World { west, east } = &world;
    let pause = PauseActivity {
        activities: Selection::All,
        identity: "operator".to_owned(),
        reason: String::new(),
        request_id: "pause".to_owned(),
    };
    heartbeat(west).await;
    west.ask(&key("wf", RUN), pause).await;
    assert_eq!(
        compare(east, list(west, false).await).await,
        Some(Kind::Activity)
    );
    assert_eq!(compare(west, list(east, true).await).await, None);
    let _pulling = east.pull().await;
    until("the state arrives", || async {
        compare(east, list(west, false).await).await.is_none()
    })
    .await;
    assert_eq!(
        list(west, false).await.state_digest,
        list(east, false).await.state_digest
    );
    rewrite(east, |run| {
        let mut activity = run.activities[&5.into()].clone();
        activity.heartbeat_details = None;
        run.activities = [activity].into_iter().collect();
    })
    .await;
    assert_eq!(
        compare(east, list(west, false).await).await,
        Some(Kind::Diverged)
    );
}

#[tokio::test]
async fn activity_state_of_the_own_version_is_missing_only_after_a_database_rollback() {
    let World { west, east } = &replicated().await;
    let mut lost = list(east, false).await;
    lost.activities[0].attempt += 1;
    assert_eq!(compare(west, lost.clone()).await, None);

    let mut paused = namespace("west", 1);
    paused.pause = namespaces::Pause::Rollback {
        resumes_itself: false,
    };
    west.registry.set(vec![paused]);
    assert_eq!(compare(west, lost).await, Some(Kind::Activity));
    assert_eq!(compare(west, list(east, false).await).await, None);
}

#[tokio::test]
async fn active_cluster_that_is_ahead_is_no_difference() {
    let World { west, east } = &replicated().await;
    west.ask(&key("wf", RUN), Terminate::default()).await;
    west.start("wf", "8a7e2b30-4c9c-4f6a-9a6c-d4c1a5b0e003")
        .await;
    for scrub in [false, true] {
        assert_eq!(compare(west, list(east, scrub).await).await, None);
        assert_eq!(
            compare(east, list(west, scrub).await).await,
            Some(Kind::Behind)
        );
    }
    assert_eq!(findings(west), [""; 0]);
}

#[tokio::test]
async fn concurrent_writes_cause_no_findings() {
    let world = replicated().await;
    let World { west, east } = &world;
    let _pulling = east.pull().await;
    let writes = async {
        heartbeat(west).await;
        // More batches than one page of history holds.
        for n in 0..300 {
            west.signal("wf", RUN, &n.to_string()).await;
        }
        west.ask(&key("wf", RUN), Terminate::default()).await;
        equal(&world, "wf", RUN).await;
    };
    let scrub_both = async || {
        let (active, standby) = (list(west, true).await, list(east, true).await);
        assert_eq!(
            (active.damaged.as_str(), standby.damaged.as_str()),
            ("", "")
        );
        assert_eq!(compare(west, standby).await, None);
        compare(east, active).await
    };
    let scrubs = async {
        loop {
            let found = scrub_both().await;
            assert!(matches!(found, None | Some(Kind::Behind | Kind::Activity)));
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        () = writes => {}
        () = scrubs => {}
    }
    assert_eq!(scrub_both().await, None);
    assert_eq!([findings(west), findings(east)].concat(), [""; 0]);
}
