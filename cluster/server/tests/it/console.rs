//! The console on a real port: its headers, its escaping, and who may do what.

use proto_failover::meridian::failover::v1::{ListOperationsRequest, Outcome};
use proto_failover_service::meridian::failover::v1::failover_service_client::FailoverServiceClient;
use proto_replication::meridian::replication::v1::CheckCompletenessRequest;
use proto_services::meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient;
use scenarios_sim::test_env::{env, simulate};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tonic::Code;

use crate::{
    authorization::{Issuer, authorized, options},
    cluster::{Cluster, pair, register, start, stop, until},
    nexus_access::by,
};

const OWN_PAGE: &str = "Sec-Fetch-Site: same-origin\r\n";
const FAILOVER: &str = "namespace=orders&from=west&to=east&key=k&confirm=orders";

#[derive(Debug)]
struct Response {
    status: u16,
    head: String,
    body: String,
}

impl Response {
    fn header(&self, name: &str) -> &str {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(": "));
        headers
            .find(|(key, _)| *key == name)
            .map_or("", |(_, value)| value)
    }
}

async fn send(cluster: &Cluster, first_line: &str, headers: &str, body: &str) -> Response {
    let address = format!("127.0.0.1:{}", cluster.node.http_address().unwrap().port());
    let mut socket = env().network.connect(&address).await.unwrap();
    let host = match headers.contains("Host:") {
        true => "",
        false => "Host: localhost\r\n",
    };
    let length = body.len();
    let request = format!(
        "{first_line} HTTP/1.1\r\n{host}Connection: close\r\nContent-Length: {length}\r\n{headers}\r\n{body}"
    );
    socket.write_all(request.as_bytes()).await.unwrap();
    socket.flush().await.unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    Response {
        status: head.split(' ').nth(1).unwrap().parse().unwrap(),
        head: head.to_owned(),
        body: body.to_owned(),
    }
}

async fn outcomes(cluster: &Cluster, token: &str) -> Vec<Outcome> {
    let request = ListOperationsRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    let mut client = FailoverServiceClient::new(cluster.channel.clone());
    let listed = client.list_operations(by(token, request)).await.unwrap();
    listed
        .get_ref()
        .operations
        .iter()
        .map(|o| o.outcome())
        .collect()
}

/// Returns the HTML of a page.
pub async fn page(cluster: &Cluster, path: &str) -> String {
    send(cluster, &format!("GET /console/{path}"), "", "")
        .await
        .body
}

#[tokio::test]
async fn pages_escape_user_text_and_forbid_inline_code() {
    let (west, east) = pair(|_| {}).await;
    let name = r#""><script>'"#;
    register(&west, name, &["west", "east"]).await;
    let encoded = String::from_iter(form_urlencoded::byte_serialize(name.as_bytes()));
    for (page, status) in [
        ("?q=NAME", 200),
        ("/namespace?namespace=NAME", 200),
        ("/namespace?namespace=NAME2", 404),
        ("/preflight?namespace=NAME&to=east", 200),
        ("/switchover?namespace=NAME&to=east&reason=NAME", 200),
        ("/failover?namespace=NAME&to=east", 200),
        ("/ledger?namespace=NAME&workflow_id=NAME", 200),
        ("/branches?namespace=NAME&workflow_id=NAME", 200),
        ("/plans/new?name=NAME&select=NAME", 200),
        ("/timeline?namespace=NAME", 200),
        ("/protection?namespace=NAME&reason=NAME", 200),
        ("/audit", 200),
    ] {
        let line = format!("GET /console{}", page.replace("NAME", &encoded));
        let response = send(&west, &line, "", "").await;
        assert_eq!(response.status, status, "{page}: {response:?}");
        assert!(
            response.body.contains("&quot;&gt;&lt;script&gt;"),
            "{page}: {response:?}"
        );
        for inline in ["<script>", "<style", " style="] {
            assert!(!response.body.contains(inline), "{page} contains {inline}");
        }
        let policy = response.header("content-security-policy");
        assert!(
            policy.starts_with("default-src 'none'; script-src 'self';"),
            "{policy}"
        );
        assert!(policy.contains("frame-ancestors 'none'") && !policy.contains("unsafe"));
    }
    let root = send(&west, "GET /", "Accept: text/html,*/*\r\n", "").await;
    assert_eq!(root.header("location"), "/console");
    assert_eq!(
        send(&west, "GET /", "", "").await.status,
        404,
        "the API is unchanged"
    );
    stop([west, east]).await;
}

#[tokio::test]
async fn only_a_confirmed_form_of_the_console_acts_and_only_once() {
    let (west, east) = pair(|_| {}).await;
    let post =
        async |headers, form: &str| send(&east, "POST /console/failover", headers, form).await;
    for headers in [
        "",
        "Sec-Fetch-Site: cross-site\r\n",
        "Sec-Fetch-Site: same-site\r\nOrigin: http://localhost\r\n",
        "Origin: http://other.example\r\n",
        "Origin: null\r\n",
        "Host: other.example\r\nOrigin: http://other.example\r\nSec-Fetch-Site: same-origin\r\n",
    ] {
        assert_eq!(post(headers, FAILOVER).await.status, 403, "{headers}");
    }
    let rebound = send(&east, "GET /console", "Host: other.example\r\n", "").await;
    assert_eq!((rebound.status, &*rebound.body), (403, "Host not allowed"));
    let link = send(
        &east,
        &format!("GET /console/failover?{FAILOVER}"),
        OWN_PAGE,
        "",
    )
    .await;
    assert_eq!(link.status, 200);
    for (addition, problem) in [
        ("&confirm=order", "must be the name of the namespace"),
        ("&accept_loss_window=soon", "is not a duration"),
        ("&reason=a%0Ab", "must not contain control characters"),
    ] {
        let rejected = post(OWN_PAGE, &format!("{FAILOVER}{addition}")).await;
        assert!(
            rejected.status == 400 && rejected.body.contains(problem),
            "{rejected:?}"
        );
    }
    assert_eq!(outcomes(&east, "").await, []);

    let first = post("Origin: http://localhost\r\n", FAILOVER).await;
    assert_eq!(first.status, 303, "{first:?}");
    until("the failover is done", async || {
        outcomes(&east, "").await == [Outcome::Done]
    })
    .await;
    let second = post(OWN_PAGE, FAILOVER).await;
    assert_eq!(second.header("location"), first.header("location"));
    assert_eq!(outcomes(&east, "").await, [Outcome::Done]);
    stop([west, east]).await;
}

#[tokio::test]
async fn the_cookie_holds_a_valid_token_for_the_console_alone() {
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let west = authorized(&issuer, folder.path()).await;
    let sign_in = async |headers, bearer: &str| {
        let form = format!(
            "token={}&next=//other.example",
            bearer.trim_start_matches("Bearer ")
        );
        send(&west, "POST /console/sign-in", headers, &form).await
    };
    let foreign = Issuer::new().with(&["temporal-system:admin"]);
    for token in [
        "",
        "a%3B+Path%3D/",
        &foreign,
        &issuer.with(&["orders:admin"]),
    ] {
        let refused = sign_in(OWN_PAGE, token).await;
        assert_eq!((refused.status, refused.header("set-cookie")), (403, ""));
    }
    let token = issuer.with(&["temporal-system:read"]);
    let accepted = sign_in("Origin: https://localhost\r\n", &token).await;
    assert_eq!(accepted.header("location"), "/console");
    let (cookie, attributes) = accepted.header("set-cookie").split_once("; ").unwrap();
    assert_eq!(
        attributes,
        "Path=/console; HttpOnly; SameSite=Strict; Secure"
    );
    let cookie = format!("Cookie: other=1; {cookie}\r\n");
    for (line, headers, status) in [
        ("GET /console", "", 403),
        ("GET /console", &cookie, 200),
        ("GET /console", &format!("Authorization: {token}\r\n"), 200),
        ("GET /api/v1/namespaces", &cookie, 403),
    ] {
        assert_eq!(
            send(&west, line, headers, "").await.status,
            status,
            "{line} {headers}"
        );
    }
    stop([west]).await;
}

#[tokio::test]
async fn a_reader_changes_nothing() {
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let (west, east) = pair(|_| {}).await;
    let options = options(&issuer, folder.path());
    let west = west
        .restart(|config| config.authorization = Some(options))
        .await;
    let reader = issuer.with(&["temporal-system:read"]);
    let headers = format!("{OWN_PAGE}Authorization: {reader}\r\n");
    for action in ["switchover", "failover", "ledger/accept", "plans/new"] {
        let form = format!("{FAILOVER}&operation=1&name=plan&create=on");
        let refused = send(&west, &format!("POST /console/{action}"), &headers, &form).await;
        assert_eq!(refused.status, 403, "{action}");
        assert!(
            refused.body.contains("temporal-system:admin"),
            "{refused:?}"
        );
    }
    assert_eq!(outcomes(&west, &reader).await, []);
    let owner = issuer.with(&["temporal-system:read", "orders:admin"]);
    for token in [&reader, &owner] {
        let headers = format!("{OWN_PAGE}Authorization: {token}\r\n");
        let refused = send(
            &west,
            "POST /console/protection",
            &headers,
            "namespace=orders&change=sync",
        )
        .await;
        assert_eq!(refused.status, 403, "{refused:?}");
    }

    let admin = issuer.with(&["temporal-system:admin"]);
    for (token, send_again, expected) in [
        (&reader, false, None),
        (&reader, true, Some(Code::PermissionDenied)),
        (&admin, true, None),
    ] {
        let request = CheckCompletenessRequest {
            namespace: "orders".into(),
            to_cluster: "east".into(),
            send_again,
            ..Default::default()
        };
        let mut client = ReplicationExtensionServiceClient::new(west.channel.clone());
        let response = client.check_completeness(by(token, request)).await;
        assert_eq!(response.err().map(|status| status.code()), expected);
    }
    stop([west, east]).await;
}

#[tokio::test]
async fn a_public_port_without_authentication_explains_itself() {
    let west = start("west", |config| {
        config.http.as_mut().unwrap().at.set_ip([0, 0, 0, 0].into());
    })
    .await;
    register(&west, "orders", &[]).await;
    let response = send(&west, "GET /console", "", "").await;
    assert_eq!(response.status, 403);
    assert!(
        response
            .body
            .contains("The console is disabled on this port")
    );
    assert!(!response.body.contains("orders"));
    stop([west]).await;
}

#[tokio::test]
async fn plots_have_history_when_first_opened() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    // Polling the page would take samples itself. The sampler takes one every 10 s.
    tokio::time::sleep(std::time::Duration::from_secs(25)).await;
    let page = send(&west, "GET /console/namespace?namespace=orders", "", "").await;
    let has_rate = page.body.contains("Writes in west</h2><strong>0/s");
    assert!(has_rate, "a rate needs an earlier sample: {page:?}");
    stop([west, east]).await;
}

#[tokio::test]
async fn plots_use_the_stored_shard_count_after_the_configured_one_was_edited() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    let west = west.restart(|config| config.cluster.shards *= 2).await;
    east.connect(&west).await;
    until("the page has a write rate", async || {
        let page = page(&west, "namespace?namespace=orders").await;
        page.contains("Writes in west</h2><strong>0/s")
    })
    .await;
    stop([west, east]).await;
}

#[tokio::test]
async fn the_audit_page_describes_a_failover_in_words() {
    let (west, east) = pair(|_| {}).await;
    until("east lists the failover", async || {
        send(&east, "POST /console/failover", OWN_PAGE, FAILOVER).await;
        let page = send(&east, "GET /console/audit", "", "").await.body;
        assert!(!page.contains("NAMESPACE_STATE"), "{page}");
        page.contains("The active cluster changed from west to east in forced failover")
    })
    .await;
    stop([west, east]).await;
}

#[tokio::test]
async fn an_unsafe_or_invalid_change_of_protection_is_rejected() {
    let (west, east) = pair(|_| {}).await;
    for (change, problem) in [
        ("async&confirm=order", "must be the name of the namespace"),
        ("enable", "system.witnessAddress"),
        ("enable&interval=soon", "is not a duration"),
        ("disable&until=2h", "Automatic failover is off"),
        ("override", "The change must be"),
    ] {
        let form = format!("namespace=orders&change={change}");
        let rejected = send(&west, "POST /console/protection", OWN_PAGE, &form).await;
        assert!(
            rejected.status == 400 && rejected.body.contains(problem),
            "{rejected:?}"
        );
    }
    stop([west, east]).await;
}
