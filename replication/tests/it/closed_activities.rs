//! The activities that a closed run left pending are compared and repaired.

use cluster_core::{
    MutableState,
    component::{activity::StartActivity, close::Terminate},
};
use proto_replication::{
    meridian::replication::v1::run_difference::Kind,
    temporal::server::api::replication::v1::replication_task::Attributes,
};

use crate::{
    forms::{Stream, apply},
    reapplying::RUN,
    two_clusters::schedule_activity,
    world::{World, key},
};

#[tokio::test]
async fn a_run_whose_end_arrived_without_its_activity_state_is_resent() {
    let world = World::new(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    west.start_task("wf", RUN, 2).await;
    west.complete_task("wf", RUN, 3, vec![schedule_activity("a")])
        .await;
    let start = StartActivity {
        scheduled_event_id: 5.into(),
        attempt: 1,
        stamp: 0,
        request_id: "poll".to_owned(),
        identity: "worker".to_owned(),
    };
    west.ask(&key("wf", RUN), start).await;
    west.ask(&key("wf", RUN), Terminate::default()).await;
    // East gets only the events, as a restored cluster does when it fetches them.
    for task in Stream::all(west, east).await {
        if matches!(task.attributes, Some(Attributes::HistoryTaskAttributes(_))) {
            apply(&world, &task).await.unwrap();
        }
    }
    west.forget_backlog("wf", "east/1").await;
    let is_started = |run: &MutableState| run.activities[&5.into()].is_started();
    assert_eq!(east.read("wf", RUN, is_started).await, Some(false));

    let _pulling = world.connect().await;
    let mut check = world.check();
    check.all(|_| ()).await.unwrap();
    let differences = check.findings().differences;
    let kinds: Vec<_> = differences.iter().map(|found| found.kind()).collect();
    assert_eq!(kinds, [Kind::Activity]);

    assert_eq!(check.send_again().await, Ok(1));
    let mut check = world.check();
    check.all(|_| ()).await.unwrap();
    assert_eq!(check.findings().differences, []);
    assert_eq!(east.read("wf", RUN, is_started).await, Some(true));
}
