//! Temporal's keys, and the kinds of file that its Helm chart and Docker template write.

use serde_json::{Value, json};

use super::*;

/// The file's header explains how it is derived.
const KEYS: &str = include_str!("temporal_keys.txt");

fn load_text(text: &str) -> Result<NodeConfig, String> {
    let environment = |name: &str| (name == "POD_IP").then(|| "10.1.2.3".to_owned());
    parse(text, Path::new("f"), &environment).map_err(|error| error.to_string())
}

/// A valid file that enables the features on which other keys depend. Every NAME is `frontend`.
fn base() -> Value {
    let server = json!({ "certFile": "c", "keyFile": "k" });
    let group = json!({ "server": server, "client": { "rootCaFiles": ["ca"] } });
    let sql =
        json!({ "pluginName": "postgres12", "connectAddr": "db", "tls": { "enabled": true } });
    json!({
        "persistence": { "defaultStore": "frontend", "datastores": { "frontend": { "sql": sql } } },
        "services": { "frontend": { "rpc": { "httpPort": 7243, "bindOnIP": "10.0.0.1" } } },
        "clusterMetadata": {
            "currentClusterName": "frontend",
            "clusterInformation": { "frontend": { "initialFailoverVersion": 1 } },
        },
        "dynamicConfigClient": { "filepath": "live.yaml" },
        "global": {
            "tls": { "internode": group, "frontend": { "server": server }, "remoteClusters": { "frontend": group } },
            "authorization": {
                "authorizer": "default",
                "claimMapper": "default",
                "jwtKeyProvider": { "keySourceURIs": ["file:///keys.json"] },
            },
        },
    })
}

fn base_with(key: &str, value: &Value) -> String {
    let mut file = base();
    let mut place = &mut file;
    for segment in key.split('.') {
        place = &mut place[segment.trim_end_matches("[]")];
        if segment.ends_with("[]") {
            *place = json!([null]);
            place = &mut place[0];
        }
    }
    *place = value.clone();
    file.to_string()
}

#[test]
fn every_temporal_key_is_honoured_reported_or_rejected_with_a_cause() {
    let before = format!("{:?}", load_text(&base().to_string()).expect("valid"));
    let keys: Vec<_> = KEYS.lines().filter(|line| !line.starts_with('#')).collect();
    assert!(keys.len() > 200, "only {} keys", keys.len());
    let mut faults = Vec::new();
    for line in keys {
        let (key, kind) = line.split_once(' ').expect("a key and its type");
        let key = key.replace("NAME", "frontend");
        let samples = match kind {
            "bool" => vec![json!(true), json!(false)],
            "duration" => vec![json!("77s")],
            "string" if key == "dcRedirectionPolicy.policy" => vec![json!("noop")],
            "string" | "interface" => vec![json!("eA==")],
            _ => vec![json!(7)],
        };
        let mut has_effect = false;
        for sample in samples {
            let text = base_with(&key, &sample);
            let root = yaml::Node::parse(&text).expect("YAML");
            if let Err(problem) = yaml::read::<ConfigFile>(&root) {
                faults.push(format!("{key} is not accepted: {problem}"));
            }
            // A notice is part of the result. An error has a cause, since the shape is valid.
            has_effect |= load_text(&text).map_or(true, |after| format!("{after:?}") != before);
        }
        // The debug form hides passwords; other tests follow them to the driver.
        if !has_effect && !key.ends_with("sql.password") {
            faults.push(format!("{key} is silently ignored"));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn a_file_in_the_style_of_the_helm_chart_loads() {
    let text = r#"# enable-template
log: { level: "debug,info" }
persistence:
  datastores:
    default:
      sql:
        pluginName: postgres12_pgx
        driverName: postgres12_pgx
        connectAddr: "db:5432"
        password: {{ env "UNSET_PASSWORD" | quote }}
global:
  membership:
    name: orders
    broadcastAddress: {{ env "POD_IP" | quote }}
  metrics: { withoutUnitSuffix: false, prometheus: { listenAddress: "localhost:9464" } }
services:
  frontend: { rpc: { bindOnIP: "0.0.0.0" } }
  internal-frontend: { rpc: { grpcPort: 7236, httpPort: 7246, bindOnIP: "0.0.0.0" } }
  history: { rpc: { bindOnLocalHost: yes } }
dcRedirectionPolicy: { policy: noop, toDC: "" }
archival: { status: disabled }
"#;
    let config = load_text(text).expect("valid");
    assert_eq!(config.membership.broadcast, Some([10, 1, 2, 3].into()));
    assert_eq!(config.metrics, Some(([127, 0, 0, 1], 9464).into()));
    let ignored = "persistence.datastores.default.sql.driverName, global.membership.name, \
        global.metrics.withoutUnitSuffix, archival, services.internal-frontend";
    assert_eq!(config.notices.len(), 1, "{:?}", config.notices);
    assert!(config.notices[0].ends_with(ignored), "{:?}", config.notices);
}

#[test]
fn tls_groups_in_the_style_of_the_docker_template_load() {
    let with = |tls: &str| {
        let store = "{ default: { sql: { pluginName: sqlite, databaseName: a.db } } }";
        load_text(&format!(
            "persistence: {{ datastores: {store} }}\nglobal: {{ tls: {tls} }}"
        ))
    };
    let blank = "{ server: { requireClientAuth: false, certFile: , keyData: '' }, client: { serverName: } }";
    let config = with(&format!("{{ internode: {blank}, frontend: {blank} }}")).expect("valid");
    assert!(config.tls.internode.is_none() && config.tls.frontend.is_none());
    let notices = config.notices.join("\n");
    assert_eq!(notices.matches("use plaintext").count(), 2, "{notices}");

    let mutual = blank.replace("false", "true");
    with(&format!("{{ frontend: {mutual} }}")).expect_err("mutual TLS without certificates");

    let one_way = "{ server: { certFile: c, keyFile: k, clientCaFiles: [ca] }, client: { rootCaFiles: [ca] } }";
    let config = with(&format!("{{ internode: {one_way} }}")).expect("valid");
    let server = config.tls.internode.expect("TLS").server;
    assert!(server.identity().is_some() && server.authorities().is_empty());
    assert!(config.notices[0].contains("requireClientAuth is false"));
}
