//! Who may call what, asked of a running server: every RPC of the table for every kind of caller, and tokens that are worth
//! nothing.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};
use bytes::{BufMut, Bytes, BytesMut};
use cluster_authorization::Options;
use http_body_util::Full;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage};
use proto_rpcs::{Access, Rpc, SERVICES, Scope, UNKNOWN};
use ring::{
    hmac,
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, Ed25519KeyPair, KeyPair},
};
use serde_json::{Value, json};
use tonic::{Code, Status, body::Body, transport::Channel};
use tower::ServiceExt;

use crate::cluster::{Cluster, start, stop, until};

const ISSUER: &str = "https://id.example";
const LIST: &str = "/temporal.api.workflowservice.v1.WorkflowService/ListNamespaces";

/// Signs tokens; its public half is in the file that the server reads.
pub struct Issuer {
    es: EcdsaKeyPair,
    ed: Ed25519KeyPair,
    random: SystemRandom,
}

impl Issuer {
    pub fn new() -> Self {
        let random = SystemRandom::new();
        let es = EcdsaKeyPair::generate_pkcs8(&ES256, &random).unwrap();
        let ed = Ed25519KeyPair::generate_pkcs8(&random).unwrap();
        Self {
            es: EcdsaKeyPair::from_pkcs8(&ES256, es.as_ref(), &random).unwrap(),
            ed: Ed25519KeyPair::from_pkcs8(ed.as_ref()).unwrap(),
            random,
        }
    }

    /// Both keys as a key set.
    pub fn keys(&self) -> Value {
        let (x, y) = self.es.public_key().as_ref()[1..].split_at(32);
        let (x, y) = (BASE64.encode(x), BASE64.encode(y));
        let ed = BASE64.encode(self.ed.public_key());
        json!({ "keys": [
            { "kty": "EC", "crv": "P-256", "kid": "es", "use": "sig", "alg": "ES256", "x": x, "y": y },
            { "kty": "OKP", "crv": "Ed25519", "kid": "ed", "x": ed },
            { "kty": "oct", "kid": "shared", "k": BASE64.encode("secret") },
        ] })
    }

    pub fn token(&self, header: &Value, claims: &Value) -> String {
        let part = |json: &Value| BASE64.encode(json.to_string());
        let signed = format!("{}.{}", part(header), part(claims));
        let signature = match header["alg"].as_str() {
            Some("EdDSA") => self.ed.sign(signed.as_bytes()).as_ref().to_vec(),
            // With what everybody knows of the key as the secret.
            Some("HS256") => {
                let known = match header["kid"].as_str() {
                    Some("es") => self.es.public_key().as_ref(),
                    Some("ed") => self.ed.public_key().as_ref(),
                    _ => b"secret",
                };
                let key = hmac::Key::new(hmac::HMAC_SHA256, known);
                hmac::sign(&key, signed.as_bytes()).as_ref().to_vec()
            }
            Some("none") => Vec::new(),
            _ => {
                let signature = self.es.sign(&self.random, signed.as_bytes());
                signature.unwrap().as_ref().to_vec()
            }
        };
        format!("Bearer {signed}.{}", BASE64.encode(signature))
    }

    /// A good token with these permissions.
    pub fn with(&self, permissions: &[&str]) -> String {
        self.token(&es("es"), &claims(permissions))
    }
}

pub fn es(key: &str) -> Value {
    json!({ "alg": "ES256", "typ": "JWT", "kid": key })
}

pub fn now() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.unwrap().as_secs()
}

fn claims(permissions: &[&str]) -> Value {
    json!({ "sub": "ann", "iss": ISSUER, "aud": "meridian", "exp": now() + 3_600, "permissions": permissions })
}

/// Tokens of the issuer, whose keys are in the folder.
pub fn options(issuer: &Issuer, folder: &std::path::Path) -> Options {
    let keys = folder.join("keys.json");
    std::fs::write(&keys, issuer.keys().to_string()).unwrap();
    Options {
        key_sources: vec![format!("file://{}", keys.display()).parse().unwrap()],
        key_trust: Vec::new(),
        external: None,
        refresh_interval: None,
        permissions_claim: "permissions".to_owned(),
        permissions_pattern: None,
        audience: Some("meridian".to_owned()),
        issuer: Some(ISSUER.to_owned()),
        issuers: Vec::new(),
        header: "authorization".to_owned(),
        certificates: Vec::new(),
        cluster_issuer: None,
    }
}

pub async fn authorized(issuer: &Issuer, folder: &std::path::Path) -> Cluster {
    let options = options(issuer, folder);
    start("west", |config| config.authorization = Some(options)).await
}

/// Calls an RPC with an encoded request.
pub async fn call(to: &Channel, path: &str, token: Option<&str>, message: &[u8]) -> Status {
    let mut framed = BytesMut::new();
    framed.put_u8(0);
    framed.put_u32(u32::try_from(message.len()).unwrap());
    framed.put(message);
    let mut request = http::Request::post(path).header("content-type", "application/grpc");
    if let Some(token) = token {
        request = request.header("authorization", token);
    }
    // A stream that is let in stays open.
    request = request.header("grpc-timeout", "3S");
    let request = request
        .body(Body::new(Full::new(Bytes::from(framed))))
        .unwrap();
    let response = to.clone().oneshot(request).await.unwrap();
    Status::from_header_map(response.headers()).unwrap_or_else(|| Status::ok(""))
}

/// The RPCs of Meridian's own services that a system reader may call.
pub const FOR_READERS: [&str; 16] = [
    "CheckCompleteness",
    "GetAutomaticFailover",
    "GetClusterFacts",
    "GetLedger",
    "GetNamespaceView",
    "GetOperation",
    "GetPlan",
    "GetReadiness",
    "GetStatus",
    "GetReplicationStatus",
    "GetVerification",
    "ListConcurrencyLimits",
    "ListOperations",
    "ListPlans",
    "ListUnreplicated",
    "Preflight",
];

const READ_ONLY: Rpc = Rpc {
    access: Access::ReadOnly,
    ..UNKNOWN
};

/// Path and row of every RPC that a frontend serves: those of the table, and those of Meridian's own services.
pub fn served(descriptors: &DescriptorPool) -> Vec<(String, &'static Rpc)> {
    let own = [
        "meridian.replication.v1.ReplicationExtensionService",
        "meridian.audit.v1.AuditService",
        "meridian.failover.v1.FailoverService",
        "meridian.backup.v1.BackupService",
        "meridian.taskqueue.v1.TaskQueueService",
    ];
    let own = own
        .into_iter()
        .flat_map(|service| paths(descriptors, service));
    let rows = rows().filter(|(_, rpc)| rpc.is_served);
    let own = own.map(
        |path| match FOR_READERS.contains(&path.rsplit('/').next().unwrap()) {
            true => (path, &READ_ONLY),
            false => (path, &UNKNOWN),
        },
    );
    rows.chain(own).collect()
}

#[test]
fn an_unauthenticated_port_serves_no_rpc_outside_the_table() {
    let descriptors = DescriptorPool::decode(proto_failover::DESCRIPTORS).unwrap();
    let paths = served(&descriptors).into_iter().map(|(path, _)| path);
    let (guarded, open): (Vec<_>, Vec<_>) = paths
        .filter(|path| rows().all(|(public, _)| public != *path))
        .partition(|path| cluster_rpc::guard::is_guarded(path));
    assert!(!guarded.is_empty() && open.is_empty(), "{open:?}");
}

fn rows() -> impl Iterator<Item = (String, &'static Rpc)> {
    SERVICES.iter().flat_map(|service| {
        service
            .rpcs
            .iter()
            .map(|rpc| (format!("/{}/{}", service.name, rpc.name), rpc))
    })
}

/// The paths of all RPCs of a service.
pub fn paths(descriptors: &DescriptorPool, service: &str) -> Vec<String> {
    let found = descriptors.get_service_by_name(service).unwrap();
    found
        .methods()
        .map(|method| format!("/{service}/{}", method.name()))
        .collect()
}

/// What a caller gets of the RPCs that are not built, other than a refusal.
pub async fn not_refused_of_unserved(to: &Channel, token: Option<&str>) -> Vec<String> {
    let mut wrong = Vec::new();
    for (path, _) in rows().filter(|(_, rpc)| !rpc.is_served) {
        let answer = call(to, &path, token, &[]).await;
        if !matches!(answer.code(), Code::PermissionDenied | Code::Unimplemented) {
            wrong.push(format!("{path}: {answer:?}"));
        }
    }
    wrong
}

/// A request that says nothing but this namespace.
pub fn about(descriptors: &DescriptorPool, path: &str, namespace: &str) -> Vec<u8> {
    let (service, method) = path[1..].split_once('/').unwrap();
    let service = descriptors.get_service_by_name(service).unwrap();
    let method = service.methods().find(|m| m.name() == method).unwrap();
    let mut request = DynamicMessage::new(method.input());
    if request.get_field_by_name("namespace").is_some() {
        request.set_field_by_name("namespace", prost_reflect::Value::String(namespace.into()));
    }
    request.encode_to_vec()
}

#[tokio::test]
async fn every_rpc_asks_for_the_permission_of_its_row() {
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let west = authorized(&issuer, folder.path()).await;
    // Each caller with the access it has to the cluster, to the namespace, and to another one.
    type Known = (
        &'static str,
        Option<&'static [&'static str]>,
        [Option<Access>; 3],
    );
    let callers: [Known; 8] = [
        ("nobody", None, [None; 3]),
        ("somebody", Some(&[]), [None; 3]),
        ("worker", Some(&["orders:worker"]), [None; 3]),
        (
            "reader",
            Some(&["orders:read"]),
            [None, Some(Access::ReadOnly), None],
        ),
        (
            "writer",
            Some(&["orders:write"]),
            [None, Some(Access::Write), None],
        ),
        (
            "namespace admin",
            Some(&["orders:admin"]),
            [None, Some(Access::Admin), None],
        ),
        (
            "system reader",
            Some(&["temporal-system:read"]),
            [Some(Access::ReadOnly); 3],
        ),
        (
            "system admin",
            Some(&["temporal-system:admin"]),
            [Some(Access::Admin); 3],
        ),
    ];
    let level = |access| match access {
        None => 0,
        Some(Access::ReadOnly) => 1,
        Some(Access::Write) => 2,
        Some(Access::Admin) => 3,
    };
    let descriptors = DescriptorPool::decode(proto_failover::DESCRIPTORS).unwrap();
    let mut wrong = Vec::new();
    for (who, permissions, has) in callers {
        let token = permissions.map(|permissions| issuer.with(permissions));
        for (path, rpc) in served(&descriptors) {
            for (namespace, place) in [("orders", 1), ("other", 2)] {
                let has = match rpc.scope {
                    Scope::Cluster => has[0],
                    Scope::Namespace => has[place],
                };
                let is_allowed =
                    rpc.name == "GetSystemInfo" || level(has) >= level(Some(rpc.access));
                let request = about(&descriptors, &path, namespace);
                let answer = call(&west.channel, &path, token.as_deref(), &request).await;
                if (answer.code() == Code::PermissionDenied) == is_allowed {
                    wrong.push(format!("{who}, {path}, {namespace}: {answer:?}"));
                }
            }
        }
        wrong.extend(not_refused_of_unserved(&west.channel, token.as_deref()).await);
    }
    assert!(wrong.is_empty(), "{}:\n{}", wrong.len(), wrong.join("\n"));
    let health = call(&west.channel, "/grpc.health.v1.Health/Check", None, &[]).await;
    assert_eq!(health.code(), Code::Ok);
    stop([west]).await;
}

#[tokio::test]
async fn only_good_tokens_count() {
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let west = authorized(&issuer, folder.path()).await;
    let good = claims(&["temporal-system:read"]);
    let but = |key: &str, value: Value| {
        let mut claims = good.clone();
        claims[key] = value;
        claims
    };
    let bearer = issuer.token(&es("es"), &good);
    let taken = [
        bearer.clone(),
        bearer.replace("Bearer", "bearer"),
        issuer.token(&json!({ "alg": "EdDSA", "kid": "ed" }), &good),
        issuer.token(&es("es"), &but("aud", json!(["other", "meridian"]))),
        // Clocks differ.
        issuer.token(&es("es"), &but("exp", json!(now() - 20))),
    ];
    for token in &taken {
        let answer = call(&west.channel, LIST, Some(token), &[]).await;
        assert_eq!(answer.code(), Code::Ok, "{token}: {answer:?}");
    }
    let (signed, signature) = bearer.rsplit_once('.').unwrap();
    let refused = [
        "".to_owned(),
        "Bearer".to_owned(),
        "Bearer a.b.c".to_owned(),
        bearer.replace("Bearer", "Basic"),
        format!("{signed}."),
        format!("{signed}x.{signature}"),
        format!("Bearer {}", "x".repeat(8_000)),
        issuer.token(&json!({ "alg": "ES256" }), &good),
        issuer.token(&es("unknown"), &good),
        // The key is for another algorithm, or known to everybody.
        issuer.token(&es("ed"), &good),
        issuer.token(&json!({ "alg": "none", "kid": "es" }), &good),
        issuer.token(&json!({ "alg": "HS256", "kid": "es" }), &good),
        issuer.token(&json!({ "alg": "HS256", "kid": "shared" }), &good),
        issuer.token(&json!({ "alg": "ES384", "kid": "es" }), &good),
        issuer.token(&es("es"), &but("exp", json!(now() - 3_600))),
        issuer.token(&es("es"), &but("exp", json!("never"))),
        issuer.token(&es("es"), &but("nbf", json!(now() + 3_600))),
        issuer.token(&es("es"), &but("aud", json!("other"))),
        issuer.token(&es("es"), &but("aud", Value::Null)),
        issuer.token(&es("es"), &but("sub", json!(7))),
        issuer.token(
            &es("es"),
            &but("permissions", json!("temporal-system:read")),
        ),
        issuer.token(&json!({ "alg": "HS256", "kid": "ed" }), &good),
        issuer.token(&es("es"), &but("iss", json!("https://other.example"))),
        issuer.token(&es("es"), &but("iss", Value::Null)),
        // A token within a token, and claims within claims.
        issuer.token(
            &json!({ "alg": "ES256", "kid": "es", "cty": "JWT" }),
            &json!(bearer["Bearer ".len()..]),
        ),
        issuer.token(
            &es("es"),
            &but(
                "more",
                (0..300).fold(json!(0), |inner, _| Value::Array(vec![inner])),
            ),
        ),
        Issuer::new().token(&es("es"), &good),
    ];
    for token in &refused {
        let answer = call(&west.channel, LIST, Some(token), &[]).await;
        assert_eq!(answer.code(), Code::PermissionDenied, "{token}: {answer:?}");
        assert_eq!(answer.message(), "Request unauthorized.");
    }
    stop([west]).await;
}

#[tokio::test]
async fn tokens_of_another_implementation_count_with_every_algorithm() {
    let file = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/it/authorization/signed_by_openssl.json"
    );
    let folder = tempfile::tempdir().unwrap();
    let authorization = Options {
        key_sources: vec![format!("file://{file}").parse().unwrap()],
        ..options(&Issuer::new(), folder.path())
    };
    let west = start("west", |config| config.authorization = Some(authorization)).await;
    let signed: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    let more = BASE64.encode(claims(&["temporal-system:admin"]).to_string());
    for (algorithm, token) in signed["tokens"].as_object().unwrap() {
        let token = format!("Bearer {}", token.as_str().unwrap());
        let changed = token.replace(token.split('.').nth(1).unwrap(), &more);
        for (token, code) in [(token, Code::Ok), (changed, Code::PermissionDenied)] {
            let answer = call(&west.channel, LIST, Some(&token), &[]).await;
            assert_eq!(answer.code(), code, "{algorithm}: {answer:?}");
        }
    }
    stop([west]).await;
}

#[tokio::test]
async fn a_replaced_key_ends_its_tokens_although_another_source_is_away() {
    let (old, new, folder) = (Issuer::new(), Issuer::new(), tempfile::tempdir().unwrap());
    let mut authorization = options(&old, folder.path());
    authorization.refresh_interval = Some(Duration::from_millis(50));
    authorization
        .key_sources
        .insert(0, "file:///nowhere/keys.json".parse().unwrap());
    let west = start("west", |config| config.authorization = Some(authorization)).await;
    let [before, after] = [&old, &new].map(|issuer| issuer.with(&["temporal-system:read"]));
    let counts =
        async |token: &str| call(&west.channel, LIST, Some(token), &[]).await.code() == Code::Ok;
    assert!(counts(&before).await && !counts(&after).await);
    options(&new, folder.path());
    until("the new key counts", async || counts(&after).await).await;
    assert!(!counts(&before).await);
    until("the audit log tells of both sets of keys", async || {
        let told = crate::audit::stored(&west.store).await;
        told.iter().filter(|e| e.what == "ChangeTokenKeys").count() == 2
    })
    .await;
    stop([west]).await;
}

/// Without client certificates a port that other machines reach serves operators, and nobody else, what is for operators.
#[tokio::test]
async fn on_a_port_for_everybody_operators_services_want_a_system_role() {
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let authorization = options(&issuer, folder.path());
    let west = start("west", |config| {
        config.authorization = Some(authorization);
        let frontend = config.roles.get_mut(&cluster_server::Role::Frontend);
        frontend.unwrap().grpc.set_ip([0, 0, 0, 0].into());
    })
    .await;
    let denied = Code::PermissionDenied;
    for (permissions, reading, administering) in [
        (None, denied, denied),
        (Some("orders:admin"), denied, denied),
        (Some("temporal-system:write"), Code::Ok, denied),
        (Some("temporal-system:admin"), Code::Ok, Code::Ok),
    ] {
        let token = permissions.map(|permission| issuer.with(&[permission]));
        for (path, code) in [
            (
                "/temporal.server.api.adminservice.v1.AdminService/DescribeCluster",
                administering,
            ),
            (
                "/meridian.replication.v1.ReplicationExtensionService/GetReplicationStatus",
                reading,
            ),
            (
                "/meridian.audit.v1.AuditService/ListAuditEntries",
                administering,
            ),
        ] {
            let answer = call(&west.channel, path, token.as_deref(), &[]).await;
            assert_eq!(answer.code(), code, "{permissions:?} {path}: {answer:?}");
        }
    }
    // The refusal must not suggest a role for all namespaces.
    let writer = issuer.with(&["orders:write"]);
    let update = "/temporal.api.workflowservice.v1.WorkflowService/UpdateNamespace";
    let refused = call(&west.channel, update, Some(&writer), &[]).await;
    let details = String::from_utf8_lossy(refused.details());
    assert!(details.contains("admin in its namespace"), "{details}");
    stop([west]).await;
}
