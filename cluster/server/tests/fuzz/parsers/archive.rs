//! Archival URIs, list filters, page tokens and archived objects, in the layout of each provider.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use async_trait::async_trait;
use bytes::Bytes;
use cluster_archive::{
    ArchiveError, ArchivedHistory, FileModes, HistoryPage, HistoryWriter, Listing, Location,
    ObjectStore, Order, Providers, VisibilityArchive,
};
use namespaces::Namespace;
use parking_lot::Mutex;
use prost::Message;
use prost_reflect::DynamicMessage;
use proto_ids::RunKey;
use serde_json::json;

use super::{bounded, damaged_json, elasticsearch::record, with_pieces};
use crate::{Findings, dice::Dice};

const FILTER: &str = "WorkflowTypeName = 'Order' AND ( CloseTime >= '1970-01-01T00:00:00Z' OR \
    StartTime = '2026-01-01T00:00:00Z' ) AND SearchPrecision = 'Day'";
const FILTER_PIECES: [&str; 14] = [
    "(",
    "NOT ",
    "'\\",
    "\\\"'a'",
    "é",
    "AND RunId != 'a' ",
    "OR CloseTime = -9223372036854775808 ",
    "SearchPrecision = 'Hour' AND ",
    "'0001-01-01T00:00:00Z'",
    "'9999-12-31T23:59:59Z'",
    "9223372036854775807",
    "CloseTime",
    "ExecutionDuration",
    "=",
];
const URI_PIECES: [&str; 10] = ["/", "..", "%2e", "%2F", "%ff", "%", "?", "\\", "\0", "é"];

#[derive(Default)]
struct Bucket(Mutex<BTreeMap<String, Bytes>>);

#[async_trait]
impl ObjectStore for Bucket {
    async fn put(&self, _: &str, key: &str, data: Bytes) -> Result<(), ArchiveError> {
        self.0.lock().insert(key.to_owned(), data);
        Ok(())
    }

    async fn get(&self, _: &str, key: &str) -> Result<Option<Bytes>, ArchiveError> {
        Ok(self.0.lock().get(key).cloned())
    }

    async fn delete(&self, _: &str, key: &str) -> Result<(), ArchiveError> {
        self.0.lock().remove(key);
        Ok(())
    }

    async fn list(
        &self,
        _: &str,
        prefix: &str,
        after: Option<&str>,
    ) -> Result<Listing, ArchiveError> {
        let objects = self.0.lock();
        let keys = objects
            .keys()
            .filter(|key| key.starts_with(prefix) && after < Some(key.as_str()));
        Ok(Listing {
            names: keys.cloned().collect(),
            is_truncated: false,
        })
    }
}

/// One run in one archive.
struct Archive {
    location: Location,
    namespace: Namespace,
    run: RunKey,
}

pub async fn fuzz(dice: &mut Dice, count: usize, findings: &Findings) {
    for scheme in ["file", "s3", "gs"] {
        let (folder, bucket) = (
            tempfile::tempdir().expect("a folder"),
            Arc::new(Bucket::default()),
        );
        std::fs::write(folder.path().join(".meridian-archive"), "").expect("marks the root");
        let store = || Some(Ok(bucket.clone() as Arc<dyn ObjectStore>));
        let providers = Providers {
            file: Some(Ok(FileModes {
                file: 0o600,
                directory: 0o700,
            })),
            s3: store(),
            gcs: store(),
        };
        let uri = match scheme {
            "file" => format!("file://{}", folder.path().display()),
            _ => format!("{scheme}://bucket/runs"),
        };
        let archive = Archive::write(providers.open(&uri).expect("a valid URI")).await;
        for _ in 0..count / 3 {
            // Opening calls no storage.
            let uri =
                with_pieces(dice, &format!("{scheme} :// b / a / b"), &URI_PIECES).replace(' ', "");
            bounded(findings, "a URI", &uri, async {
                providers.open(&uri).is_ok()
            })
            .await;
            archive.damaged_requests(dice, findings).await;
            if scheme == "file" {
                let path = dice.pick(&files(folder.path())).clone();
                let original = std::fs::read(&path).expect("reads");
                let data = damaged_json(dice, &original);
                std::fs::write(&path, &data).expect("writes");
                archive.read_damaged(&data, findings).await;
                std::fs::write(&path, original).expect("writes");
            } else {
                let original = bucket.0.lock().clone();
                let (key, data) = *dice.pick(&Vec::from_iter(&original));
                let data = damaged_json(dice, data);
                bucket.0.lock().insert(key.clone(), data.clone().into());
                archive.read_damaged(&data, findings).await;
                *bucket.0.lock() = original;
            }
        }
    }
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).expect("lists") {
        let path = entry.expect("an entry").path();
        match path.extension() {
            _ if path.is_dir() => found.extend(files(&path)),
            Some(_) => found.push(path),
            None => {}
        }
    }
    found.sort();
    found
}

impl Archive {
    async fn write(location: Location) -> Self {
        let record = record();
        let archive = Self {
            location,
            namespace: Namespace {
                id: record.namespace_id.clone(),
                ..Default::default()
            },
            run: RunKey::new("orders", "order", "run"),
        };
        let at = "2026-01-01T00:00:00Z";
        let started =
            json!({ "firstWorkflowTaskBackoff": "1s", "memo": { "fields": { "m": {} } } });
        let events = json!({ "events": [
            { "eventId": 1, "eventTime": at, "eventType": 1, "workflowExecutionStartedEventAttributes": started },
            { "eventId": 2, "eventTime": at, "eventType": 5 },
            { "eventId": 3, "eventTime": at, "eventType": 2 },
        ] });
        let history = crate::descriptors().get_message_by_name("temporal.api.history.v1.History");
        let batch = DynamicMessage::deserialize(history.expect("a descriptor"), events);
        let batch = batch.expect("a history").encode_to_vec();
        let mut writer = HistoryWriter::new(archive.history(), "orders");
        writer.push(batch.into()).await.expect("writes");
        writer.finish().await.expect("writes");
        archive.visibility().put(&record).await.expect("writes");
        let listed = archive.visibility().list(FILTER, 10, b"").await;
        assert_eq!(listed.expect("lists").records.len(), 1);
        archive
    }

    fn history(&self) -> ArchivedHistory<'_> {
        ArchivedHistory {
            location: &self.location,
            run: &self.run,
            version: 1.into(),
        }
    }

    fn visibility(&self) -> VisibilityArchive<'_> {
        VisibilityArchive {
            location: &self.location,
            namespace: &self.namespace,
        }
    }

    async fn page(&self, order: Order, token: &[u8]) -> Result<Bytes, ArchiveError> {
        let page = HistoryPage::read(&self.location, &self.run, order, 1, token).await?;
        Ok(page.unwrap_or_default().next_page_token)
    }

    /// The archive is intact, so every error is the caller's.
    async fn damaged_requests(&self, dice: &mut Dice, findings: &Findings) {
        let check = |what: &str, input: &str, error: Option<ArchiveError>| {
            if !matches!(error, None | Some(ArchiveError::Invalid(_))) {
                findings.add(
                    &format!("{what} is blamed on the archive"),
                    &format!("{input}: {error:?}"),
                );
            }
        };
        let (visibility, filter) = (self.visibility(), with_pieces(dice, FILTER, &FILTER_PIECES));
        let listed = bounded(
            findings,
            "a filter",
            &filter,
            visibility.list(&filter, 1, b""),
        )
        .await;
        check("a filter", &filter, listed.and_then(Result::err));

        let mut token = visibility
            .list("", 1, b"")
            .await
            .expect("lists")
            .next_page_token
            .to_vec();
        dice.spoil(&mut token);
        let text = String::from_utf8_lossy(&token);
        let listed = bounded(
            findings,
            "a list token",
            &text,
            visibility.list("", 1, &token),
        )
        .await;
        check("a list token", &text, listed.and_then(Result::err));

        let order = *dice.pick(&[Order::Forward, Order::Reverse]);
        let token = self.page(order, b"").await.expect("reads");
        let (prefix, cursor) = token.split_at(token.iter().position(|b| *b == b'{').expect("JSON"));
        let token = [prefix, &damaged_json(dice, cursor)].concat();
        let text = String::from_utf8_lossy(&token);
        let read = bounded(findings, "a history token", &text, self.page(order, &token)).await;
        check("a history token", &text, read.and_then(Result::err));
    }

    async fn read_damaged(&self, data: &[u8], findings: &Findings) {
        let text = String::from_utf8_lossy(data);
        let read = async {
            drop(self.history().verify().await);
            drop(self.history().describe().await);
            for order in [Order::Forward, Order::Reverse] {
                let mut token = self.page(order, b"").await;
                while let Some(next) = token.ok().filter(|next| !next.is_empty()) {
                    token = self.page(order, &next).await;
                }
            }
            self.visibility()
                .list("ExecutionDuration >= 0", 10, b"")
                .await
        };
        if let Some(Err(error)) = bounded(findings, "an archived object", &text, read).await {
            findings.add(&format!("one damaged object fails a list: {error}"), &text);
        }
    }
}
