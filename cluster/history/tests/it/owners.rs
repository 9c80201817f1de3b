//! Two processes that both take a shard for theirs.

use proto_messages::meridian::history::v1 as history;

use crate::world::*;

/// Its start would be lost with the shard, and the later owner, told that the task is started, would never send it again.
#[tokio::test(start_paused = true)]
async fn an_earlier_owner_does_not_start_the_task_of_a_later_one() {
    let old = World::new().await;
    let run = old.start("w").await;
    // Until it has nothing left to write, by which it would notice.
    tokio::time::sleep(std::time::Duration::from_secs(5)).await;
    let new = old.take_over().await;
    let shard = new
        .shards
        .for_workflow(&NS.into(), &"w".into())
        .await
        .unwrap();
    let start = history::RecordWorkflowTaskStartedRequest {
        namespace_id: NS.into(),
        execution: Some(execution("w", &run)),
        scheduled_event_id: 2,
        request_id: "poll".into(),
        range_id: shard.range().get(),
        ..Default::default()
    };
    old.history
        .record_workflow_task_started(start)
        .await
        .unwrap();
    let answering = old.shards.shard(shard.id()).await.unwrap();
    assert!(
        answering.range() > shard.range(),
        "it answered without the shard"
    );
}
