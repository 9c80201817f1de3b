//! `meridian bench-failover` at a small size.

use std::net::TcpListener;

use serde_json::Value;

use crate::{process::isolated, processes::ports};

async fn bench(port: u16, dir: &std::path::Path) -> std::process::Output {
    let line = "bench-failover --runs 5,20 --repeat 1 --settle 0s --rest 100ms --wait 60s --skip-verification";
    let mut command = isolated(env!("CARGO_BIN_EXE_meridian"));
    command.args(line.split(' ')).arg("--dir").arg(dir);
    command.args(["--port-base", &port.to_string(), "--output", "json"]);
    command.kill_on_drop(true).output().await.expect("run")
}

#[tokio::test]
async fn failover_bench_times_every_command_and_deletes_its_data() {
    let dir = tempfile::tempdir().expect("folder");
    let output = bench(ports(), dir.path()).await;
    assert!(output.status.success(), "{output:?}");
    let report: Value = serde_json::from_slice(&output.stdout).expect("only JSON on stdout");
    let sizes = report["sizes"].as_array().expect("sizes");
    assert_eq!(
        Vec::from_iter(sizes.iter().map(|s| &s["open_runs"])),
        [5, 20]
    );
    for size in sizes {
        let commands = size["commands"].as_array().expect("commands");
        assert_eq!(commands.len(), 11, "{size}");
        let is_timed = |command: &Value| command["seconds"][0].as_f64() > Some(0.0);
        assert!(commands.iter().all(is_timed), "{size}");
    }
    assert_eq!(dir.path().read_dir().expect("list").count(), 0);
}

#[tokio::test]
async fn failover_bench_refuses_a_port_in_use() {
    let (dir, port) = (tempfile::tempdir().expect("folder"), ports());
    let _occupied = TcpListener::bind(("127.0.0.1", port)).expect("bind");
    let output = bench(port, dir.path()).await;
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(errors.contains("change --port-base"), "{errors}");
}
