//! Tests of the configuration file and of its error messages.

use certs::Pem;
use cluster_membership::Role;

use super::*;

fn parsed(text: &str) -> Result<NodeConfig, String> {
    let environment = |name: &str| match name {
        "SEEDED" => Some("from-environment".to_owned()),
        "PASSWORD" => Some("s3cret: \"#'{x".to_owned()),
        "NUMBER" => Some("31337".to_owned()),
        _ => None,
    };
    parse(text, Path::new("test.yaml"), &environment).map_err(|e| e.to_string())
}

const GOOD: &str = r#"
persistence:
  numHistoryShards: 8
  defaultStore: main
  datastores:
    main:
      sql:
        pluginName: postgres12
        databaseName: ${SEEDED}
        connectAddr: 127.0.0.1:5432
        user: m
        password: "p@ss"
global:
  membership: { broadcastAddress: 127.0.0.1 }
  metrics: { prometheus: { listenAddress: ":9090" } }
services:
  frontend: { rpc: { grpcPort: 8233, membershipPort: 7933, bindOnIP: 0.0.0.0 } }
clusterMetadata:
  enableGlobalNamespace: true
  failoverVersionIncrement: 100
  masterClusterName: west
  currentClusterName: west
  clusterInformation:
    west: { enabled: true, initialFailoverVersion: 1, rpcAddress: "127.0.0.1:8233" }
dcRedirectionPolicy: { policy: noop }
"#;

fn postgres(config: &NodeConfig) -> &schema_sql::ServerOptions {
    match &config.datastore {
        DatastoreConfig::Postgres(postgres) => postgres,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_good_file_is_understood() {
    let config = parsed(GOOD).expect("good");
    let postgres = postgres(&config);
    assert_eq!((postgres.host.as_str(), postgres.port), ("127.0.0.1", 5432));
    assert_eq!(
        (postgres.user.as_str(), postgres.password.as_str()),
        ("m", "p@ss")
    );
    assert_eq!(postgres.database, "from-environment");
    assert_eq!(config.cluster.shards, 8);
    assert_eq!(
        config.roles[&Role::Frontend].grpc.to_string(),
        "0.0.0.0:8233"
    );
    assert_eq!(config.roles[&Role::Worker].membership.port(), 6939);
    assert_eq!(config.metrics.map(|m| m.port()), Some(9090));
    assert_eq!(config.redirection, RedirectionPolicy::Noop);
}

#[test]
fn mistakes_are_named_with_a_remedy() {
    let cases = [
        (
            "numHistoryShards: 8",
            "numHistoryShard: 8",
            "did you mean `numHistoryShards`?",
        ),
        ("policy: noop", "policy: all", "all-apis-forwarding"),
        (
            "${SEEDED}",
            "${ABSENT}",
            "the environment variable ABSENT is not set",
        ),
        (
            "pluginName: postgres12",
            "pluginName: oracle",
            "use sqlite, mysql8, postgres12 or postgres12_pgx",
        ),
        (
            "initialFailoverVersion: 1",
            "initialFailoverVersion: 100",
            "less than failoverVersionIncrement (100)",
        ),
        (
            "defaultStore: main",
            "defaultStore: other",
            "`other` is not defined in persistence.datastores (main)",
        ),
        (
            "currentClusterName: west",
            "currentClusterName: east",
            "no entry for the current cluster `east`",
        ),
        ("frontend: {", "frontents: {", "services.frontents"),
        (
            "bindOnIP: 0.0.0.0",
            "bindOnIP: 0.0.0.0, bindOnLocalHost: true",
            "cannot be combined with bindOnLocalHost",
        ),
        (
            "west: { enabled: true",
            "west: { enabled: false",
            "must be true for the current cluster",
        ),
        (
            "connectAddr: 127.0.0.1:5432",
            "connectAddr: ''",
            "host:port of the database server",
        ),
        (
            "user: m",
            "connectAttributes: { password: x }",
            "use the keys user, password",
        ),
        (
            "user: m",
            "connectAttributes: { sslmode: strict }",
            "verify-full",
        ),
        (
            "metrics:",
            "authorization: { authorizer: default }\n  metrics:",
            "every caller is an administrator",
        ),
    ];
    for (right, wrong, expected) in cases {
        let message = parsed(&GOOD.replace(right, wrong)).expect_err(wrong);
        assert!(message.contains(expected), "{wrong}: {message}");
    }
}

#[test]
fn no_message_and_no_debug_form_repeats_a_password() {
    // Mistakes near, in and instead of the password, from the file and from the environment.
    let cases = [
        ("user: m", "userName: m"),
        (
            "password: \"p@ss\"",
            "password: ${PASSWORD}\n        usr: m",
        ),
        ("password: \"p@ss\"", "password: [\"p@ss\"]"),
        ("numHistoryShards: 8", "numHistoryShards: ${PASSWORD}"),
        ("numHistoryShards: 8", "numHistoryShards: ${NUMBER}"),
        ("pluginName: postgres12", "pluginName: ${PASSWORD}"),
        ("grpcPort: 8233", "grpcPort: p@ss"),
        (
            "connectAddr: 127.0.0.1:5432",
            "connectAddr: '127.0.0.1:${NUMBER}0'",
        ),
        ("databaseName: ${SEEDED}", "databaseName: [[[ ${PASSWORD}"),
    ];
    for (right, wrong) in cases {
        let text = GOOD.replace(right, wrong);
        let message = parsed(&text).expect_err(wrong);
        for secret in ["p@ss", "s3cret", "31337"] {
            assert!(!message.contains(secret), "{wrong}: {message}");
        }
        assert!(!message.is_empty());
    }
    let message = parsed(&GOOD.replace("pluginName: postgres12", "pluginName: ${SEEDED}"));
    assert!(
        message
            .expect_err("no plugin")
            .contains("`${SEEDED}` is not supported")
    );

    let text = GOOD.replace("\"p@ss\"", "${PASSWORD}");
    let config = parsed(&text).expect("good");
    assert_eq!(postgres(&config).password, "s3cret: \"#'{x");
    let shown = format!(
        "{config:?} {:?}",
        schema_sql::Options::postgres("postgres://m:s3cret@h/d")
    );
    assert!(!shown.contains("s3cret"), "{shown}");
    let file: ConfigFile = serde_saphyr::from_str(GOOD).expect("read");
    assert!(!format!("{file:?}").contains("p@ss"));
}

#[test]
fn passwords_are_text_whatever_they_look_like() {
    for (written, meant) in [
        ("12345", "12345"),
        ("'null'", "null"),
        ("true", "true"),
        ("''", ""),
    ] {
        let config = parsed(&GOOD.replace("\"p@ss\"", written)).expect(written);
        assert_eq!(postgres(&config).password, meant);
    }
}

const TLS: &str = "  tls:
    internode:
      server: { certFile: a.pem, keyFile: a.key, clientCaFiles: [ca.pem], requireClientAuth: true }
      client: { rootCaFiles: [ca.pem] }
    frontend:
      server: { certFile: b.pem, keyFile: b.key }
    peer:
      server: { certFile: c.pem, keyFile: c.key, clientCaFiles: [ca.pem], requireClientAuth: true }
    remoteClusters:
      east.example: { client: { rootCaFiles: [ca.pem], certFile: d.pem, keyFile: d.key } }
";

#[test]
fn no_omission_in_a_tls_group_means_plaintext() {
    let text = GOOD
        .replace("services:", &format!("{TLS}services:"))
        .replace("grpcPort: 8233", "grpcPort: 8233, peerPort: 8236");
    let config = parsed(&text).expect("good");
    assert!(config.tls.peer.is_some() && config.tls.remotes.contains_key("east.example"));
    let cases = [
        // A peer port with half a pair, without CAs, without asking for certificates, without TLS.
        (
            "certFile: c.pem, keyFile: c.key",
            "certFile: c.pem",
            "global.tls.peer.server: certFile and keyFile",
        ),
        (
            "certFile: c.pem, keyFile: c.key, ",
            "",
            "global.tls.peer.server.certFile",
        ),
        (
            "keyFile: c.key, clientCaFiles: [ca.pem], requireClientAuth: true",
            "keyFile: c.key, requireClientAuth: true",
            "global.tls.peer.server.clientCaFiles",
        ),
        (
            "keyFile: c.key, clientCaFiles: [ca.pem], requireClientAuth: true",
            "keyFile: c.key",
            "global.tls.peer.server.requireClientAuth: must be true",
        ),
        (
            ", peerPort: 8236",
            "",
            "global.tls.peer applies to this port",
        ),
        // Clients who would dial in plaintext.
        (
            "{ rootCaFiles: [ca.pem], certFile: d.pem, keyFile: d.key }",
            "{ certFile: d.pem, keyFile: d.key }",
            "remoteClusters.east.example.client.rootCaFiles",
        ),
        (
            "{ rootCaFiles: [ca.pem], certFile: d.pem, keyFile: d.key }",
            "{}",
            "would be plaintext",
        ),
        (
            "{ rootCaFiles: [ca.pem], certFile: d.pem, keyFile: d.key }",
            "{ forceTLS: true }",
            "remoteClusters.east.example.client.rootCaFiles",
        ),
        (
            "keyFile: d.key }",
            "keyFile: d.key, rootCaData: [eA==] }",
            "client.rootCaData: cannot be combined with the corresponding file key",
        ),
        (
            "certFile: b.pem, keyFile: b.key",
            "certData: '!', keyFile: b.key",
            "frontend.server.certData: is not valid base64",
        ),
        (
            "server: { certFile: b.pem, keyFile: b.key }",
            "server: { certFile: b.pem, keyFile: b.key }\n      hostOverrides: { shop.example: {} }",
            "hostOverrides.shop.example.certFile",
        ),
        (
            "      client: { rootCaFiles: [ca.pem] }\n",
            "      client: { rootCaFiles: [ca.pem] }\n      hostOverrides: { shop.example: {} }\n",
            "global.tls.internode.hostOverrides: is supported only in global.tls.frontend",
        ),
        (
            "keyFile: d.key }",
            "keyFile: d.key, disableHostVerification: true }",
            "serverName",
        ),
        ("east.example:", "\"east.example:7233\":", "without a port"),
        (
            "client: { rootCaFiles: [ca.pem] }",
            "client: {}",
            "global.tls.internode.client.rootCaFiles",
        ),
        (
            "server: { certFile: b.pem, keyFile: b.key }",
            "server: { requireClientAuth: true, clientCaFiles: [ca.pem] }",
            "global.tls.frontend.server.certFile",
        ),
        (
            "keyFile: b.key }",
            "keyFile: b.key, clientCaFiles: [ca.pem] }",
            "no client certificate is requested",
        ),
    ];
    for (right, wrong, expected) in cases {
        assert!(text.contains(right), "{right}");
        let message = parsed(&text.replace(right, wrong)).expect_err(wrong);
        assert!(message.contains(expected), "{wrong}: {message}");
    }
    // Without the group, other machines would find a port that trusts everybody.
    let (before, after) = text.split_once("    peer:").expect("has one");
    let (_, after) = after.split_once("    remoteClusters:").expect("has one");
    let text = format!("{before}    remoteClusters:{after}");
    let message = parsed(&text).expect_err("plain peer port");
    assert!(
        message.contains("global.tls.peer.server.requireClientAuth"),
        "{message}"
    );
    parsed(&text.replace("bindOnIP: 0.0.0.0", "bindOnIP: 127.0.0.1")).expect("on loopback");
}

#[test]
fn certificates_may_stand_in_the_file_itself() {
    let tls = TLS
        .replace(
            "certFile: b.pem, keyFile: b.key",
            "certData: \"YWJj\\nZGVm\", keyData: a2V5",
        )
        .replace(
            "      client: { rootCaFiles: [ca.pem] }",
            "      client: { rootCaData: [YQ==, Yg==] }",
        );
    let text = GOOD
        .replace("services:", &format!("{tls}services:"))
        .replace("grpcPort: 8233", "grpcPort: 8233, peerPort: 8236");
    let config = parsed(&text).expect("good");
    let text_of = |pem: &Pem| match pem {
        Pem::Given { text, .. } => String::from_utf8_lossy(text).into_owned(),
        Pem::File(file) => panic!("{file:?}"),
    };
    let frontend = config.tls.frontend.expect("a group");
    let (certificate, key) = frontend.server.identity().expect("both");
    assert_eq!(
        (text_of(&certificate), text_of(&key)),
        ("abcdef".into(), "key".into())
    );
    assert!(!format!("{frontend:?}").contains("a2V5"));
    let internode = config.tls.internode.expect("a group").client.authorities();
    assert_eq!(
        internode.iter().map(text_of).collect::<Vec<_>>(),
        ["a", "b"]
    );
}

#[test]
fn two_uses_of_one_port_are_named_together() {
    let all: std::collections::BTreeSet<_> = Role::ALL.into_iter().collect();
    parsed(GOOD)
        .expect("good")
        .check_ports(&all)
        .expect("different");
    let cases = [
        (
            "grpcPort: 8233",
            "grpcPort: 9090",
            "services.frontend.rpc.grpcPort",
        ),
        (
            "grpcPort: 8233",
            "grpcPort: 7234",
            "services.frontend.rpc.grpcPort",
        ),
        (
            "grpcPort: 8233",
            "grpcPort: 8233, peerPort: 8233",
            "services.frontend.rpc.grpcPort",
        ),
    ];
    for (right, wrong, expected) in cases {
        let text = GOOD.replace(right, wrong).replace("0.0.0.0", "127.0.0.1");
        let message = parsed(&text)
            .expect("reads")
            .check_ports(&all)
            .expect_err(wrong);
        assert!(message.to_string().contains(expected), "{message}");
    }
    // Services of other processes have ports of their own machines.
    let text = GOOD.replace("grpcPort: 8233", "grpcPort: 7234");
    let alone = [Role::Frontend].into_iter().collect();
    parsed(&text)
        .expect("reads")
        .check_ports(&alone)
        .expect("one service");
}

#[test]
fn keys_of_database_tls_reach_the_driver() {
    let with = |tls: &str| {
        let text = GOOD.replace("user: m", &format!("user: m\n        tls: {tls}"));
        parsed(&text).map(|config| postgres(&config).tls.clone())
    };
    let full = with(
        "{ enabled: true, caFile: ca.pem, certFile: c.pem, keyFile: c.key, enableHostVerification: true }",
    );
    let full = full.expect("good");
    assert_eq!(full.mode, schema_sql::TlsMode::VerifiedHost);
    let file = |name: &str| schema_sql::Pem::File(name.into());
    assert_eq!(full.root_ca, Some(file("ca.pem")));
    assert_eq!(full.certificate, Some((file("c.pem"), file("c.key"))));
    let inline = with("{ enabled: true, caData: eA==, certData: eQ==, keyData: eg== }");
    let inline = inline.expect("good");
    let text = |text: &str| schema_sql::Pem::Text(text.as_bytes().into());
    assert_eq!(inline.mode, schema_sql::TlsMode::VerifiedCa);
    assert_eq!(inline.root_ca, Some(text("x")));
    assert_eq!(inline.certificate, Some((text("y"), text("z"))));
    assert!(!format!("{inline:?}").contains("122"), "no byte of the key");
    let modes = [
        ("{ enabled: true }", schema_sql::TlsMode::Required),
        (
            "{ enabled: true, caFile: ca.pem }",
            schema_sql::TlsMode::VerifiedCa,
        ),
        (
            "{ enabled: true, serverName: 127.0.0.1, enableHostVerification: true }",
            schema_sql::TlsMode::VerifiedHost,
        ),
        ("{ enabled: false, caFile: '' }", schema_sql::TlsMode::Unset),
    ];
    for (tls, mode) in modes {
        assert_eq!(with(tls).expect(tls).mode, mode, "{tls}");
    }
    for (tls, expected) in [
        (
            "{ enabled: true, certFile: c.pem }",
            "certFile and keyFile must be set together",
        ),
        ("{ enabled: false, caFile: ca.pem }", "set it to true"),
        ("{ enabled: false, caData: eA== }", "set it to true"),
        ("{ enabled: true, keyData: eA== }", "must be set together"),
        (
            "{ enabled: true, caData: '%' }",
            "caData: is not valid base64",
        ),
        (
            "{ enabled: true, serverName: db.example }",
            "must equal the host of connectAddr",
        ),
        (
            "{ enabled: true, caFile: ca.pem, caData: eA== }",
            "caData: cannot be combined with the corresponding file key",
        ),
    ] {
        let message = with(tls).expect_err(tls);
        assert!(message.contains(expected), "{tls}: {message}");
    }
    let text = GOOD.replace("user: m", "user: m\n        connectAttributes: { sslmode: verify-full, sslrootcert: ca.pem, search_path: other }");
    let config = parsed(&text).expect("good");
    assert_eq!(
        postgres(&config).tls.mode,
        schema_sql::TlsMode::VerifiedHost
    );
    assert_eq!(
        postgres(&config).settings,
        [("search_path".to_owned(), "other".to_owned())]
    );
}

#[test]
fn the_port_of_metrics_has_a_certificate_or_no_tls() {
    let with = |tls: &str| {
        let tls = format!("global:\n  tls: {{ metrics: {tls} }}\n");
        GOOD.replace("global:\n", &tls)
    };
    let good = with(
        "{ certFile: a.pem, keyFile: a.key, clientCaFiles: [ca.pem], requireClientAuth: true }",
    );
    let config = parsed(&good).expect("good");
    assert!(
        config
            .tls
            .metrics
            .is_some_and(|tls| tls.require_client_auth)
    );
    let nowhere = good.replace(
        "  metrics: { prometheus: { listenAddress: \":9090\" } }\n",
        "",
    );
    for (text, expected) in [
        (
            nowhere,
            "global.metrics.prometheus.listenAddress: is missing",
        ),
        (with("{}"), "global.tls.metrics.certFile: is missing"),
        (
            with("{ certFile: a.pem }"),
            "global.tls.metrics: certFile and keyFile",
        ),
    ] {
        let message = parsed(&text).expect_err(expected);
        assert!(message.contains(expected), "{message}");
    }
}

/// In the shape of the samples that Temporal ships, with every kind of key they have.
const SAMPLE: &str = r#"
log: { stdout: true, level: info }
persistence:
  defaultStore: files
  visibilityStore: files-visibility
  numHistoryShards: 1
  datastores:
    files: &store
      sql:
        user: ""
        password: ""
        pluginName: sqlite
        databaseName: default
        connectAddr: localhost
        connectProtocol: tcp
        connectAttributes: { cache: private, setup: true, journal_mode: wal, synchronous: 2 }
        maxConns: 1
        maxIdleConns: 1
        maxConnLifetime: 1h
        tls: { enabled: false, caFile: "", certFile: "", keyFile: "", enableHostVerification: false, serverName: "" }
    files-visibility: *store
    search: { elasticsearch: { version: v7, url: { scheme: http, host: "127.0.0.1:9200" } } }
global:
  enableGlobalNamespace: true
  enableRemoteAdmin: true
  membership: { maxJoinDuration: 30s, broadcastAddress: 127.0.0.1 }
  pprof: { port: 7936 }
  authorization: { jwtKeyProvider: { keySourceURIs: [] , refreshInterval: 1m }, permissionsClaimName: permissions, authorizer: "", claimMapper: "" }
  metrics: { prometheus: { framework: tally, timerType: histogram, listenAddress: "127.0.0.1:8000" } }
services:
  frontend: { rpc: { grpcPort: 7233, membershipPort: 6933, bindOnLocalHost: true, httpPort: 7243 } }
  history: { rpc: { grpcPort: 7234, membershipPort: 6934, bindOnLocalHost: true } }
clusterMetadata:
  enableGlobalNamespace: true
  failoverVersionIncrement: 10
  masterClusterName: active
  currentClusterName: active
  clusterInformation:
    active: { enabled: true, initialFailoverVersion: 1, rpcName: frontend, rpcAddress: "127.0.0.1:7233", httpAddress: "127.0.0.1:7243" }
    other: { enabled: true, initialFailoverVersion: 2, rpcName: frontend, rpcAddress: "127.0.0.1:8233" }
dcRedirectionPolicy: { policy: noop }
archival: { history: { state: enabled, provider: { filestore: { fileMode: "0666" } } } }
namespaceDefaults: { archival: { history: { state: disabled, URI: "file:///tmp/x" } } }
publicClient: { hostPort: "127.0.0.1:7233" }
dynamicConfigClient: { filepath: dynamic.yaml, pollInterval: 10s }
"#;

#[test]
fn files_of_temporal_load_and_what_has_no_effect_is_named_once() {
    let config = parsed(SAMPLE).expect("loads");
    assert!(config.membership.alone, "one process owns the file");
    assert_eq!(
        config.visibility,
        VisibilityConfig::Default,
        "it is the same file"
    );
    let notices = config.notices.join("\n");
    assert!(config.archival.history.is_enabled);
    for key in [
        "publicClient",
        "global.pprof",
        "log.stdout",
        "persistence.datastores.files.sql.maxConnLifetime",
        "persistence.datastores.search.elasticsearch",
        "clusterInformation.other: entries for other clusters are ignored",
    ] {
        assert_eq!(notices.matches(key).count(), 1, "{key} in {notices}");
    }
    assert_eq!(config.notices.len(), 2, "{notices}");
    assert_eq!(config.http.expect("has a port").at.port(), 7243);
    assert!(parsed(GOOD).expect("good").notices.is_empty());
    // What asks for no file gets none.
    let memory = parsed(&SAMPLE.replace(
        "cache: private, setup: true",
        "mode: memory, cache: private",
    ));
    assert_eq!(memory.expect("loads").datastore, DatastoreConfig::Memory);
    // What would be unsafe to ignore is refused.
    for (right, wrong) in [
        ("synchronous: 2", "synchronous: 0"),
        ("authorizer: \"\"", "authorizer: default"),
        ("level: info", "level: informative"),
    ] {
        parsed(&SAMPLE.replace(right, wrong)).expect_err(wrong);
    }
}

/// Where a password can come from, and what is said when it does not.
#[test]
fn passwords_come_from_the_environment_a_file_or_a_program() {
    let folder = tempfile::tempdir().expect("folder");
    let file = folder.path().join("password");
    std::fs::write(&file, "p w\n").expect("write");
    let with = |key: &str| parsed(&GOOD.replace("password: \"p@ss\"", key));
    for (key, expected) in [
        (format!("passwordFile: {}", file.display()), "p w"),
        (
            "passwordCommand: { command: printf, args: ['a b\\n'] }".to_owned(),
            "a b",
        ),
        ("password: ${PASSWORD}".to_owned(), "s3cret: \"#'{x"),
    ] {
        let config = with(&key).expect(&key);
        assert_eq!(postgres(&config).password, expected, "{key}");
    }
    let template = GOOD.replace(
        "password: \"p@ss\"",
        "password: {{ default \"x\" (env \"PASSWORD\") | quote }}",
    );
    let config = parsed(&format!("# enable-template\n{template}")).expect("a template");
    assert_eq!(postgres(&config).password, "s3cret: \"#'{x");
    let other = template.replace("default \"x\"", "fail \"x\"");
    let refused = parsed(&format!("# enable-template\n{other}")).expect_err("other actions");
    assert!(refused.contains("is not supported"), "{refused}");

    for (key, expected) in [
        ("password: x\n        passwordFile: y", "mutually exclusive"),
        ("passwordFile: /nowhere", "cannot read /nowhere"),
        (
            "passwordCommand: { command: sh, args: [-c, 'echo s3cret; exit 3'] }",
            "exit status: 3",
        ),
        (
            "passwordCommand: { command: sleep, args: ['60'], timeout: 50ms }",
            "timed out after 50ms",
        ),
    ] {
        let refused = with(key).expect_err(key);
        assert!(refused.contains(expected), "{key}: {refused}");
        assert!(!refused.contains("s3cret"), "{refused}");
    }
}

#[test]
fn authorizers_and_tokens_for_clusters_are_checked() {
    let with = |keys: &str| {
        let authorization = format!("authorization: {{ {keys} }}\n  metrics:");
        parsed(&GOOD.replace("metrics:", &authorization))
    };
    let rules = "authorizer: external, claimMapper: default";
    let good = with(&format!("{rules}, external: {{ address: 'rules:9443' }}"));
    let external = good.expect("good").authorization.and_then(|a| a.external);
    let external = external.expect("an external authorizer");
    assert_eq!(external.timeout, std::time::Duration::from_secs(1));
    for (keys, expected) in [
        (rules.to_owned(), "external.address: is required"),
        (
            format!("{rules}, external: {{ address: rules }}"),
            "`rules` is not host:port",
        ),
        (
            format!("{rules}, external: {{ address: 'rules:9443', tls: {{ }} }}"),
            "external.tls.rootCaFiles",
        ),
        (
            "external: { address: 'rules:9443' }".to_owned(),
            "must be `external`",
        ),
        (
            "remoteClusterAuth: { require: true }".to_owned(),
            "remoteClusterAuth.tokenFile: is required",
        ),
        (
            "remoteClusterAuth: { tokenFile: x }".to_owned(),
            "never sent in plaintext",
        ),
    ] {
        let refused = with(&keys).expect_err(&keys);
        assert!(refused.contains(expected), "{keys}: {refused}");
    }
}
