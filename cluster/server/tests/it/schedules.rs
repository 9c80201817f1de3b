//! Schedules as clients see them.

use std::time::Duration;

use cluster_rpc::status;
use proto_messages::temporal::api::{
    common::v1::{Memo, Payload, WorkflowType},
    enums::v1::ScheduleOverlapPolicy as Overlap,
    errordetails::v1::WorkflowExecutionAlreadyStartedFailure,
    schedule::v1::{
        Schedule, ScheduleAction, SchedulePatch, ScheduleSpec, TriggerImmediatelyRequest,
        schedule_action::Action,
    },
    taskqueue::v1::TaskQueue,
    workflow::v1::NewWorkflowExecutionInfo,
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use tonic::Code;

use crate::cluster::{Cluster, poll_request, register, settings, start, stop};

fn nightly() -> Schedule {
    let workflow = NewWorkflowExecutionInfo {
        workflow_id: "report".into(),
        workflow_type: Some(WorkflowType {
            name: "Report".into(),
        }),
        task_queue: Some(TaskQueue {
            name: "orders".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    Schedule {
        spec: Some(ScheduleSpec {
            cron_string: vec!["CRON_TZ=Europe/Berlin 30 2 * * *".into()],
            ..Default::default()
        }),
        action: Some(ScheduleAction {
            action: Some(Action::StartWorkflow(workflow)),
        }),
        ..Default::default()
    }
}

fn create(id: &str) -> api::CreateScheduleRequest {
    let note = Payload {
        data: "\"night\"".into(),
        ..Default::default()
    };
    api::CreateScheduleRequest {
        namespace: "orders".into(),
        schedule_id: id.into(),
        schedule: Some(nightly()),
        memo: Some(Memo {
            fields: [("note".to_owned(), note)].into(),
        }),
        ..Default::default()
    }
}

/// Lists until so many are found; lists are behind by a moment.
async fn listed(west: &Cluster, query: &str, count: usize) -> Vec<String> {
    let request = api::ListSchedulesRequest {
        namespace: "orders".into(),
        query: query.into(),
        ..Default::default()
    };
    let found = async {
        loop {
            let listed = west.workflows().list_schedules(request.clone()).await;
            let found = listed.unwrap().into_inner().schedules;
            if found.len() == count {
                for entry in &found {
                    let info = entry.info.as_ref().expect("has its info");
                    assert_eq!(info.workflow_type.as_ref().unwrap().name, "Report");
                    assert!(!info.future_action_times.is_empty());
                    let memo = entry.memo.as_ref().unwrap();
                    assert_eq!(memo.fields.keys().collect::<Vec<_>>(), ["note"]);
                }
                return found.into_iter().map(|entry| entry.schedule_id).collect();
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let found = tokio::time::timeout(Duration::from_secs(20), found).await;
    found.unwrap_or_else(|_| panic!("{query} does not find {count}"))
}

#[tokio::test]
async fn schedules_are_made_found_changed_and_deleted() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    let mut client = west.workflows();
    for id in ["a", "b"] {
        client.create_schedule(create(id)).await.unwrap();
    }
    let again = client.create_schedule(create("a")).await.unwrap_err();
    assert_eq!(again.code(), Code::AlreadyExists);
    let detail = status::decode_detail::<WorkflowExecutionAlreadyStartedFailure>(&again);
    assert!(detail.is_some(), "{again}");
    let mut wrong = create("c");
    let spec = wrong.schedule.as_mut().unwrap().spec.as_mut().unwrap();
    spec.cron_string.push("* * *".into());
    let refused = client.create_schedule(wrong).await.unwrap_err();
    assert_eq!(
        (refused.code(), refused.message()),
        (
            Code::InvalidArgument,
            "Invalid schedule spec: CronString does not have 5-7 fields"
        )
    );

    let describe = api::DescribeScheduleRequest {
        namespace: "orders".into(),
        schedule_id: "a".into(),
    };
    let described = client.describe_schedule(describe.clone()).await;
    let described = described.unwrap().into_inner();
    let spec = described.schedule.unwrap().spec.unwrap();
    assert_eq!(spec.timezone_name, "Europe/Berlin");
    assert_eq!(spec.structured_calendar[0].hour[0].start, 2);
    assert_eq!(described.info.unwrap().future_action_times.len(), 10);
    // As with Temporal; SDKs expect none.
    assert!(described.search_attributes.is_none());

    // The night in which 2:30 does not come.
    let at = |text| {
        Some(proto_messages::time::to_proto(
            proto_messages::time::from_rfc3339(text)?,
        ))
    };
    let times = api::ListScheduleMatchingTimesRequest {
        namespace: "orders".into(),
        schedule_id: "a".into(),
        start_time: at("2024-03-30T00:00:00Z"),
        end_time: at("2024-04-01T00:30:00Z"),
    };
    let times = client.list_schedule_matching_times(times).await.unwrap();
    let times = times.into_inner().start_time;
    assert_eq!(
        times.into_iter().map(Some).collect::<Vec<_>>(),
        [at("2024-03-30T01:30:00Z"), at("2024-04-01T00:30:00Z")]
    );

    assert_eq!(listed(&west, "", 2).await.len(), 2);
    let pause = api::PatchScheduleRequest {
        namespace: "orders".into(),
        schedule_id: "b".into(),
        patch: Some(SchedulePatch {
            pause: "holidays".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    client.patch_schedule(pause).await.unwrap();
    assert_eq!(
        listed(&west, "TemporalSchedulePaused = true", 1).await,
        ["b"]
    );
    let query = "ScheduleNextActionTime > '2024-01-01T00:00:00Z' AND ScheduleRunningWorkflowCount = 0 \
        AND ScheduleBufferedStartsCount = 0 AND TemporalSchedulePaused = false";
    assert_eq!(listed(&west, query, 1).await, ["a"]);
    let query = "ScheduleId = 'a' OR ScheduleId STARTS_WITH 'x'";
    assert_eq!(listed(&west, query, 1).await, ["a"]);

    let delete = api::DeleteScheduleRequest {
        namespace: "orders".into(),
        schedule_id: "a".into(),
        ..Default::default()
    };
    client.delete_schedule(delete.clone()).await.unwrap();
    let gone = client.describe_schedule(describe).await.unwrap_err();
    assert_eq!(gone.code(), Code::NotFound);
    let gone = client.delete_schedule(delete).await.unwrap_err();
    assert_eq!(gone.code(), Code::NotFound);
    assert_eq!(listed(&west, "", 1).await, ["b"]);
    let count = api::CountSchedulesRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    let counted = client.count_schedules(count).await.unwrap().into_inner();
    assert_eq!(counted.count, 1);
    stop([west]).await;
}

#[tokio::test]
async fn schedules_start_no_faster_than_their_namespace_may() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let rate = [("worker.schedulerNamespaceStartWorkflowRPS", "1")];
    let west = start("west", |config| {
        config.dynamic = settings(folder.path(), &rate)
    })
    .await;
    register(&west, "orders", &[]).await;
    let begun = tokio::time::Instant::now();
    for id in ["a", "b", "c"] {
        let mut request = create(id);
        let action = request.schedule.as_mut().unwrap().action.as_mut().unwrap();
        let Some(Action::StartWorkflow(workflow)) = &mut action.action else {
            unreachable!()
        };
        workflow.workflow_id = id.into();
        let patch = request.initial_patch.get_or_insert_default();
        patch.trigger_immediately = Some(Default::default());
        west.workflows().create_schedule(request).await.unwrap();
    }
    west.wait_for_backlog(poll_request().task_queue, 3).await;
    assert!(begun.elapsed() > Duration::from_millis(1_900));
    stop([west]).await;
}

#[tokio::test]
async fn a_description_shows_an_acknowledged_trigger_and_the_metrics_count_it() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    // The third start waits half a second for its turn.
    let rate = [("worker.schedulerNamespaceStartWorkflowRPS", "2")];
    let west = start("west", |config| {
        config.dynamic = settings(folder.path(), &rate)
    })
    .await;
    register(&west, "orders", &[]).await;
    let mut client = west.workflows();
    client.create_schedule(create("a")).await.unwrap();
    for (policy, actions, skipped) in [
        (Overlap::Skip, 1, 0),
        (Overlap::Skip, 1, 1),
        (Overlap::AllowAll, 2, 1),
        (Overlap::AllowAll, 3, 1),
    ] {
        let trigger = api::PatchScheduleRequest {
            namespace: "orders".into(),
            schedule_id: "a".into(),
            patch: Some(SchedulePatch {
                trigger_immediately: Some(TriggerImmediatelyRequest {
                    overlap_policy: policy.into(),
                    scheduled_time: Some(prost_types::Timestamp {
                        seconds: 1_800_000_000 + actions,
                        nanos: 0,
                    }),
                }),
                ..Default::default()
            }),
            ..Default::default()
        };
        client.patch_schedule(trigger).await.unwrap();
        let describe = api::DescribeScheduleRequest {
            namespace: "orders".into(),
            schedule_id: "a".into(),
        };
        let described = client.describe_schedule(describe).await.unwrap();
        let info = described.into_inner().info.unwrap();
        assert_eq!(
            (info.action_count, info.overlap_skipped),
            (actions, skipped)
        );
    }
    assert_eq!(west.metric("schedule_action_success"), 3.0);
    assert_eq!(west.metric("meridian_schedule_overlaps_skipped_total"), 1.0);
    stop([west]).await;
}

#[tokio::test]
async fn times_that_an_outage_has_missed_are_counted() {
    simulate();
    let store = schema_store::memory::MemoryStore::new().store();
    let west = crate::cluster::start_on("west", store.clone()).await;
    register(&west, "orders", &[]).await;
    let mut request = create("a");
    let schedule = request.schedule.as_mut().unwrap();
    schedule.spec = Some(ScheduleSpec {
        cron_string: vec!["* * * * *".into()],
        ..Default::default()
    });
    schedule.policies.get_or_insert_default().catchup_window =
        Duration::from_secs(10).try_into().ok();
    west.workflows().create_schedule(request).await.unwrap();
    stop([west]).await;
    tokio::time::sleep(Duration::from_secs(200)).await;
    let west = crate::cluster::start_on("west", store).await;
    west.wait_until_more("schedule_missed_catchup_window", 1.0)
        .await;
    stop([west]).await;
}
