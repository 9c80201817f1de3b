//! What the binary says about itself, and how its failures are told to programs.

use crate::process::{port, run, run_in};

#[tokio::test]
async fn completions_and_manual_pages_know_every_command() {
    for shell in ["bash", "zsh", "fish"] {
        let (good, script, errors) = run(&["completions", shell]).await;
        assert!(good, "{errors}");
        for command in ["switchover", "replication", "backup", "completions"] {
            assert!(script.contains(command), "{shell} does not know {command}");
        }
    }
    let dir = tempfile::tempdir().expect("folder");
    let (good, _, errors) = run_in(dir.path(), &["man", "--dir", "man"]).await;
    assert!(good, "{errors}");
    for page in ["meridian.1", "meridian-namespace-switchover.1"] {
        let page = std::fs::read_to_string(dir.path().join("man").join(page));
        assert!(page.expect("a page").contains("meridian"));
    }
}

#[tokio::test]
async fn version_shows_commit_and_format_level() {
    let (good, printed, errors) = run(&["--version"]).await;
    assert!(good, "{errors}");
    let release = cluster_server::Release::current(env!("MERIDIAN_BUILD_COMMIT"));
    assert_eq!(printed, format!("meridian {release}\n"));
    assert!(printed.contains(" (commit ") && printed.contains(", format level "));
}

#[tokio::test]
async fn port_out_of_range_is_reported_as_such() {
    let (good, _, errors) = run(&["namespace", "list", "--address", "127.0.0.1:99999"]).await;
    assert!(!good && errors.contains("at most 65535"), "{errors}");
}

#[tokio::test]
async fn a_server_out_of_reach_is_told_in_the_format_that_was_asked_for() {
    let at = format!("127.0.0.1:{}", port());
    let list = ["namespace", "list", "--address", &at];
    let (good, _, text) = run(&list).await;
    assert!(!good);
    assert_eq!(
        text,
        format!(
            "error: nothing listens on {at}: start the server, or name another one with --address\n"
        )
    );
    let (_, _, json) = run(&[&list[..], &["-o", "json"]].concat()).await;
    let told: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(told["exit_code"], 4, "{json}");
    assert!(
        told["error"].as_str().is_some_and(|e| e.contains(&at)),
        "{json}"
    );
    let (_, _, json) = run(&["namespace", "list", "-o", "json", "--nonsense"]).await;
    let told: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(told["exit_code"], 64, "{json}");

    let bench = ["bench", "--address", &at, "-w", "w1", "-o", "json"];
    let (_, _, json) = run(&bench).await;
    let told: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(told["exit_code"], 4, "{json}");
}

#[tokio::test]
async fn a_reader_that_has_enough_is_no_failure() {
    let drills = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scenarios/drills");
    let mut list = tokio::process::Command::new(env!("CARGO_BIN_EXE_meridian"))
        .args(["drill", "list", drills])
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped())
        .spawn()
        .expect("meridian");
    drop(list.stdout.take());
    let ended = list.wait_with_output().await.expect("its end");
    assert_eq!(String::from_utf8_lossy(&ended.stderr), "");
    assert_eq!(ended.status.code(), Some(141));
}

#[tokio::test]
async fn a_nested_command_is_suggested_with_its_group() {
    for (typed, meant) in [
        ("switchover", "namespace switchover"),
        ("evacuate", "cluster evacuate"),
        ("failover", "meridian namespace failover"),
        ("backup enable", "meridian namespace backup"),
        ("version", "--version"),
    ] {
        let (good, _, errors) =
            run(&Vec::from_iter(typed.split(' ').chain(["--to", "east"]))).await;
        assert!(!good && errors.contains(meant), "{errors}");
        assert!(!errors.contains("'failover'"), "{errors}");
    }
}

#[tokio::test]
async fn commands_without_a_server_print_one_json_document() {
    let dir = tempfile::tempdir().expect("folder");
    std::fs::write(dir.path().join("west.yaml"), crate::check::GOOD).expect("write");
    for (line, field) in [
        ("drill list", "/0/name"),
        ("drill check live-failover", "/0/steps"),
        ("certs issue --clusters west", "/0/certificate"),
        ("certs revoke --cluster west", "/revocation_list"),
        ("schema setup -c west.yaml", "/0/version"),
        ("schema upgrade -c west.yaml", "/0/version"),
        ("schema status -c west.yaml", "/0/latest"),
        ("schema adopt -c west.yaml", "/changes"),
        ("schema restored -c west.yaml", "/cluster_id"),
        ("backup -c west.yaml --to copy", "/0/bytes"),
    ] {
        let words = Vec::from_iter(line.split(' ').chain(["-o", "json"]));
        let (good, output, errors) = run_in(dir.path(), &words).await;
        assert!(good, "{line}: {errors}");
        let document: serde_json::Value = serde_json::from_str(&output).expect(line);
        assert!(document.pointer(field).is_some(), "{line}: {output}");
    }
}
