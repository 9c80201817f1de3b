//! Text from users in the output of commands, and the times and files that `meridian audit` reads.

use std::path::Path;

use serde_json::Value;

use crate::process::{Process, code_of, port, run, run_in};

const NAME: &str = "tail\u{1b}[31m\nDONE second line";
const ESCAPED: &str = r"tail\u{1b}[31m\nDONE second line";

fn assert_escaped(text: &str) {
    assert!(text.contains(ESCAPED) && !text.contains('\u{1b}'), "{text}");
    let mut lines = text.lines().map(str::trim_start);
    assert!(!lines.any(|line| line.starts_with("DONE second")), "{text}");
}

#[tokio::test]
async fn names_are_escaped_in_text_and_exact_in_json() {
    let port = port();
    let up = ["up", "--ephemeral", "--port-base", &port.to_string()];
    let (server, _) = Process::up_with(&up).await;
    let address = format!("127.0.0.1:{port}");
    // The word NAME stands for the name.
    let meridian = async |line: &str| {
        let words = line.split(' ').map(|w| if w == "NAME" { NAME } else { w });
        let (_, output, errors) = run(&Vec::from_iter(words.chain(["--address", &address]))).await;
        output + &errors
    };
    for line in [
        "namespace describe -n NAME",
        "namespace register -n NAME --clusters west,east",
        "namespace list",
        "namespace describe -n NAME",
        "namespace failover -n NAME --to east --dry-run",
        "namespace failover -n NAME --to west",
        "namespace switchover --to NAME",
        "replication status",
        "replication repair -n NAME --to east",
        "audit list --here",
        "cluster remove --name NAME",
    ] {
        assert_escaped(&meridian(line).await);
    }
    let json = meridian("namespace describe -n NAME -o json").await;
    assert_eq!(
        serde_json::from_str::<Value>(&json).expect("JSON")["name"],
        NAME
    );
    let json = meridian("namespace failover -n NAME --to west -o json").await;
    let error = serde_json::from_str::<Value>(&json).expect("JSON");
    assert!(
        error["error"].as_str().expect("text").contains(NAME),
        "{json}"
    );
    let log = server.kill().await;
    assert!(!log.contains("\nDONE second"), "{log}");
}

#[tokio::test]
async fn drill_titles_are_escaped() {
    let folder = tempfile::tempdir().expect("folder");
    let drill = "name = 'x'\ntitle = \"tail\\u001b[31m\\nDONE second line\"\nsummary = 's'\n\
                 [limits]\n[[steps]]\ndo = 'run'\nfor = '1s'\n";
    std::fs::write(folder.path().join("x.toml"), drill).expect("write");
    let (_, output, errors) = run_in(folder.path(), &["drill", "list", "."]).await;
    assert_escaped(&(output + &errors));
}

#[tokio::test]
async fn audit_list_compares_times() {
    let folder = tempfile::tempdir().expect("folder");
    let port = port();
    let _server = Process::up(&folder.path().join("data"), port).await;
    let address = format!("127.0.0.1:{port}");
    let list = async |flags: &[&str]| {
        let fixed = [
            "audit",
            "list",
            "--here",
            "-o",
            "json",
            "--address",
            &address,
        ];
        let (code, output, _) = code_of(Path::new("."), &[], &[&fixed[..], flags].concat()).await;
        (
            code,
            serde_json::from_str::<Vec<Value>>(&output).unwrap_or_default(),
        )
    };
    let first = list(&[]).await.1.remove(0);
    let at = first["at"].as_str().expect("a time");
    let local = at.trim_end_matches('Z');
    for (flag, value, is_listed) in [
        ("--since", "24h".to_owned(), true),
        ("--until", "24h".to_owned(), false),
        ("--since", at.to_owned(), true),
        ("--until", at.to_owned(), false),
        ("--until", format!("{}999", local.replace('T', " ")), true),
        ("--since", format!("{}999", local.replace('T', " ")), false),
        ("--since", format!("{local}-02:00"), false),
        ("--until", format!("{local}-02:00"), true),
    ] {
        let (code, entries) = list(&[flag, &value]).await;
        let found = entries.iter().any(|entry| entry["id"] == first["id"]);
        assert_eq!((code, found), (Some(0), is_listed), "{flag} {value}");
    }
    for value in ["yesterday", "2026-2-1"] {
        assert_eq!(list(&["--since", value]).await.0, Some(64), "{value}");
    }
}

#[tokio::test]
async fn audit_files_survive_an_editor() {
    let folder = tempfile::tempdir().expect("folder");
    let meridian = async |line: &str| {
        let (_, output, errors) = run_in(folder.path(), &Vec::from_iter(line.split(' '))).await;
        output + &errors
    };
    meridian("certs issue --clusters east").await;
    let path = folder.path().join("certs/audit.jsonl");
    let log = std::fs::read_to_string(&path).expect("read");
    let verify = "audit verify --file certs/audit.jsonl";
    let original = meridian(verify).await;
    assert!(
        original.starts_with("2 entries, none modified"),
        "{original}"
    );
    for edited in [
        format!("\u{feff}{log}"),
        format!("{log}\n"),
        format!("\u{feff}{log} \n").replace('\n', "\r\n"),
        log.trim_end().to_owned(),
    ] {
        std::fs::write(&path, &edited).expect("write");
        assert_eq!(meridian(verify).await, original, "{edited:?}");
        meridian("certs issue --renew --clusters east").await;
        let extended = meridian(verify).await;
        assert!(
            extended.starts_with("4 entries, none modified"),
            "{extended}"
        );
    }
    std::fs::write(&path, format!("{log}x\n")).expect("write");
    assert!(meridian(verify).await.contains("not a valid entry"));
}

#[tokio::test]
async fn retention_that_overflows_is_rejected() {
    let (days, address) = (i64::MAX.to_string(), format!("127.0.0.1:{}", port()));
    let line = [
        "namespace",
        "register",
        "-n",
        "a",
        "--address",
        &address,
        "--retention-days",
        &days,
    ];
    let (_, _, errors) = run(&line).await;
    assert_eq!(errors, "error: --retention-days is out of range\n");
}
