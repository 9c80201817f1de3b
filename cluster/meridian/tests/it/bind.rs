//! `meridian up --bind`: the frontends listen where they are told to, and what is printed works from there.
//! Also a pair that listens on IPv6.

use std::{net::TcpStream, path::Path, time::Duration};

use serde_json::Value;

use crate::{
    process::{Process, code_of, port, run_in},
    processes::{PEER, STEP, ports},
};

/// A loopback address that nothing listens on unless told to.
const ELSEWHERE: &str = "127.0.0.2";
/// Tries of a switchover on a machine that may stand still in the midst of one.
const TRIES: usize = 5;

fn listens(host: &str, port: u16) -> bool {
    let at = format!("{host}:{port}").parse().expect("an address");
    TcpStream::connect_timeout(&at, Duration::from_secs(5)).is_ok()
}

/// Runs a command as it is printed.
async fn run_line(dir: &Path, line: &str) -> (bool, String, String) {
    let words: Vec<&str> = line.split(' ').collect();
    let (program, arguments) = words.split_first().expect("a command");
    assert_eq!(*program, "meridian", "{line}");
    run_in(dir, arguments).await
}

/// The command that moves the namespace, among what was printed.
fn move_it(table: &str) -> &str {
    let line = table.lines().find_map(|l| l.strip_prefix("move it "));
    line.unwrap_or_else(|| panic!("no command: {table}")).trim()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frontends_listen_where_they_are_bound_and_nowhere_else() {
    let base = ports();
    let at = base.to_string();
    let arguments = ["up", "--ephemeral", "--bind", ELSEWHERE, "--port-base", &at];
    let (up, table) = Process::up_with(&arguments).await;
    for port in [base, base + STEP] {
        assert!(table.contains(&format!("{ELSEWHERE}:{port}")), "{table}");
        assert!(listens(ELSEWHERE, port) && !listens("127.0.0.1", port));
        assert!(listens("127.0.0.1", port + PEER) && !listens(ELSEWHERE, port + PEER));
    }
    let (moved, output, errors) = run_line(Path::new("."), move_it(&table)).await;
    assert!(moved, "{output}{errors}");
    a_short_promise_is_kept_or_refused(&format!("{ELSEWHERE}:{base}")).await;
    let (status, errors) = up.interrupt().await;
    assert!(status.success(), "{status}: {errors}");
}

/// Promises 200 ms: either writes pause no longer, or nothing is begun that could not be ended in time.
async fn a_short_promise_is_kept_or_refused(address: &str) {
    let back = ["namespace", "switchover", "--to", "west", "-o", "json"];
    let how = ["--max-pause", "200ms", "--address", address];
    let mut reports = Vec::new();
    for _ in 0..TRIES {
        let (code, output, errors) =
            code_of(Path::new("."), &[], &[&back[..], &how].concat()).await;
        let report: Value = serde_json::from_str(&output).unwrap_or_default();
        let reason = report["reason"].as_str().unwrap_or_default();
        match code {
            Some(0) => {
                let pause = report["pause_ms"].as_u64().expect("a pause");
                assert!(pause <= 200, "{report}");
                return;
            }
            Some(1) if reason.contains("the limit is 200 ms") => return,
            // It came to a hold, and the machine was too slow for it: nothing is lost, and it may be tried again.
            Some(2) => reports.push(output),
            other => panic!("{other:?}: {output}{errors}"),
        }
    }
    panic!("a promise of 200 ms is never kept: {}", reports.join("\n"));
}

/// On a port that other machines can reach, operators are asked who they are: the printed command goes where they are.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bound_to_every_address_the_printed_command_still_works() {
    let dir = tempfile::tempdir().expect("folder");
    let base = ports();
    let (at, data) = (base.to_string(), dir.path().join("data"));
    let data = data.to_string_lossy();
    let to = ["--port-base", &at, "--data", &data];
    let (up, table) = Process::up_with(&[&["up", "--bind", "0.0.0.0"][..], &to].concat()).await;
    assert!(listens(ELSEWHERE, base));
    assert!(!listens(ELSEWHERE, base + PEER), "peers are on loopback");
    let anybody = format!("{ELSEWHERE}:{base}");
    let (good, output, errors) =
        run_in(dir.path(), &["namespace", "list", "--address", &anybody]).await;
    assert!(good && output.contains("default"), "{output}{errors}");
    let (good, _, errors) = run_in(
        dir.path(),
        &["replication", "status", "--address", &anybody],
    )
    .await;
    assert!(!good && errors.contains("peerPort"), "{errors}");
    let (moved, output, errors) = run_line(dir.path(), move_it(&table)).await;
    assert!(moved, "{table}\n{output}{errors}");
    let (status, errors) = up.interrupt().await;
    assert!(status.success(), "{status}: {errors}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forced_failover_on_a_public_client_port_reports_its_outcome() {
    let base = ports();
    let at = base.to_string();
    let arguments = ["up", "--ephemeral", "--bind", "0.0.0.0", "--port-base", &at];
    let (up, _) = Process::up_with(&arguments).await;
    let east = format!("127.0.0.1:{}", base + STEP);
    for (to, code, text) in [
        ("east", 0, "DONE  default is active in east"),
        ("west", 5, "may not read whether west has received it"),
    ] {
        let line = ["namespace", "failover", "--address", &east, "--to", to];
        let (exit_code, output, errors) = code_of(Path::new("."), &[], &line).await;
        assert_eq!(exit_code, Some(code), "{output}{errors}");
        assert!(output.contains(text), "{output}");
    }
    up.interrupt().await;
}

/// Runs an operator's command on the sample pair, as soon as the clusters accept it.
async fn operate(dir: &Path, line: &str) {
    let tls = "--tls-ca-path certs/ca.pem --tls-cert-path certs/operator.pem --tls-key-path certs/operator.key";
    let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
    while let (false, output, errors) = run_line(dir, &format!("meridian {line} {tls}")).await {
        assert!(
            tokio::time::Instant::now() < deadline,
            "{line}: {output}{errors}"
        );
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test]
async fn a_pair_with_mutual_tls_switches_over_on_ipv6() {
    if std::net::TcpListener::bind("[::1]:0").is_err() {
        return xtask_features::skip("IPv6 on loopback");
    }
    let folder = tempfile::tempdir().expect("folder");
    let dir = folder.path();
    let issue = "meridian certs issue --clusters west,east --host west=::1 --host east=::1";
    assert!(run_line(dir, issue).await.0);
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/samples/two-clusters");
    let start = |file: &str, sample_port: &str| {
        let sample = std::fs::read_to_string(samples.join(file)).expect("a sample");
        let lines = sample.lines().filter(|line| !line.contains("metrics:"));
        let port = port().to_string();
        let config = Vec::from_iter(lines)
            .join("\n")
            .replace("127.0.0.1:", "[::1]:")
            .replace("127.0.0.1", "'::1'")
            .replace('*', "::1")
            .replace(sample_port, &port);
        std::fs::write(dir.join(file), config).expect("write");
        let process = Process::start_in(dir, &[], &["server", "--config", file]);
        (process, format!("[::1]:{port}"))
    };
    let ((_west, west), (_east, east)) = (start("west.yaml", "7233"), start("east.yaml", "7333"));
    for line in [
        format!("cluster upsert --address {west} --frontend-address {east}"),
        format!("cluster upsert --address {east} --frontend-address {west}"),
        format!("namespace register --address {west} -n orders --clusters west,east"),
        format!("namespace switchover --address {west} -n orders --to east --max-pause 20s"),
    ] {
        operate(dir, &line).await;
    }
}
