//! Runs the operator commands against two real clusters, and records what programs can observe.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::{
    dead_letters, headers,
    process::{Output, Program, Server, http_get, repository},
};

/// Workflows that the active cluster completes before its metrics are scraped.
pub const WORKFLOWS: u32 = 3;

#[derive(Default)]
pub struct Observed {
    /// Exit codes by situation.
    pub exit_codes: BTreeMap<String, i32>,
    /// JSON output, with the name of its document.
    pub documents: Vec<(String, Value)>,
    /// The text of `/metrics` in the active and the standby cluster.
    pub scrapes: [String; 2],
    /// Paths beside the HTTP API that responded to a GET.
    pub paths: Vec<&'static str>,
    pub headers: headers::Effects,
}

impl Observed {
    /// Records the exit code and output of `command`. The situation is part of the snapshot key.
    fn record(&mut self, command: &str, situation: &str, output: Output) {
        let key = format!("{command}: {situation}");
        self.exit_codes.insert(key, output.code);
        if let Ok(document) = serde_json::from_str(&output.stdout) {
            self.documents.push((command.to_owned(), document));
        }
        if let Ok(document) = serde_json::from_str(&output.stderr) {
            self.documents.push(("(error)".to_owned(), document));
        }
    }

    fn run(&mut self, server: &Server, command: &str, flags: &str, situation: &str) {
        let output = server.run(&format!("{command} {flags} -o json"));
        self.record(command, situation, output);
    }

    fn succeed(&mut self, server: &Server, command: &str, flags: &str) {
        self.run(server, command, flags, "success");
    }
}

pub fn observe(program: &Program) -> Observed {
    let folder = tempfile::tempdir().expect("a folder");
    let mut seen = Observed::default();
    let west = program.serve(folder.path(), "west", 1);
    let east = program.serve(folder.path(), "east", 2);
    offline_commands(program, folder.path(), &mut seen);
    connect(&west, &east, &mut seen);
    healthy_pair(&west, &east, &mut seen);
    seen.headers.observe_healthy_pair(&west, &east);
    change_active_cluster(&west, &east, &mut seen);
    drop(west);
    active_cluster_down(&east, &mut seen);
    seen.headers.observe_without_west(&east);
    seen
}

fn offline_commands(program: &Program, folder: &std::path::Path, seen: &mut Observed) {
    std::fs::write(folder.join("bad"), "unknown: key").expect("write a file");
    let port = scenarios_launcher::free_port().expect("a port");
    let closed = format!("--address 127.0.0.1:{port} -o json");
    for (command, flags, situation) in [
        ("namespace list", "--unknown -o json", "unknown flag"),
        ("namespace list", closed.as_str(), "server unreachable"),
        ("server", "-c west.yaml --check", "valid configuration"),
        ("server", "-c bad --check", "invalid configuration"),
        ("schema status", "-c west.yaml -o json", "success"),
        ("backup", "-c west.yaml --to backup -o json", "success"),
        ("drill check", "bad", "invalid file"),
        ("drill run", "bad", "invalid file"),
    ] {
        let output = program.run_in(folder, &format!("{command} {flags}"));
        seen.record(command, situation, output);
    }
    let list = program.run_in(&repository(), "drill list --output json");
    seen.record("drill list", "success", list);
}

fn connect(west: &Server, east: &Server, seen: &mut Observed) {
    for (server, peer) in [(west, east), (east, west)] {
        let flags = format!("--frontend-address {}", peer.address);
        seen.succeed(server, "cluster upsert", &flags);
    }
    let flags = "-n orders --clusters west,east";
    seen.succeed(west, "namespace register", flags);
    east.wait_for("namespace describe -n orders", |_| true);
    headers::start_counting_writes(west);
    let flags = format!("-n orders --workflows {WORKFLOWS} --in-flight 1 --warmup 0s");
    seen.succeed(west, "bench", &flags);
    wait_until_caught_up(west, "east");
}

fn wait_until_caught_up(active: &Server, standby: &str) {
    active.wait_for("replication status", |status| {
        let remote = &status["remotes"][0];
        remote["connected_shards"] == 2 && remote["caught_up_shards"] == 2
    });
    let dry_run = format!("namespace switchover -n orders --to {standby} --dry-run");
    active.wait_for(&dry_run, |_| true);
}

fn healthy_pair(west: &Server, east: &Server, seen: &mut Observed) {
    seen.scrapes = [west, east].map(|s| http_get(s.metrics_port, "/metrics").expect("metrics"));
    for (port, path) in [
        (west.metrics_port, "/metrics"),
        (west.metrics_port, "/health/live"),
        (west.metrics_port, "/health/ready"),
        (west.metrics_port, "/health/active?namespace=orders"),
        (west.http_port, "/swagger.json"),
        (west.http_port, "/openapi.yaml"),
    ] {
        seen.paths.extend(http_get(port, path).map(|_| path));
    }
    for (command, flags) in [
        ("cluster list", ""),
        ("cluster describe", ""),
        ("namespace list", ""),
        ("namespace describe", "-n orders"),
        ("namespace update", "-n orders --clusters west,east"),
        ("replication status", ""),
        ("replication repair", "-n orders --to east"),
        ("preflight", "-n orders --to east"),
        ("audit list", "--here"),
        ("audit verify", ""),
    ] {
        seen.succeed(west, command, flags);
    }
    let missing = "-n missing";
    seen.run(west, "namespace describe", missing, "unknown namespace");
    for command in ["namespace switchover", "namespace failover"] {
        seen.run(west, command, "-n orders --to north", "unknown target");
        seen.run(west, command, "-n orders --to west", "target is active");
        seen.run(west, command, "-n orders --to east --dry-run", "dry run");
    }
}

fn change_active_cluster(west: &Server, east: &Server, seen: &mut Observed) {
    let wait_for_active = |name: &str| {
        for server in [west, east] {
            server.wait_for("namespace describe -n orders", |namespace| {
                namespace["active_cluster"] == name && namespace["replication_state"] == "normal"
            });
        }
    };
    let flags = "-n orders --to east --max-pause 20s";
    seen.succeed(west, "namespace switchover", flags);
    wait_for_active("east");
    wait_until_caught_up(east, "west");
    seen.succeed(west, "namespace failover", "-n orders --to west");
    wait_for_active("west");
    let flags = format!("-n orders --plan --also {}", east.address);
    seen.run(west, "namespace rejoin", &flags, "clusters agree");
}

fn active_cluster_down(east: &Server, seen: &mut Observed) {
    let (failover, flags) = ("namespace failover", "-n orders --to east");
    let bounded = format!("{flags} --accept-loss 0");
    seen.run(east, "preflight", flags, "active cluster is down");
    seen.run(east, failover, &bounded, "loss is unknown");
    seen.run(east, failover, flags, "active cluster is down");
    seen.succeed(east, "failover list", "-n orders");
    seen.run(east, "replication status", "", "standby is down");

    dead_letters::insert(&east.database, &[1]);
    let queue = "--source-cluster west";
    seen.succeed(east, "dlq list", "");
    seen.succeed(east, "dlq read", queue);
    seen.run(east, "dlq replay", queue, "a task fails again");
    seen.run(east, "dlq purge", queue, "without --yes");
    seen.succeed(east, "dlq purge", &format!("{queue} --yes"));
}
