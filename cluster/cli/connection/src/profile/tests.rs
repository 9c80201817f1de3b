use clap::Parser;

use super::*;

const FILE: &str = r#"
[profile.default]
address = "file:1"
namespace = "orders"
[profile.secure]
api_key = "file-key"
grpc_meta = { X_Team = "a", x-zone = "b" }
codec = { endpoint = "unused" }
tls = { server_ca_cert_data = "PEM", server_name = "file-name" }
[profile.empty-tls.tls]
[profile.plain]
api_key = "file-key"
tls = { disabled = true }
"#;

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    flags: ClientFlags,
}

/// Loads with `file` at the default location. Variables are `NAME=VALUE` without `TEMPORAL_`.
fn load(file: &str, variables: &str, flags: &str) -> anyhow::Result<Profile> {
    let directory = tempfile::tempdir().unwrap();
    let home = ("HOME".to_owned(), directory.path().display().to_string());
    let path = Environment::from_iter([home.clone()]).default_config_file();
    let path = path.unwrap();
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(&path, file).unwrap();
    let variables = variables.split_whitespace().map(|pair| {
        let (name, value) = pair.split_once('=').unwrap();
        (format!("TEMPORAL_{name}"), value.to_owned())
    });
    let line = Line::parse_from(["test"].into_iter().chain(flags.split_whitespace()));
    Profile::load(&line.flags, &variables.chain([home]).collect())
}

#[test]
fn the_highest_layer_with_a_tls_option_chooses_the_transport() {
    use Transport::{Plaintext, Tls, TlsFirst};
    for (variables, flags, expected) in [
        ("", "", Plaintext),
        ("API_KEY= TLS= TLS_CA=", "", Plaintext),
        ("", "--tls", Tls),
        ("TLS=TRUE", "", Tls),
        ("TLS_CA=a", "", Tls),
        ("TLS_SERVER_NAME=a", "", Tls),
        ("TLS_SERVER_CA_CERT_DATA=a", "", Tls),
        ("TLS_DISABLE_HOST_VERIFICATION=1", "", Tls),
        ("", "--tls-server-name a", Tls),
        ("", "--profile empty-tls", Tls),
        ("API_KEY=k", "", TlsFirst),
        ("", "--api-key k", TlsFirst),
        ("API_KEY=k TLS=1", "", Tls),
        ("API_KEY=k TLS=false TLS_CA=a", "", Plaintext),
        ("API_KEY=k TLS=true", "--tls=false", Plaintext),
        ("TLS=false", "--tls", Tls),
        ("TLS=false", "--tls-ca-path a", Tls),
        ("PROFILE=plain", "", Plaintext),
        ("PROFILE=plain TLS_CA=a", "", Tls),
        ("PROFILE=secure TLS=0", "", Plaintext),
        ("PROFILE=secure", "--profile plain", Plaintext),
        ("PROFILE=secure", "--disable-config-file", Plaintext),
        ("TLS=true", "--disable-config-env", Plaintext),
    ] {
        let transport = load(FILE, variables, flags).unwrap().transport;
        assert_eq!(transport, expected, "{variables} {flags}");
    }
}

#[test]
fn variables_override_the_profile_and_flags_override_both() {
    let target = |variables, flags| {
        let profile = load(FILE, variables, flags).unwrap();
        format!("{} {}", profile.address, profile.namespace)
    };
    assert_eq!(target("", ""), "file:1 orders");
    assert_eq!(target("ADDRESS=env:1", ""), "env:1 orders");
    assert_eq!(target("NAMESPACE=bills", ""), "file:1 bills");
    assert_eq!(
        target("CONFIG_FILE=/dev/null", ""),
        "127.0.0.1:7233 default"
    );

    let file = |path: &str| Some(Pem::File(path.into()));
    let both = "TLS_CA=old TLS_SERVER_CA_CERT_PATH=new API_KEY=env-key";
    for (variables, flags, ca, key) in [
        ("", "", Some(Pem::Data("PEM".into())), "file-key"),
        ("TLS_SERVER_CA_CERT_PATH=new", "", file("new"), "file-key"),
        (both, "", file("old"), "env-key"),
        (both, "--tls-ca-path f --api-key k", file("f"), "k"),
    ] {
        let profile = load(FILE, variables, &format!("--profile secure {flags}")).unwrap();
        assert!(profile.tls.ca == ca, "{variables} {flags}");
        assert_eq!(profile.tls.server_name.as_deref(), Some("file-name"));
        let sent = profile.metadata.get("authorization").unwrap();
        assert_eq!(sent.to_str().unwrap(), format!("Bearer {key}"));
    }
}

#[test]
fn variables_add_and_remove_headers() {
    let variables = "PROFILE=secure GRPC_META_X_ZONE= GRPC_META_X_TRACE=c";
    let metadata = load(FILE, variables, "").unwrap().metadata;
    let get = |name: &str| metadata.get(name).map(|value| value.to_str().unwrap());
    assert_eq!(
        ["x-team", "x-zone", "x-trace"].map(get),
        [Some("a"), None, Some("c")]
    );
}

#[test]
fn a_header_that_ends_in_bin_is_binary() {
    let metadata = load(FILE, "GRPC_META_TRACE_BIN=é", "").unwrap().metadata;
    let value = metadata.get_bin("trace-bin").unwrap();
    assert_eq!(value.to_bytes().unwrap(), "é".as_bytes());
}

#[test]
fn invalid_options_are_named_without_secrets() {
    let broken = "[profile.default]\napi_key = \"SECRET\n";
    for (file, variables, flags, expected) in [
        (FILE, "PROFILE=prod", "", "profile prod not found in "),
        (FILE, "TLS=yes", "", "TEMPORAL_TLS is `yes`"),
        (
            FILE,
            "TLS_KEY=a TLS_KEY_DATA=SECRET",
            "",
            "TEMPORAL_TLS_KEY_DATA",
        ),
        (
            FILE,
            "",
            "--config-file /dev/null/a",
            "cannot read the profiles",
        ),
        (
            FILE,
            "",
            "--profile plain --disable-config-file",
            "--profile",
        ),
        (broken, "", "", "temporal.toml, line 2"),
    ] {
        let error = format!("{:#}", load(file, variables, flags).err().unwrap());
        assert!(
            error.contains(expected) && !error.contains("SECRET"),
            "{error}"
        );
    }
}

#[test]
fn a_profiles_key_goes_in_plaintext_only_to_its_own_address() {
    let file = "[profile.default]\naddress = 'own:1'\napi_key = 'k'\ngrpc_meta = { team = 'a' }";
    for (variables, flags, address, is_sent) in [
        ("", "", "own:1", true),
        ("", "", "other:1", false),
        ("ADDRESS=other:1", "", "other:1", false),
        ("", "--tls=false", "other:1", true),
        ("API_KEY=given", "", "other:1", true),
    ] {
        let profile = load(file, variables, flags).unwrap();
        let sent = profile
            .without_foreign_key(address)
            .unwrap_or(profile.metadata);
        assert_eq!(
            sent.contains_key("authorization"),
            is_sent,
            "{variables} {flags} {address}"
        );
        assert!(sent.contains_key("team"));
    }
}
