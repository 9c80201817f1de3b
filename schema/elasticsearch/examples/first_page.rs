//! Fills a new index and times the first page of the Web UI's standard filters.
//!
//! Usage: `cargo run -p schema-elasticsearch --example first_page -- URL DOCUMENTS`

use std::{
    error::Error,
    time::{Duration, Instant},
};

use cluster_runtime::Env;
use proto_ids::Timestamp;
use schema_elasticsearch::{Authentication, Elasticsearch, Options};
use schema_http::{Tls, TlsOptions};
use schema_store::visibility::{VisibilityRecord, VisibilityStore, VisibilityWrite, query::Query};

const BATCH: i64 = 2_000;
const REPETITIONS: usize = 21;
const FILTERS: [&str; 7] = [
    "",
    "ExecutionStatus = 'Running'",
    "ExecutionStatus = 'Failed'",
    "WorkflowType = 'type-7'",
    "WorkflowId = 'order-4242'",
    "ParentWorkflowId IS NULL",
    "StartTime >= '1970-01-06T00:00:00Z'",
];

/// One run starts each second. 5% are running, and 1% have failed.
fn run(number: i64) -> VisibilityWrite {
    let (status, closed) = match number % 100 {
        0..5 => (1, 0),
        5 => (3, number + 30),
        _ => (2, number + 30),
    };
    VisibilityWrite::Put(Box::new(VisibilityRecord {
        namespace_id: "ns".into(),
        workflow_id: format!("order-{number}").into(),
        run_id: uuid::Uuid::now_v7().to_string().into(),
        workflow_type: format!("type-{}", number % 23),
        status,
        start_time: Timestamp::from_millis(1000 * number),
        close_time: Timestamp::from_millis(1000 * closed),
        ..VisibilityRecord::default()
    }))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error + Send + Sync>> {
    let argument = |position| {
        std::env::args()
            .nth(position)
            .ok_or("usage: first_page URL DOCUMENTS")
    };
    let documents: i64 = argument(2)?.parse()?;
    let options = Options {
        urls: vec![argument(1)?],
        index: uuid::Uuid::new_v4().to_string(),
        authentication: Authentication::None,
        tls: Tls::new(TlsOptions::default())?,
    };
    let (store, namespace) = (Elasticsearch::new(options, &Env::system())?, "ns".into());
    store.create_index().await?;
    for first in (0..documents).step_by(BATCH as usize) {
        let end = documents.min(first + BATCH);
        store
            .visibility_write((first..end).map(run).collect())
            .await?;
        eprint!(
            "\rwrote {end} of {documents} documents to {}",
            store.alias()
        );
    }
    while store
        .visibility_count(&namespace, &Query::default())
        .await?
        .total
        < documents
    {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    println!("\n   first    median  rows  filter");
    for filter in FILTERS {
        let query = Query::parse(filter, &Default::default())?;
        let (mut times, mut rows) = (Vec::new(), 0);
        for _ in 0..REPETITIONS {
            let began = Instant::now();
            rows = store
                .visibility_list(&namespace, &query, 100, None)
                .await?
                .records
                .len();
            times.push(began.elapsed());
        }
        let first = times[0];
        times.sort();
        println!(
            "{first:>8.0?}  {:>8.0?}  {rows:>4}  {filter}",
            times[REPETITIONS / 2]
        );
    }
    Ok(())
}
