//! `meridian replication status`: both directions, exit codes, and its duration with many namespaces.

use std::{
    process::ExitCode,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use proto_replication::meridian::replication::v1::{Verification, verification::State};
use tokio::time::Instant;

use crate::pair::{West, different, run, verified};

const STATUS: &str = "replication status";
const JSON: &str = "replication status --output json";

fn west(namespaces: usize) -> West {
    West {
        namespaces,
        ..Default::default()
    }
}

#[tokio::test(start_paused = true)]
async fn status_shows_both_directions_and_the_age_of_the_verification() {
    let west = Arc::new(West {
        stored: vec![verified("west", "east"), verified("east", "west")],
        ..west(1)
    });
    let printed = run(&west, STATUS).await;
    assert_eq!(printed.code, ExitCode::SUCCESS, "{}", printed.text);
    let text = Vec::from_iter(printed.text.split_whitespace()).join(" ");
    for row in [
        "REPLICATING TO STREAMS CAUGHT UP LAG PENDING east 1/1 1/1 0 ms 0",
        "REPLICATING FROM STREAMS CAUGHT UP LAG PENDING LAST CONTACT east 1/1 1/1 0 ms 0 now",
        "ns-0 east west verified (12 runs at the last full pass) 7 s",
    ] {
        assert!(text.contains(row), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn standby_fails_if_its_active_cluster_is_unreachable() {
    let west = Arc::new(West {
        is_standby: true,
        is_east_unreachable: true,
        ..west(7)
    });
    let printed = run(&west, STATUS).await;
    assert_eq!(printed.code, ExitCode::from(1));
    for part in [
        "The active cluster east is UNREACHABLE",
        "ns-4 and 2 more",
        "Last contact: 2026-11-27T17:02:22.000Z (15 s ago)",
    ] {
        assert!(printed.text.contains(part), "{}", printed.text);
    }
    assert!(!printed.text.contains("0 ms"), "{}", printed.text);

    let streams = run(&west, "replication status --streams-only").await;
    assert_eq!(streams.code, ExitCode::SUCCESS);
    assert!(streams.text.contains("east:7233 is UNREACHABLE"));
}

#[tokio::test(start_paused = true)]
async fn only_a_known_difference_in_the_verification_fails_the_status() {
    let outgoing = || verified("west", "east");
    let in_state = |state: State| Verification {
        state: state as i32,
        ..outgoing()
    };
    let settings = Verification {
        differing_settings: vec!["retention".into()],
        ..in_state(State::Different)
    };
    for (stored, code, part) in [
        (in_state(State::Pending), 0, "pending"),
        (in_state(State::Unknown), 0, "unknown"),
        (settings, 1, "DIFFERENT: settings retention"),
        (
            different("east", "west", "missing", "west", "a"),
            1,
            "DIFFERENT: 1 run ",
        ),
        (
            different("west", "east", "damaged", "west", "a"),
            1,
            "DIFFERENT: 1 run ",
        ),
        // The command's own comparison is newer, and found the run intact.
        (
            different("east", "west", "damaged", "east", "a"),
            0,
            "DIFFERENT: 1 run ",
        ),
        (
            different("west", "east", "missing", "east", "a"),
            0,
            "DIFFERENT: 1 run ",
        ),
    ] {
        let west = Arc::new(West {
            stored: vec![stored],
            ..west(1)
        });
        let printed = run(&west, STATUS).await;
        assert_eq!(printed.code, ExitCode::from(code), "{}", printed.text);
        assert!(printed.text.contains(part), "{}", printed.text);
    }
}

#[tokio::test(start_paused = true)]
async fn status_works_against_a_0_2_0_server() {
    let west = Arc::new(West {
        is_old: true,
        is_standby: true,
        ..west(1)
    });
    let printed = run(&west, JSON).await;
    assert_eq!(printed.code, ExitCode::SUCCESS, "{}", printed.text);
    assert!(printed.json["incoming"].is_null());
    assert_eq!(printed.json["remotes"][0]["lag_ms_max"], 0);
    let error = printed.json["verification_error"].as_str();
    assert!(error.is_some_and(|error| error.contains("0.3.0")));
}

#[tokio::test(start_paused = true)]
async fn a_thousand_namespaces_are_compared_concurrently_and_listed_in_order() {
    let west = Arc::new(West {
        comparison_time: Duration::from_millis(300),
        ..west(1_000)
    });
    let started = Instant::now();
    let printed = run(&west, JSON).await;
    assert!(started.elapsed() < Duration::from_secs(6));
    assert_eq!(printed.code, ExitCode::SUCCESS);
    for n in 0..1_000 {
        assert_eq!(
            printed.json["namespaces"][n]["namespace"],
            format!("ns-{n}")
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_older_server_gets_only_64_comparisons_at_a_time() {
    for (level, rounds) in [(3, 2), (4, 1)] {
        let west = Arc::new(West {
            comparison_time: Duration::from_secs(10),
            format_level: Some(level),
            ..west(65)
        });
        let started = Instant::now();
        run(&west, JSON).await;
        assert_eq!(started.elapsed().as_secs() / 10, rounds);
    }
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_standby_is_not_called_for_each_namespace() {
    let west = Arc::new(West {
        is_east_unreachable: true,
        ..west(50)
    });
    let printed = run(&west, JSON).await;
    assert_eq!(printed.code, ExitCode::from(1));
    assert_eq!(west.comparisons.load(Ordering::Relaxed), 0);
    let last = &printed.json["namespaces"][49]["completeness"];
    assert_eq!(last["known"], false);
    assert_eq!(last["reason"], "cluster east is unreachable");
}

#[tokio::test(start_paused = true)]
async fn comparisons_share_one_deadline() {
    let west = Arc::new(West {
        comparison_time: Duration::from_secs(3_600),
        ..west(200)
    });
    let started = Instant::now();
    let printed = run(&west, &format!("{JSON} --timeout 5s")).await;
    assert!(started.elapsed() < Duration::from_secs(6));
    assert_eq!(printed.code, ExitCode::from(1));
    for n in [0, 199] {
        let reason = &printed.json["namespaces"][n]["completeness"]["reason"];
        assert_eq!(reason, "not compared within 5.0 s; raise --timeout");
    }
}

#[tokio::test(start_paused = true)]
async fn standby_fails_if_the_database_of_its_active_cluster_is_down() {
    let west = Arc::new(West {
        is_standby: true,
        east_database_error: "connection refused".into(),
        ..west(1)
    });
    let printed = run(&west, STATUS).await;
    assert_eq!(printed.code, ExitCode::from(1));
    for part in [
        "The active cluster east is UNAVAILABLE",
        "connection refused",
    ] {
        assert!(printed.text.contains(part), "{}", printed.text);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stale_database_is_neither_complete_nor_verified() {
    let west = Arc::new(West {
        stale_databases: vec!["the database of cluster west is stale".into()],
        stored: vec![verified("west", "east"), verified("east", "west")],
        ..west(1)
    });
    let printed = run(&west, STATUS).await;
    assert_eq!(printed.code, ExitCode::from(1));
    assert!(printed.text.contains("unreliable"), "{}", printed.text);
    for part in ["complete (", "verified"] {
        assert!(!printed.text.contains(part), "{}", printed.text);
    }
}
