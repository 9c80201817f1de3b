//! The responses of Elasticsearch, from a mock on the loopback interface.

use std::{convert::Infallible, sync::Arc};

use bytes::Bytes;
use cluster_runtime::Env;
use http_body_util::{BodyExt, Full};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use proto_ids::Timestamp;
use proto_messages::attributes::{Aliases, SearchAttributeValue};
use schema_elasticsearch::{Authentication, Elasticsearch, Options};
use schema_http::{Tls, TlsOptions};
use schema_store::visibility::{VisibilityRecord, VisibilityStore, VisibilityWrite, query::Query};
use serde_json::{Value as Json, json};
use tokio::net::TcpListener;

use super::{bounded, damaged_json};
use crate::{Findings, dice::Dice};

/// Answers every request with one response.
#[derive(Default)]
struct Mock {
    status: u16,
    response: Bytes,
    last_request: Bytes,
}

pub fn record() -> VisibilityRecord {
    let attribute = SearchAttributeValue::Keyword("a".into());
    VisibilityRecord {
        namespace_id: "orders".into(),
        workflow_id: "order".into(),
        run_id: "run".into(),
        workflow_type: "Order".into(),
        status: 2,
        close_time: Timestamp::from_nanos(1_800_000_000_000_000_000),
        search_attributes: [("Keyword01".to_owned(), attribute)].into_iter().collect(),
        ..Default::default()
    }
}

pub async fn fuzz(dice: &mut Dice, count: usize, findings: &Findings) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let tls = Tls::new(TlsOptions::default()).expect("TLS options");
    let open = || {
        let options = Options {
            urls: vec![url.clone()],
            index: "runs".into(),
            authentication: Authentication::None,
            tls: tls.clone(),
        };
        Elasticsearch::new(options, &Env::system()).expect("a store")
    };
    let mock = Arc::new(Mutex::new(Mock::default()));
    let server = tokio::spawn(serve(listener, mock.clone()));
    let store = open();
    mock.lock().status = 200;
    call(&store, 0).await;
    let written = mock.lock().last_request.clone();
    let document = written
        .split(|byte| *byte == b'\n')
        .nth(1)
        .expect("a document");
    let document: Json = serde_json::from_slice(document).expect("JSON");
    let groups = [2, 3].map(|status| json!({ "key": status, "doc_count": 1 }));
    let responses = [
        json!({ "items": [{ "index": { "error": { "type": "version_conflict_engine_exception" } } }] }),
        json!({ "hits": { "hits": [{ "_source": document }, { "_source": document }] } }),
        json!({
            "hits": { "total": { "value": 3 } },
            "aggregations": { "groups": { "sum_other_doc_count": 0, "buckets": groups } },
        }),
        json!({ "found": true, "_source": document }),
        json!({ "runs-1": { "mappings": { "_meta": { "meridian": 1 } } } }),
    ];
    let responses = responses.map(|json| Bytes::from(json.to_string()));
    for (kind, response) in responses.iter().enumerate() {
        mock.lock().response = response.clone();
        assert!(call(&store, kind).await, "{response:?} is valid");
    }
    let counts = String::from_utf8_lossy(&responses[2]);
    mock.lock().response = counts.replace(":1", &format!(":{}", i64::MAX)).into();
    assert!(!call(&store, 2).await, "counts that overflow are malformed");
    for _ in 0..count {
        let kind = dice.below(responses.len());
        let response = damaged_json(dice, &responses[kind]);
        let text = String::from_utf8_lossy(&response).into_owned();
        *mock.lock() = Mock {
            status: *dice.pick(&[200, 200, 200, 200, 200, 400, 404, 503]),
            response: response.into(),
            ..Default::default()
        };
        // A new store has no backoff from earlier failures.
        let store = open();
        bounded(
            findings,
            "an Elasticsearch response",
            &text,
            call(&store, kind),
        )
        .await;
    }
    server.abort();
}

/// Makes the call that expects the response with this index. Returns whether it succeeded.
async fn call(store: &Elasticsearch, kind: usize) -> bool {
    let query = |text| Query::parse(text, &Aliases::default()).expect("a query");
    let (record, grouped) = (record(), query("GROUP BY ExecutionStatus"));
    let namespace = &record.namespace_id;
    match kind {
        0 => {
            let write = VisibilityWrite::Put(record.clone().into());
            store.visibility_write(vec![write]).await.is_ok()
        }
        1 => {
            let all = query("");
            store
                .visibility_list(namespace, &all, 1, None)
                .await
                .is_ok()
        }
        2 => store.visibility_count(namespace, &grouped).await.is_ok(),
        3 => store
            .visibility_get(namespace, &record.run_id)
            .await
            .is_ok(),
        _ => store.mapping_version().await.is_ok(),
    }
}

async fn serve(listener: TcpListener, mock: Arc<Mutex<Mock>>) {
    while let Ok((stream, _)) = listener.accept().await {
        let mock = mock.clone();
        let respond = move |request: http::Request<Incoming>| {
            let mock = mock.clone();
            async move {
                let body = request.into_body().collect().await.expect("a body");
                let mut mock = mock.lock();
                mock.last_request = body.to_bytes();
                let response = http::Response::builder().status(mock.status);
                let response = response.body(Full::new(mock.response.clone()));
                Ok::<_, Infallible>(response.expect("a response"))
            }
        };
        tokio::spawn(
            http1::Builder::new().serve_connection(TokioIo::new(stream), service_fn(respond)),
        );
    }
}
