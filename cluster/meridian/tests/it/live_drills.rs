//! Live drills on two processes with mutual TLS and tokens, beside a namespace under load.

mod dead_letters;
mod harm;

use std::{path::Path, process::Stdio, time::Duration};

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};
use proto_messages::temporal::api::workflowservice::v1::{
    DescribeNamespaceRequest, DescribeNamespaceResponse,
};
use ring::signature::{Ed25519KeyPair, KeyPair};
use scenarios_launcher::{Cluster, ClusterPlan};
use scenarios_load::{
    client::{Client, Whose},
    connect::Connections,
    script::Script,
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, BufReader, Lines},
    process::{Child, ChildStderr},
};
use tokio_util::sync::CancellationToken;
use tonic::{
    metadata::MetadataMap,
    transport::{Certificate, ClientTlsConfig, Endpoint, Identity},
};

use crate::process::{code_of, isolated, meridian_in};

const CLUSTERS: [&str; 2] = ["west", "east"];
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Two connected clusters with the namespace `orders`. West is the master cluster.
struct Pair {
    clusters: Vec<Cluster>,
    dir: tempfile::TempDir,
    token: String,
}

/// A running `meridian drill run --live`.
struct LiveDrill {
    child: Child,
    progress: Lines<BufReader<ChildStderr>>,
}

/// Writes the key set, and returns a token of the administrator `alice`.
fn issue_token(dir: &Path) -> String {
    let key = Ed25519KeyPair::from_seed_unchecked(&rand::random::<[u8; 32]>()).expect("a key");
    let x = BASE64.encode(key.public_key());
    let keys = json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "kid": "k", "x": x }] });
    std::fs::write(dir.join("keys.json"), keys.to_string()).expect("write the keys");
    let header = json!({ "alg": "EdDSA", "kid": "k" });
    let claims = json!({ "sub": "alice", "permissions": ["temporal-system:admin"] });
    let signed = [header, claims].map(|part| BASE64.encode(part.to_string()));
    let signed = signed.join(".");
    format!("{signed}.{}", BASE64.encode(key.sign(signed.as_bytes())))
}

/// Starts a cluster that listens only on its frontend, and requires a certificate and a token.
fn start_cluster(dir: &Path, name: &str, version: usize) -> Cluster {
    let tls = json!({
        "server": {
            "certFile": format!("certs/{name}.pem"),
            "keyFile": format!("certs/{name}.key"),
            "clientCaFiles": ["certs/ca.pem"],
            "requireClientAuth": true,
        },
        "client": { "serverName": "localhost", "rootCaFiles": ["certs/ca.pem"] },
    });
    let keys = format!("file://{}/keys.json", dir.display());
    let mut plan = ClusterPlan::new(name, version);
    plan.overrides = json!({
        "global": {
            "metrics": null,
            "tls": { "frontend": tls, "remoteClusters": { "127.0.0.1": tls } },
            "authorization": {
                "authorizer": "default",
                "claimMapper": "default",
                "jwtKeyProvider": { "keySourceURIs": [keys] },
            },
        },
        "services": { "history": null, "matching": null, "worker": null },
        "dynamicConfigClient": { "filepath": "settings.yaml", "pollInterval": "1s" },
    });
    let mut cluster = Cluster::create(meridian_in(dir, &[]), dir, plan).unwrap();
    cluster.start().unwrap();
    cluster
}

impl Pair {
    async fn start() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let mut pair = Self {
            token: issue_token(dir.path()),
            clusters: Vec::new(),
            dir,
        };
        pair.succeed("certs issue --clusters west,east").await;
        let (dir, mut profiles) = (pair.dir.path(), String::new());
        // Otherwise a busy test machine makes the servers shed calls, whatever the drill does.
        let settings = "system.overloadDelay: [{ value: 0s }]";
        std::fs::write(dir.join("settings.yaml"), settings).expect("write the settings");
        for (index, name) in CLUSTERS.into_iter().enumerate() {
            let cluster = start_cluster(dir, name, index + 1);
            let address = cluster.address();
            pair.clusters.push(cluster);
            profiles += &format!(
                "[profile.{name}]\naddress = '{address}'\napi_key = '{}'\n\
                 tls = {{ server_name = '{name}', server_ca_cert_path = 'certs/ca.pem', \
                 client_cert_path = 'certs/operator.pem', client_key_path = 'certs/operator.key' }}\n",
                pair.token
            );
        }
        std::fs::write(dir.join("profiles.toml"), profiles).expect("write the profiles");
        for (index, name) in CLUSTERS.into_iter().enumerate() {
            while pair
                .run(&format!("namespace list --profile {name}"))
                .await
                .0
                != 0
            {
                let host = &mut pair.clusters[index].hosts[0];
                assert!(host.is_running(), "{}", host.read_log().unwrap());
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        for (name, other) in CLUSTERS.into_iter().zip(pair.clusters.iter().rev()) {
            let other = other.address();
            let add = format!("cluster upsert --frontend-address {other} --profile {name}");
            pair.succeed(&add).await;
        }
        pair.succeed("namespace register -n orders --clusters west,east --profile west")
            .await;
        pair
    }

    fn variables() -> [(&'static str, String); 1] {
        [("TEMPORAL_CONFIG_FILE", "profiles.toml".to_owned())]
    }

    async fn run(&self, line: &str) -> (i32, String) {
        let words: Vec<_> = line.split_whitespace().collect();
        let (code, output, errors) = code_of(self.dir.path(), &Self::variables(), &words).await;
        (code.expect("an exit code"), output + &errors)
    }

    async fn succeed(&self, line: &str) -> String {
        let (code, text) = self.run(line).await;
        assert_eq!(code, 0, "{line}: {text}");
        text
    }

    fn drill(&self, arguments: &str) -> LiveDrill {
        let mut child = with_default_hangup(env!("CARGO_BIN_EXE_meridian"))
            .args(["drill", "run", "--live", "--output", "json"])
            .args(arguments.split_whitespace())
            .current_dir(self.dir.path())
            .envs(Self::variables())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("start the drill");
        let progress = BufReader::new(child.stderr.take().expect("a pipe")).lines();
        LiveDrill { child, progress }
    }

    /// Copies a built-in drill with a lighter load and time limits that a debug build on a busy machine
    /// meets. Returns the file's name. The simulation checks the original's limits.
    fn untimed(&self, name: &str) -> String {
        let (file, drills) = (
            format!("{name}.toml"),
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios/drills"),
        );
        let text = std::fs::read_to_string(drills.join(&file)).expect("read the drill");
        let lines = text.lines().map(|line| match line.split_once(" = ") {
            Some((key @ ("rto" | "rpo"), _)) => format!("{key} = '5m'"),
            Some(("max_pause", _)) => "max_pause = '29s'".to_owned(),
            Some((key @ ("orders_per_second" | "cart_signals_per_second"), _)) => {
                format!("{key} = 2.0")
            }
            _ => line.to_owned(),
        });
        std::fs::write(
            self.dir.path().join(&file),
            Vec::from_iter(lines).join("\n"),
        )
        .expect("write the drill");
        file
    }

    /// Returns a client of `orders` in the cluster with this index.
    fn orders(&self, index: usize) -> Client {
        let read = |file| std::fs::read(self.dir.path().join("certs").join(file)).expect(file);
        let tls = ClientTlsConfig::new()
            .ca_certificate(Certificate::from_pem(read("ca.pem")))
            .identity(Identity::from_pem(
                read("operator.pem"),
                read("operator.key"),
            ));
        let endpoint = Endpoint::from_shared(format!("https://{}", self.clusters[index].address()));
        let endpoint = endpoint
            .and_then(|e| e.tls_config(tls))
            .expect("an endpoint");
        let mut metadata = MetadataMap::new();
        let bearer = format!("Bearer {}", self.token).parse().expect("ASCII");
        metadata.insert("authorization", bearer);
        let connections = Connections::open_endpoints(vec![endpoint], 1, metadata);
        Client::new(connections.expect("connections"), "orders", "orders")
    }

    async fn assert_no_canary(&self) {
        for name in CLUSTERS {
            let listed = self
                .succeed(&format!("namespace list --profile {name}"))
                .await;
            // A deleted namespace has another name until its data is gone.
            let is_canary = |line: &str| line.contains("canary-") && !line.contains("-deleted-");
            assert!(!listed.lines().any(is_canary), "{listed}");
            let dead_letters = self
                .succeed(&format!("dlq list -o json --profile {name}"))
                .await;
            assert_eq!(dead_letters.trim(), "[]");
        }
    }
}

impl LiveDrill {
    /// Waits for a line of progress.
    async fn wait_for(&mut self, text: &str) {
        loop {
            let line = self.progress.next_line().await.expect("read the progress");
            if line.expect("the drill ended early").contains(text) {
                break;
            }
        }
    }

    async fn signal(&self, signal: &str) {
        send_signal(&self.child, signal).await;
    }

    /// Checks the exit code, and returns the report.
    async fn report(self, code: i32) -> Value {
        let (mut lines, mut progress) = (self.progress, String::new());
        let read = async {
            while let Ok(Some(line)) = lines.next_line().await {
                progress += &format!("{line}\n");
            }
        };
        let (output, ()) = tokio::join!(self.child.wait_with_output(), read);
        let output = output.expect("wait for the drill");
        let reports: Value = serde_json::from_slice(&output.stdout).expect(&progress);
        let checks = &reports[0]["judgements"];
        assert_eq!(output.status.code(), Some(code), "{progress}\n{checks:#}");
        reports[0].clone()
    }
}

/// Returns a command whose process receives SIGHUP. Under `nohup` it would inherit the ignored
/// signal from this test, and a drill respects that.
fn with_default_hangup(program: &str) -> tokio::process::Command {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = mask.map_or(0, |mask| u64::from_str_radix(mask.trim(), 16).unwrap());
    // SIGHUP is the lowest bit.
    if ignored & 1 == 0 {
        return isolated(program);
    }
    let mut command = isolated("env");
    command.args(["--default-signal=HUP", program]);
    command
}

async fn send_signal(child: &Child, signal: &str) {
    let kill = format!("kill -{signal} {}", child.id().expect("still running"));
    let sent = isolated("sh").args(["-c", &kill]).status().await;
    assert!(sent.expect("run kill").success());
}

async fn describe(client: &Client) -> DescribeNamespaceResponse {
    let request = DescribeNamespaceRequest {
        namespace: client.namespace().to_owned(),
        ..Default::default()
    };
    let described = client.connections().api().describe_namespace(request).await;
    described.expect("describe the namespace").into_inner()
}

/// Starts and signals workflows without retries until `stop`. Returns their ids.
async fn load(client: &Client, stop: &CancellationToken) -> Vec<String> {
    let (mut ids, input) = (Vec::new(), Script::default().input(0));
    let mut every = tokio::time::interval(POLL_INTERVAL * 3);
    while stop.run_until_cancelled(every.tick()).await.is_some() {
        let id = format!("order-{}", ids.len());
        client.start(&id, &id, &input).await.expect("start");
        client.signal(&id, "paid", &id).await.expect("signal");
        ids.push(id);
    }
    ids
}

#[tokio::test]
#[ignore = "slow"]
async fn both_drills_pass_and_leave_another_namespace_alone() {
    let pair = Pair::start().await;
    let (west, east, stop) = (pair.orders(0), pair.orders(1), CancellationToken::new());
    let before = describe(&west).await;
    pair.succeed("namespace register -n payroll --profile west")
        .await;
    let drills = async {
        let also = format!("--also {}", pair.clusters[1].address());
        let file = pair.untimed("live-switchover");
        let switchover = pair
            .drill(&format!("{file} --short --profile west {also}"))
            .report(0)
            .await;
        // The first cluster is not the master cluster here.
        let file = pair.untimed("live-failover");
        let failover = pair.drill(&format!(
            "{file} --short --profile east --also-profile west"
        ));
        let reports = (switchover, failover.report(0).await);
        stop.cancel();
        reports
    };
    let ((switchover, failover), ids) = tokio::join!(drills, load(&west, &stop));

    assert_eq!(describe(&west).await, before);
    for id in &ids {
        let events = west.history(id, "", Whose::Own).await.expect("a history");
        assert_eq!(events.len(), 3, "{id} has only its start, task and signal");
        while east
            .history(id, "", Whose::Own)
            .await
            .map_or(0, |e| e.len())
            != 3
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    pair.assert_no_canary().await;
    assert_eq!(switchover["measured"]["rpo_writes"], 0);
    assert!(failover["measured"]["rpo_writes"].as_u64() > Some(0));
    let checks = failover["judgements"].as_array().expect("checks");
    for checker in ["ledger", "acknowledged_writes"] {
        let check = checks.iter().find(|check| check["checker"] == checker);
        let finding = check.expect(checker)["finding"].to_string();
        assert!(!finding.contains(char::is_numeric), "a second loss figure");
    }
    assert!(checks.iter().any(|c| c["checker"] == "no_failed_calls"));
    for (report, first) in [(switchover, "west"), (failover, "east")] {
        let live = &report["live"];
        assert_eq!(live["clusters"][0]["name"], first);
        assert_eq!(live["clusters"][1]["version"], env!("CARGO_PKG_VERSION"));
        assert!(
            live["actors"][0]
                .as_str()
                .expect("an actor")
                .contains("alice")
        );
        let rows = live["namespaces"].as_array().expect("verdicts");
        let row = |name| {
            rows.iter()
                .find(|row| row["namespace"] == name)
                .expect(name)
        };
        assert_eq!(rows.len(), 2, "{rows:?}");
        assert_eq!(row("payroll")["verdict"], "NO REPLICA");
        assert_eq!(row("orders")["target_cluster"], "east");
        assert!(live["not_tested"].to_string().contains("An outage"));
        assert_eq!(report["objectives"][1]["name"], "RTO");
        let namespace = live["namespace"].as_str().expect("a name");
        for file in ["report.html", "report.json", "junit.xml"] {
            let path = pair
                .dir
                .path()
                .join("drill-reports")
                .join(namespace)
                .join(file);
            let text = std::fs::read_to_string(path).expect(file);
            assert!(text.contains("alice") && text.contains("RPO"), "{file}");
            assert!(text.contains("only the canary"), "{file}");
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_drill_that_is_rejected_or_interrupted_leaves_nothing_or_says_what_is_left() {
    let mut pair = Pair::start().await;
    let both = "--profile west --also-profile east";
    let namespaces = pair.succeed("namespace list --profile west").await;
    let (code, text) = pair
        .run(&format!(
            "drill run live-failover active-killed --live {both}"
        ))
        .await;
    assert_eq!(code, 1, "{text}");
    assert!(text.contains("step 2 (kill -9 all of west)"), "{text}");
    let plan = pair
        .succeed(&format!("drill run live-failover --live --dry-run {both}"))
        .await;
    assert!(plan.contains("8. failover to east"), "{plan}");
    assert_eq!(
        pair.succeed("namespace list --profile west").await,
        namespaces
    );

    // During the pause, and after the forced failover.
    for (step, signal) in [("step 3 of", "INT"), ("step 6 of", "TERM")] {
        let mut drill = pair.drill(&format!("live-failover --short {both}"));
        drill.wait_for(step).await;
        drill.signal(signal).await;
        let report = drill.report(2).await;
        assert_eq!(report["reason"], format!("interrupted by SIG{signal}"));
        assert_eq!(report["live"]["left_behind"], Value::Null);
        pair.assert_no_canary().await;
    }

    // A closed terminal sends SIGHUP twice, and fails every write.
    let mut drill = pair.drill(&format!("live-failover --short {both}"));
    drill.wait_for("step 3 of").await;
    let LiveDrill { child, progress } = drill;
    drop(progress);
    for _ in 0..2 {
        send_signal(&child, "HUP").await;
    }
    let output = child.wait_with_output().await.expect("wait for the drill");
    assert_eq!(output.status.code(), Some(2));
    pair.assert_no_canary().await;

    let mut drill = pair.drill(&format!("live-switchover {both}"));
    drill.wait_for("step 1 of").await;
    pair.clusters[1].kill().await;
    drill.signal("INT").await;
    let live = &drill.report(2).await["live"];
    let (left, name) = (live["left_behind"].as_str(), live["namespace"].as_str());
    let (left, name) = (left.expect("a remedy"), name.expect("a name"));
    assert!(left.contains("cannot read it in east"), "{left}");
    assert!(
        left.contains(&format!("delete --namespace {name}")),
        "{left}"
    );
}
