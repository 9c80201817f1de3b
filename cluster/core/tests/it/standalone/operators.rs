//! Operator requests to standalone activities.

use cluster_core::{
    Durability, Reply, Transition,
    component::{
        activity::{
            OptionsChange, PauseActivity, ResetActivity, Selection, UnpauseActivity,
            UpdateActivityOptions,
        },
        standalone::{ActivityOperation, OperateActivities},
    },
};
use proto_messages::temporal::api::activity::v1::ActivityOptions;

use super::*;

const KINDS: [&str; 4] = ["pause", "update", "unpause", "reset"];

fn request(kind: &str, request_id: &str) -> OperateActivities {
    let (activities, jitter) = (Selection::All, Duration::ZERO);
    let operation = match kind {
        "pause" => ActivityOperation::Pause(PauseActivity {
            activities,
            identity: "ann".into(),
            reason: "outage".into(),
            request_id: request_id.into(),
        }),
        "unpause" => ActivityOperation::Unpause(UnpauseActivity {
            activities,
            reset_attempts: false,
            reset_heartbeat: false,
            jitter,
        }),
        "reset" => ActivityOperation::Reset(ResetActivity {
            activities,
            reset_heartbeat: false,
            keep_paused: false,
            restore_options: false,
            jitter,
        }),
        // It sets the value that the activity already has.
        _ => ActivityOperation::UpdateOptions(UpdateActivityOptions {
            activities,
            change: OptionsChange::Set {
                options: Box::new(ActivityOptions {
                    start_to_close_timeout: duration(10),
                    ..Default::default()
                }),
                paths: vec!["start_to_close_timeout".into()],
            },
        }),
    };
    OperateActivities {
        operation,
        request_id: request_id.into(),
    }
}

/// Runs the steps. All operator requests have the id `first`.
fn after(script: &str) -> Run {
    let mut run = started(|_| ());
    for each in script.split_whitespace() {
        if KINDS.contains(&each) {
            run.seconds(1).must(request(each, "first"));
        } else {
            step(&mut run, each);
        }
        run.check_stored();
    }
    run
}

fn send(run: &Run, ms: &MutableState, request: OperateActivities) -> Result<Transition, Refusal> {
    let ctx = DecisionContext {
        now: run.now,
        version: run.version.into(),
        clock: 0,
        limits: &run.limits,
        seed: IdSeed::default(),
        principal: None,
    };
    ms.clone().operate_activities(request, &ctx)
}

fn assert_deduplicated(run: &Run, ms: &MutableState) {
    for kind in KINDS {
        let retry = send(run, ms, request(kind, "first")).unwrap();
        assert_eq!(retry.durability, Durability::None, "{kind}");
        let has_options = matches!(retry.reply, Reply::ActivityOptions(_));
        assert_eq!(has_options, kind == "update");
    }
}

fn replayed(run: &Run) -> MutableState {
    let (key, history) = (run.ms.key.clone(), run.history.clone());
    let replay = MutableState::replay(key, Default::default(), history, &run.limits);
    replay.unwrap().0
}

#[test]
fn a_retried_operator_request_changes_nothing_in_any_cluster() {
    let run = after("pause update unpause reset take fail");
    let mut standby = replayed(&run);
    let activity = run.ms.activities.values().next().unwrap().clone();
    standby.sync_activity(activity, &run.limits).unwrap();
    for ms in [&run.ms, &standby, &following(&run.ms)] {
        assert_deduplicated(&run, ms);
        let new = send(&run, ms, request("pause", "second")).unwrap();
        assert_eq!(new.durability, Durability::Durable);
    }
}

#[test]
fn a_retried_operator_request_succeeds_after_the_end() {
    for end in ["take complete", "cancel", "terminate"] {
        let run = after(&format!("pause update unpause reset {end}"));
        assert_deduplicated(&run, &run.ms);
        assert_deduplicated(&run, &replayed(&run));
    }
}

#[test]
fn a_request_that_a_failover_lost_is_applied_on_retry() {
    let (mut loser, winner) = (after("pause"), after("move take"));
    let activity = winner.ms.activities.values().next().unwrap().clone();
    loser.ms.sync_activity(activity, &loser.limits).unwrap();
    let retry = send(&winner, &loser.ms, request("pause", "first")).unwrap();
    assert_eq!(retry.durability, Durability::Durable);
}

#[test]
fn new_operator_requests_are_rejected_by_state() {
    for (script, rejected) in [
        ("", &["unpause"][..]),
        ("pause", &["pause"][..]),
        ("take pause", &["pause"][..]),
        ("take cancel", &KINDS[..]),
        ("take reset", &KINDS[..]),
        ("take complete", &KINDS[..]),
        ("terminate", &KINDS[..]),
    ] {
        let run = after(script);
        for kind in KINDS {
            match send(&run, &run.ms, request(kind, "second")) {
                Ok(_) => assert!(!rejected.contains(&kind), "{script}: {kind}"),
                Err(Refusal::Precondition(_)) => {
                    assert!(rejected.contains(&kind), "{script}: {kind}")
                }
                Err(other) => panic!("{script}: {kind}: {other:?}"),
            }
        }
    }
}

#[test]
fn the_first_attempt_follows_immediately_after_an_attempt_that_was_reset() {
    for end in ["fail", "time-out"] {
        let mut run = after("take fail take reset");
        assert_eq!(described(&run.ms).info.unwrap().attempt, 2);
        step(&mut run, end);
        let activity = run.ms.activities.values().next().unwrap();
        assert_eq!(
            (activity.attempt, activity.attempt_scheduled_time),
            (1, run.now)
        );
    }
    let mut run = after("take reset");
    run.fail_activity(failure("Fatal", true));
    assert_eq!(status(&run.ms), Status::Running);
    assert_eq!(status(&after("take reset cancel fail").ms), Status::Failed);
}
