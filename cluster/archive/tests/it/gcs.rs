//! Google's credentials and retention policies.

use cluster_archive::{ArchiveError, Gcs, ObjectStore};
use serde_json::{Value, json};

use crate::mock::{Mock, client};

/// Serves tokens, and passes the requests for objects to `storage`.
async fn google(storage: fn(&str) -> (u16, String)) -> Mock {
    Mock::start(move |request| {
        let json = match request.uri().path() {
            "/source" => json!({ "id": "from-url" }),
            "/exchange" => json!({ "access_token": "federated", "expires_in": 3600 }),
            "/impersonate" => json!({ "accessToken": "impersonated" }),
            _ => return storage(request.method().as_str()),
        };
        (200, json.to_string())
    })
    .await
}

fn open(mock: &Mock, source: Value, impersonation: Option<String>) -> Result<Gcs, ArchiveError> {
    let account = json!({
        "type": "external_account",
        "audience": "//iam/pool",
        "subject_token_type": "jwt",
        "token_url": format!("{}/exchange", mock.url),
        "service_account_impersonation_url": impersonation,
        "credential_source": source,
    });
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, account.to_string()).unwrap();
    Gcs::new(client(), file.path().to_str(), Some(&mock.url))
}

fn url_source(mock: &Mock) -> Value {
    let format = json!({ "type": "json", "subject_token_field_name": "id" });
    json!({ "url": format!("{}/source", mock.url), "format": format })
}

#[tokio::test]
async fn an_external_account_exchanges_its_token_once() {
    let mock = google(|_| (200, String::new())).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "from-file\n").unwrap();
    let impersonation = Some(format!("{}/impersonate", mock.url));
    for (source, impersonation, subject, bearer) in [
        (
            json!({ "file": file.path() }),
            None,
            "from-file",
            "federated",
        ),
        (url_source(&mock), impersonation, "from-url", "impersonated"),
    ] {
        let store = open(&mock, source, impersonation).unwrap();
        for key in ["a", "b"] {
            store.put("bucket", key, "x".into()).await.unwrap();
        }
        let mut requests = mock.take_requests();
        let upload = requests.pop().unwrap();
        assert_eq!(
            upload.headers()["authorization"],
            format!("Bearer {bearer}")
        );
        requests.retain(|request| request.uri() == "/exchange");
        assert_eq!(requests.len(), 1);
        let form = String::from_utf8_lossy(requests[0].body());
        assert!(
            form.ends_with(&format!("&subject_token={subject}")),
            "{form}"
        );
    }
}

#[tokio::test]
async fn an_unsupported_source_is_a_configuration_error() {
    let mock = google(|_| (200, String::new())).await;
    let aws = json!({ "environment_id": "aws1", "url": mock.url });
    for source in [aws, json!({ "executable": {} })] {
        let error = open(&mock, source, None).err().unwrap();
        assert!(error.to_string().contains("not supported"), "{error}");
    }
}

#[tokio::test]
async fn a_retained_object_accepts_only_its_own_content_again() {
    let mock = google(|method| match method {
        "GET" => (200, "stored".into()),
        _ => {
            let error = json!({ "errors": [{ "reason": "retentionPolicyNotMet" }] });
            (403, json!({ "error": error }).to_string())
        }
    })
    .await;
    let store = open(&mock, url_source(&mock), None).unwrap();
    store.put("bucket", "a", "stored".into()).await.unwrap();
    store.put("bucket", "a", "other".into()).await.unwrap_err();
    store.delete("bucket", "a").await.unwrap();
}
