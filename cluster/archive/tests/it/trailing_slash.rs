//! URIs that end in a slash, which Temporal keeps in its keys and earlier releases trimmed.

use cluster_archive::ArchivedHistory;
use proto_ids::RunKey;

use crate::{
    bucket::{Bucket, error},
    records::{Records, record},
};

fn records(bucket: &Bucket, uri: &str) -> Records {
    Records::at(bucket.providers().open(uri).unwrap())
}

#[tokio::test]
async fn keys_have_the_prefix_that_temporal_gives_them() {
    for (uri, prefix) in [
        ("s3://bucket", "ns/"),
        ("s3://bucket/", "ns/"),
        ("s3://bucket/runs", "runs/ns/"),
        ("s3://bucket/runs/", "runs//ns/"),
        ("s3://bucket/runs//", "runs///ns/"),
        ("gs://bucket", "ns/"),
        ("gs://bucket/", "/ns/"),
        ("gs://bucket/runs/", "runs//ns/"),
    ] {
        let bucket = Bucket::start(|_| None).await;
        let records = records(&bucket, uri);
        records.archive().put(&record("a", 1)).await.unwrap();
        let keys = bucket.keys();
        assert!(keys.iter().all(|key| key.starts_with(prefix)), "{keys:?}");
    }
}

#[tokio::test]
async fn objects_under_both_prefixes_are_one_archive() {
    let bucket = Bucket::start(|_| None).await;
    let (old, new) = (
        records(&bucket, "s3://bucket/runs"),
        records(&bucket, "s3://bucket/runs/"),
    );
    for (records, minute) in [(&old, 1), (&new, 2), (&old, 3), (&new, 3), (&old, 4)] {
        records.archive().put(&record("a", minute)).await.unwrap();
    }
    assert_eq!(new.list("", 2).await, ["a-1", "a-2", "a-3", "a-4"]);

    let (loser, mut winner) = (record("a", 3), record("a", 3));
    winner.close_time = record("a", 9).close_time;
    let archive = new.archive();
    let deleted = archive.delete_loser(&winner, loser.close_time).await;
    deleted.unwrap();
    assert_eq!(new.list("", 2).await, ["a-1", "a-2", "a-4"]);
}

#[tokio::test]
async fn a_full_page_under_one_prefix_skips_no_key_of_either() {
    let location = |bucket: &Bucket| bucket.providers().open("s3://bucket/runs/").unwrap();
    for (full, other) in [("runs/", "runs//"), ("runs//", "runs/")] {
        let bucket = Bucket::start(|_| None).await;
        let parts = (1..=1_000).map(|part| format!("{full}ns/history/w/r/1/{part}"));
        let versions = [(full, 20), (other, 3)];
        let versions = versions.map(|(at, version)| format!("{at}ns/history/w/r/{version}/0"));
        let objects = parts.chain(versions).map(|key| (key, "".into()));
        bucket.objects.lock().unwrap().extend(objects);
        let (location, run) = (location(&bucket), RunKey::new("ns", "w", "r"));
        let found = ArchivedHistory::find(&location, &run).await.unwrap();
        assert_eq!(found.unwrap().version.get(), 20);
    }
}

#[tokio::test]
async fn a_server_that_rejects_empty_segments_gets_trimmed_keys() {
    let bucket = Bucket::start(|request| {
        let target = request.uri().to_string().replace("%2F", "/");
        let is_rejected = target.contains("runs//");
        is_rejected.then(|| error(400, "XMinioInvalidObjectName"))
    })
    .await;
    let records = records(&bucket, "s3://bucket/runs/");
    records.archive().put(&record("a", 1)).await.unwrap();
    assert_eq!(records.list("", 10).await, ["a-1"]);
}
