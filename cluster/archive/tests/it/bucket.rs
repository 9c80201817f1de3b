//! A mock of one S3 bucket. Like AWS, it takes keys literally.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use cluster_archive::{ObjectStore, Providers, S3};
use http::Request;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use schema_http::AwsVariables;

use crate::mock::{Mock, client};

pub type Objects = BTreeMap<String, Bytes>;

pub struct Bucket {
    pub mock: Mock,
    pub objects: Arc<Mutex<Objects>>,
    pub store: Arc<dyn ObjectStore>,
}

impl Bucket {
    /// `rule` may respond to a request instead of the bucket.
    pub async fn start(
        mut rule: impl FnMut(&Request<Bytes>) -> Option<(u16, String)> + Send + 'static,
    ) -> Self {
        let objects = Arc::new(Mutex::new(Objects::new()));
        let served = objects.clone();
        let mock = Mock::start(move |request| {
            rule(request).unwrap_or_else(|| respond(&mut served.lock().unwrap(), request))
        })
        .await;
        let key = [("AWS_ACCESS_KEY_ID", "a"), ("AWS_SECRET_ACCESS_KEY", "b")];
        let key = AwsVariables::new(key);
        let store = S3::new(client(), &key, "eu-west-1", Some(&mock.url), true).unwrap();
        Self {
            mock,
            objects,
            store: Arc::new(store),
        }
    }

    /// Serves the names of both S3 and GCS.
    pub fn providers(&self) -> Providers {
        Providers {
            file: None,
            s3: Some(Ok(self.store.clone())),
            gcs: Some(Ok(self.store.clone())),
        }
    }

    pub fn keys(&self) -> Vec<String> {
        self.objects.lock().unwrap().keys().cloned().collect()
    }
}

pub fn error(status: u16, code: &str) -> (u16, String) {
    let xml = format!("<Error><Code>{code}</Code><Message>a &amp; b</Message></Error>");
    (status, xml)
}

fn respond(objects: &mut Objects, request: &Request<Bytes>) -> (u16, String) {
    let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let key = decode(request.uri().path().strip_prefix("/bucket/").unwrap());
    match (request.method().as_str(), request.uri().query()) {
        ("PUT", _) => drop(objects.insert(key, request.body().clone())),
        ("DELETE", _) => drop(objects.remove(&key)),
        (_, None) => {
            let found = objects.get(&key).map(|data| String::from_utf8_lossy(data));
            return found.map_or(error(404, "NoSuchKey"), |text| (200, text.into_owned()));
        }
        (_, Some(query)) => {
            let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
            let query: BTreeMap<_, _> = pairs.map(|(name, value)| (name, decode(value))).collect();
            return (
                200,
                list(objects, &query["prefix"], query.get("start-after")),
            );
        }
    }
    (200, String::new())
}

fn list(objects: &Objects, prefix: &str, after: Option<&String>) -> String {
    let mut keys = objects
        .keys()
        .filter(|key| key.starts_with(prefix) && after < Some(key));
    let mut xml = String::new();
    for key in keys.by_ref().take(1_000) {
        let key = utf8_percent_encode(key, NON_ALPHANUMERIC);
        xml += &format!("<Contents><Key>{key}</Key></Contents>");
    }
    let is_truncated = keys.next().is_some();
    format!("<ListBucketResult><IsTruncated>{is_truncated}</IsTruncated>{xml}</ListBucketResult>")
}
