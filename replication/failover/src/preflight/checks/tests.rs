//! Each fault fails exactly its own check.

use std::time::Duration;

use proto_failover::meridian::failover::v1::{
    CertificateFacts, ClusterFacts, LossForecast, ServiceReport, ServingReport, ServingState,
    TaskQueueFacts,
};
use proto_ids::{FormatLevel, Release, Timestamp};
use tonic::Status;

use super::*;
use crate::preflight::evidence::{Probe, Side, Streams};

fn healthy() -> Evidence {
    let side = |name: &str| Side {
        name: name.into(),
        probe: Ok(Probe {
            release: Some(Release::unannounced(FormatLevel::V2)),
            round_trip: Duration::ZERO,
        }),
        facts: Ok(ClusterFacts {
            task_queues: vec![TaskQueueFacts::default()],
            serving: Some(ServingReport {
                services: Vec::from(["history", "matching", "worker"].map(|name| ServiceReport {
                    service: name.to_owned(),
                    state: ServingState::Slow.into(),
                    cause: "a host is shedding load".to_owned(),
                })),
                ..Default::default()
            }),
            certificates: vec![CertificateFacts {
                name: "CN=server".into(),
                expiry_time: Some(time::to_proto(Timestamp::from_millis(7 * 86_400_000))),
            }],
            settings: [("limit".into(), "1".into())].into(),
            nexus_endpoints: [("billing".into(), "1".into())].into(),
            ..Default::default()
        }),
        clock_offset_ms: (-2_000, 2_000),
    };
    Evidence {
        namespace: "orders".into(),
        failover_version: 1,
        time: Timestamp::ZERO,
        source: side("west"),
        target: side("east"),
        streams: Ok(Streams {
            shards: 4,
            connected: 4,
            lag: Duration::from_secs(10),
        }),
        forecast: LossForecast {
            comparison: Some(Default::default()),
            target_is_partial: Some(false),
            ..Default::default()
        },
    }
}

fn facts(side: &mut Side) -> &mut ClusterFacts {
    side.facts.as_mut().unwrap()
}

fn observe(side: &mut Side, service: usize, state: ServingState) {
    facts(side).serving.as_mut().unwrap().services[service].set_state(state);
}

fn stop(side: &mut Side) {
    side.probe = Err(Status::unavailable("down"));
    side.facts = Err(Status::unavailable("down"));
}

fn names(report: &PreflightReport, status: CheckStatus) -> Vec<&str> {
    let checks = report
        .checks
        .iter()
        .filter(|check| check.status() == status);
    checks.map(|check| check.name.as_str()).collect()
}

type Fault = (&'static str, Verdict, fn(&mut Evidence));

#[rustfmt::skip] // a table
const FAULTS: &[Fault] = &[
    ("active-cluster", Verdict::GoWithLoss, |e| stop(&mut e.source)),
    ("target-cluster", Verdict::NoGo, |e| stop(&mut e.target)),
    ("target-database", Verdict::NoGo, |e| e.forecast.comparison.as_mut().unwrap().old_copy = true),
    ("target-database", Verdict::NoGo, |e| facts(&mut e.target).recovery = Some(Default::default())),
    ("target-database", Verdict::NoGo, |e| facts(&mut e.target).errors = [(TARGET_DATABASE.into(), "down".into())].into()),
    ("active-cluster", Verdict::GoWithLoss, |e| observe(&mut e.source, 0, ServingState::Down)),
    ("target-services", Verdict::NoGo, |e| observe(&mut e.target, 0, ServingState::Degraded)),
    ("target-services", Verdict::NoGo, |e| observe(&mut e.target, 1, ServingState::Down)),
    ("target-worker-service", Verdict::Go, |e| observe(&mut e.target, 2, ServingState::Down)),
    ("backfill", Verdict::NoGo, |e| e.forecast.target_is_partial = Some(true)),
    ("write-pause", Verdict::GoWithLoss, |e| facts(&mut e.source).is_in_handover = true),
    ("write-pause", Verdict::GoWithLoss, |e| facts(&mut e.source).recovery = Some(Default::default())),
    ("streams", Verdict::GoWithLoss, |e| e.streams.as_mut().unwrap().connected = 3),
    ("lag", Verdict::GoWithLoss, |e| { e.streams.as_mut().unwrap().lag += Duration::from_millis(1); e.forecast.comparison = None }),
    ("runs", Verdict::GoWithLoss, |e| e.forecast.comparison.as_mut().unwrap().lacking_runs = 1),
    ("replication-dlq", Verdict::Go, |e| facts(&mut e.source).replication_dead_letters = 1),
    ("replication-dlq", Verdict::Go, |e| facts(&mut e.target).replication_dead_letters = 1),
    ("task-dlq", Verdict::Go, |e| facts(&mut e.target).task_dead_letters = 1),
    ("workers", Verdict::Go, |e| facts(&mut e.target).task_queues[0].r#type = 2),
    ("certificates", Verdict::Go, |e| e.time = Timestamp::from_millis(1)),
    ("clock-skew", Verdict::Go, |e| e.target.clock_offset_ms = (3_001, 3_002)),
    ("clock-skew", Verdict::Go, |e| e.source.clock_offset_ms = (3_001, 3_002)),
    ("versions", Verdict::Go, |e| e.target.probe.as_mut().unwrap().release = None),
    ("settings", Verdict::Go, |e| facts(&mut e.source).settings.clear()),
    ("nexus-endpoints", Verdict::Go, |e| facts(&mut e.target).nexus_endpoints.clear()),
];

#[test]
fn each_fault_fails_exactly_its_check() {
    assert_eq!(
        names(&report(&healthy(), true), CheckStatus::Pass).len(),
        CHECKS.len()
    );
    for (name, ..) in CHECKS {
        assert!(
            FAULTS.iter().any(|fault| fault.0 == *name),
            "{name} has no test"
        );
    }
    for (name, verdict, inject) in FAULTS {
        let mut evidence = healthy();
        inject(&mut evidence);
        let lenient = report(&evidence, false);
        assert_eq!(names(&lenient, CheckStatus::Fail), [*name]);
        assert_eq!(lenient.verdict(), *verdict, "{name}");
        for check in &lenient.checks {
            assert_eq!(check.remedy.is_empty(), check.status() == CheckStatus::Pass);
        }
        let strict = match verdict {
            Verdict::Go => Verdict::NoGo,
            other => *other,
        };
        assert_eq!(report(&evidence, true).verdict(), strict, "{name}");
    }
}

#[test]
fn an_unreadable_fact_is_unknown_and_blocks_only_in_strict_mode() {
    let mut evidence = healthy();
    facts(&mut evidence.target).errors = [(TASK_DLQ.into(), "timeout".into())].into();
    let lenient = report(&evidence, false);
    assert_eq!(names(&lenient, CheckStatus::Unknown), [TASK_DLQ]);
    assert_eq!(lenient.verdict(), Verdict::Go);
    assert_eq!(report(&evidence, true).verdict(), Verdict::NoGo);
}
