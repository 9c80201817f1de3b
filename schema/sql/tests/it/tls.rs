//! PostgreSQL that admits nobody without TLS and a client certificate. One test, since starting a server costs seconds.

use std::{
    os::unix::fs::{MetadataExt, chown},
    path::Path,
};

use certs::issue::{Issued, Leaf, issue};
use schema_sql::{Options, Pem, Plugin, ServerOptions, ServerTls, TlsMode, schema_setup};
use sqlx::Row;

use crate::{acquire, creation, server::Server};

/// A second loopback address, which no certificate names.
const UNNAMED: &str = "127.0.0.2";

/// Makes the server demand certificates of the authority; with what its owner may read.
fn settings(data: &Path, issued: &Issued) -> Vec<String> {
    let owner = std::fs::metadata(data).expect("the data folder");
    let copy = |from: &Path, name: &str| {
        let to = data.join(name);
        std::fs::copy(from, &to).expect("copy");
        chown(&to, Some(owner.uid()), Some(owner.gid())).expect("give away");
        to.display().to_string()
    };
    // The certificate names the user; without encryption there is no line for anybody.
    let admitted = "local all all trust\nhostssl all all 127.0.0.0/8 cert\n";
    std::fs::write(data.join("pg_hba.conf"), admitted).expect("write");
    vec![
        "ssl=on".into(),
        format!("listen_addresses=127.0.0.1,{UNNAMED}"),
        format!("ssl_cert_file={}", copy(&issued.certificate, "server.pem")),
        format!("ssl_key_file={}", copy(&issued.key, "server.key")),
        format!("ssl_ca_file={}", copy(&issued.ca, "ca.pem")),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_database_that_asks_for_tls_and_a_certificate_gets_both() {
    let dir = tempfile::tempdir().expect("folder");
    let (ours, others) = (dir.path().join("ours"), dir.path().join("others"));
    let issued = issue(&ours, &Leaf::new("meridian")).expect("issue");
    let foreign = issue(&others, &Leaf::new("meridian")).expect("issue");
    let stranger = issue(&ours, &Leaf::new("stranger")).expect("issue");
    let Some(server) = Server::start_with(|data| settings(data, &issued)).await else {
        return;
    };
    let options = |host: &str, mode, ca: &Issued, own: Option<&Issued>| {
        Options::new(Plugin::Postgres(ServerOptions {
            host: host.into(),
            port: server.port,
            user: "meridian".into(),
            database: "postgres".into(),
            tls: ServerTls {
                mode,
                root_ca: Some(ca.ca.clone().into()),
                certificate: own
                    .map(|own| (own.certificate.clone().into(), own.key.clone().into())),
            },
            ..Default::default()
        }))
    };
    let full = options("127.0.0.1", TlsMode::VerifiedHost, &issued, Some(&issued));
    schema_setup(&full).await.expect("set up over TLS");
    let store = schema_sql::open(full).await.expect("open over TLS");
    let fence = acquire(&store).await;
    let committed = store.execution.commit(creation(fence, 1, "w")).await;
    committed.expect("commit over TLS");
    // Larger than all buffers between the driver and the server.
    let (mut large, hot) = (creation(fence, 2, "large"), vec![7; 2 << 20]);
    let key = large.updates[0].key.clone();
    large.updates[0].row = schema_store::execution::RowWrite::Put {
        version: 1,
        hot: hot.clone().into(),
        start: Some("start".into()),
    };
    store.execution.commit(large).await.expect("a large commit");
    let run = store.execution.run_load(fence.shard, &key).await;
    assert!(run.expect("load").is_some_and(|run| run.hot == hot));
    // All of the store's connections, not only the first.
    let mut watch = server.watch().await;
    let used = "SELECT count(*), bool_and(ssl AND client_dn = '/CN=meridian') FROM pg_stat_ssl JOIN pg_stat_activity
        USING (pid) WHERE application_name = 'meridian'";
    let used = sqlx::query(used).fetch_one(&mut watch).await.expect("look");
    assert!(used.get::<i64, _>(0) > 0);
    assert_eq!(used.get::<Option<bool>, _>(1), Some(true));

    // The same as text, which no file has to hold.
    let text = |file: &Path| Pem::Text(std::fs::read(file).expect("read").into());
    let mut from_text = options("127.0.0.1", TlsMode::VerifiedHost, &issued, None);
    if let Plugin::Postgres(postgres) = &mut from_text.plugin {
        postgres.tls.root_ca = Some(text(&issued.ca));
        postgres.tls.certificate = Some((text(&issued.certificate), text(&issued.key)));
    }
    schema_sql::open(from_text).await.expect("open with text");

    let named = "127.0.0.1";
    let by_ca = options(UNNAMED, TlsMode::VerifiedCa, &issued, Some(&issued));
    schema_sql::open(by_ca).await.expect("any name will do");
    let refusals = [
        (
            "another name",
            options(UNNAMED, TlsMode::VerifiedHost, &issued, Some(&issued)),
            "a host name that the certificate lists",
        ),
        (
            "another authority",
            options(named, TlsMode::VerifiedHost, &foreign, Some(&issued)),
            "configure the CAs of its certificate",
        ),
        (
            "another authority with sslmode require",
            options(named, TlsMode::Required, &foreign, Some(&issued)),
            "configure the CAs of its certificate",
        ),
        (
            "another authority without an sslmode",
            options(named, TlsMode::Unset, &foreign, Some(&issued)),
            "configure the CAs of its certificate",
        ),
        (
            "no certificate",
            options(named, TlsMode::VerifiedHost, &issued, None),
            "certificate",
        ),
        (
            "the certificate of another user",
            options(named, TlsMode::VerifiedHost, &issued, Some(&stranger)),
            "rejected user meridian",
        ),
        (
            "no encryption",
            options(named, TlsMode::Disabled, &issued, None),
            "rejected user meridian",
        ),
    ];
    for (what, options, told) in refusals {
        let refused = schema_sql::open(options).await.err();
        let refused = refused.map(|e| e.to_string()).unwrap_or_default();
        assert!(
            refused.contains(told) && refused.contains(&server.port.to_string()),
            "{what}: {refused}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_that_psql_accepts_are_accepted() {
    const P256: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256";
    const P521: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-521";
    let dir = tempfile::tempdir().expect("folder");
    let openssl = |line: String| {
        let mut command = std::process::Command::new("openssl");
        let output = command.args(line.split(' ')).current_dir(&dir).output();
        let output = output.expect("openssl is installed");
        assert!(output.status.success(), "{line}: {output:?}");
    };
    // Without extensions, OpenSSL before 3.2 writes X.509 v1.
    let leaf = |name: &str, key: &str| {
        openssl(format!(
            "req -nodes {key} -keyout {name}.key -out csr -subj /CN={name}"
        ));
        openssl(format!(
            "x509 -req -in csr -CA ca.pem -CAkey ca.key -out {name}.pem"
        ));
        ["pem", "key"].map(|kind| dir.path().join(format!("{name}.{kind}")))
    };
    openssl(format!(
        "req -x509 -nodes {P521} -keyout ca.key -out ca.pem -subj /CN=ca"
    ));
    let ([certificate, key], client) = (leaf("database", P521), leaf("meridian", P256));
    let mut issued = issue(&dir.path().join("unused"), &Leaf::new("unused")).expect("issue");
    (issued.certificate, issued.key, issued.ca) = (certificate, key, dir.path().join("ca.pem"));
    let Some(server) = Server::start_with(|data| settings(data, &issued)).await else {
        return;
    };
    let status = async |mode, root_ca| {
        let tls = ServerTls {
            mode,
            root_ca,
            certificate: Some((client[0].clone().into(), client[1].clone().into())),
        };
        let options = crate::connections::over_tcp(server.port, "postgres", |p| p.tls = tls);
        schema_sql::schema_status(&options).await
    };
    status(TlsMode::Unset, None).await.expect("no CA");
    let own_ca = Some(issued.ca.clone().into());
    status(TlsMode::VerifiedCa, own_ca).await.expect("own CA");
    let system = status(TlsMode::Unset, Some(Pem::File("system".into()))).await;
    let refused = system.expect_err("the system does not have this CA");
    assert!(!refused.to_string().contains("cannot read"), "{refused}");
}
