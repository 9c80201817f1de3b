//! Elasticsearch datastores and the secondary visibility store.

use super::*;

const VALID: &str = "url: { host: 'es:9200' }, indices: { visibility: runs }";

fn load_with(selection: &str, section: &str) -> Result<NodeConfig, String> {
    let text = format!(
        "persistence:\n  {selection}\n  datastores:
    default: {{ sql: {{ pluginName: sqlite, databaseName: a.db }} }}
    es: {{ elasticsearch: {{ {section} }} }}"
    );
    parse(&text, Path::new("f"), &|_| None).map_err(|error| error.to_string())
}

#[test]
fn both_indices_use_every_server() {
    let section = "version: v7, url: { scheme: https, host: 'a:1', path: /es/ }, \
        urls: [{ host: '[::1]:2' }], username: u, password: hidden, \
        indices: { visibility: one, secondary_visibility: two }";
    let config = load_with("visibilityStore: es", section).unwrap();
    assert!(!format!("{config:?}").contains("hidden"));
    let indices = config.visibility_stores().map(|store| match store {
        VisibilityConfig::Elasticsearch(es) => format!("{} {}", es.index, es.urls.join(" ")),
        other => panic!("{other:?}"),
    });
    assert_eq!(
        indices.collect::<Vec<_>>(),
        [
            "one https://a:1/es http://[::1]:2",
            "two https://a:1/es http://[::1]:2"
        ]
    );
}

#[test]
fn an_invalid_section_is_an_error_only_for_the_primary() {
    for (from, to, cause) in [
        ("es:9200", "http://es:9200", "url.host"),
        ("9200", "92000", "url.host"),
        ("runs", "'a*'", "not an index name"),
        ("runs", "''", "indices.visibility"),
        ("url:", "colour: red, url:", "colour"),
        ("url:", "urls: 7, url:", "es.elasticsearch.urls"),
        (
            "url: {",
            "tls: { caFile: ca }, url: { scheme: http,",
            "use https",
        ),
        ("url:", "tls: { certFile: c }, url:", "set together"),
        ("url:", "password: p, url:", "username"),
        (
            "url:",
            "aws-request-signing: { enabled: true }, url:",
            "credentialProvider",
        ),
    ] {
        let section = VALID.replace(from, to);
        let error = load_with("visibilityStore: es", &section).unwrap_err();
        assert!(error.contains(cause), "{error}");
        let config = load_with("secondaryVisibilityStore: es", &section).unwrap();
        assert_eq!(config.secondary_visibility, None);
        assert!(config.notices.concat().contains(cause), "{cause}");
    }
}

#[test]
fn a_section_that_is_not_selected_may_hold_anything() {
    let config = load_with("", "url: [1], colour: red").unwrap();
    assert!(config.notices[0].ends_with("datastores.es.elasticsearch"));
}

#[test]
fn a_secondary_that_is_not_a_name_is_ignored() {
    let config = load_with("secondaryVisibilityStore: [es]", VALID).unwrap();
    assert_eq!(config.secondary_visibility, None);
    assert!(config.notices.concat().contains("name of a datastore"));
}
