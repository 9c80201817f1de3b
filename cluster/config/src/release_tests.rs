//! Values that release 0.1.0 accepted still load, with the same effect.

use super::*;

const SQLITE: &str = "pluginName: sqlite, databaseName: x.db";
const POSTGRES: &str = "pluginName: postgres12, databaseName: x, connectAddr: 'db:5432'";

fn load(sql: &str, rest: &str) -> NodeConfig {
    let text =
        format!("persistence: {{ datastores: {{ default: {{ sql: {{ {sql} }} }} }} }}\n{rest}");
    parse(&text, Path::new("test.yaml"), &|_| None).unwrap_or_else(|e| panic!("{text}: {e}"))
}

#[test]
fn log_levels_ignore_case_and_filters_keep_it() {
    for (level, filter) in [
        ("INFO", "info"),
        ("Warn", "warn"),
        ("FATAL", "error"),
        ("3", "3"),
        ("INFO,Shard=DEBUG", "INFO,Shard=DEBUG"),
    ] {
        let config = load(SQLITE, &format!("log: {{ level: '{level}' }}"));
        assert_eq!(config.log_filter.as_deref(), Some(filter));
    }
}

#[test]
fn sqlite_tuning_attributes_are_reported_as_ignored() {
    let attributes = "connectAttributes: { busy_timeout: '10000', cache_size: 500 }";
    let config = load(&format!("{SQLITE}, {attributes}"), "");
    let path = "x.db".into();
    assert_eq!(config.datastore, DatastoreConfig::Sqlite { path });
    let notices = config.notices.join("\n");
    for name in ["busy_timeout", "cache_size"] {
        let key = format!("persistence.datastores.default.sql.connectAttributes.{name}");
        assert!(notices.contains(&key), "{notices}");
    }
}

#[test]
fn postgres_attributes_keep_the_spellings_of_the_driver() {
    let with = |attributes: &str| {
        let sql = format!("{POSTGRES}, connectAttributes: {{ {attributes} }}");
        load(&sql, "")
    };
    let old = with("ssl-mode: VERIFY-CA, ssl-ca: a, ssl-cert: b, ssl-key: c, connect_timeout: 5");
    let new = with("sslmode: verify-ca, sslrootcert: a, sslcert: b, sslkey: c");
    assert_eq!(old.datastore, new.datastore);
    assert!(old.notices.join("\n").contains("connect_timeout"));
    let (allow, prefer) = (with("sslmode: allow"), with("sslmode: prefer"));
    assert_eq!(allow.datastore, prefer.datastore);
    let options = with("options: '-c search_path=other --work-mem=8MB'");
    let settings = with("search_path: other, work_mem: 8MB");
    assert_eq!(options.datastore, settings.datastore);
}

#[test]
fn redundant_keys_may_be_given_or_left_out() {
    let rest = "
services: { frontend: { rpc: { bindOnLocalHost: true, bindOnIP: 127.0.0.1 } } }
clusterMetadata: { clusterInformation: { active: { initialFailoverVersion: 2 } } }
";
    let cluster = load(SQLITE, rest).cluster;
    assert_eq!(cluster.initial_failover_version, 2);
    assert_eq!(cluster.rpc_address, "127.0.0.1:7233");
}
