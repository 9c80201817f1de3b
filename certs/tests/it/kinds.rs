//! Certificates and bundles as other tools write them. These tests need the `openssl` program.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::Arc,
    time::{Duration, SystemTime},
};

use certs::{Leaf, Peer, Reload, Source, Store, issue::issue, revoke::revoke};
use rustls::{
    ClientConfig, RootCertStore,
    sign::{CertifiedKey, SingleCertAndKey},
    version::{TLS12, TLS13},
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use tokio::net::TcpListener;
use tokio_rustls::{TlsAcceptor, TlsConnector};

const P256: &str = "ec -pkeyopt ec_paramgen_curve:P-256";
const P521: &str = "ec -pkeyopt ec_paramgen_curve:P-521";
const DAY: Duration = Duration::from_secs(86_400);

/// A folder with the CA `ca` and the certificate `west`.
struct Folder(tempfile::TempDir);

impl Folder {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        issue(folder.path(), &Leaf::new("west")).unwrap();
        Self(folder)
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn pem(&self, name: &str) -> PathBuf {
        self.path().join(format!("{name}.pem"))
    }

    fn key(&self, name: &str) -> PathBuf {
        self.path().join(format!("{name}.key"))
    }

    fn openssl(&self, line: &str) {
        let output = Command::new("openssl")
            .args(line.split_whitespace())
            .current_dir(self.path())
            .output();
        let output = output.expect("openssl is installed");
        assert!(
            output.status.success(),
            "{line}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }

    fn self_signed(&self, name: &str, key: &str, more: &str) {
        self.openssl(&format!(
            "req -x509 -nodes -newkey {key} -keyout {name}.key -out {name}.pem -subj /CN={name} {more}"
        ));
    }

    fn signed(&self, name: &str, key: &str, by: &str) {
        let leaf = "-addext basicConstraints=CA:FALSE";
        self.self_signed(name, key, &format!("-CA {by}.pem -CAkey {by}.key {leaf}"));
    }

    fn version_one(&self, name: &str, key: &str, by: &str) {
        self.openssl(&format!(
            "req -new -nodes -newkey {key} -keyout {name}.key -out csr -subj /CN={name}"
        ));
        // Since 3.2, OpenSSL writes v1 only on request.
        let help = Command::new("openssl")
            .args(["req", "-help"])
            .output()
            .unwrap();
        let has_flag =
            String::from_utf8_lossy(&[help.stdout, help.stderr].concat()).contains("-x509v1");
        let command = if has_flag {
            "req -x509v1 -config /dev/null"
        } else {
            "x509 -req"
        };
        self.openssl(&format!(
            "{command} -in csr -CA {by}.pem -CAkey {by}.key -out {name}.pem"
        ));
    }

    /// Writes a CA that is valid for this period.
    fn authority(&self, name: &str, from: SystemTime, until: SystemTime) {
        let mut params = rcgen::CertificateParams::default();
        params
            .distinguished_name
            .push(rcgen::DnType::CommonName, name);
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        (params.not_before, params.not_after) = (from.into(), until.into());
        let key = rcgen::KeyPair::generate().unwrap();
        fs::write(self.pem(name), params.self_signed(&key).unwrap().pem()).unwrap();
        fs::write(self.key(name), key.serialize_pem()).unwrap();
    }

    /// Returns the source of a server with the certificate `own` and one bundle of CAs.
    fn source(&self, own: &str, trusted: &[&str]) -> Source {
        let bundle = trusted
            .iter()
            .map(|name| fs::read_to_string(self.pem(name)).unwrap());
        fs::write(self.pem("bundle"), bundle.collect::<String>()).unwrap();
        Source::mutual(self.pem("bundle"), self.pem(own), self.key(own))
    }

    async fn server(&self, trusted: &[&str]) -> Store {
        Store::open(self.source("west", trusted)).await.unwrap()
    }

    /// Presents a certificate and signs with a key, over TLS 1.2 and 1.3. Returns the common name
    /// that the server saw, or its error.
    async fn present(&self, server: &Store, name: &str, key: &str) -> String {
        let mut results = Vec::new();
        for version in [&TLS12, &TLS13] {
            let mut roots = RootCertStore::empty();
            roots
                .add(CertificateDer::from_pem_file(self.pem("ca")).unwrap())
                .unwrap();
            let key = PrivateKeyDer::from_pem_file(self.key(key)).unwrap();
            let key = certs::provider()
                .key_provider
                .load_private_key(key)
                .unwrap();
            let chain = vec![CertificateDer::from_pem_file(self.pem(name)).unwrap()];
            let own = SingleCertAndKey::from(CertifiedKey::new(chain, key));
            let client = ClientConfig::builder_with_provider(certs::provider())
                .with_protocol_versions(&[version])
                .unwrap()
                .with_root_certificates(roots)
                .with_client_cert_resolver(Arc::new(own));
            let (near, far) = tokio::io::duplex(64 * 1024);
            let connect =
                TlsConnector::from(Arc::new(client)).connect("localhost".try_into().unwrap(), near);
            results.push(tokio::join!(accept(server, far), connect).0);
        }
        assert_eq!(results[0], results[1]);
        results.remove(0)
    }

    /// The same with OpenSSL as the client, for keys that rustls cannot sign with.
    async fn present_with_openssl(&self, server: &Store, name: &str, version: &str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = listener.local_addr().unwrap();
        let line = format!("s_client {version} -connect {at} -cert {name}.pem -key {name}.key");
        let mut client = Command::new("openssl")
            .args(line.split(' '))
            .current_dir(self.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let accepted = tokio::time::timeout(Duration::from_secs(60), listener.accept()).await;
        let result = accept(server, accepted.unwrap().unwrap().0).await;
        client.wait().unwrap();
        result
    }
}

async fn accept(
    server: &Store,
    socket: impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin,
) -> String {
    match TlsAcceptor::from(server.server().config().unwrap())
        .accept(socket)
        .await
    {
        Ok(stream) => {
            let shown = stream.get_ref().1.peer_certificates().unwrap();
            Peer::of(&shown[0]).unwrap().common_name.unwrap()
        }
        Err(error) => error.to_string(),
    }
}

#[track_caller]
fn assert_contains(text: String, expected: &str) {
    assert!(text.contains(expected), "{text}");
}

#[tokio::test]
async fn a_version_one_client_needs_a_listed_issuer_its_key_and_no_revocation() {
    let folder = Folder::new();
    folder.version_one("old", P256, "ca");
    folder.version_one("rsa", "rsa:2048", "ca");
    let server = folder.server(&["ca"]).await;
    assert_eq!(folder.present(&server, "old", "old").await, "old");
    assert_eq!(folder.present(&server, "rsa", "rsa").await, "rsa");
    assert_contains(folder.present(&server, "old", "west").await, "BadSignature");

    // The other CA has the same name and another key.
    let other = Folder::new();
    fs::copy(other.pem("ca"), folder.pem("twin")).unwrap();
    fs::copy(other.key("ca"), folder.key("twin")).unwrap();
    folder.version_one("forged", P256, "twin");
    assert_contains(
        folder.present(&server, "forged", "forged").await,
        "VersionOneNeedsListedIssuer",
    );

    let revoked = vec![revoke(folder.path(), "old").unwrap().into()];
    let server = Store::open(Source {
        revoked,
        ..folder.source("west", &["ca"])
    })
    .await
    .unwrap();
    assert_contains(folder.present(&server, "old", "old").await, "Revoked");
    assert_eq!(folder.present(&server, "rsa", "rsa").await, "rsa");
}

#[tokio::test]
async fn a_self_signed_client_is_accepted_only_if_listed_and_meant_for_clients() {
    let folder = Folder::new();
    folder.self_signed("listed", P256, "");
    folder.self_signed("unlisted", P256, "");
    folder.self_signed("serving", P256, "-addext extendedKeyUsage=serverAuth");
    let server = folder.server(&["ca", "listed", "serving"]).await;
    assert_eq!(folder.present(&server, "listed", "listed").await, "listed");
    assert_contains(
        folder.present(&server, "listed", "unlisted").await,
        "BadSignature",
    );
    assert_contains(
        folder.present(&server, "unlisted", "unlisted").await,
        "invalid peer certificate",
    );
    assert_contains(
        folder.present(&server, "serving", "serving").await,
        "InvalidPurpose",
    );
}

#[tokio::test]
async fn a_listed_self_signed_server_must_match_the_host_name() {
    let folder = Folder::new();
    folder.self_signed("own", P256, "-addext subjectAltName=DNS:localhost");
    let store = Store::open(folder.source("own", &["own"])).await.unwrap();
    for (host, is_accepted) in [("localhost", true), ("other.test", false)] {
        let (near, far) = tokio::io::duplex(64 * 1024);
        let client = TlsConnector::from(store.client().config().unwrap());
        let (_, connected) = tokio::join!(
            accept(&store, far),
            client.connect(host.try_into().unwrap(), near)
        );
        assert_eq!(connected.is_ok(), is_accepted, "{host}");
    }
}

#[test]
fn a_foreign_server_needs_a_listed_issuer_a_valid_period_and_its_name() {
    use rustls::client::danger::ServerCertVerifier;
    use rustls_pki_types::UnixTime;

    let folder = Folder::new();
    folder.self_signed("listed", P256, "-addext subjectAltName=DNS:listed");
    folder.self_signed("other", P256, "-addext subjectAltName=DNS:other");
    folder.version_one("old", P256, "ca");
    folder.version_one("foreign", P256, "other");
    let read = |name: &str| CertificateDer::from_pem_file(folder.pem(name)).unwrap();
    let full = || certs::ServerVerifier::new(vec![read("ca"), read("listed")]);
    let now = UnixTime::now();
    let late = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs()) + DAY * 400);
    for (verifier, presented, host, at, is_accepted) in [
        (full(), "listed", "listed", now, true),
        (full(), "listed", "listed", late, false),
        (full(), "listed", "wrong", now, false),
        (full().ignoring_name(), "listed", "wrong", now, true),
        (full().ignoring_name(), "other", "other", now, false),
        (full(), "old", "old", now, true),
        (full(), "old", "old", late, false),
        (full(), "old", "wrong", now, false),
        (full().ignoring_name(), "old", "wrong", now, true),
        (full().ignoring_name(), "foreign", "foreign", now, false),
    ] {
        let name = host.try_into().unwrap();
        let verified = verifier.verify_server_cert(&read(presented), &[], &name, &[], at);
        assert_eq!(
            verified.is_ok(),
            is_accepted,
            "{presented} as {host}: {verified:?}"
        );
    }
}

#[tokio::test]
async fn clients_and_authorities_can_have_p521_keys() {
    let folder = Folder::new();
    folder.signed("large", P521, "ca");
    folder.self_signed("root", P521, "");
    folder.signed("small", P256, "root");
    let server = folder.server(&["ca", "root"]).await;
    for version in ["-tls1_2", "-tls1_3"] {
        let presented = folder.present_with_openssl(&server, "large", version);
        assert_eq!(presented.await, "large", "{version}");
    }
    assert_eq!(folder.present(&server, "small", "small").await, "small");
}

#[tokio::test]
async fn an_unusable_own_certificate_is_rejected_with_its_cause() {
    let folder = Folder::new();
    folder.version_one("old", P256, "ca");
    folder.signed("large", P521, "ca");
    for (name, cause) in [
        ("old", "old.pem: is an X.509 v1 certificate"),
        ("large", "large.key: contains a damaged or unsupported key"),
    ] {
        let opened = Store::open(folder.source(name, &["ca"])).await;
        assert_contains(opened.map(drop).unwrap_err().to_string(), cause);
    }
}

#[tokio::test]
async fn an_expired_ca_in_a_bundle_is_not_trusted_and_blocks_nothing() {
    let (folder, now) = (Folder::new(), SystemTime::now());
    folder.authority("retired", now - DAY * 9, now - DAY);
    folder.signed("late", P256, "retired");
    let server = folder.server(&["retired", "ca"]).await;
    assert_eq!(folder.present(&server, "west", "west").await, "west");
    assert_contains(
        folder.present(&server, "late", "late").await,
        "UnknownIssuer",
    );
    assert_eq!(server.ending(DAY), []);
    issue(folder.path(), &Leaf::new("west").renewed()).unwrap();
    assert_eq!(server.reload_now().await.unwrap(), Reload::Published);

    let alone = Store::open(folder.source("west", &["retired"])).await;
    assert_contains(
        alone.map(drop).unwrap_err().to_string(),
        "bundle.pem: expired at",
    );
}

#[tokio::test]
async fn trust_follows_the_validity_of_cas_without_a_file_change() {
    let folder = Folder::new();
    let change = SystemTime::now() + Duration::from_secs(2);
    folder.authority("retired", change - DAY, change);
    folder.authority("next", change, change + DAY);
    let server = folder.server(&["ca", "retired", "next"]).await;
    folder.signed("late", P256, "retired");
    folder.signed("early", P256, "next");
    tokio::time::sleep(Duration::from_secs(3)).await;
    server.reload_now().await.unwrap();
    assert_contains(
        folder.present(&server, "late", "late").await,
        "UnknownIssuer",
    );
    assert_eq!(folder.present(&server, "early", "early").await, "early");
    assert_eq!(server.reload_now().await.unwrap(), Reload::Unchanged);
}

#[tokio::test]
async fn an_interval_of_zero_disables_reloading() {
    let folder = Folder::new();
    let server = folder.server(&["ca"]).await;
    issue(folder.path(), &Leaf::new("west").renewed()).unwrap();
    let watch = tokio::time::timeout(Duration::from_millis(300), server.watch(Duration::ZERO));
    watch.await.unwrap_err();
    assert_eq!(server.reload_now().await.unwrap(), Reload::Published);
}
