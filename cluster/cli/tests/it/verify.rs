//! `meridian verify`: exit codes, remedies, full passes and the replacement of a run.

use std::{process::ExitCode, sync::Arc};

use proto_replication::meridian::replication::v1::{
    Verification, VerifyProgress, verification::State,
};

use crate::pair::{West, different, run, verified};

const REPAIR: &str = "verify --repair -n ns-0 -w order-1 -r r";

fn with(stored: Vec<Verification>) -> Arc<West> {
    Arc::new(West {
        stored,
        ..Default::default()
    })
}

fn pending() -> Verification {
    Verification {
        state: State::Pending as i32,
        verified_time: None,
        full_pass_time: None,
        ..verified("east", "west")
    }
}

#[tokio::test(start_paused = true)]
async fn the_exit_code_separates_verified_different_and_undecided() {
    let stale = Verification {
        is_current: false,
        ..verified("east", "west")
    };
    let unknown = Verification {
        state: State::Unknown as i32,
        ..pending()
    };
    let missing = different("west", "east", "missing", "east", "a");
    let good = || verified("west", "east");
    for (stored, code, state) in [
        (vec![good(), verified("east", "west")], 0, "verified"),
        (vec![good(), stale], 3, "stale"),
        (vec![good(), pending()], 3, "pending"),
        (vec![good(), unknown.clone()], 3, "unknown"),
        (vec![missing, unknown], 1, "different"),
        (vec![], 3, "unknown"),
    ] {
        let printed = run(&with(stored), "verify --output json").await;
        assert_eq!(printed.code, ExitCode::from(code), "{}", printed.text);
        assert_eq!(printed.json["state"], state);
    }
    let printed = run(&with(vec![good(), pending()]), "verify --outgoing-only").await;
    assert_eq!(printed.code, ExitCode::SUCCESS, "{}", printed.text);
}

#[tokio::test(start_paused = true)]
async fn json_has_no_zero_for_what_was_not_compared() {
    let printed = run(&with(vec![pending()]), "verify --output json").await;
    let direction = printed.json["verifications"][0].as_object();
    for field in ["age_ms", "checked_runs", "differing_runs"] {
        let value = direction.and_then(|direction| direction.get(field));
        assert_eq!(value, Some(&serde_json::Value::Null), "{field}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_finding_has_its_remedy() {
    let backfill = Verification {
        findings: Vec::new(),
        ..different("west", "east", "missing", "east", "a")
    };
    let mut resent = different("west", "east", "missing", "east", "a");
    resent.findings[0].is_resent = true;
    for (finding, remedy) in [
        (resent, "next: the runs were resent; repeat"),
        (backfill, "next: resend the runs"),
        (
            different("west", "east", "behind", "east", "a"),
            "next: resend the runs with `meridian replication repair --namespace ns-0 --from west \
             --to east`",
        ),
        (
            different("west", "east", "damaged", "west", "a; b"),
            "next: run `meridian verify --repair --namespace ns-0 --workflow-id 'a; b' --run-id r \
             --from east` with --address set to cluster west",
        ),
        (
            different("west", "east", "diverged", "east", "a"),
            "with --address set to cluster east. To keep the copy in east, run",
        ),
        (
            different("west", "east", "damaged", "east", "a"),
            "next: a standby's copy is replaced automatically",
        ),
    ] {
        let text = run(&with(vec![finding]), "verify").await.text;
        assert!(text.contains(remedy), "{text}");
        assert_eq!(text.matches("next:").count(), 1, "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn workflow_ids_in_findings_are_escaped_in_text_and_exact_in_json() {
    let id = "tail\u{1b}[31m\nDONE second line";
    let west = with(vec![different("west", "east", "damaged", "west", id)]);
    let text = run(&west, "verify").await.text;
    assert!(text.contains(r"tail\u{1b}[31m\nDONE second line (r) is damaged in west"));
    assert!(
        !text.contains('\u{1b}') && !text.contains("\nDONE"),
        "{text}"
    );
    let json = run(&west, "verify --output json").await.json;
    assert_eq!(json["verifications"][0]["findings"][0]["workflow_id"], id);
}

#[tokio::test(start_paused = true)]
async fn an_older_server_is_named_as_the_cause() {
    let west = Arc::new(West {
        is_old: true,
        ..Default::default()
    });
    let printed = run(&west, "verify").await;
    assert_eq!(printed.code, ExitCode::from(3));
    assert!(printed.text.contains("requires Meridian 0.3.0 or later"));
}

#[tokio::test(start_paused = true)]
async fn a_full_pass_never_falls_back_to_the_stored_result() {
    let progress = VerifyProgress {
        from_cluster: "west".into(),
        to_cluster: "east".into(),
        checked_runs: 6,
        fraction: 0.5,
        result: None,
        detail: "waiting".into(),
    };
    let finished = VerifyProgress {
        result: Some(verified("west", "east")),
        ..progress.clone()
    };
    let west = Arc::new(West {
        stored: vec![
            different("west", "east", "missing", "east", "a"),
            verified("east", "west"),
        ],
        full_pass: vec![progress, finished],
        ..Default::default()
    });
    let printed = run(&west, "verify --full --output json").await;
    assert!(
        printed
            .text
            .starts_with("verifying: 25 %, 6 runs read; ns-0: waiting")
    );
    assert_eq!(printed.code, ExitCode::from(3), "{}", printed.text);
    let directions = &printed.json["verifications"];
    assert_eq!(directions[0]["from"], "east");
    assert_eq!(directions[0]["state"], "unknown");
    assert_eq!(directions[1]["state"], "verified");
}

#[tokio::test(start_paused = true)]
async fn a_run_is_replaced_only_with_yes() {
    let west = with(Vec::new());
    let plan = run(&west, &format!("{REPAIR} --from east")).await;
    assert_eq!(plan.code, ExitCode::from(1));
    for part in ["replaces the copy in west (active)", "are lost", "--yes"] {
        assert!(plan.text.contains(part), "{}", plan.text);
    }
    for (flags, code, part) in [
        ("--from west --yes", 1, "which is also --from"),
        ("--from north --yes", 1, "is not replicated to north"),
        ("--yes", 64, "--from"),
        ("--from east --yes --full", 64, "--full"),
    ] {
        let refused = run(&west, &format!("{REPAIR} {flags}")).await;
        assert_eq!(refused.code, ExitCode::from(code), "{}", refused.text);
        assert!(refused.text.contains(part), "{}", refused.text);
    }
    let without_repair = run(&west, "verify -w order-1 --yes").await;
    assert_eq!(without_repair.code, ExitCode::from(64));
    assert!(west.repairs.lock().is_empty());

    let line = format!("{REPAIR} --from east --yes --reason disk --output json");
    let done = run(&west, &line).await;
    assert_eq!(done.code, ExitCode::SUCCESS, "{}", done.text);
    assert_eq!(done.json["reapplied_events"], 2);
    let request = west.repairs.lock().pop().expect("a request");
    let run = request.execution.unwrap_or_default();
    assert_eq!(
        [
            request.namespace_id,
            run.workflow_id,
            run.run_id,
            request.from_cluster,
            request.reason
        ],
        ["id-of-ns-0", "order-1", "r", "east", "disk"]
    );
    assert!(request.replace_active);
}

#[tokio::test(start_paused = true)]
async fn damaged_runs_are_replaced_before_runs_are_resent_or_replayed() {
    let mut result = different("east", "west", "missing", "west", "a");
    let damaged = different("east", "west", "damaged", "west", "b");
    result.findings.extend(damaged.findings);
    (result.differing_runs, result.dead_letters) = (2, 1);
    let text = run(&with(vec![result]), "verify").await.text;
    let steps = ["verify --repair", "replication repair", "dlq list"];
    let positions = steps.map(|step| text.find(step).expect(step));
    assert!(positions.is_sorted(), "{text}");
}

#[tokio::test(start_paused = true)]
async fn dead_letters_stay_visible_in_a_verified_result() {
    let result = Verification {
        dead_letters: 2,
        ..verified("west", "east")
    };
    let printed = run(&with(vec![result]), "verify").await;
    assert_eq!(printed.code, ExitCode::SUCCESS);
    for part in ["2 dead letters", "meridian dlq list"] {
        assert!(printed.text.contains(part), "{}", printed.text);
    }
}

#[tokio::test(start_paused = true)]
async fn hints_do_not_name_unrelated_causes() {
    let rescan = Verification {
        is_current: false,
        is_catching_up: true,
        ..verified("west", "east")
    };
    let unknown = Verification {
        state: State::Unknown as i32,
        ..pending()
    };
    let backfill = Verification {
        findings: Vec::new(),
        ..different("west", "east", "missing", "east", "a")
    };
    for (result, expected, unrelated) in [
        (rescan, "next: wait", "worker service"),
        (unknown, "next: see the cause", "0.3.0"),
        (backfill, "DIFFERENT: 1 run ", "1 more"),
    ] {
        let text = run(&with(vec![result]), "verify").await.text;
        assert!(
            text.contains(expected) && !text.contains(unrelated),
            "{text}"
        );
    }
}
