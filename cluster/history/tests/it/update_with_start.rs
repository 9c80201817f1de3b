//! Update-with-start: one call that finds or makes the run that takes its update.

use std::{sync::Arc, time::Duration};

use cluster_runtime::settings::Value;
use proto_messages::{
    meridian::history::v1 as history,
    temporal::api::{
        enums::v1::{
            UpdateWorkflowExecutionLifecycleStage as Stage, WorkflowIdConflictPolicy as Conflict,
        },
        errordetails::v1::MultiOperationExecutionFailure,
        workflowservice::v1::{
            self as api, execute_multi_operation_response::response::Response as Of,
        },
    },
};
use tokio::task::JoinHandle;
use tonic::{Code, Status};

use crate::{
    updates::{accept, answering, complete, failure, reject, update_request},
    world::*,
};

type Both = (
    api::StartWorkflowExecutionResponse,
    api::UpdateWorkflowExecutionResponse,
);

/// Makes the call in the background; `start` tells one start of the id from another.
fn send(
    world: &Arc<World>,
    start: &str,
    update: &str,
    conflict: Conflict,
) -> JoinHandle<Result<Both, Status>> {
    let call = history::ExecuteMultiOperationRequest {
        namespace_id: NS.into(),
        start: Some(api::StartWorkflowExecutionRequest {
            request_id: start.into(),
            workflow_id_conflict_policy: conflict.into(),
            ..start_request("w")
        }),
        update: Some(update_request("w", update, Stage::Completed)),
        gateway_attempt: None,
    };
    let world = world.clone();
    tokio::spawn(async move {
        let answer = world.history.execute_multi_operation(call).await?;
        let mut ends = answer.responses.into_iter().filter_map(|r| r.response);
        match (ends.next(), ends.next()) {
            (Some(Of::StartWorkflow(start)), Some(Of::UpdateWorkflow(update))) => {
                Ok((start, update))
            }
            other => panic!("{other:?}"),
        }
    })
}

async fn ended(sent: JoinHandle<Result<Both, Status>>) -> Result<Both, Status> {
    let sent = tokio::time::timeout(Duration::from_secs(15), sent).await;
    sent.expect("an answer within 15 s").expect("no panic")
}

/// The codes of both operations.
fn codes(refused: &Status) -> Vec<Code> {
    let failure = cluster_rpc::status::decode_detail::<MultiOperationExecutionFailure>(refused);
    let statuses = failure.expect("a status for each").statuses;
    statuses.iter().map(|s| Code::from_i32(s.code)).collect()
}

#[tokio::test]
async fn the_first_workflow_task_of_a_new_run_brings_the_update() {
    let world = Arc::new(World::new().await);
    let sent = send(&world, "one", "a", Conflict::Fail);
    let task = world.poll().await;
    let asked = &task.messages[0];
    let answers = vec![accept(asked), complete(asked)];
    world
        .complete_with(answering(&task, answers))
        .await
        .unwrap();
    let (start, update) = ended(sent).await.unwrap();
    assert_eq!((start.started, update.stage()), (true, Stage::Completed));

    // What is known is not done again, whatever the policy; another update of the same start is.
    let (again, same) = ended(send(&world, "two", "a", Conflict::TerminateExisting))
        .await
        .unwrap();
    assert_eq!((again.started, &again.run_id), (false, &start.run_id));
    assert_eq!(same.outcome, update.outcome);
    let sent = send(&world, "one", "b", Conflict::Fail);
    let task = world.poll().await;
    let refusal = answering(&task, vec![reject(&task.messages[0])]);
    world.complete_with(refusal).await.unwrap();
    assert_eq!(failure(&ended(sent).await.unwrap().1), "no");
}

#[tokio::test]
async fn a_refusal_on_a_task_that_is_stored_reaches_the_caller() {
    let world = Arc::new(World::new().await);
    let sent = send(&world, "one", "a", Conflict::Fail);
    let task = world.poll().await;
    let refusal = answering(&task, vec![reject(&task.messages[0])]);
    world.complete_with(refusal).await.unwrap();
    let (start, update) = ended(sent).await.unwrap();
    assert_eq!((start.started, failure(&update)), (true, "no"));
    assert_eq!(world.events("w", "").await.len(), 4, "the run goes on");
}

#[tokio::test]
async fn a_running_workflow_is_updated_only_when_the_policy_says_so() {
    let world = Arc::new(World::new().await);
    let run = world.start("w").await;
    let task = world.poll().await;
    let refused = ended(send(&world, "two", "a", Conflict::Fail)).await;
    let refused = refused.unwrap_err();
    assert_eq!(refused.code(), Code::AlreadyExists);
    assert_eq!(codes(&refused), [Code::AlreadyExists, Code::Aborted]);

    // The run closes without having taken the update: a new one gets it.
    let sent = send(&world, "two", "a", Conflict::UseExisting);
    let key = proto_ids::RunKey::new(NS, "w", run.as_str());
    let shard = world
        .shards
        .for_workflow(&key.namespace_id, &key.workflow_id);
    let shard = shard.await.unwrap();
    while shard
        .read(&key, |ms| ms.updates_in_flight.len())
        .await
        .unwrap()
        == 0
    {
        tokio::task::yield_now().await;
    }
    world
        .complete(&task, complete_workflow("done"))
        .await
        .unwrap();
    let task = world.poll().await;
    assert_eq!(task.messages.len(), 1);
    // That one closes without it, too, and the call made it: the caller learns it.
    world
        .complete(&task, complete_workflow("done"))
        .await
        .unwrap();
    let refused = ended(sent).await.unwrap_err();
    assert_eq!(codes(&refused), [Code::Ok, Code::NotFound]);
}

#[tokio::test]
async fn starts_that_race_bring_their_updates_to_one_run() {
    let world = Arc::new(World::new().await);
    let sent = ["a", "b"].map(|id| send(&world, id, id, Conflict::UseExisting));
    all_wait().await;
    let task = world.poll().await;
    assert_eq!(task.messages.len(), 2);
    let answers = task.messages.iter().flat_map(|m| [accept(m), complete(m)]);
    world
        .complete_with(answering(&task, answers.collect()))
        .await
        .unwrap();
    let [one, other] = sent;
    let (one, other) = (ended(one).await.unwrap().0, ended(other).await.unwrap().0);
    assert!(one.run_id == other.run_id && one.started != other.started);
}

#[tokio::test]
async fn an_update_follows_to_one_run_of_somebody_else_and_no_farther() {
    let world = Arc::new(World::new().await);
    world.start("w").await;
    let sent = send(&world, "mine", "a", Conflict::UseExisting);
    for request_id in ["second", "third"] {
        all_wait().await;
        assert!(!sent.is_finished());
        let replacing = api::StartWorkflowExecutionRequest {
            request_id: request_id.into(),
            workflow_id_conflict_policy: Conflict::TerminateExisting.into(),
            ..start_request("w")
        };
        world.start_with(replacing).await.unwrap();
    }
    assert_eq!(ended(sent).await.unwrap_err().code(), Code::Aborted);
}

#[tokio::test]
async fn limits_of_updates_are_told_as_those_of_the_second_operation() {
    for (limit, code) in [
        ("history.maxInFlightUpdates", Code::ResourceExhausted),
        ("history.maxTotalUpdates", Code::FailedPrecondition),
    ] {
        let world = Arc::new(World::with(vec![(limit, Value::Int(1))]).await);
        let _first = send(&world, "one", "a", Conflict::Fail);
        world.poll().await;
        let refused = ended(send(&world, "two", "b", Conflict::UseExisting)).await;
        let refused = refused.unwrap_err();
        assert_eq!(
            (refused.code(), codes(&refused)),
            (code, vec![Code::Aborted, code])
        );
    }
}
