//! What a list of a time range reads.

use cluster_archive::{FileModes, Providers};
use proto_ids::Timestamp;

use crate::{
    bucket::Bucket,
    records::{Records, record},
};

/// Each type has three runs in the hour, two beside it, and 5,000 names on each side of those.
async fn archive(uri: &str) -> (Bucket, Records) {
    let bucket = Bucket::start(|_| None).await;
    let records = Records::at(bucket.providers().open(uri).unwrap());
    for kind in ["a", "a/b", "c"] {
        for minute in [59, 60, 61, 119, 120] {
            records.archive().put(&record(kind, minute)).await.unwrap();
        }
    }
    for key in bucket.keys() {
        if key.contains("T01:00:00Z") && !key.contains("workflowID") {
            let other = |year, n| (format!("{}{n}", key.replace("1970", year)), "{".into());
            let others = (0..5_000).flat_map(|n| [other("1969", n), other("1971", n)]);
            bucket.objects.lock().unwrap().extend(others);
        }
    }
    bucket.mock.take_requests();
    (bucket, records)
}

#[tokio::test]
async fn a_time_range_reads_only_its_own_records() {
    let ids = |kinds: &[&str]| {
        let of = |kind| [60, 61, 119].map(|minute| format!("{kind}-{minute}"));
        let mut ids = Vec::from_iter(kinds.iter().flat_map(of));
        ids.sort();
        ids
    };
    let (one, all) = (ids(&["a"]), ids(&["a", "a/b", "c"]));
    let (s3, gcs) = (
        archive("s3://bucket/runs").await,
        archive("gs://bucket/runs").await,
    );
    for range in [
        "StartTime = '1970-01-01T01:30:00Z' AND SearchPrecision = 'Hour'",
        "CloseTime = '1970-01-02T01:30:00Z' AND SearchPrecision = 'Hour'",
        "StartTime > '1970-01-01T01:00:00.4Z' AND StartTime <= '1970-01-01T01:59:00.5Z' \
         AND CloseTime > '1960-01-01T00:00:00Z'",
    ] {
        for ((bucket, records), kind, expected, reads, lists_max) in [
            (&s3, "WorkflowType = 'a' AND", &one, 3, 1),
            (&s3, "", &all, 9, 10),
            (&gcs, "", &all, 9, 1),
        ] {
            let query = format!("{kind} {range}");
            for page_size in [2, 100] {
                bucket.mock.take_requests();
                let mut found = records.list(&query, page_size).await;
                found.sort();
                assert_eq!(&found, expected, "{query}");
            }
            let requests = bucket.mock.take_requests();
            let lists = requests.iter().filter(|sent| sent.uri().query().is_some());
            let lists = lists.count();
            assert!(lists <= lists_max, "{lists} listings for {query}");
            assert_eq!(requests.len() - lists, reads, "{query}");
        }
    }
}

#[tokio::test]
async fn a_start_time_skips_the_files_of_runs_that_closed_earlier() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join(".meridian-archive"), "").unwrap();
    let providers = Providers {
        file: Some(Ok(FileModes {
            file: 0o600,
            directory: 0o700,
        })),
        ..Providers::default()
    };
    let uri = format!("file://{}", folder.path().display());
    let records = Records::at(providers.open(&uri).unwrap());
    let mut skewed = record("skewed", 120);
    skewed.close_time = Timestamp::from_millis(60_000 * 61);
    for record in [record("a", 119), record("a", 120), record("a", 180), skewed] {
        records.archive().put(&record).await.unwrap();
    }
    // Reading a link to itself fails the list.
    let old = folder.path().join("ns/1_1.visibility");
    std::os::unix::fs::symlink(&old, &old).unwrap();
    assert!(records.archive().list("", 10, &[]).await.is_err());

    let query = "StartTime = '1970-01-01T02:00:00Z' AND SearchPrecision = 'Hour'";
    let mut found = records.list(query, 1).await;
    found.sort();
    assert_eq!(found, ["a-120", "skewed-120"]);
}
