//! Validation of schedule requests.

use prost_types::{Duration, Timestamp};
use proto_messages::temporal::api::{
    schedule::v1::{
        BackfillRequest, IntervalSpec, Schedule, SchedulePatch, SchedulePolicies, ScheduleSpec,
        TriggerImmediatelyRequest,
    },
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use tonic::{Code, Status};

use crate::cluster::{register, start, stop};

const MINUTE: Option<Duration> = Some(Duration {
    seconds: 60,
    nanos: 0,
});

const MALFORMED_TIME: Option<Timestamp> = Some(Timestamp {
    seconds: 1_700_000_000,
    nanos: -1,
});

fn schedule(change: impl FnOnce(&mut ScheduleSpec, &mut SchedulePolicies)) -> Option<Schedule> {
    let mut spec = ScheduleSpec {
        interval: vec![IntervalSpec {
            interval: MINUTE,
            phase: None,
        }],
        ..Default::default()
    };
    let mut policies = SchedulePolicies::default();
    change(&mut spec, &mut policies);
    Some(Schedule {
        spec: Some(spec),
        policies: Some(policies),
        ..Default::default()
    })
}

fn create(schedule: Option<Schedule>) -> api::CreateScheduleRequest {
    api::CreateScheduleRequest {
        namespace: "orders".into(),
        schedule_id: "s".into(),
        schedule,
        ..Default::default()
    }
}

fn patch(patch: Option<SchedulePatch>) -> api::PatchScheduleRequest {
    api::PatchScheduleRequest {
        namespace: "orders".into(),
        schedule_id: "s".into(),
        patch,
        ..Default::default()
    }
}

#[track_caller]
fn assert_rejected<T: std::fmt::Debug>(result: Result<T, Status>, text: &str) {
    let status = result.expect_err(text);
    assert_eq!(status.code(), Code::InvalidArgument, "{status}");
    assert!(status.message().contains(text), "{status}");
}

#[tokio::test]
async fn malformed_schedule_times_are_rejected() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    let mut client = west.workflows();
    let valid = create(schedule(|_, _| {}));
    client.create_schedule(valid.clone()).await.unwrap();
    let mut cases = vec![
        ("start_time", schedule(|s, _| s.start_time = MALFORMED_TIME)),
        ("end_time", schedule(|s, _| s.end_time = MALFORMED_TIME)),
    ];
    for (seconds, nanos) in [(60, -1), (1, 1_000_000_000), (i64::MAX, 0)] {
        let bad = Some(Duration { seconds, nanos });
        cases.extend([
            ("interval", schedule(|s, _| s.interval[0].interval = bad)),
            ("phase", schedule(|s, _| s.interval[0].phase = bad)),
            ("jitter", schedule(|s, _| s.jitter = bad)),
            ("catchup_window", schedule(|_, p| p.catchup_window = bad)),
        ]);
    }
    for (field, schedule) in cases {
        let text = format!("{field} is not a valid");
        assert_rejected(
            client.create_schedule(create(schedule.clone())).await,
            &text,
        );
        let update = api::UpdateScheduleRequest {
            namespace: "orders".into(),
            schedule_id: "s".into(),
            schedule,
            ..Default::default()
        };
        assert_rejected(client.update_schedule(update).await, &text);
    }
    let trigger = SchedulePatch {
        trigger_immediately: Some(TriggerImmediatelyRequest {
            scheduled_time: MALFORMED_TIME,
            ..Default::default()
        }),
        ..Default::default()
    };
    let backfill = SchedulePatch {
        backfill_request: vec![BackfillRequest {
            end_time: MALFORMED_TIME,
            ..Default::default()
        }],
        ..Default::default()
    };
    let text = "is not a valid timestamp";
    for bad in [trigger, backfill] {
        assert_rejected(client.patch_schedule(patch(Some(bad.clone()))).await, text);
        let request = api::CreateScheduleRequest {
            initial_patch: Some(bad),
            ..valid.clone()
        };
        assert_rejected(client.create_schedule(request).await, text);
    }
    let times = api::ListScheduleMatchingTimesRequest {
        namespace: "orders".into(),
        schedule_id: "s".into(),
        start_time: MALFORMED_TIME,
        end_time: MALFORMED_TIME,
    };
    assert_rejected(client.list_schedule_matching_times(times).await, text);
    stop([west]).await;
}

#[tokio::test]
async fn schedules_need_a_patch_and_their_own_filter_attributes() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    let mut client = west.workflows();
    let local = schedule(|spec, _| spec.timezone_name = "Local".into());
    client.create_schedule(create(local)).await.unwrap();
    assert_rejected(
        client.patch_schedule(patch(None)).await,
        "Patch is not set on request.",
    );
    for name in ["WorkflowType", "WorkflowId", "TemporalScheduledById"] {
        let query = format!("ScheduleId = 's' AND {name} = 'x'");
        let text = format!("schedules cannot be filtered on {name}");
        let list = api::ListSchedulesRequest {
            namespace: "orders".into(),
            query: query.clone(),
            ..Default::default()
        };
        assert_rejected(client.list_schedules(list).await, &text);
        let count = api::CountSchedulesRequest {
            namespace: "orders".into(),
            query,
        };
        assert_rejected(client.count_schedules(count).await, &text);
    }
    stop([west]).await;
}
