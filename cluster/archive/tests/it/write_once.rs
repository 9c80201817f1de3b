//! Buckets whose policy forbids replacing and deleting objects.

use std::{collections::BTreeSet, time::Duration};

use cluster_archive::{ArchivedHistory, HistoryWriter, Location};
use proto_ids::RunKey;
use proto_messages::{
    Wire,
    temporal::api::history::v1::{History, HistoryEvent},
};

use crate::{
    bucket::{Bucket, error},
    records::{Records, record},
};

async fn write_once_bucket() -> Bucket {
    let mut written = BTreeSet::new();
    Bucket::start(move |request| {
        let is_allowed = match request.method().as_str() {
            "PUT" => written.insert(request.uri().to_string()),
            "DELETE" => false,
            _ => true,
        };
        (!is_allowed).then(|| error(403, "AccessDenied"))
    })
    .await
}

fn open(bucket: &Bucket) -> Location {
    bucket.providers().open("s3://bucket/runs").unwrap()
}

#[tokio::test]
async fn protected_records_do_not_fail_the_archival_of_their_run() {
    let bucket = write_once_bucket().await;
    let records = Records::at(open(&bucket));
    let archive = records.archive();
    let loser = record("order", 1);
    archive.put(&loser).await.unwrap();
    archive.put(&loser).await.unwrap();

    let mut winner = loser.clone();
    winner.close_time = loser.close_time.plus(Duration::from_secs(60));
    archive.put(&winner).await.unwrap();
    archive
        .delete_loser(&winner, loser.close_time)
        .await
        .unwrap();
}

#[tokio::test]
async fn a_refused_record_that_is_missing_is_an_error() {
    let bucket =
        Bucket::start(|request| (request.method() == "PUT").then(|| error(403, "AccessDenied")))
            .await;
    let records = Records::at(open(&bucket));
    records
        .archive()
        .put(&record("order", 1))
        .await
        .unwrap_err();
}

#[tokio::test]
async fn a_protected_part_of_a_history_must_have_the_same_events() {
    let bucket = write_once_bucket().await;
    let history = ArchivedHistory {
        location: &open(&bucket),
        run: &RunKey::new("ns", "order", "run"),
        version: 1.into(),
    };
    let write = async |task_id| {
        let events = vec![HistoryEvent {
            event_id: 1,
            task_id,
            ..Default::default()
        }];
        let mut writer = HistoryWriter::new(history, "orders");
        writer.push(History { events }.to_wire()).await?;
        writer.finish().await
    };
    write(1).await.unwrap();
    write(1).await.unwrap();
    write(2).await.unwrap_err();
}
