//! A standby's damaged copy: its replacement, and its effect on a switchover.

use proto_replication::meridian::replication::v1::{ListShardRunsRequest, run_difference::Kind};
use replication_verify::completeness::is_complete;
use schema_store::memory::{RowDamage, RunRow};

use super::*;

const DAMAGED: &str = "wf-1";

/// Scrubs east's copy. Returns the description of its damage, which is empty if it is intact.
async fn scrub(world: &World) -> String {
    let request = ListShardRunsRequest {
        shard_id: 1,
        namespace_id: NAMESPACE.to_owned(),
        executions: vec![WorkflowExecution {
            workflow_id: DAMAGED.to_owned(),
            run_id: run(DAMAGED),
        }],
        scrub: true,
        ..Default::default()
    };
    let mut listed = world.east.client.list_shard_runs(request).await.unwrap();
    let listed = listed.runs.remove(0);
    assert!(!listed.gone);
    listed.damaged
}

/// Damages east's history, and lets a scrub find it.
async fn damage(world: &World) {
    assert_eq!(scrub(world).await, "");
    let rows = &world.east.rows;
    assert!(rows.damage(&run(DAMAGED), RunRow::History, RowDamage::Flip, 0));
    assert_ne!(scrub(world).await, "");
}

/// Lets east store a finding of damage without repairing it, and stops its verification.
async fn store_finding(world: &World) {
    configure(world, 0);
    damage(world).await;
    let verifier = world.east.resync();
    let result = wait_for_state(world, "east", State::Different).await;
    assert_eq!(findings(&result), [(DAMAGED, "damaged", "east")]);
    verifier.stop().await;
}

#[tokio::test]
async fn a_damaged_standby_copy_is_replaced_automatically() {
    simulate();
    let world = World::new(1, 1).await;
    let _pulling = replicated(&world).await;
    let intact = world.west.history(DAMAGED, &run(DAMAGED)).await;
    damage(&world).await;
    let _verifier = world.east.resync();
    until("the replacement is verified", || async {
        let result = result(&world, "east").await;
        result.state() == State::Verified && result.repaired_runs > 0
    })
    .await;
    assert_eq!(scrub(&world).await, "");
    let replaced = world.east.history(DAMAGED, &run(DAMAGED)).await;
    assert_eq!(outline(&replaced), outline(&intact));
    for (replaced, intact) in replaced.iter().zip(&intact) {
        assert_eq!(replaced.attributes, intact.attributes);
    }
}

#[tokio::test]
async fn damage_that_the_target_has_found_blocks_a_switchover() {
    simulate();
    let world = World::new(1, 1).await;
    let _pulling = replicated(&world).await;
    verify_once(&world).await;
    store_finding(&world).await;
    // The run has not changed, so only east's report can name it.
    let (check, found) = compare(&world, Purpose::Switchover).await;
    assert!(check.is_resumed() && !is_complete(&found));
    assert_eq!(workflows(&found), [DAMAGED]);
    assert_eq!(found.differences[0].kind(), Kind::Damaged);
}

#[tokio::test]
async fn a_damaged_copy_of_a_run_that_the_active_cluster_deleted_blocks_no_switchover() {
    simulate();
    let world = World::new(1, 1).await;
    let _pulling = replicated(&world).await;
    store_finding(&world).await;
    // Retention deletes a run in the same way, without replicating the deletion.
    drop_row(&world.west, DAMAGED).await;
    let (_, found) = compare(&world, Purpose::Switchover).await;
    assert!(is_complete(&found), "{found:?}");
    assert_ne!(scrub(&world).await, "");
}

#[tokio::test]
async fn reporting_known_damage_does_not_scrub_the_run_again() {
    simulate();
    let world = World::new(1, 1).await;
    let _pulling = replicated(&world).await;
    verify_once(&world).await;
    store_finding(&world).await;
    let before = scrubbed_runs(&world.east);
    let (_, found) = compare(&world, Purpose::Report).await;
    assert_eq!(workflows(&found), [DAMAGED]);
    assert!(before > 0);
    assert_eq!(scrubbed_runs(&world.east), before);
}

#[tokio::test]
async fn a_repair_resends_missing_runs_but_not_damaged_copies() {
    simulate();
    let world = World::new(1, 1).await;
    let _pulling = replicated(&world).await;
    damage(&world).await;
    drop_row(&world.east, "wf-2").await;
    let mut check = world.check();
    check.all(|_| ()).await.unwrap();
    assert_eq!(check.findings().lacking_runs, 2);
    assert_eq!(check.send_again().await, Ok(1));
    wait_for_run(&world.east, "wf-2").await;
}
