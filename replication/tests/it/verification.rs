//! The standing verification, and comparisons that start from its result.

use std::time::Duration;

use cluster_runtime::{Settings, settings::Value};
use proto_messages::{temporal::api::common::v1::WorkflowExecution, time};
use proto_replication::{
    meridian::replication::v1::{
        Completeness, GetVerificationRequest, RepairRunRequest, Verification, VerifyRequest,
        verification::State,
    },
    temporal::server::api::adminservice::v1::CloseShardRequest,
};
use proto_services::meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient;
use replication_verify::completeness::{Check, Purpose};
use scenarios_sim::test_env::{simulate, wall_time};
use tokio::time::Instant;

use crate::world::{Cluster, NAMESPACE, Pulling, World, key, namespace, outline, until};

mod damaged_standby;
mod many_shards;
mod rescan;
mod restarts;
mod verdicts;

const RUN: &str = "6a7e2b30-4c9c-4f6a-9a6c-d4c1a5b0e001";
const WORKFLOWS: [&str; 4] = ["wf-0", "wf-1", "wf-2", "wf-3"];

/// The run id of a workflow, whose name ends with a digit.
fn run(workflow: &str) -> String {
    format!(
        "{}{}",
        &RUN[..RUN.len() - 1],
        &workflow[workflow.len() - 1..]
    )
}

fn configure(world: &World, resent_per_second: i32) {
    let values = Settings::of([
        (
            "worker.verificationInterval",
            Value::from(Duration::from_millis(50)),
        ),
        ("worker.resyncRunsPerSecond", Value::from(resent_per_second)),
        ("system.verificationMinRuns", Value::from(0)),
    ]);
    for cluster in [&world.west, &world.east] {
        cluster.settings.publish(values.published());
    }
}

/// Starts four workflows in west, and waits until east has them.
async fn replicated(world: &World) -> (Pulling, Pulling) {
    configure(world, 1_000);
    let pulling = world.connect().await;
    for workflow in WORKFLOWS {
        world.west.start(workflow, &run(workflow)).await;
        wait_for_run(&world.east, workflow).await;
    }
    pulling
}

async fn wait_for_run(cluster: &Cluster, workflow: &str) {
    until("the run arrives", || async {
        cluster
            .read(workflow, &run(workflow), |_| ())
            .await
            .is_some()
    })
    .await;
}

/// Removes a run without any trace, as a fault of the database would.
async fn drop_row(cluster: &Cluster, workflow: &str) {
    let shard = cluster.shard(workflow).await;
    shard
        .delete_run(&key(workflow, &run(workflow)))
        .await
        .unwrap();
}

async fn reload_shard(cluster: &Cluster, workflow: &str) {
    let shard_id = cluster.shard(workflow).await.id().get();
    cluster
        .client
        .close_shard(CloseShardRequest { shard_id })
        .await
        .unwrap();
    cluster.shard(workflow).await;
}

fn client(world: &World, cluster: &str) -> ReplicationExtensionServiceClient {
    let other = if cluster == "west" {
        &world.east
    } else {
        &world.west
    };
    other.remotes.extension(&cluster.into()).unwrap()
}

async fn result(world: &World, from: &str) -> Verification {
    let request = GetVerificationRequest {
        local_only: true,
        ..Default::default()
    };
    let response = client(world, from).get_verification(request).await.unwrap();
    response.into_inner().verifications.remove(0)
}

async fn wait_for_state(world: &World, from: &str, state: State) -> Verification {
    until(state.as_str_name(), || async {
        result(world, from).await.state() == state
    })
    .await;
    result(world, from).await
}

/// Waits until west's stored record has this many pending runs.
async fn wait_for_pending(world: &World, count: usize) {
    let (store, clusters) = (&world.west.verifications, world.west.remotes.clusters());
    until("runs are pending", || async {
        let results = store.load(clusters, &"east".into()).await.unwrap();
        results.pending_runs(&NAMESPACE.into()) == count
    })
    .await;
}

/// Lets west finish a first pass, and stops its verification.
async fn verify_once(world: &World) {
    let verifier = world.west.resync();
    let verified = wait_for_state(world, "west", State::Verified).await;
    assert_eq!((verified.checked_runs, verified.is_current), (4, true));
    verifier.stop().await;
}

async fn compare(world: &World, purpose: Purpose) -> (Check, Completeness) {
    let (mut check, west) = (world.check(), &world.west);
    let compared = check.since_verified(&west.verifications, &west.settings, purpose, |_| ());
    compared.await.unwrap();
    let found = check.findings();
    (check, found)
}

fn workflows(found: &Completeness) -> Vec<&str> {
    let runs = found.differences.iter().flat_map(|d| &d.execution);
    runs.map(|run| run.workflow_id.as_str()).collect()
}

fn findings(result: &Verification) -> Vec<(&str, &str, &str)> {
    let findings = result.findings.iter();
    findings
        .map(|f| {
            (
                f.execution.as_ref().unwrap().workflow_id.as_str(),
                f.kind.as_str(),
                f.cluster.as_str(),
            )
        })
        .collect()
}

#[tokio::test]
async fn a_comparison_reads_only_the_runs_that_changed_since_the_result() {
    simulate();
    let world = World::new(2, 1).await;
    let (_west, east) = replicated(&world).await;
    verify_once(&world).await;
    east.stop().await;
    world.west.signal("wf-0", &run("wf-0"), "late").await;
    world.west.start("wf-4", &run("wf-4")).await;
    // Only a pass can find this.
    drop_row(&world.east, "wf-1").await;
    let (check, found) = compare(&world, Purpose::Switchover).await;
    assert!(check.is_resumed());
    assert_eq!(
        (found.checked_runs, workflows(&found)),
        (5, vec!["wf-0", "wf-4"])
    );
}

#[tokio::test]
async fn a_small_namespace_is_compared_in_full() {
    simulate();
    let world = World::new(2, 1).await;
    let _pulling = replicated(&world).await;
    verify_once(&world).await;
    for (min_runs, is_resumed) in [(4, true), (5, false)] {
        let settings = Settings::of([("system.verificationMinRuns", min_runs)]);
        world.west.settings.publish(settings.published());
        let (check, found) = compare(&world, Purpose::Report).await;
        assert_eq!((check.is_resumed(), found.checked_runs), (is_resumed, 4));
    }
}

#[tokio::test]
async fn a_shard_that_lost_its_log_is_compared_in_full() {
    simulate();
    let world = World::new(2, 1).await;
    let (_west, east) = replicated(&world).await;
    verify_once(&world).await;
    east.stop().await;
    world.west.signal("wf-0", &run("wf-0"), "late").await;
    reload_shard(&world.west, "wf-0").await;
    let (_, found) = compare(&world, Purpose::Switchover).await;
    assert_eq!(workflows(&found), ["wf-0"]);
}

/// The target's database went back in time, so its shards were loaded again.
#[tokio::test]
async fn a_reloaded_target_is_compared_again_and_gets_the_runs_that_it_lost() {
    simulate();
    let world = World::new(2, 1).await;
    let _pulling = replicated(&world).await;
    verify_once(&world).await;
    drop_row(&world.east, "wf-1").await;
    reload_shard(&world.east, "wf-1").await;
    let (_, found) = compare(&world, Purpose::Switchover).await;
    assert_eq!(workflows(&found), ["wf-1"]);

    let _verifier = world.west.resync();
    wait_for_run(&world.east, "wf-1").await;
    until("the repair is verified", || async {
        let result = result(&world, "west").await;
        result.state() == State::Verified && result.repaired_runs > 0
    })
    .await;
}

#[tokio::test]
async fn a_switchover_flushes_events_that_were_buffered_before_the_result() {
    simulate();
    let world = World::new(1, 1).await;
    let _pulling = replicated(&world).await;
    world.west.start_task("wf-0", &run("wf-0"), 2).await;
    world.west.signal("wf-0", &run("wf-0"), "buffered").await;
    verify_once(&world).await;
    let (mut check, found) = compare(&world, Purpose::Switchover).await;
    assert_eq!((check.is_resumed(), found.buffered_runs), (true, 1));
    world.hold().await;
    let until = Instant::now() + Duration::from_secs(20);
    check.wait_until_complete(until).await.unwrap();
    let events = outline(&world.east.history("wf-0", &run("wf-0")).await);
    assert_eq!(events[4].2, "WORKFLOW_EXECUTION_SIGNALED");
}

#[tokio::test]
async fn lag_is_no_finding_but_blocks_a_switchover() {
    simulate();
    let world = World::new(1, 1).await;
    let (_west, east) = replicated(&world).await;
    let _verifier = world.west.resync();
    wait_for_state(&world, "west", State::Verified).await;
    east.stop().await;
    world.west.signal("wf-0", &run("wf-0"), "late").await;
    let written = wall_time();
    wait_for_pending(&world, 1).await;
    // This waits for the run for longer than the verification needs to confirm a difference.
    let (_, found) = compare(&world, Purpose::Switchover).await;
    assert_eq!(workflows(&found), ["wf-0"]);
    let lagging = result(&world, "west").await;
    assert_eq!(
        (lagging.state(), lagging.differing_runs),
        (State::Verified, 0)
    );
    assert!(time::from_proto(&lagging.verified_time.unwrap()) <= time::from_proto(&written.into()));

    let _east = world.east.pull().await;
    wait_for_pending(&world, 0).await;
    assert_eq!(result(&world, "west").await.repaired_runs, 0);
}

#[tokio::test]
async fn a_run_that_only_the_standby_has_is_reported_and_not_repaired() {
    simulate();
    let world = World::new(1, 2).await;
    let _pulling = replicated(&world).await;
    drop_row(&world.west, "wf-2").await;
    let _verifiers = (world.west.resync(), world.east.resync());
    wait_for_state(&world, "east", State::Different).await;
    let both = client(&world, "west")
        .get_verification(GetVerificationRequest::default())
        .await;
    let both = both.unwrap().into_inner().verifications;
    let states: Vec<_> = both
        .iter()
        .map(|v| (v.from_cluster.as_str(), v.state()))
        .collect();
    assert_eq!(
        states,
        [("west", State::Verified), ("east", State::Different)]
    );
    assert_eq!(findings(&both[1]), [("wf-2", "missing", "west")]);
    assert_eq!(both[1].repaired_runs, 0);
}

#[tokio::test]
async fn a_damaged_active_copy_is_reported_and_not_replaced() {
    simulate();
    let world = World::new(1, 1).await;
    let _pulling = replicated(&world).await;
    let _verifier = world.west.resync();
    wait_for_state(&world, "west", State::Verified).await;
    world.west.corrupt("wf-3").await;
    reload_shard(&world.west, "wf-3").await;
    let damaged = wait_for_state(&world, "west", State::Different).await;
    assert_eq!(findings(&damaged), [("wf-3", "damaged", "west")]);
    assert_eq!(damaged.repaired_runs, 0);
    let (_, found) = compare(&world, Purpose::Report).await;
    assert_eq!(
        (found.source_cluster.as_str(), found.source_damaged_runs),
        ("west", 1)
    );

    *world.west.faults.corrupt.lock() = None;
    wait_for_state(&world, "west", State::Verified).await;
}

#[tokio::test]
async fn a_requested_pass_finds_a_dropped_row() {
    simulate();
    let world = World::new(2, 1).await;
    let _pulling = replicated(&world).await;
    configure(&world, 0);
    let _verifiers = (world.west.resync(), world.east.resync());
    wait_for_state(&world, "west", State::Verified).await;
    drop_row(&world.east, "wf-1").await;
    let request = VerifyRequest {
        namespace: "orders".to_owned(),
        local_only: false,
    };
    let mut stream = client(&world, "east")
        .verify(request)
        .await
        .unwrap()
        .into_inner();
    let mut results = Vec::new();
    while let Some(message) = stream.message().await.unwrap() {
        results.extend(message.result);
    }
    results.sort_by(|a, b| a.from_cluster.cmp(&b.from_cluster));
    let states: Vec<_> = results
        .iter()
        .map(|r| (r.state(), r.checked_runs))
        .collect();
    assert_eq!(states, [(State::Verified, 3), (State::Different, 4)]);
    assert_eq!(findings(&results[1]), [("wf-1", "missing", "east")]);
}

#[tokio::test]
async fn the_progress_of_a_pass_ends_at_the_callers_deadline() {
    simulate();
    // No verifier runs, so the request stays queued.
    let world = World::new(1, 1).await;
    let mut request = tonic::Request::new(VerifyRequest {
        namespace: "orders".to_owned(),
        local_only: true,
    });
    request.set_timeout(Duration::from_secs(3));
    let response = client(&world, "east").verify(request).await;
    let mut stream = response.unwrap().into_inner();
    let error = loop {
        match stream.message().await {
            Ok(message) => assert_eq!(message.unwrap().result, None),
            Err(error) => break error,
        }
    };
    assert_eq!(error.code(), tonic::Code::DeadlineExceeded, "{error}");
}

#[tokio::test]
async fn the_periodic_pass_finds_a_dropped_row_and_resends_the_run() {
    simulate();
    let world = World::new(2, 1).await;
    let _pulling = replicated(&world).await;
    verify_once(&world).await;
    drop_row(&world.east, "wf-1").await;
    let intervals = ["worker.verificationInterval", "worker.resyncInterval"];
    let settings = Settings::of(intervals.map(|name| (name, Duration::from_millis(50))));
    world.west.settings.publish(settings.published());
    let _verifier = world.west.resync();
    wait_for_run(&world.east, "wf-1").await;
}

#[tokio::test]
async fn another_worker_resumes_without_a_pass_and_removes_the_result_with_the_namespace() {
    simulate();
    let world = World::new(1, 1).await;
    let (_west, east) = replicated(&world).await;
    verify_once(&world).await;
    let before = result(&world, "west").await;
    east.stop().await;
    world.west.start("wf-4", &run("wf-4")).await;
    let verifier = world.west.resync();
    wait_for_pending(&world, 1).await;
    assert_eq!(
        result(&world, "west").await.full_pass_time,
        before.full_pass_time
    );

    world.west.registry.set(Vec::new());
    wait_for_pending(&world, 0).await;
    verifier.stop().await;
    world.west.registry.set(vec![namespace("west", 1)]);
    assert_eq!(result(&world, "west").await.state(), State::Pending);
}

#[tokio::test]
async fn a_temporal_cluster_is_verified_but_compared_in_full_for_a_switchover() {
    simulate();
    let world = World::beside_temporal(2, 1).await;
    let _pulling = replicated(&world).await;
    verify_once(&world).await;
    assert!(compare(&world, Purpose::Report).await.0.is_resumed());
    assert!(!compare(&world, Purpose::Switchover).await.0.is_resumed());
    let both = client(&world, "west")
        .get_verification(GetVerificationRequest::default())
        .await;
    let from_east = both.unwrap().into_inner().verifications.remove(1);
    assert_eq!(from_east.state(), State::Unknown);
    assert!(from_east.detail.contains("Temporal"), "{from_east:?}");
}

#[tokio::test]
async fn a_repair_needs_a_run_and_another_cluster_of_the_namespace() {
    simulate();
    let world = World::new(1, 1).await;
    for (run_id, from_cluster) in [("", "east"), (RUN, "west"), (RUN, "north"), (RUN, "")] {
        let request = RepairRunRequest {
            namespace_id: NAMESPACE.to_owned(),
            execution: Some(WorkflowExecution {
                workflow_id: "wf-1".to_owned(),
                run_id: run_id.to_owned(),
            }),
            from_cluster: from_cluster.to_owned(),
            ..Default::default()
        };
        let refused = client(&world, "west")
            .repair_run(request)
            .await
            .unwrap_err();
        assert_eq!(refused.code(), tonic::Code::InvalidArgument, "{refused}");
    }
}

#[tokio::test]
async fn an_older_summary_of_a_run_does_not_hide_its_buffered_signal() {
    simulate();
    let world = World::new(1, 1).await;
    let (_west, east) = replicated(&world).await;
    east.stop().await;
    let (mut check, run_id) = (world.check(), run("wf-0"));
    world.west.signal("wf-0", &run_id, "late").await;
    world.west.start_task("wf-0", &run_id, 2).await;
    check.all(|_| ()).await.unwrap();
    assert_eq!(workflows(&check.findings()), ["wf-0"]);

    world.west.signal("wf-0", &run_id, "buffered").await;
    let _east = world.east.pull().await;
    until("the workflow task's start arrives", || async {
        world.east.history("wf-0", &run_id).await.len() == 4
    })
    .await;
    // The check reads the run a second time, as it does for a pending run that has changed.
    check.all(|_| ()).await.unwrap();
    let found = check.findings();
    assert_eq!((found.lacking_runs, found.buffered_runs), (0, 1));
}

#[tokio::test]
async fn a_deletion_by_a_former_active_cluster_changes_the_standbys_instance_id() {
    simulate();
    let world = World::new(1, 1).await;
    let _pulling = replicated(&world).await;
    let shard = world.east.shard("wf-0").await;
    let before = shard.instance_id();
    // West has not received this failover, and east cannot ask north to resend the run.
    let mut failed_over = namespace("north", 3);
    failed_over.clusters.push("north".into());
    world.east.registry.set(vec![failed_over]);
    world.west.delete("wf-0", &run("wf-0")).await;
    until("the id changes", || async { shard.instance_id() != before }).await;
    assert_eq!(world.east.read("wf-0", &run("wf-0"), |_| ()).await, None);
}

fn scrubbed_runs(cluster: &Cluster) -> u64 {
    let text = cluster.metrics.text();
    let mut lines = text.lines();
    let line = lines.find(|line| line.starts_with("meridian_scrub_runs_total"));
    line.map_or(0, |line| line.rsplit(' ').next().unwrap().parse().unwrap())
}

#[tokio::test]
async fn a_lagging_run_that_a_pass_found_is_not_scrubbed_in_every_round() {
    simulate();
    let world = World::new(1, 1).await;
    let (_west, east) = replicated(&world).await;
    verify_once(&world).await;
    east.stop().await;
    world.west.signal("wf-0", &run("wf-0"), "late").await;
    let intervals = ["worker.verificationInterval", "worker.resyncInterval"];
    let settings = Settings::of(intervals.map(|name| (name, Duration::from_millis(50))));
    world.west.settings.publish(settings.published());
    let _verifier = world.west.resync();
    until("a pass has scrubbed every run", || async {
        scrubbed_runs(&world.west) >= 8
    })
    .await;
    configure(&world, 1_000);
    // Damage stops waiting for the lag after 10 s. Lag must keep its backoff beyond that.
    tokio::time::sleep(Duration::from_secs(11)).await;
    let before = scrubbed_runs(&world.west);
    tokio::time::sleep(Duration::from_secs(2)).await;
    let scrubbed = scrubbed_runs(&world.west) - before;
    assert!(scrubbed <= 1, "{scrubbed} scrubs in 2 s");
    wait_for_pending(&world, 1).await;
}

#[tokio::test]
async fn a_failover_makes_the_result_stale_until_the_next_round() {
    simulate();
    let world = World::new(1, 1).await;
    let _pulling = replicated(&world).await;
    verify_once(&world).await;
    world.fail_over("west", 11);
    assert!(!result(&world, "west").await.is_current);
    let (check, found) = compare(&world, Purpose::Switchover).await;
    assert!(check.is_resumed() && found.is_estimate);

    let _verifier = world.west.resync();
    until("the result is current", || async {
        result(&world, "west").await.is_current
    })
    .await;
}

#[tokio::test]
async fn a_comparison_names_a_different_namespace_of_the_same_name() {
    simulate();
    let world = World::new(1, 1).await;
    let mut other = namespace("east", 2);
    other.id = "another-id".into();
    world.east.registry.set(vec![other]);
    let error = world.check().all(|_| ()).await.unwrap_err().to_string();
    assert!(
        error.contains("east has a different namespace named orders"),
        "{error}"
    );
}
