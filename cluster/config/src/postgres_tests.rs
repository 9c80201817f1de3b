//! The keys of a PostgreSQL datastore.

use std::{path::Path, time::Duration};

use schema_sql::{PasswordSource, Pem, ServerOptions, TlsMode};

use crate::{DatastoreConfig, parse};

/// Returns the datastore and the notices.
fn load(address: &str, keys: &str) -> Result<(ServerOptions, String), String> {
    let sql = format!("pluginName: postgres12, databaseName: x, connectAddr: '{address}', {keys}");
    let text = format!("persistence: {{ datastores: {{ default: {{ sql: {{ {sql} }} }} }} }}");
    let config = parse(&text, Path::new("test.yaml"), &|_| None).map_err(|e| e.to_string())?;
    match config.datastore {
        DatastoreConfig::Postgres(postgres) => Ok((*postgres, config.notices.join("\n"))),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_stricter_of_tls_and_connect_attributes_applies() {
    for (sslmode, tls, expected) in [
        ("verify-full", "enabled: true", TlsMode::VerifiedHost),
        ("disable", "enabled: true", TlsMode::VerifiedCa),
        ("require", "enabled: false", TlsMode::VerifiedCa),
        (
            "require",
            "enabled: true, enableHostVerification: true",
            TlsMode::VerifiedHost,
        ),
    ] {
        let attributes = format!("sslmode: {sslmode}, sslrootcert: ca, sslcert: c, sslkey: k");
        let keys = format!("connectAttributes: {{ {attributes} }}, tls: {{ {tls} }}");
        let found = load("db", &keys).expect(&keys).0.tls;
        let file = |name: &str| Pem::File(name.into());
        assert_eq!(found.mode, expected, "{keys}");
        assert_eq!(found.root_ca, Some(file("ca")), "{keys}");
        assert_eq!(found.certificate, Some((file("c"), file("k"))), "{keys}");
    }
    let both = "connectAttributes: { sslrootcert: a }, tls: { enabled: true, caFile: b }";
    let (found, notices) = load("db", both).expect(both);
    assert_eq!(found.tls.root_ca, Some(Pem::File("b".into())));
    assert!(notices.contains("sslrootcert"), "{notices}");
}

#[test]
fn connect_addr_can_list_hosts() {
    let keys = "connectAttributes: { target_session_attrs: read-write }";
    let (found, notices) = load("a:5433, [::1]:5434,c", keys).expect("a list");
    assert_eq!((found.host.as_str(), found.port), ("a", 5433));
    assert_eq!(found.other_hosts, [("::1".into(), 5434), ("c".into(), 0)]);
    assert_eq!((found.settings, notices), (Vec::new(), String::new()));
    let refused = load("a:1,,b:2", "user: u").expect_err("an empty host");
    assert!(refused.contains("connectAddr"), "{refused}");
}

#[test]
fn client_parameters_never_become_session_settings() {
    for (name, value) in [
        ("target_session_attrs", "standby"),
        ("require_auth", "scram-sha-256"),
        ("channel_binding", "require"),
        ("gssencmode", "require"),
        ("sslcrl", "revoked.pem"),
    ] {
        let keys = format!("connectAttributes: {{ {name}: {value} }}");
        let refused = load("db", &keys).expect_err(name);
        let key = format!("connectAttributes.{name}");
        assert!(refused.contains(&key), "{refused}");
    }
    for (name, value) in [("channel_binding", "prefer"), ("keepalives_idle", "5")] {
        let keys = format!("connectAttributes: {{ {name}: {value} }}");
        let (found, notices) = load("db", &keys).expect(name);
        assert!(
            found.settings.is_empty() && notices.contains(name),
            "{name}"
        );
    }
}

#[test]
fn connection_limits_follow_temporal() {
    let limits = |keys| {
        let (found, notices) = load("db", keys).expect(keys);
        let is_ignored = notices.contains("maxConnLifetime");
        (found.pool_size, found.connection_lifetime, is_ignored)
    };
    let hour = Some(Duration::from_secs(3600));
    assert_eq!(limits("maxConns: 3, maxConnLifetime: 1h"), (3, hour, false));
    assert_eq!(limits("maxConns: 0, maxConnLifetime: 0"), (10, None, false));
    assert_eq!(limits("maxConnLifetime: never"), (10, None, true));
}

#[test]
fn the_source_of_a_password_is_kept_for_new_connections() {
    let keys = "passwordCommand: { command: echo, args: [token], timeout: 20s }";
    let found = load("db", keys).expect(keys).0;
    let source = PasswordSource::Command {
        program: "echo".into(),
        args: vec!["token".into()],
        timeout: Duration::from_secs(20),
    };
    assert_eq!(found.password, "token");
    assert_eq!(found.password_source, Some(source));
}

#[test]
fn a_password_from_a_pipe_is_not_read_again() {
    let folder = tempfile::tempdir().expect("folder");
    let (file, pipe) = (folder.path().join("file"), folder.path().join("pipe"));
    std::fs::write(&file, "secret\n").expect("write");
    let made = std::process::Command::new("mkfifo").arg(&pipe).status();
    assert!(made.expect("mkfifo").success());
    let read = |path: &Path| {
        let keys = format!("passwordFile: '{}'", path.display());
        let found = load("db", &keys).expect(&keys).0;
        (found.password, found.password_source)
    };
    let source = PasswordSource::File(file.clone());
    assert_eq!(read(&file), ("secret".to_owned(), Some(source)));
    let target = pipe.clone();
    let writer = std::thread::Builder::new().spawn(move || std::fs::write(target, "secret\n"));
    let writer = writer.expect("thread");
    assert_eq!(read(&pipe), ("secret".to_owned(), None));
    writer.join().expect("writer").expect("write");
}
