//! `meridian audit`: what an operator did is listed, exported, and checked; a changed export is found out.

use serde_json::Value;

use crate::process::{Process, port, run, run_in};

#[tokio::test]
async fn what_operators_do_can_be_listed_exported_and_checked() {
    let folder = tempfile::tempdir().expect("folder");
    let port = port();
    let data = folder.path().join("data").display().to_string();
    let up = ["up", "--port-base", &port.to_string(), "--data", &data];
    let (server, _) = Process::up_with(&up).await;
    let address = format!("127.0.0.1:{port}");
    let meridian = async |words: &[&str]| {
        let arguments = [words, &["--address", &address]].concat();
        run(&arguments).await
    };
    let told = ["--reason", "a new shop", "--identity", "ann"];
    let register = [&["namespace", "register", "-n", "shop"][..], &told].concat();
    let (good, _, errors) = meridian(&register).await;
    assert!(good, "{errors}");

    let list = ["audit", "list", "--what", "shop", "-o", "json"];
    let (good, listed, errors) = meridian(&list).await;
    assert!(good, "{errors}");
    let listed: Value = serde_json::from_str(&listed).expect("JSON");
    let [entry] = &listed.as_array().expect("a list")[..] else {
        panic!("{listed:#}");
    };
    for (key, value) in [
        ("who", "ann"),
        ("proof", "none"),
        ("what", "RegisterNamespace"),
        ("target", "shop"),
        ("why", "a new shop"),
        ("result", "done"),
    ] {
        assert_eq!(entry[key], value, "{entry:#}");
    }
    let (good, table, _) = meridian(&["audit", "list", "--who", "ANN"]).await;
    assert!(good && table.contains("ann?"), "{table}");

    // The other cluster did something, too.
    let other = format!("127.0.0.1:{}", port + 100);
    let elsewhere = [
        "namespace",
        "register",
        "-n",
        "shop-east",
        "--address",
        &other,
    ];
    let (good, _, errors) = run(&elsewhere).await;
    assert!(good, "{errors}");
    let (good, both, errors) =
        meridian(&["audit", "list", "--what", "shop", "--also", &other]).await;
    assert!(good && errors.is_empty(), "{errors}");
    let rows: Vec<_> = both.lines().skip(1).collect();
    assert!(
        rows.len() == 2 && rows[0].contains("west") && rows[1].contains("east"),
        "{both}"
    );
    // Where the clusters reach one another, clients need a certificate.
    let (good, one, errors) = meridian(&["audit", "list", "--what", "shop"]).await;
    assert!(good && !one.contains("shop-east"), "{one}");
    assert!(
        errors.contains("the copy of east's audit log stored in west"),
        "{errors}"
    );
    let (good, _, errors) = meridian(&["audit", "list", "--here"]).await;
    assert!(good && errors.is_empty(), "{errors}");

    let (good, checked, errors) = meridian(&["audit", "verify", "-o", "json"]).await;
    assert!(good, "{errors}");
    let newest = &serde_json::from_str::<Value>(&checked).expect("JSON")["newest"];
    let known = format!(
        "{}:{}",
        newest["id"],
        newest["hash"].as_str().expect("text")
    );
    let (good, export, _) = meridian(&["audit", "export"]).await;
    assert!(good && export.lines().count() >= 2, "{export}");
    let (good, records, errors) = meridian(&["audit", "export", "--format", "otlp"]).await;
    assert!(good, "{errors}");
    let told = records.lines().find(|line| line.contains("a new shop"));
    let told: Value = serde_json::from_str(told.expect("a record")).expect("JSON");
    let record = &told["resourceLogs"][0]["scopeLogs"][0]["logRecords"][0];
    assert_eq!(record["eventName"], "namespace_lifecycle", "{told}");
    let file = folder.path().join("audit.jsonl");
    let path = file.display().to_string();
    let verify = ["audit", "verify", "--known", &known, "--file", &path];
    for (text, is_whole) in [
        (export.clone(), true),
        (export.replacen("a new shop", "an old shop", 1), false),
    ] {
        std::fs::write(&file, text).expect("write");
        let (good, output, errors) = run(&verify).await;
        assert_eq!(good, is_whole, "{output}{errors}");
    }
    server.interrupt().await;
}

#[tokio::test]
async fn the_folder_of_a_ca_tells_who_issued_and_revoked() {
    let folder = tempfile::tempdir().expect("folder");
    for line in [
        "certs issue --clusters east",
        "certs revoke --cluster east --identity ann --reason stolen",
        "audit verify --file certs/audit.jsonl",
    ] {
        let (good, _, errors) = run_in(folder.path(), &line.split(' ').collect::<Vec<_>>()).await;
        assert!(good, "{line}: {errors}");
    }
    let log = std::fs::read_to_string(folder.path().join("certs/audit.jsonl")).expect("read");
    let last: Value = serde_json::from_str(log.lines().last().expect("a line")).expect("JSON");
    assert_eq!(
        ["who", "what", "target", "why"].map(|key| &last[key]),
        ["ann", "RevokeCertificate", "east", "stolen"]
    );
}
