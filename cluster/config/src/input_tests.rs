//! Blank values, references, templates, encodings and the places that errors name.

use std::time::Duration;

use cluster_membership::Role;

use super::*;
use crate::environment::Expanded;

const STORE: &str = "persistence:
  datastores:
    default:
      sql: { pluginName: postgres12, connectAddr: db }
";
const AWKWARD: &str = "a\\tb \"c\" 'd' #e: $$ ${F} {{";

fn environment(name: &str) -> Option<String> {
    let value = match name {
        "AWKWARD" => AWKWARD,
        "NULL" => "null",
        "WORD" => "postgres",
        "YAML" => "v: spliced",
        _ => return None,
    };
    Some(value.to_owned())
}

fn load_text(text: &str) -> Result<NodeConfig, String> {
    parse(text, Path::new("f"), &environment).map_err(|error| error.to_string())
}

fn with(rest: &str) -> Result<NodeConfig, String> {
    load_text(&format!("{STORE}{rest}"))
}

/// The value of the key `v`, and the notices.
fn expand(text: &str) -> Result<(String, String), String> {
    let mut expanded = Expanded::parse(text, &environment).map_err(|p| p.to_string())?;
    expanded.check_rendered(&[]).map_err(|p| p.to_string())?;
    let (map, _): (std::collections::BTreeMap<String, String>, _) =
        yaml::read(&expanded.root).map_err(|p| p.to_string())?;
    let value = map.get("v").cloned().unwrap_or_default();
    Ok((value, expanded.notices.join("\n")))
}

#[test]
fn an_unrendered_template_action_is_accepted_only_under_an_ignored_key() {
    with("publicClient:\n  hostPort: {{ .Env.FRONTEND }}").expect("the key is ignored");
    let message = with("log:\n  level: {{ .Env.LEVEL }}").expect_err("the key is used");
    assert!(message.contains("render the file first"), "{message}");
}

#[test]
fn a_blank_value_is_absent() {
    let absent = format!("{:?}", with("").expect("valid"));
    for blank in ["", "''", "~", "null", "${UNSET:-}"] {
        let text = "
log: { format: BLANK, level: BLANK }
dcRedirectionPolicy: { policy: BLANK }
clusterMetadata: { currentClusterName: BLANK, enableGlobalNamespace: BLANK }
dynamicConfigClient: BLANK
services: { history: { rpc: { bindOnIP: BLANK, grpcPort: BLANK } }, worker: BLANK }
global:
  membership: { broadcastAddress: BLANK, maxJoinDuration: BLANK }
  metrics: { prometheus: { listenAddress: BLANK } }
  pprof: BLANK
";
        let config = with(&text.replace("BLANK", blank)).expect(blank);
        assert_eq!(format!("{config:?}"), absent, "{blank}");
    }
}

#[test]
fn blank_list_items_are_dropped_except_for_arguments() {
    let text = "persistence: { datastores: { d: { sql: { passwordCommand: { args: [a, ''] } } } } }
global: { tls: { frontend: { server: { clientCaFiles: [a, '', ~] } } } }";
    let root = yaml::Node::parse(text).expect("YAML");
    let (file, _): (ConfigFile, _) = yaml::read(&root).expect("valid");
    let frontend = file.global.tls.and_then(|tls| tls.frontend).expect("TLS");
    assert_eq!(frontend.server.client_ca_files, [Path::new("a")]);
    let sql = file.persistence.datastores["d"].sql.clone().expect("SQL");
    assert_eq!(sql.password_command.expect("a command").args, ["a", ""]);
}

#[test]
fn values_keep_their_exact_text() {
    let within = format!("<{AWKWARD}>");
    for (text, expected) in [
        ("v: ${AWKWARD}", AWKWARD),
        ("v: \"${AWKWARD}\"", AWKWARD),
        ("v: '${AWKWARD}'", AWKWARD),
        ("v: <${AWKWARD}> # ${UNSET} ${", &within),
        ("v: ${NULL}", "null"),
        ("v: 0123", "0123"),
        ("v: 1e3", "1e3"),
        ("v: a$b\u{e000}0\u{e001}", "a$b\u{e000}0\u{e001}"),
        ("v: ${UNSET:-'x y'}", "x y"),
        ("${YAML}", "spliced"),
        ("v: '{{ .Name }}'", "{{ .Name }}"),
        ("<<: [{ v: first }, { v: second }]", "first"),
        ("<<: { v: merged }\nv: own", "own"),
        ("\u{feff}---\r\nv: x\r\n---\r\n", "x"),
    ] {
        assert_eq!(expand(text), Ok((expected.into(), String::new())), "{text}");
    }
}

#[test]
fn text_that_may_be_misread_is_reported() {
    let (value, notice) = expand("# $$\nv: a$$b").expect("valid");
    assert_eq!(value, "a$b");
    assert_eq!(
        notice,
        "line 2: v: `$$` is read as one `$`; write `$$$$` for two"
    );
    let (value, notice) = expand("v: '{{ .Env.SECRET }}'").expect("valid");
    assert_eq!(value, "{{ .Env.SECRET }}");
    assert!(notice.contains("render the file first"), "{notice}");
    for text in ["v: {{ .Env.SECRET }}", "{ v: {{ env \"A\" }} }"] {
        let message = expand(text).expect_err(text);
        assert!(message.contains("render the file first"), "{message}");
    }
    let message = expand("v: !s3cret").expect_err("a tag");
    assert!(message.contains("quote the value"), "{message}");
}

#[test]
fn a_template_cannot_multiply_its_work_without_limit() {
    let doubling = "{{ $a = print $a $a }}".repeat(24);
    let nested = "{{ range split $a \"\" }}".repeat(9) + &"{{ end }}".repeat(9);
    for actions in [doubling, nested] {
        let text = format!("# enable-template\n{{{{ $a := \"abc\" }}}}{actions}\n{STORE}");
        let error = load_text(&text).map(drop).unwrap_err();
        assert!(error.contains("more than 8 MiB"), "{error}");
    }
}

#[test]
fn templates_have_conditions_variables_and_loops() {
    for (actions, expected) in [
        (
            "{{ with 1 }}{{ . }}{{ end }}{{ with .Env.UNSET }}a{{ else }}b{{ end }}",
            "1b",
        ),
        (
            "{{ if env \"UNSET\" }}a{{ else if eq 1 2 1 }}b{{ else }}c{{ end }}",
            "b",
        ),
        (
            "{{ if false }}{{ if true }}{{ fail }}{{ else }}${UNSET}{{ end }}{{ end }}c",
            "c",
        ),
        (
            "{{ $a := 1 }}{{ if true }}{{ $a = 2 }}{{ $a := 3 }}{{ end }}{{ $a }}",
            "2",
        ),
        (
            "{{ range split \"a, b\" \",\" }}{{ trim . }};{{ end }}",
            "a;b;",
        ),
        (
            "{{ default .Env.WORD 1 }}{{ default .Env.UNSET 2 }}",
            "postgres2",
        ),
        ("{{ print \"\" (env \"AWKWARD\") }}", AWKWARD),
    ] {
        let (value, _) = expand(&format!("# enable-template\nv: {actions}")).expect(actions);
        assert_eq!(value, expected, "{actions}");
    }
    let message = expand("{{- if false }}\nv: 1\n{{- end }}\nv: ${UNSET}").expect_err("unset");
    assert!(message.starts_with("line 4: "), "{message}");
}

#[test]
fn malformed_statsd_section_still_loads() {
    for section in [
        "7",
        "{ hostPort: a }",
        "{ hostPort: 'a:1', flushInterval: x }",
    ] {
        let config =
            with(&format!("global: {{ metrics: {{ statsd: {section} }} }}")).expect(section);
        assert!(config.statsd.is_none());
        assert!(config.notices.concat().contains("no metrics are sent"));
    }
}

#[test]
fn templates_read_the_environment() {
    for (action, expected) in [
        ("{{ env \"AWKWARD\" | quote }}", AWKWARD),
        ("\"{{ env \"AWKWARD\" }}\"", AWKWARD),
        ("{{ env \"UNSET\" | quote }}", ""),
        ("{{ env \"UNSET\" | default \"a}} #b\" | quote }}", "a}} #b"),
        ("{{- env \"WORD\" | default \"x\" | upper -}}", "POSTGRES"),
        (
            "{{ default (default 4 (env \"A\")) (env \"B\") }}{{/* c */}}",
            "4",
        ),
    ] {
        let (value, _) = expand(&format!("\u{feff}# enable-template\nv: {action}")).expect(action);
        assert_eq!(value, expected, "{action}");
    }
    for action in ["{{ if true }}", "{{ $a }}", "{{ end }}", "{{ env"] {
        let message = expand(&format!("# enable-template\nv: {action}")).expect_err(action);
        assert!(
            message.starts_with("line 2: this template action"),
            "{message}"
        );
    }
}

#[test]
fn errors_name_the_line_and_the_key() {
    for (rest, expected) in [
        (
            "log:\n  format: xml",
            "f: line 6: log.format: `xml` is neither",
        ),
        ("log:\n  level: [a]", "f: line 6: log.level: must be text"),
        (
            "log:\n  level: ${UNSET}",
            "f: line 6: log.level: the environment variable UNSET",
        ),
        (
            "log:\n  levle: info",
            "f: line 6: log: unknown key `levle`; did you mean `level`?",
        ),
        (
            "kafka: {}",
            "f: line 5: unknown key `kafka`; the keys here are log, ",
        ),
        ("log: {}\nlog: {}", "f: line 6: duplicate key `log`"),
        ("log: {}\n---\nlog: {}", "f: line 7: a second YAML document"),
        (
            "services:\n  worker:\n    rpc:\n      grpcPort: 70000",
            "f: line 8: services.worker.rpc.grpcPort: must be a whole number from 0 to 65535",
        ),
        (
            "global:\n  tls:\n    remoteClusters:\n      a.b:\n        client: {}",
            "f: line 9: global.tls.remoteClusters.a.b.client.rootCaFiles: ",
        ),
    ] {
        let message = with(rest).expect_err(rest);
        assert!(message.starts_with(expected), "{rest}: {message}");
    }
}

#[test]
fn an_error_mentions_a_no_break_space() {
    let message = with("log:\n  level:\u{a0}info").expect_err("not a map");
    assert!(message.contains("line 6 has a no-break space"), "{message}");
}

#[test]
fn an_error_does_not_depend_on_the_password() {
    let error = |password: &str| {
        let keys = format!("postgres, password: {password}");
        load_text(&STORE.replace("postgres12", &keys)).expect_err("an old plugin")
    };
    assert!(error("x").contains("`postgres` is not supported; use sqlite, mysql8"));
    assert_eq!(error("postgres"), error("x"));
    assert_eq!(error("${WORD}"), error("x"));
    let joined = load_text(&STORE.replace("db }", "db, password:s3cret }")).expect_err("no space");
    assert!(!joined.contains("s3cret"), "{joined}");
}

#[test]
fn a_zero_interval_means_the_default() {
    let config = with(
        "dynamicConfigClient: { filepath: a, pollInterval: 0s }
global:
  membership: { maxJoinDuration: 0 }",
    );
    let config = config.expect("valid");
    let poll = config.dynamic.expect("settings").interval;
    assert_eq!(poll, Duration::from_secs(10));
    assert_eq!(config.membership.join_within, Duration::from_secs(30));
}

#[test]
fn a_service_announces_its_bound_address_unless_one_is_configured() {
    for (bound, broadcast, announced, is_reported) in [
        ("10.0.0.2", "", "10.0.0.2:7234", false),
        ("10.0.0.2", "10.0.0.9", "10.0.0.9:7234", false),
        ("0.0.0.0", "10.0.0.9", "10.0.0.9:7234", false),
        ("0.0.0.0", "", "127.0.0.1:7234", true),
    ] {
        let config = with(&format!(
            "services: {{ history: {{ rpc: {{ bindOnIP: {bound} }} }} }}
global: {{ membership: {{ broadcastAddress: '{broadcast}' }} }}"
        ));
        let config = config.expect("valid");
        let at = config
            .membership
            .announced(config.roles[&Role::History].grpc);
        assert_eq!(at.to_string(), announced);
        let notices = config.notices.join("\n");
        assert_eq!(notices.contains("broadcastAddress"), is_reported);
    }
}

#[test]
fn files_are_utf_8_or_utf_16() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let read = |bytes: &[u8]| {
        std::fs::write(&file, bytes).expect("write");
        read_text(file.path()).map_err(|error| error.to_string())
    };
    assert_eq!(read(b"\xff\xfea\0\xe9\0"), Ok("a\u{e9}".into()));
    assert_eq!(read(b"\xfe\xff\0a\0\xe9"), Ok("a\u{e9}".into()));
    let message = read(b"a: 1\n# caf\xe9").expect_err("Latin-1");
    assert!(
        message.starts_with("line 2 is not valid UTF-8"),
        "{message}"
    );
}

#[test]
fn a_variable_that_is_null_switches_a_section_off() {
    let load = |rest| format!("{:?}", with(rest).expect("valid"));
    assert_eq!(load("global:\n  metrics: ${NULL}\n"), load(""));
}

#[test]
fn a_tag_gives_a_quoted_scalar_its_type() {
    let root = yaml::Node::parse(r#"[!!int "5", !!bool 'true', "5"]"#).expect("YAML");
    let (values, _) = yaml::read::<serde_json::Value>(&root).expect("values");
    assert_eq!(values, serde_json::json!([5, true, "5"]));
}

#[test]
fn ipv6_addresses_are_valid_with_and_without_brackets() {
    for (bind, broadcast, listens) in [
        ("::", "", "[::]"),
        ("[::]", "[fd00::1]", "[::]"),
        ("fd00::1", "fd00::1", "[fd00::1]"),
        ("0.0.0.0", "fd00::1", "[::]"),
        ("0.0.0.0", "10.0.0.1", "0.0.0.0"),
        ("127.0.0.1", "fd00::1", "127.0.0.1"),
    ] {
        let config = with(&format!(
            "services: {{ history: {{ rpc: {{ bindOnIP: '{bind}' }} }} }}
global:
  membership: {{ broadcastAddress: '{broadcast}' }}
  metrics: {{ prometheus: {{ listenAddress: '{bind}:9090' }} }}"
        ));
        let config = config.expect("valid");
        assert_eq!(
            config.roles[&Role::History].grpc.to_string(),
            format!("{listens}:7234")
        );
        assert_eq!(
            config.metrics.unwrap().to_string(),
            format!("{listens}:9090")
        );
    }
    for invalid in ["[::", "::]", "[127.0.0.1]", "[::1]:7233"] {
        assert_eq!(parse_ip(invalid), None);
    }
    with("global: { metrics: { prometheus: { listenAddress: '::1' } } }").expect_err("no port");
}

#[test]
fn plaintext_applies_only_to_single_hosts_and_never_to_the_cluster_token() {
    let load = |host: &str, more: &str| {
        let remotes = "remoteClusters: { east: { client: { rootCaFiles: [ca] } } }";
        with(&format!(
            "global: {{ tls: {{ {remotes}, plaintextRemoteClusters: ['{host}'] }}, {more} }}"
        ))
    };
    assert_eq!(
        load("fd00::1", "").expect("valid").tls.plaintext_remotes,
        ["[fd00::1]"]
    );
    for host in ["*", "old:7233", "east"] {
        assert!(load(host, "").expect_err(host).contains("must be one host"));
    }
    let token = load(
        "old",
        "authorization: { remoteClusterAuth: { tokenFile: token } }",
    );
    assert!(
        token
            .expect_err("a token")
            .contains("never sent in plaintext")
    );
}

#[test]
fn tls_for_an_ipv6_peer_is_keyed_by_the_host_of_its_address() {
    for host in ["fd00::1", "[fd00::1]"] {
        let entry = format!("'{host}': {{ client: {{ rootCaFiles: [ca] }} }}");
        let config = with(&format!(
            "global: {{ tls: {{ remoteClusters: {{ {entry} }} }} }}"
        ));
        assert!(config.expect("valid").tls.remotes.contains_key("[fd00::1]"));
    }
}

#[test]
fn an_m3_section_explains_the_route_through_prometheus() {
    let config = with("global: { metrics: { m3: { hostPort: 'm3:9052', env: prod } } }");
    let notices = config.expect("valid").notices;
    assert!(
        matches!(&notices[..], [line] if line.contains("remote_write")),
        "{notices:?}"
    );
}

#[test]
fn a_cassandra_visibility_store_is_refused_with_the_alternatives() {
    let store = "    lists: { cassandra: { hosts: db, keyspace: lists } }\n";
    let error = with(&format!("{store}  visibilityStore: lists")).unwrap_err();
    assert!(
        error.contains("visibilityStore: must name an SQL or Elasticsearch"),
        "{error}"
    );
}

#[test]
fn a_long_line_of_unclosed_references_is_rejected() {
    // Searching the whole line for each of them would take hours.
    let text = format!("log:\n  level: {}\n", "${".repeat(200_000));
    let error = crate::parse(&text, "file".as_ref(), &|_| None).unwrap_err();
    assert!(error.to_string().contains("has no closing"), "{error}");
}
