//! Workflow ids that Meridian hashes in S3 names, and Temporal does not.

use cluster_archive::{ArchivedHistory, HistoryPage, HistoryWriter, Location, Order};
use proto_ids::{RunKey, Timestamp};
use proto_messages::{
    Wire,
    temporal::api::{
        enums::v1::EventType,
        history::v1::{History, HistoryEvent},
    },
};
use schema_store::visibility::VisibilityRecord;

use crate::{
    bucket::{Bucket, error},
    records::{Records, record},
};

const URL: &str = "https://shop/orders/1";

/// A run whose workflow type is its id.
struct Run {
    location: Location,
    key: RunKey,
    record: VisibilityRecord,
}

impl Run {
    async fn archive(bucket: &Bucket, uri: &str, id: &str) -> Self {
        let run = Self {
            location: bucket.providers().open(uri).unwrap(),
            key: RunKey::new("ns", id, "run"),
            record: VisibilityRecord {
                workflow_id: id.into(),
                ..record(id, 1)
            },
        };
        let history = ArchivedHistory {
            location: &run.location,
            run: &run.key,
            version: 7.into(),
        };
        let events = vec![HistoryEvent {
            event_id: 1,
            event_type: EventType::WorkflowExecutionTerminated.into(),
            ..Default::default()
        }];
        let mut writer = HistoryWriter::new(history, "orders");
        writer.push(History { events }.to_wire()).await.unwrap();
        writer.finish().await.unwrap();
        run.records().archive().put(&run.record).await.unwrap();
        run
    }

    fn records(&self) -> Records {
        Records::at(self.location.clone())
    }

    async fn expect_found_once(&self) {
        let id = self.key.workflow_id.as_str();
        let location = self.location.for_workflow(id);
        let page = HistoryPage::read(&location, &self.key, Order::Forward, 10, &[]).await;
        assert_eq!(page.unwrap().expect(id).events.len(), 1);
        for query in [String::new(), format!("WorkflowId = '{id}'")] {
            assert_eq!(self.records().list(&query, 1).await, [id], "{query}");
        }
    }
}

#[tokio::test]
async fn a_hashed_id_is_also_written_and_read_under_its_exact_name() {
    for id in [URL, "/a", "a/", &"x".repeat(800)] {
        for (uri, root) in [("s3://bucket/r", "r/ns"), ("s3://bucket/r/", "r//ns")] {
            let bucket = Bucket::start(|_| None).await;
            let run = Run::archive(&bucket, uri, id).await;
            run.expect_found_once().await;

            let is_hashed = |key: &str| key.contains("history/sha256") || key.contains("ID/sha256");
            let keys = bucket.keys();
            assert_eq!(keys.iter().filter(|key| is_hashed(key)).count(), 3);
            assert!(keys.contains(&format!("{root}/history/{id}/run/7/0")));
            let objects = &bucket.objects;
            objects.lock().unwrap().retain(|key, _| !is_hashed(key));
            run.expect_found_once().await;

            let (records, mut winner) = (run.records(), run.record.clone());
            winner.close_time = Timestamp::from_millis(1);
            let archive = records.archive();
            let deleted = archive.delete_loser(&winner, run.record.close_time).await;
            deleted.unwrap();
            assert!(!bucket.keys().concat().contains("closeTimeout"));
        }
    }
}

#[tokio::test]
async fn a_server_that_refuses_the_exact_name_has_only_the_hash() {
    for (status, code) in [
        (400, "XMinioInvalidObjectName"),
        (403, "SignatureDoesNotMatch"),
    ] {
        let bucket = Bucket::start(move |request| {
            let target = request.uri().to_string().replace("%2F", "/");
            target.contains("//shop").then(|| error(status, code))
        })
        .await;
        let run = Run::archive(&bucket, "s3://bucket/r", URL).await;
        run.expect_found_once().await;
    }
}

#[tokio::test]
async fn an_id_with_a_dot_segment_is_never_sent() {
    for id in ["../../other", "other/./a", "//other/.."] {
        let bucket = Bucket::start(|_| None).await;
        let run = Run::archive(&bucket, "s3://bucket/r", id).await;
        run.expect_found_once().await;
        for request in bucket.mock.take_requests() {
            assert!(!request.uri().to_string().contains("other"), "{request:?}");
        }
    }
}
