//! What a list of a time range reads.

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
