//! The keys of a MySQL datastore. `connectAttributes` are those of the Go driver that Temporal uses.

use schema_sql::{ServerOptions, TlsMode};

use crate::{ConfigError, file::Sql};

/// Parameters that only tune the Go driver, or that Meridian sets itself.
const IGNORED: [&str; 19] = [
    "allowNativePasswords",
    "charset",
    "checkConnLiveness",
    "clientFoundRows",
    "collation",
    "columnsWithAlias",
    "compress",
    "connectionAttributes",
    "interpolateParams",
    "loc",
    "maxAllowedPacket",
    "multiStatements",
    "parseTime",
    "readTimeout",
    "rejectReadOnly",
    "sql_mode",
    "timeTruncate",
    "timeout",
    "writeTimeout",
];

pub(super) fn is_ignored_attribute(name: &str) -> bool {
    IGNORED.contains(&name)
}

pub(super) fn options(key: &str, sql: &Sql) -> Result<ServerOptions, ConfigError> {
    for (name, value) in [("databaseName", &sql.database_name), ("user", &sql.user)] {
        if value.is_empty() {
            return Err(ConfigError::value(format!("{key}.{name}"), "is missing"));
        }
    }
    let found = super::server(key, sql, attributes)?;
    if found.allows_cleartext_password && found.tls.mode < TlsMode::Required {
        return Err(ConfigError::value(
            format!("{key}.connectAttributes.allowCleartextPasswords"),
            "would send the password unencrypted; set tls.enabled to true",
        ));
    }
    Ok(found)
}

fn attributes(key: &str, sql: &Sql, found: &mut ServerOptions) -> Result<(), ConfigError> {
    let is_variable = |name: &str| {
        name.bytes()
            .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
    };
    for (name, value) in &sql.connect_attributes {
        let wrong = |problem: &str| {
            Err(ConfigError::value(
                format!("{key}.connectAttributes.{name}"),
                problem,
            ))
        };
        let text = value.to_string();
        match (name.as_str(), text.to_ascii_lowercase().trim_matches('\'')) {
            _ if is_ignored_attribute(name) => {}
            ("tx_isolation" | "transaction_isolation", "read-committed") => {}
            ("tx_isolation" | "transaction_isolation", _) => {
                return wrong("must be READ-COMMITTED, which Meridian always uses");
            }
            ("tls", "false") => found.tls.mode = TlsMode::Disabled,
            ("tls", "preferred") => found.tls.mode = TlsMode::Preferred,
            ("tls", "skip-verify") => found.tls.mode = TlsMode::Required,
            ("tls", "true") => found.tls.mode = TlsMode::VerifiedHost,
            ("tls", _) => return wrong("must be true, false, skip-verify or preferred"),
            ("allowCleartextPasswords", "true" | "1") => found.allows_cleartext_password = true,
            ("allowCleartextPasswords", "false" | "0") => {}
            ("allowCleartextPasswords", _) => return wrong("must be true or false"),
            ("user" | "password", _) => {
                return wrong("is not allowed here; use the keys user and password");
            }
            _ if is_variable(name) => found.settings.push((name.clone(), text)),
            _ => return wrong("is neither a supported parameter nor a session variable"),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(attributes: &str) -> Result<crate::NodeConfig, ConfigError> {
        let keys = "pluginName: mysql8, databaseName: d, user: u, connectAddr: 'a,b:3307'";
        let sql = format!("{keys}, connectAttributes: {{ {attributes} }}");
        let text = format!("persistence: {{ datastores: {{ default: {{ sql: {{ {sql} }} }} }} }}");
        crate::parse(&text, "test.yaml".as_ref(), &|_| None)
    }

    #[test]
    fn attributes_are_applied_or_reported_as_ignored() {
        let attributes =
            r#"tx_isolation: "'READ-COMMITTED'", tls: true, loc: UTC, long_query_time: 5"#;
        let config = load(attributes).expect("loads");
        let server = config.datastore.server().expect("a server");
        assert_eq!(server.other_hosts, [("b".to_owned(), 3307)]);
        assert_eq!(server.tls.mode, TlsMode::VerifiedHost);
        assert_eq!(
            server.settings,
            [("long_query_time".to_owned(), "5".to_owned())]
        );
        assert!(config.notices.concat().contains("connectAttributes.loc"));
    }

    #[test]
    fn attributes_that_cannot_be_honoured_are_rejected() {
        for (attributes, expected) in [
            ("tx_isolation: SERIALIZABLE", "must be READ-COMMITTED"),
            ("tls: custom", "skip-verify"),
            (
                "allowCleartextPasswords: true, tls: preferred",
                "unencrypted",
            ),
            ("serverPubKey: key", "neither"),
            ("password: secret", "not allowed"),
        ] {
            let error = load(attributes).expect_err(attributes).to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
