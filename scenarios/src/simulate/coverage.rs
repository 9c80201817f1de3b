//! Tests that the simulated workload covers the RPC table: every served mutating RPC must succeed
//! in a simulated drill or have an exemption.

use std::collections::BTreeSet;

use proto_rpcs::{Access, SERVICES};

use super::{Reduction, one, tests::options};
use crate::{definition::Drill, runner::Options};

/// Mutating RPCs that the workload does not call, with the reason.
const EXEMPTIONS: &[(&str, &[&str])] = &[
    (
        "removes the peer that the workload needs; `command` steps of drills call it",
        &["OperatorService.RemoveRemoteCluster"],
    ),
    (
        "an alias of the operator service's RPC",
        &[
            "AdminService.AddOrUpdateRemoteCluster",
            "AdminService.RemoveRemoteCluster",
            "AdminService.AddSearchAttributes",
            "AdminService.RemoveSearchAttributes",
        ],
    ),
    (
        "needs dead letters, which only drills with corrupt rows have",
        &[
            "AdminService.MergeDLQMessages",
            "AdminService.MergeDLQTasks",
            "AdminService.PurgeDLQMessages",
            "AdminService.PurgeDLQTasks",
        ],
    ),
    (
        "edits one cluster's stored state without replication, which the checkers reject",
        &[
            "AdminService.AddTasks",
            "AdminService.RemoveTask",
            "AdminService.DeleteWorkflowExecution",
            "AdminService.ImportWorkflowExecution",
        ],
    ),
    (
        "not generated yet; injected faults reload shards, and `RefreshWorkflowTasks` is generated",
        &[
            "AdminService.CloseShard",
            "AdminService.StartAdminBatchOperation",
        ],
    ),
    (
        "arrives over HTTP; the workload's Nexus endpoints target namespaces, which skips HTTP",
        &[
            "NexusService.DispatchNexusTask",
            "NexusService.CompleteNexusOperation",
        ],
    ),
    (
        "needs a failed start of a handler workflow, which only injected faults cause",
        &["WorkflowService.RespondNexusTaskFailed"],
    ),
];

const DRILL: &str = r#"
    name = "coverage"
    title = "Every generator runs"
    summary = "Both clients call west, so that the result does not depend on conflict resolution."
    limits = {}
    world = { clusters = ["west", "east"], shards = 1 }
    short = { time = 1.0, rate = 1.0 }
    steps = [{ do = "run", for = "9s" }]
    [workload]
    all_rpcs = true
    clients = ["west", "west"]
    workers = ["west"]
    orders_per_second = 0.2
    carts = 1
    cart_signals_per_second = 0.2
    updates_per_second = 0.2
    interventions_per_second = 0.4
    mix = ["stubborn", "approval", "query", "deletion", "caller"]
    schedules = 1
    heartbeats = true
    workflow_pollers = 2
    activity_pollers = 1
"#;

/// Returns the served mutating RPCs as (service, RPC).
fn mutating_rpcs() -> impl Iterator<Item = (&'static str, &'static str)> {
    SERVICES.into_iter().flat_map(|service| {
        let (_, name) = service.name.rsplit_once('.').expect("a full name");
        // Administrative access covers reads too. The audit log has those that change something.
        let mutating = service.rpcs.iter().filter(|rpc| {
            rpc.is_served && !rpc.is_refusing && (rpc.access == Access::Write || rpc.is_audited)
        });
        mutating.map(move |rpc| (name, rpc.name))
    })
}

/// Returns how many calls of `rpc` a cluster's frontend completed without an error.
fn successes(metrics: &str, rpc: &str) -> i64 {
    let operation = format!("operation=\"{rpc}\"");
    let sum = |metric: &str| -> i64 {
        let lines = metrics.lines().filter(|line| {
            line.starts_with(metric)
                && line.contains(&operation)
                && line.contains("service_name=\"frontend\"")
        });
        let values = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<i64>().ok());
        values.sum()
    };
    sum("service_requests{") - sum("service_error_with_type{")
}

#[test]
#[ignore = "slow"]
fn every_mutating_rpc_succeeds_in_simulation_or_is_exempt() {
    let dir = tempfile::tempdir().expect("a folder");
    let drill = Drill::parse(DRILL).expect("a drill");
    let options = Options {
        // A quiet run deletes its output.
        quiet: false,
        ..options(dir.path(), None)
    };
    let without_faults = Reduction {
        without: (0..1_000).collect(),
        ..Reduction::default()
    };
    let ended = one(&drill, &options, 1, without_faults);
    assert!(ended.broken().is_none(), "{}", ended.report.text());

    let metrics = std::fs::read_to_string(dir.path().join("coverage-1/west/metrics.txt"));
    let metrics = metrics.expect("the metrics of west");
    let expected: BTreeSet<String> = mutating_rpcs()
        .filter(|(service, rpc)| {
            let prefix = if *service == "AdminService" {
                "Admin"
            } else {
                ""
            };
            successes(&metrics, &format!("{prefix}{rpc}")) == 0
        })
        .map(|(service, rpc)| format!("{service}.{rpc}"))
        .collect();
    let exempt = EXEMPTIONS.iter().flat_map(|(_reason, rpcs)| *rpcs);
    let exempt: BTreeSet<String> = exempt.map(|rpc| (*rpc).to_owned()).collect();
    let missing: Vec<_> = expected.difference(&exempt).collect();
    let stale: Vec<_> = exempt.difference(&expected).collect();
    assert!(
        missing.is_empty() && stale.is_empty(),
        "add a generator in workload/api or an exemption for {missing:?}; \
         remove the exemptions of {stale:?}"
    );
}
