//! Configuration files and live settings: whatever they say, they are read or refused, and soon.

use std::{path::Path, time::Instant};

use cluster_server::config::{dynamic_entries, parse};

use crate::{Findings, dice::Dice};

/// A file that names most of what can be configured.
const FILE: &str = r#"
log: { level: info, format: json }
persistence:
  defaultStore: default
  visibilityStore: default
  numHistoryShards: 4
  datastores:
    default:
      sql:
        pluginName: postgres12
        databaseName: temporal
        connectAddr: "127.0.0.1:5432"
        connectProtocol: tcp
        user: ${USER:-temporal}
        password: "a$$b"
        maxConns: 20
        connectAttributes: { application_name: meridian, statement_timeout: 5000 }
        tls: { enabled: true, caFile: /ca.pem, enableHostVerification: true }
global:
  membership: { maxJoinDuration: 30s, broadcastAddress: 127.0.0.1 }
  metrics: { prometheus: { listenAddress: "127.0.0.1:9090" } }
  tls:
    refreshInterval: 1m
    frontend: &group
      server: { certFile: /c.pem, keyFile: /k.pem, clientCaFiles: [/ca.pem], requireClientAuth: true }
      client: { rootCaFiles: [/ca.pem], serverName: west }
    internode: *group
    remoteClusters: { "*": *group }
  authorization:
    authorizer: default
    claimMapper: default
    permissionsRegex: "(?P<namespace>.*):(?P<role>.*)"
    jwtKeyProvider: { keySourceURIs: ["https://id.example/keys"], refreshInterval: 1m }
services:
  frontend: { rpc: { grpcPort: 7233, membershipPort: 6933, bindOnIP: 0.0.0.0, httpPort: 7243 } }
  history: { rpc: { grpcPort: 7234, membershipPort: 6934, bindOnLocalHost: true } }
clusterMetadata:
  enableGlobalNamespace: true
  failoverVersionIncrement: 10
  masterClusterName: west
  currentClusterName: west
  clusterInformation: { west: { enabled: true, initialFailoverVersion: 1, rpcAddress: "127.0.0.1:7233" } }
dcRedirectionPolicy: { policy: all-apis-forwarding }
dynamicConfigClient: { filepath: /settings.yaml, pollInterval: 10s }
"#;
const SETTINGS: &str = r#"
frontend.namespaceRPS:
  - value: 100
    constraints: { namespace: orders }
  - value: 1e3
limit.maxIDLength: [{ value: 255, constraints: {} }]
history.ReplicationTaskApplyTimeout: [{ value: 20s }]
"#;
const PIECES: [&str; 16] = [
    "&a [*a, *a]",
    "*group",
    "- ",
    ": ",
    "${",
    "${A:-}",
    "$$",
    "!!binary x",
    "\t",
    "\"",
    "{",
    "]",
    "|\n",
    "99999999999999999999",
    "-1",
    "\u{202e}",
];

/// Reads so many damaged files.
pub fn texts(seed: u64, count: usize, findings: &Findings) {
    assert!(parse(FILE, Path::new("file"), &|_| None).is_ok());
    assert!(dynamic_entries(SETTINGS).is_ok());
    let mut dice = Dice::new(seed);
    for nth in 0..count {
        let original = if nth % 4 == 0 { SETTINGS } else { FILE };
        let text = damaged(&mut dice, original);
        let began = Instant::now();
        match nth % 4 == 0 {
            true => drop(dynamic_entries(&text)),
            false => drop(parse(&text, Path::new("file"), &|_| Some("x: {".into()))),
        }
        if began.elapsed().as_secs() > 2 {
            findings.add("a configuration that takes long to read", &text);
        }
    }
}

/// The text with a few of its lines damaged.
pub fn damaged(dice: &mut Dice, text: &str) -> String {
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    for _ in 0..=dice.below(4) {
        let (at, other) = (dice.below(lines.len()), dice.below(lines.len()));
        match dice.below(6) {
            0 => drop(lines.remove(at)),
            1 => lines.swap(at, other),
            2 => lines[at] = lines[at].trim_start().to_owned(),
            3 => {
                let again = lines[other].clone();
                lines.insert(at, again);
            }
            4 => lines[at].push_str(&dice.pick(&PIECES).repeat(1 + dice.below(2_000))),
            _ => {
                let mut bytes = lines[at].clone().into_bytes();
                dice.spoil(&mut bytes);
                lines[at] = String::from_utf8_lossy(&bytes).into_owned();
            }
        }
        if lines.is_empty() {
            return String::new();
        }
    }
    lines.join("\n")
}
