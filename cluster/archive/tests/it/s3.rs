//! The parts of S3's contract that test servers do not enforce.

use crate::bucket::{Bucket, error};

#[tokio::test]
async fn an_upload_has_the_checksum_that_object_lock_requires() {
    let bucket = Bucket::start(|_| None).await;
    bucket.store.put("bucket", "a", "abc".into()).await.unwrap();
    assert_eq!(bucket.keys(), ["a"]);
    let requests = bucket.mock.take_requests();
    // The digest is a test vector of RFC 1321.
    assert_eq!(
        requests[0].headers()["content-md5"],
        "kAFQmDzST7DWlj99KOF/cg=="
    );
}

#[tokio::test]
async fn a_listing_continues_after_an_empty_page() {
    let bucket = Bucket::start(|request| {
        let page = match request.uri().query()?.contains("continuation-token=a%26b") {
            false => "<IsTruncated>true</IsTruncated><NextContinuationToken>a&amp;b</NextContinuationToken>",
            true => "<Contents><Key>x+y%2B</Key></Contents><IsTruncated>false</IsTruncated><Contents><Key>z</Key></Contents>",
        };
        Some((200, format!("<ListBucketResult>{page}</ListBucketResult>")))
    })
    .await;
    let listing = bucket.store.list("bucket", "", None).await.unwrap();
    assert_eq!(listing.names, ["x y+", "z"]);
    assert!(!listing.is_truncated);
}

#[tokio::test]
async fn a_malformed_listing_is_not_an_empty_one() {
    for body in [
        "<html><body>Sign in</body></html>",
        "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>",
        "<L><IsTruncated>true</IsTruncated><NextContinuationToken>same</NextContinuationToken></L>",
    ] {
        let bucket = Bucket::start(move |_| Some((200, body.into()))).await;
        bucket.store.list("bucket", "", None).await.unwrap_err();
    }
}

#[tokio::test]
async fn an_error_has_its_code_and_its_unescaped_message() {
    let bucket = Bucket::start(|_| Some(error(404, "NoSuchBucket"))).await;
    let error = bucket.store.get("bucket", "a").await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "S3 returned 404 Not Found: NoSuchBucket: a & b"
    );
}
