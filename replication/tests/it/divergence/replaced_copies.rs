//! The operator's choice between two intact copies, and the copies that repairs keep.

use std::time::Duration;

use proto_messages::{
    temporal::api::{
        command::v1::{Command, command},
        enums::v1::CommandType,
    },
    time,
};
use proto_replication::meridian::replication::v1::{ApplyRequest, ReplacedCopy};

use super::*;

/// West is active. Both copies are intact and differ in their last event.
async fn diverged() -> World {
    let world = split().await;
    signal_all(&world.east, &["first"]).await;
    let second = Signal {
        name: "second".to_owned(),
        request_id: "request".to_owned(),
        ..Default::default()
    };
    world.west.ask(&key("wf", RUN), second).await;
    world.fail_over("west", 1);
    world
}

async fn kept(cluster: &Cluster) -> Vec<ReplacedCopy> {
    let orders = namespace("west", 1);
    cluster.replaced.list(&orders, "", "").await.unwrap()
}

async fn restore(cluster: &Cluster, workflow: &str, id: &str) -> Result<(), Status> {
    let request = RepairRunRequest {
        copy_id: id.to_owned(),
        replace_active: true,
        ..repair_request(workflow, "")
    };
    cluster.client.repair_shard_run(request).await.map(drop)
}

async fn apply_last(from: &Cluster, to: &Cluster) -> Result<(), Status> {
    let request = ApplyRequest {
        shard_id: 1,
        source_cluster: from.remotes.clusters().current_name().to_string(),
        task: Stream::all(from, to).await.pop(),
        ..Default::default()
    };
    to.client.apply(request).await.map(drop)
}

/// Applies the last task of `from`, which must be dead-lettered. Returns the cause.
async fn rejection(from: &Cluster, to: &Cluster) -> String {
    let error = apply_last(from, to).await.unwrap_err();
    assert_eq!(error.code(), Code::DataLoss, "{error}");
    error.message().to_owned()
}

#[tokio::test]
async fn without_a_known_rollback_only_an_operator_replaces_an_intact_copy() {
    let world = diverged().await;
    let (west, east) = (&world.west, &world.east);
    assert!(
        rejection(west, east)
            .await
            .contains("both copies are intact")
    );
    assert!(
        rejection(east, west)
            .await
            .contains("both copies are intact")
    );
    let automatic = RepairRunRequest {
        by_operator: false,
        ..repair_request("wf", "west")
    };
    let refused = east.client.repair_shard_run(automatic).await.unwrap_err();
    assert_eq!(refused.code(), Code::DataLoss);
    assert_eq!(signals(&east.history("wf", RUN).await), ["shared", "first"]);
    assert_eq!(
        signals(&west.history("wf", RUN).await),
        ["shared", "second"]
    );

    repair(east, "west", false).await.unwrap();
    let _pulling = east.pull().await;
    converge(&world, &["shared", "second", "first"]).await;
}

#[tokio::test]
async fn a_replaced_copy_can_be_restored_until_the_retention_has_passed() {
    let world = diverged().await;
    let east = &world.east;
    // Together they exceed the size limit of one record.
    let large = "x".repeat(900_000);
    east.registry.set(vec![namespace("east", 1)]);
    signal_all(east, &[large.as_str(); 5]).await;
    world.fail_over("west", 1);
    let before = east.history("wf", RUN).await;
    repair(east, "west", false).await.unwrap();
    let [copy] = kept(east).await.try_into().unwrap();
    let end = time::from_proto(&copy.replace_time.unwrap()).plus(Duration::from_secs(86_400));
    let expire = |now| east.replaced.expire(&east.registry, now);
    expire(end.minus(Duration::from_secs(1))).await.unwrap();

    let refused = restore(east, "other", &copy.id).await.unwrap_err();
    assert_eq!(refused.code(), Code::NotFound);
    restore(east, "wf", &copy.id).await.unwrap();
    assert!(east.history("wf", RUN).await == before);

    expire(end).await.unwrap();
    let [displaced] = kept(east).await.try_into().unwrap();
    assert_ne!(displaced.id, copy.id);
    let part = east.replaced.part(&NAMESPACE.into(), &copy.id, 4).await;
    assert_eq!(part.unwrap(), None);
}

#[tokio::test]
async fn an_automatic_repair_does_not_undo_a_restore() {
    let world = diverged().await;
    let (west, east) = (&world.west, &world.east);
    recover(&world, "west", 11);
    deliver(east, west).await;
    let [copy] = kept(west).await.try_into().unwrap();
    restore(west, "wf", &copy.id).await.unwrap();
    east.send_again("wf", RUN).await;
    assert!(rejection(east, west).await.contains("replaced it before"));
    repair(east, "west", false).await.unwrap();
    converge(&world, &["shared", "second", "first"]).await;
}

#[tokio::test]
async fn a_paused_cluster_replaces_its_losing_copy_unless_it_has_to_reapply_events() {
    for has_signal in [false, true] {
        let world = split().await;
        let (west, east) = (&world.west, &world.east);
        signal_all(east, &["first"]).await;
        match has_signal {
            true => signal_all(west, &["second"]).await,
            false => west.start_task("wf", RUN, 2).await,
        }
        recover(&world, "west", 1);
        let mut paused = (*west.registry.all()[0]).clone();
        paused.pause = namespaces::Pause::Handover {
            until: Default::default(),
        };
        west.registry.set(vec![paused]);
        assert_eq!(apply_last(east, west).await.is_err(), has_signal);
        let last = if has_signal { "second" } else { "first" };
        assert_eq!(signals(&west.history("wf", RUN).await), ["shared", last]);
        assert_eq!(kept(west).await.is_empty(), has_signal);
    }
}

#[tokio::test]
async fn a_damaged_copy_is_kept_but_cannot_be_restored() {
    let world = diverged().await;
    set_digest(&world.east, Some(BranchDigest::EMPTY)).await;
    deliver(&world.west, &world.east).await;
    let [copy] = kept(&world.east).await.try_into().unwrap();
    assert_eq!((copy.is_damaged, copy.event_count), (true, 4));
    let refused = restore(&world.east, "wf", &copy.id).await.unwrap_err();
    assert_eq!(refused.code(), Code::FailedPrecondition);
}

#[tokio::test]
async fn a_completed_history_wins_and_is_reset_for_the_losing_copys_signal() {
    let world = split().await;
    let (west, east) = (&world.west, &world.east);
    east.start_task("wf", RUN, 2).await;
    let close = Command {
        command_type: CommandType::CompleteWorkflowExecution.into(),
        attributes: Some(
            command::Attributes::CompleteWorkflowExecutionCommandAttributes(Default::default()),
        ),
        ..Default::default()
    };
    let complete = CompleteWorkflowTask {
        scheduled_event_id: 2.into(),
        started_event_id: 4.into(),
        attempt: 1,
        request: Box::new(RespondWorkflowTaskCompletedRequest {
            commands: vec![close],
            ..Default::default()
        }),
        queries_pending: false,
        cache_epoch: Default::default(),
    };
    east.ask(&key("wf", RUN), complete).await;
    let completed = east.history("wf", RUN).await;
    signal_all(west, &["second"]).await;
    recover(&world, "west", 11);
    deliver(east, west).await;
    west.reload_shard("wf").await;
    assert_eq!(west.history("wf", RUN).await, completed);
    let reset = west.current("wf").await.unwrap();
    assert_eq!(
        signals(&west.history("wf", &reset).await),
        ["shared", "second"]
    );
    let _pulling = east.pull().await;
    equal(&world, "wf", &reset).await;
}

#[tokio::test]
async fn unsent_events_of_a_replaced_copy_are_skipped() {
    let world = split().await;
    let (west, east) = (&world.west, &world.east);
    signal_all(east, &["first"]).await;
    signal_all(west, &["second", "third"]).await;
    recover(&world, "west", 11);
    deliver(east, west).await;
    let is_notice = |attributes| {
        matches!(
            attributes,
            Attributes::VerifyVersionedTransitionTaskAttributes(_)
        )
    };
    let tasks = Stream::all(west, east).await.into_iter();
    assert!(!tasks.filter_map(|task| task.attributes).any(is_notice));
    deliver(west, east).await;
    converge(&world, &["shared", "first", "second", "third"]).await;
}

#[tokio::test]
async fn a_task_in_flight_during_a_replacement_is_no_dead_letter() {
    let world = split().await;
    let (west, east) = (&world.west, &world.east);
    signal_all(east, &["first"]).await;
    signal_all(west, &["a", "b", "c"]).await;
    west.forget_backlog("wf", "east/1").await;
    signal_all(west, &["d"]).await;
    let in_flight = Stream::all(west, east).await.pop().unwrap();
    recover(&world, "west", 11);
    deliver(east, west).await;
    assert_eq!(apply(&world, &in_flight).await.unwrap(), Outcome::Skipped);
    deliver(west, east).await;
    converge(&world, &["shared", "first", "a", "b", "c", "d"]).await;
}

#[tokio::test]
async fn an_open_copy_is_not_restored_beside_a_newer_run() {
    let world = diverged().await;
    let west = &world.west;
    recover(&world, "west", 11);
    deliver(&world.east, west).await;
    let [copy] = kept(west).await.try_into().unwrap();
    west.ask(&key("wf", RUN), Terminate::default()).await;
    west.start("wf", forgotten_runs::SECOND).await;
    let before = west.history("wf", RUN).await;
    let refused = restore(west, "wf", &copy.id).await.unwrap_err();
    assert_eq!(refused.code(), Code::FailedPrecondition);
    assert!(refused.message().contains(forgotten_runs::SECOND));
    assert_eq!(west.history("wf", RUN).await, before);

    west.delete("wf", forgotten_runs::SECOND).await;
    restore(west, "wf", &copy.id).await.unwrap();
    assert_eq!(west.current("wf").await.as_deref(), Some(RUN));
}
