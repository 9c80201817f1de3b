//! Each fault fails exactly its own check.

use std::time::Duration;

use proto_failover::meridian::failover::v1::{
    CertificateFacts, CheckStatus, ClusterFacts, ClusterRecord, LossForecast,
    ReadinessState::{self, *},
    ServiceReport, ServingReport, ServingState, TaskQueueFacts, Verdict,
};
use proto_ids::{FormatLevel, Release, Timestamp};
use proto_replication::meridian::replication::v1::{Verification, verification::State};
use tonic::Status;

use super::*;
use crate::{
    monitor::{Reached, commits::health_of},
    preflight::{
        evidence::{Missing, Observation, Side, StoredResults, Streams},
        switchover,
    },
};

fn can_commit(side: &Side) -> bool {
    let release = side.probe.as_ref().unwrap().release.as_ref();
    let facts = match &side.facts {
        Err(Missing::Failed(error)) => Err(error.clone()),
        facts => Ok(ClusterFacts {
            serving: side.serving().cloned(),
            ..facts.clone().unwrap()
        }),
    };
    health_of(release, &facts) == Some(replication_witness_rules::Health::Serving)
}

fn healthy() -> Evidence {
    let record = ClusterRecord {
        shard_count: 4,
        ..Default::default()
    };
    let observed = |name: &str| Observation {
        name: name.into(),
        probe: Ok(Reached {
            temporal_version: None,
            database_id: name.into(),
            release: Some(Release::unannounced(FormatLevel::V2)),
            shard_count: 4,
            round_trip: Duration::ZERO,
        }),
        facts: Ok(ClusterFacts {
            failover_version: Some(1),
            task_queues: vec![TaskQueueFacts::default()],
            serving: Some(ServingReport {
                services: Vec::from(["history", "matching", "worker", "visibility"].map(|name| {
                    ServiceReport {
                        service: name.to_owned(),
                        state: ServingState::Slow.into(),
                        cause: "a host is shedding load".to_owned(),
                        is_stalled: false,
                    }
                })),
                ..Default::default()
            }),
            certificates: vec![CertificateFacts {
                name: "CN=server".into(),
                expiry_time: Some(time::to_proto(Timestamp::from_millis(7 * 86_400_000))),
            }],
            cluster_records: ["west", "east"]
                .map(|name| (name.into(), record.clone()))
                .into(),
            connected_shards: [("west".into(), 4)].into(),
            settings: [("limit".into(), "1".into())].into(),
            nexus_endpoints: [("billing".into(), "1".into())].into(),
            ..Default::default()
        }),
        ..Observation::of_probe(name.into(), Err(Status::unknown("")))
    };
    let side = |name| Side {
        clock_offset_ms: (-2_000, 2_000),
        ..observed(name).into()
    };
    Evidence {
        namespace: "orders".into(),
        namespace_id: "id".into(),
        stored: None,
        workers_follow: false,
        failover_version: 1,
        time: Timestamp::ZERO,
        source: side("west"),
        target: side("east"),
        streams: Ok(Streams {
            shards: 4,
            connected: 4,
            lag: Ok(Duration::from_secs(10)),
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

fn record<'a>(holder: &'a mut Side, of: &str) -> &'a mut ClusterRecord {
    facts(holder).cluster_records.get_mut(of).unwrap()
}

fn observe(side: &mut Side, service: usize, state: ServingState) {
    serving(side).services[service].set_state(state);
}

fn serving(side: &mut Side) -> &mut ServingReport {
    side.serving.as_mut().unwrap().as_mut().unwrap()
}

fn lag(evidence: &mut Evidence) -> &mut Duration {
    evidence.streams.as_mut().unwrap().lag.as_mut().unwrap()
}

fn lose_facts(side: &mut Side, error: &str) {
    let missing = Missing::Failed(Status::unavailable(error));
    side.facts = Err(missing.clone());
    side.serving = Err(missing.clone());
    side.recovery = Err(missing);
}

fn stop(side: &mut Side) {
    side.probe = Err(Status::unavailable("down"));
    lose_facts(side, "down");
}

fn names(report: &PreflightReport, status: CheckStatus) -> Vec<&str> {
    let checks = report
        .checks
        .iter()
        .filter(|check| check.status() == status);
    checks.map(|check| check.name.as_str()).collect()
}

type Fault = (&'static str, Verdict, ReadinessState, fn(&mut Evidence));

#[rustfmt::skip] // a table
const FAULTS: &[Fault] = &[
    ("active-cluster", Verdict::GoWithLoss, ActiveDown, |e| stop(&mut e.source)),
    ("target-cluster", Verdict::NoGo, StandbyDown, |e| stop(&mut e.target)),
    ("target-database", Verdict::NoGo, Restored, |e| e.forecast.comparison.as_mut().unwrap().old_copy = true),
    ("target-database", Verdict::NoGo, Restored, |e| e.target.recovery = Ok(Some(Default::default()))),
    ("target-database", Verdict::NoGo, StandbyFailing, |e| facts(&mut e.target).errors = [(TARGET_DATABASE.into(), "down".into())].into()),
    ("active-cluster", Verdict::GoWithLoss, ActiveDown, |e| observe(&mut e.source, 0, ServingState::Down)),
    ("target-services", Verdict::NoGo, StandbyFailing, |e| observe(&mut e.target, 0, ServingState::Degraded)),
    ("target-services", Verdict::NoGo, StandbyDown, |e| observe(&mut e.target, 1, ServingState::Down)),
    ("target-services", Verdict::NoGo, StandbyFailing, |e| serving(&mut e.target).services[0].is_stalled = true),
    ("target-worker-service", Verdict::GoWithLoss, Disconnected, |e| observe(&mut e.target, 2, ServingState::Down)),
    ("target-visibility", Verdict::Go, Degraded, |e| observe(&mut e.target, 3, ServingState::Degraded)),
    ("archival-backlog", Verdict::Go, Degraded, |e| facts(&mut e.target).archival_failure = "denied".into()),
    ("backfill", Verdict::NoGo, Partial, |e| e.forecast.target_is_partial = Some(true)),
    ("write-pause", Verdict::GoWithLoss, WritesPaused, |e| facts(&mut e.source).is_in_handover = true),
    ("write-pause", Verdict::GoWithLoss, Restored, |e| e.source.recovery = Ok(Some(Default::default()))),
    ("streams", Verdict::GoWithLoss, Disconnected, |e| e.streams.as_mut().unwrap().connected = 3),
    ("lag", Verdict::GoWithLoss, Lagging, |e| { *lag(e) += Duration::from_millis(1); e.forecast.comparison = None }),
    ("lag", Verdict::GoWithLoss, Lagging, |e| facts(&mut e.source).failover_version = Some(2)),
    ("lag", Verdict::GoWithLoss, Lagging, |e| facts(&mut e.target).failover_version = Some(2)),
    ("runs", Verdict::GoWithLoss, Differs, |e| e.forecast.comparison.as_mut().unwrap().lacking_runs = 1),
    ("replication-dlq", Verdict::Go, DeadLetters, |e| facts(&mut e.source).replication_dead_letters = 1),
    ("replication-dlq", Verdict::Go, DeadLetters, |e| facts(&mut e.target).replication_dead_letters = 1),
    ("cluster-records", Verdict::Go, ReadinessState::Warning, |e| record(&mut e.source, "east").shard_count = 2),
    ("cluster-records", Verdict::Go, ReadinessState::Warning, |e| record(&mut e.source, "east").database_id = "old".into()),
    ("cluster-records", Verdict::Go, ReadinessState::Warning, |e| record(&mut e.target, "west").initial_failover_version = 3),
    ("cluster-records", Verdict::Go, ReadinessState::Warning, |e| record(&mut e.target, "west").failover_version_increment = 100),
    ("reverse-streams", Verdict::Go, ReadinessState::Warning, |e| facts(&mut e.target).connected_shards = [("west".into(), 3)].into()),
    ("task-dlq", Verdict::Go, ReadinessState::Warning, |e| facts(&mut e.target).task_dead_letters = 1),
    ("workers", Verdict::Go, ReadinessState::Warning, |e| facts(&mut e.target).task_queues[0].r#type = 2),
    ("workers", Verdict::Go, ReadinessState::Warning, |e| facts(&mut e.target).task_queues[0].deployment_name = "shop".into()),
    ("certificates", Verdict::Go, ReadinessState::Warning, |e| e.time = Timestamp::from_millis(1)),
    ("clock-skew", Verdict::Go, ReadinessState::Warning, |e| e.target.clock_offset_ms = (3_001, 3_002)),
    ("clock-skew", Verdict::Go, ReadinessState::Warning, |e| e.source.clock_offset_ms = (3_001, 3_002)),
    ("versions", Verdict::Go, ReadinessState::Warning, |e| e.target.probe.as_mut().unwrap().release = None),
    ("settings", Verdict::Go, ReadinessState::Warning, |e| facts(&mut e.source).settings.clear()),
    ("nexus-endpoints", Verdict::Go, ReadinessState::Warning, |e| facts(&mut e.target).nexus_endpoints.clear()),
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
    for (name, verdict, state, inject) in FAULTS {
        let mut evidence = healthy();
        inject(&mut evidence);
        let lenient = report(&evidence, false);
        assert_eq!(names(&lenient, CheckStatus::Fail), [*name]);
        assert_eq!(lenient.verdict(), *verdict, "{name}");
        let readiness = lenient.readiness.as_ref().unwrap();
        assert_eq!(
            (readiness.verdict(), readiness.state()),
            (*verdict, *state),
            "{name}"
        );
        assert!(!readiness.remedy.is_empty(), "{name}");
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

#[test]
fn streams_that_are_down_in_both_directions_are_a_loss_in_strict_mode_too() {
    let mut evidence = healthy();
    evidence.streams.as_mut().unwrap().connected = 0;
    facts(&mut evidence.target).connected_shards = [("west".into(), 0)].into();
    let strict = report(&evidence, true);
    assert_eq!(
        names(&strict, CheckStatus::Fail),
        ["streams", "reverse-streams"]
    );
    assert_eq!(strict.verdict(), Verdict::GoWithLoss);
    // A strict move is still refused.
    assert_eq!(
        verdict::strict_failures(&evidence, &strict.checks),
        ["reverse-streams"]
    );
}

fn judge(evidence: &Evidence) -> (Verdict, ReadinessState) {
    let readiness = report(evidence, false).readiness.unwrap();
    (readiness.verdict(), readiness.state())
}

#[test]
fn a_fault_of_the_active_cluster_is_named_and_does_not_prevent_leaving_it() {
    assert_eq!(judge(&healthy()), (Verdict::Go, Ready));
    for (service, observed, state) in [
        (0, ServingState::Degraded, ActiveFailing),
        (1, ServingState::Down, ActiveDown),
        (2, ServingState::Down, Degraded),
        (3, ServingState::Down, Degraded),
    ] {
        let mut evidence = healthy();
        observe(&mut evidence.source, service, observed);
        facts(&mut evidence.target).connected_shards = [("west".into(), 0)].into();
        assert_eq!(judge(&evidence), (Verdict::Go, state));
        assert_eq!(report(&evidence, true).verdict(), Verdict::Go);
        assert!(can_commit(&evidence.source));
    }
}

#[test]
fn a_cluster_with_a_probe_is_not_down_because_reads_fail() {
    let mut evidence = healthy();
    facts(&mut evidence.source).errors = [(TARGET_DATABASE.into(), "busy".into())].into();
    assert!(can_commit(&evidence.source));
    for side in [&mut evidence.source, &mut evidence.target] {
        lose_facts(side, "no response");
        assert!(!can_commit(side));
        side.probe.as_mut().unwrap().release = Some(Release::current(""));
        assert!(can_commit(side));
    }
    assert_eq!(judge(&evidence), (Verdict::NoGo, StandbyFailing));
}

#[test]
fn a_stored_result_stands_in_for_the_comparison() {
    let judge_with = |change: fn(&mut Evidence, &mut Verification, &mut Verification)| {
        let mut evidence = healthy();
        let mut forward = Verification {
            state: State::Verified.into(),
            is_current: true,
            age: Some(time::duration_to_proto(Duration::from_secs(11))),
            ..Default::default()
        };
        let mut reverse = Verification::default();
        change(&mut evidence, &mut forward, &mut reverse);
        evidence.forecast.comparison = None;
        evidence.stored = Some(StoredResults {
            has_only_switched: false,
            forward: Ok(forward),
            reverse: Some(reverse),
        });
        judge(&evidence)
    };
    let loses = |state| (Verdict::GoWithLoss, state);
    assert_eq!(judge_with(|_, _, _| ()), (Verdict::Go, Ready));
    assert_eq!(
        judge_with(|_, forward, _| forward.is_current = false),
        loses(Unverified)
    );
    assert_eq!(
        judge_with(|_, forward, _| forward.set_state(State::Different)),
        loses(Differs)
    );
    assert_eq!(
        judge_with(|_, _, reverse| reverse.set_state(State::Different)),
        loses(Differs)
    );
    assert_eq!(
        judge_with(|e, _, _| facts(&mut e.target).replication_dead_letters = 1),
        loses(DeadLetters)
    );
    assert_eq!(judge_with(|e, _, _| *lag(e) *= 2), loses(Lagging));
    let recent = judge_with(|e, forward, _| {
        *lag(e) *= 2;
        forward.age = Some(Default::default());
    });
    assert_eq!(recent, (Verdict::Go, Ready));
}

#[test]
fn a_standby_without_a_guarantee_passes_only_if_the_active_cluster_agrees() {
    let status = |guarantee: &str, source: Result<Option<bool>, Status>| {
        let mut evidence = healthy();
        let target = facts(&mut evidence.target);
        target.checks = vec![Finding::pass("").into_result("durability", Severity::Warning)];
        target.guarantee = guarantee.to_owned();
        evidence.source.facts = source
            .map_err(Missing::from)
            .map(|is_guaranteed| ClusterFacts {
                is_guaranteed,
                ..Default::default()
            });
        report(&evidence, false).checks.pop().unwrap().status()
    };
    let down = || Err(Status::unavailable("down"));
    assert_eq!(status("", Ok(Some(true))), CheckStatus::Pass);
    assert_eq!(status("", Ok(Some(false))), CheckStatus::Fail);
    assert_eq!(status("", down()), CheckStatus::Unknown);
    assert_eq!(status("east has every write", down()), CheckStatus::Pass);
}

#[test]
fn workers_that_follow_a_balancer_are_not_expected_at_the_standby() {
    for (workers_follow, expected) in [
        (false, ReadinessState::Warning),
        (true, ReadinessState::Ready),
    ] {
        let mut evidence = Evidence {
            workers_follow,
            ..healthy()
        };
        facts(&mut evidence.target).task_queues.clear();
        assert_eq!(
            report(&evidence, false).readiness.unwrap().state(),
            expected
        );
    }
}

#[test]
fn workers_follow_a_gateway_only_if_it_reaches_the_target() {
    for (connected, expected) in [
        ("another", ReadinessState::Warning),
        ("theirs", ReadinessState::Ready),
    ] {
        let mut evidence = healthy();
        facts(&mut evidence.source).task_queues[0].gateway = "theirs".into();
        facts(&mut evidence.target).task_queues.clear();
        facts(&mut evidence.target).gateways = vec![connected.into()];
        assert_eq!(
            report(&evidence, false).readiness.unwrap().state(),
            expected
        );
    }
}

#[test]
fn a_temporal_release_that_is_newer_than_the_tested_one_is_named() {
    for (version, is_newer) in [
        ("1.9.0", false),
        ("1.32.4", false),
        ("1.100.0", true),
        ("2.0.0", true),
    ] {
        let mut evidence = healthy();
        let probe = evidence.source.probe.as_mut().unwrap();
        probe.release = None;
        probe.temporal_version = Some(version.to_owned());
        let checks = report(&evidence, false).checks;
        let check = checks.iter().find(|c| c.name == "versions").unwrap();
        assert_eq!(
            check.detail.contains("newest tested"),
            is_newer,
            "{version}"
        );
    }
}

#[test]
fn only_checks_of_the_probe_pass_on_what_was_not_measured() {
    let probed = |side: Side| Side::from(Observation::of_probe(side.name, side.probe));
    let evidence = Evidence {
        source: probed(healthy().source),
        target: probed(healthy().target),
        streams: Err(Missing::NotMeasured),
        forecast: LossForecast::default(),
        ..healthy()
    };
    assert_eq!(
        names(&report(&evidence, false), CheckStatus::Pass),
        ["active-cluster", "target-cluster", "versions"]
    );
}

#[test]
fn a_switchover_is_refused_unless_every_required_check_has_run() {
    assert!(switchover::check_all_measured(&healthy()).is_ok());
    let omissions: [fn(&mut Evidence); 4] = [
        |e| e.target.recovery = Err(Missing::NotMeasured),
        |e| e.target.serving = Err(Missing::NotMeasured),
        |e| e.streams = Err(Missing::NotMeasured),
        |e| e.streams.as_mut().unwrap().lag = Err(Missing::NotMeasured),
    ];
    for omit in omissions {
        let mut evidence = healthy();
        omit(&mut evidence);
        assert!(switchover::check(&evidence, None).is_ok());
        assert!(switchover::check_all_measured(&evidence).is_err());
    }
}
