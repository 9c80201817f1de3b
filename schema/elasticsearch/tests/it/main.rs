//! How failures are classified, against a mock server on the loopback interface.

#[path = "../../../http/tests/it/mock.rs"]
#[expect(dead_code, reason = "the store creates its own client")]
mod mock;

use cluster_runtime::Env;
use schema_elasticsearch::{Authentication, Elasticsearch, Options};
use schema_http::{Tls, TlsOptions};
use schema_store::{
    StoreError,
    visibility::{VisibilityRecord, VisibilityStore, VisibilityWrite, query::Query},
};
use serde_json::{Value, json};

use crate::mock::Mock;

fn store(mock: &Mock) -> Elasticsearch {
    let options = Options {
        urls: vec![mock.url.clone()],
        index: "runs".into(),
        authentication: Authentication::None,
        tls: Tls::new(TlsOptions::default()).unwrap(),
    };
    Elasticsearch::new(options, &Env::system()).unwrap()
}

fn error(kind: &str) -> Value {
    json!({ "error": { "type": kind, "reason": kind } })
}

fn puts(runs: &[&str]) -> Vec<VisibilityWrite> {
    let record = |run: &&str| VisibilityRecord {
        run_id: (*run).into(),
        ..Default::default()
    };
    let put = |run| VisibilityWrite::Put(record(run).into());
    runs.iter().map(put).collect()
}

#[tokio::test]
async fn only_a_configuration_error_keeps_a_host_from_starting() {
    for (status, body, is_outage) in [
        (404, "404 page not found".to_owned(), true),
        (404, json!({ "message": "no route" }).to_string(), true),
        (408, String::new(), true),
        (429, error("circuit_breaking_exception").to_string(), true),
        (401, "Unauthorized".to_owned(), false),
        (403, error("security_exception").to_string(), false),
        (
            400,
            error("invalid_index_name_exception").to_string(),
            false,
        ),
    ] {
        let mock = Mock::start(move |_| (status, body.clone())).await;
        let error = store(&mock).mapping_version().await.unwrap_err();
        let is_unavailable = matches!(error, StoreError::Unavailable(_));
        assert_eq!(is_unavailable, is_outage, "{error}");
    }
}

#[tokio::test]
async fn a_closed_index_is_not_blamed_on_the_query() {
    for (kind, is_invalid) in [
        ("index_closed_exception", false),
        ("parsing_exception", true),
    ] {
        let mock = Mock::start(move |_| (400, error(kind).to_string())).await;
        let query = Query::parse("", &Default::default()).unwrap();
        let counted = store(&mock).visibility_count(&"ns".into(), &query).await;
        assert_eq!(matches!(counted, Err(StoreError::Invalid(_))), is_invalid);
    }
}

/// Responds to each bulk request with the next list of item statuses.
async fn bulk_server(responses: Vec<Vec<u16>>) -> Mock {
    let mut responses = responses.into_iter();
    Mock::start(move |_| {
        let items = responses.next().unwrap().into_iter().map(|status| {
            let mut item = match status {
                201 => json!({}),
                400 => error("mapper_parsing_exception"),
                _ => error("es_rejected_execution_exception"),
            };
            item["status"] = status.into();
            json!({ "index": item })
        });
        (200, json!({ "items": Vec::from_iter(items) }).to_string())
    })
    .await
}

#[tokio::test]
async fn only_the_documents_that_a_busy_shard_rejected_are_sent_again() {
    let mock = bulk_server(vec![vec![201, 429, 201], vec![201]]).await;
    let writes = puts(&["first", "second", "third"]);
    store(&mock).visibility_write(writes).await.unwrap();
    let requests = mock.take_requests();
    let retried = String::from_utf8_lossy(requests[1].body());
    assert!(retried.lines().count() == 2 && retried.contains("second"));
}

#[tokio::test]
async fn a_busy_shard_is_an_outage_but_does_not_hide_a_bad_document() {
    for (responses, is_invalid) in [
        (vec![vec![429, 429]; 3], false),
        (vec![vec![429, 400]], true),
    ] {
        let mock = bulk_server(responses).await;
        let written = store(&mock).visibility_write(puts(&["a", "b"])).await;
        match written.unwrap_err() {
            StoreError::Invalid(_) if is_invalid => {}
            StoreError::Unavailable(_) if !is_invalid => {}
            other => panic!("{other}"),
        }
    }
}
