//! Buckets that are busy, or keep objects in cold storage.

use cluster_archive::{ArchiveError, ArchivedHistory, Archives, Policy};
use namespaces::Archival;
use proto_ids::RunKey;
use proto_messages::temporal::api::enums::v1::ArchivalState;

use crate::bucket::{Bucket, error};

async fn enable(bucket: &Bucket) -> Result<(), ArchiveError> {
    let policy = Policy {
        is_enabled: true,
        default_uri: "s3://bucket/runs".into(),
        providers: bucket.providers(),
        ..Policy::default()
    };
    let archives = Archives {
        history: policy.clone(),
        visibility: policy,
    };
    let mut change = Archival {
        history_state: ArchivalState::Enabled.into(),
        visibility_state: ArchivalState::Enabled.into(),
        ..Archival::default()
    };
    archives.admit(&Archival::default(), &mut change, &[]).await
}

#[tokio::test]
async fn the_probe_retries_a_busy_bucket() {
    let mut failure = Some(error(503, "SlowDown"));
    let bucket = Bucket::start(move |_| failure.take()).await;
    enable(&bucket).await.unwrap();
}

#[tokio::test]
async fn a_busy_bucket_is_not_blamed_on_the_uri_but_a_refusal_is() {
    for (status, code, is_invalid) in [(503, "SlowDown", false), (403, "AccessDenied", true)] {
        let bucket = Bucket::start(move |_| Some(error(status, code))).await;
        let error = enable(&bucket).await.unwrap_err();
        assert_eq!(matches!(error, ArchiveError::Invalid(_)), is_invalid);
        assert!(error.to_string().contains(code), "{error}");
        assert_eq!(bucket.mock.take_requests().len() == 1, is_invalid);
    }
}

/// GCS allows one write to a name each second.
#[tokio::test]
async fn the_probes_write_no_name_twice() {
    let bucket = Bucket::start(|_| None).await;
    enable(&bucket).await.unwrap();
    let requests = bucket.mock.take_requests();
    let writes = requests.iter().filter(|request| request.method() == "PUT");
    assert_eq!(writes.count(), bucket.keys().len());
}

#[tokio::test]
async fn a_cold_history_is_unverified_and_its_read_error_names_the_object() {
    let bucket = Bucket::start(|_| Some(error(403, "InvalidObjectState"))).await;
    let history = ArchivedHistory {
        location: &bucket.providers().open("s3://bucket/runs").unwrap(),
        run: &RunKey::new("ns", "order", "run"),
        version: 1.into(),
    };
    assert_eq!(history.verify().await.unwrap(), None);
    let error = history.close_event().await.unwrap_err().to_string();
    assert!(error.contains("runs/ns/history/order/run/1/0"), "{error}");
    assert!(error.contains("restore"), "{error}");
}
