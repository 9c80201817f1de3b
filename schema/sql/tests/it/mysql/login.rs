//! TLS and passwords.

use std::time::Duration;

use certs::issue::{Issued, Leaf, issue};
use schema_sql::{PasswordSource, ServerTls, TlsMode};

use super::{Mysqld, mysqld::eventually};
use crate::{acquire, creation};

pub(super) async fn tls_verifies_both_sides(server: &Mysqld) {
    let own = &server.certificates;
    let foreign = issue(&server.folder.path().join("foreign"), &Leaf::new("db")).expect("issue");
    let open = |mode, ca: Option<&Issued>, client: Option<&Issued>| {
        let tls = ServerTls {
            mode,
            root_ca: ca.map(|issued| issued.ca.clone().into()),
            certificate: client
                .map(|issued| (issued.certificate.clone().into(), issued.key.clone().into())),
        };
        schema_sql::open(server.options(|o| o.tls = tls))
    };
    server.empty_store().await;
    // The flush empties MySQL's cache of passwords, so the first login takes the full exchange.
    server
        .run("ALTER USER meridian@localhost REQUIRE X509; FLUSH PRIVILEGES")
        .await;
    for (mode, ca) in [
        (TlsMode::VerifiedHost, Some(own)),
        (TlsMode::Required, None),
    ] {
        let store = open(mode, ca, Some(own)).await.expect("open over TLS");
        let mut batch = creation(acquire(&store).await, 1, &format!("{mode:?}"));
        batch.updates[0].history[0].data = vec![7; 1 << 20].into();
        store
            .execution
            .commit(batch)
            .await
            .expect("commit over TLS");
    }
    for (mode, ca, client, expected) in [
        (
            TlsMode::VerifiedCa,
            Some(&foreign),
            Some(own),
            "TLS handshake",
        ),
        (TlsMode::VerifiedHost, None, Some(own), "TLS handshake"),
        (TlsMode::VerifiedHost, Some(own), None, "rejected user"),
        (TlsMode::Disabled, None, None, "rejected user"),
    ] {
        let error = open(mode, ca, client).await.err().expect(expected);
        assert!(error.to_string().contains(expected), "{mode:?}: {error}");
    }
    server
        .run("ALTER USER meridian@localhost REQUIRE NONE")
        .await;
}

pub(super) async fn a_changed_password_is_read_again(server: &Mysqld) {
    let file = server.folder.path().join("password");
    let set = async |password: &str| {
        std::fs::write(&file, password).expect("write");
        let sql = format!("ALTER USER meridian@localhost IDENTIFIED BY '{password}'");
        server.run(&sql).await;
    };
    set("first").await;
    let store = server
        .open(|o| {
            o.password = "first".into();
            o.password_source = Some(PasswordSource::File(file.clone()));
            o.connection_lifetime = Some(Duration::ZERO);
        })
        .await;
    set("secret").await;
    eventually("a login succeeds", async || {
        store.cluster.cluster_check_health().await.is_ok()
    })
    .await;
}

pub(super) async fn the_lowest_connection_limit_is_reported(server: &Mysqld) {
    server.empty_store().await;
    server
        .run("ALTER USER meridian@localhost WITH MAX_USER_CONNECTIONS 97")
        .await;
    let limit = schema_sql::connection_limit(&server.options(|_| ())).await;
    assert_eq!(limit.expect("limit"), Some(97));
    server
        .run("ALTER USER meridian@localhost WITH MAX_USER_CONNECTIONS 0")
        .await;
}
