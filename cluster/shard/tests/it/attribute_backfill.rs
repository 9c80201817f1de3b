//! Search attributes that runs carried before they were registered become searchable.

use std::sync::atomic::Ordering;

use cluster_core::{MutableState, Refusal, Start};
use cluster_shard::{CurrentChange, Txn};
use namespaces::Namespace;
use proto_ids::ShardId;
use proto_messages::{
    attributes::{DatetimeValue, SearchAttributeValue},
    temporal::api::{
        common::v1::{SearchAttributes, WorkflowType},
        taskqueue::v1::TaskQueue,
        workflowservice::v1::StartWorkflowExecutionRequest,
    },
};

use crate::world::{NS, World, at_once, key, namespace, until};

/// More runs than one page of a scan holds.
const RUNS: usize = 150;

fn keyword() -> SearchAttributeValue {
    SearchAttributeValue::Keyword("c1".to_owned())
}

/// Starts a run that stores `value` under the name `CustomerId`, as release 0.1.0 did.
async fn start_with_name(world: &World, workflow_id: &str, value: SearchAttributeValue) {
    start_with(world, workflow_id, "CustomerId", value).await;
}

async fn start_with(world: &World, workflow_id: &str, name: &str, value: SearchAttributeValue) {
    let key = key(workflow_id);
    let request = StartWorkflowExecutionRequest {
        workflow_id: workflow_id.into(),
        workflow_type: Some(WorkflowType {
            name: "kind".into(),
        }),
        task_queue: Some(TaskQueue {
            name: "queue".into(),
            ..Default::default()
        }),
        search_attributes: Some(SearchAttributes {
            indexed_fields: [(name.to_owned(), value.to_payload())].into(),
        }),
        ..Default::default()
    };
    let start = Start {
        key: key.clone(),
        request: Box::new(request),
        ..Start::default()
    };
    let insert = async |txn: &mut Txn| {
        let context = txn.decision_context();
        let (run, made) = MutableState::start(start, &context.borrowed())?;
        txn.insert(run, made.events, made.tasks, CurrentChange::Become)
            .map_err(|error| Refusal::NotReady(error.to_string()))
    };
    let shard = world.shard(workflow_id).await;
    let started = shard.transact(&key.namespace_id, &key.workflow_id, insert);
    started.await.unwrap();
}

/// Returns a world with [`RUNS`] such runs, whose rows are written and whose tasks are all done.
async fn world_with_old_runs() -> World {
    let world = World::of_one_shard();
    for n in 0..RUNS {
        start_with_name(&world, &format!("w{n}"), keyword()).await;
    }
    until("rows", || rows_with(&world, "CustomerId") == RUNS).await;
    world.shards.drain().await;
    world.restart().await
}

fn set_attributes(world: &World, config_version: i64, aliases: &[(&str, &str)]) {
    let owned = |(field, name): &(&str, &str)| ((*field).to_owned(), (*name).to_owned());
    world.registry.set(vec![Namespace {
        config_version,
        custom_search_attribute_aliases: aliases.iter().map(owned).collect(),
        ..namespace()
    }]);
}

fn row_has(world: &World, workflow_id: &str, field: &str) -> bool {
    let (namespace_id, run_id) = (NS.into(), key(workflow_id).run_id);
    let row = at_once(world.base.visibility.visibility_get(&namespace_id, &run_id)).unwrap();
    row.is_some_and(|row| row.search_attributes.get(field) == Some(&keyword()))
}

/// Returns once every task has done the work that is due within a second. Paused time advances only
/// while all tasks wait, so the machine's speed has no effect.
async fn until_idle() {
    tokio::time::pause();
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    tokio::time::resume();
}

fn rows_with(world: &World, field: &str) -> usize {
    let has_field = |n: &usize| row_has(world, &format!("w{n}"), field);
    (0..RUNS).filter(has_field).count()
}

#[tokio::test]
async fn registration_indexes_old_runs_despite_bad_ones() {
    let world = world_with_old_runs().await;
    start_with_name(&world, "wrong-type", SearchAttributeValue::Int(7)).await;
    *world.faults.unreadable.lock() = Some("w3");
    set_attributes(&world, 1, &[("Keyword01", "CustomerId")]);
    until("indexed", || rows_with(&world, "Keyword01") == RUNS - 1).await;
    assert!(!row_has(&world, "wrong-type", "Keyword01"));
    assert_eq!(rows_with(&world, "CustomerId"), 1, "only the corrupt run");
}

/// The next owner finds the attribute already registered, as after an upgrade from 0.2.0.
#[tokio::test]
async fn interrupted_backfill_resumes_after_a_crash() {
    let world = world_with_old_runs().await;
    world.shards.shard(ShardId::new(1)).await.unwrap();
    world.faults.commits.close();
    set_attributes(&world, 1, &[("Keyword01", "CustomerId")]);
    let is_committing = || world.faults.commits.waiting() > 0;
    until("the first page", is_committing).await;
    assert!(rows_with(&world, "Keyword01") < RUNS);
    let world = world.crash().await;
    until("indexed", || rows_with(&world, "Keyword01") == RUNS).await;
}

#[tokio::test]
async fn finished_backfill_is_not_repeated() {
    let world = world_with_old_runs().await;
    set_attributes(&world, 1, &[("Keyword01", "CustomerId")]);
    until("indexed", || rows_with(&world, "Keyword01") == RUNS).await;
    until_idle().await;
    world.shards.drain().await;
    let world = world.restart().await;
    // Every read of a run takes one from this counter.
    world.faults.failing_loads.store(1, Ordering::SeqCst);
    world.shards.shard(ShardId::new(1)).await.unwrap();
    until_idle().await;
    assert_eq!(world.faults.failing_loads.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn attribute_that_is_registered_again_is_indexed_again() {
    let world = world_with_old_runs().await;
    set_attributes(&world, 1, &[("Keyword01", "CustomerId")]);
    until("indexed", || rows_with(&world, "Keyword01") == RUNS).await;
    set_attributes(&world, 2, &[]);
    start_with_name(&world, "between", keyword()).await;
    until("its row", || row_has(&world, "between", "CustomerId")).await;
    set_attributes(&world, 3, &[("Keyword01", "CustomerId")]);
    until("indexed", || row_has(&world, "between", "Keyword01")).await;
}

/// A row's version rises each time the row is written.
#[tokio::test]
async fn rows_with_text_or_distant_times_are_rewritten_once() {
    let time = |text| SearchAttributeValue::Datetime(DatetimeValue::parse(text).unwrap());
    let runs = [
        ("text", "Text01", SearchAttributeValue::Text("José".into())),
        ("distant", "Datetime01", time("9999-12-31T23:59:59Z")),
        ("near", "Datetime01", time("2030-01-01T00:00:00Z")),
    ];
    let world = World::of_one_shard();
    for (workflow_id, field, value) in runs {
        start_with(&world, workflow_id, field, value).await;
    }
    let versions = || {
        ["text", "distant", "near"].map(|workflow_id| {
            let (namespace_id, run_id) = (NS.into(), key(workflow_id).run_id);
            let row = at_once(world.base.visibility.visibility_get(&namespace_id, &run_id));
            row.unwrap().map(|row| row.version)
        })
    };
    until("rows", || versions().iter().all(Option::is_some)).await;
    let [text, distant, near] = versions();
    set_attributes(&world, 1, &[("Text01", "Note")]);
    until("rewritten", || {
        versions()[0] > text && versions()[1] > distant
    })
    .await;
    until_idle().await;
    let rewritten = versions();
    assert_eq!(rewritten[2], near);
    set_attributes(&world, 2, &[("Text01", "Note"), ("Datetime01", "Due")]);
    until_idle().await;
    assert_eq!(versions(), rewritten);
}
