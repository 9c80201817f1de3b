//! Backups in a directory.

use cluster_archive::{ArchiveError, Created, FileModes, Providers};
use proto_failover::meridian::backup::v1::{Base, LogManifest, Part, Segment};
use proto_ids::Timestamp;
use proto_replication::meridian::replication::v1::RunRecord;
use replication_backup_log::{
    Catalog, KeyFile, Objects,
    chain::Chain,
    inspect,
    names::{self, SegmentName},
    times,
};
use tempfile::TempDir;

const PROVIDERS: Providers = Providers {
    file: Some(Ok(FileModes {
        file: 0o600,
        directory: 0o700,
    })),
    s3: None,
    gcs: None,
};

fn open(folder: &TempDir, path: &str) -> Objects {
    let root = folder.path().join(path);
    std::fs::create_dir_all(&root).unwrap();
    std::fs::write(root.join(".meridian-archive"), "").unwrap();
    let uri = format!("file://{}", root.display());
    Objects {
        store: PROVIDERS.open_backup(&uri).unwrap(),
        keys: KeyFile::new("", || None),
    }
}

fn chain(segments: u64, complete_ms: i64) -> Chain {
    Chain {
        chain_id: "1-a".to_owned(),
        complete_time: times::to_wire(Timestamp::from_millis(complete_ms)),
        parts: vec![Part {
            writer_id: "b".to_owned(),
            end_segment: segments,
            ..Part::default()
        }],
        bases: vec![Base {
            end_time: times::to_wire(Timestamp::from_millis(1)),
            ..Base::default()
        }],
        ..Chain::default()
    }
}

fn segment_name(number: u64) -> SegmentName {
    SegmentName {
        chain_id: "1-a".to_owned(),
        number,
        writer_id: "b".to_owned(),
    }
}

async fn append(objects: &Objects, number: u64, chain: Chain, is_exclusive: bool) -> Created {
    let manifest = LogManifest {
        number,
        chains: vec![chain],
        is_exclusive,
        ..LogManifest::default()
    };
    let sealed = objects.seal_manifest(&manifest).await.unwrap();
    objects.create(&sealed).await.unwrap()
}

async fn store_segment(objects: &Objects, number: u64, records: Vec<RunRecord>) {
    let segment = Segment {
        records,
        ..Segment::default()
    };
    let sealed = objects.seal_segment(&segment_name(number), &segment).await;
    for object in sealed.unwrap() {
        objects.create(&object).await.unwrap();
    }
}

async fn latest_ms(objects: &Objects) -> Option<i64> {
    let catalog = Catalog::read(objects).await.unwrap();
    catalog.restorable().map(|range| range.latest.millis())
}

#[tokio::test]
async fn a_manifest_is_never_replaced_and_the_newest_intact_one_applies() {
    let folder = TempDir::new().unwrap();
    let objects = open(&folder, "orders");
    for (number, complete) in [(9, 90), (10, 100), (10, 100)] {
        assert_eq!(
            append(&objects, number, chain(0, complete), true).await,
            Created::Own
        );
    }
    assert_eq!(
        append(&objects, 10, chain(0, 500), true).await,
        Created::Other
    );
    assert_eq!(latest_ms(&objects).await, Some(100));

    std::fs::write(folder.path().join("orders").join(names::manifest(10)), "x").unwrap();
    let catalog = Catalog::read(&objects).await.unwrap();
    assert_eq!((catalog.manifest.number, catalog.newest_number), (9, 10));
    assert_eq!(catalog.damage.len(), 1);
}

#[tokio::test]
async fn the_chains_of_release_0_6_apply_until_the_log_is_exclusive() {
    let folder = TempDir::new().unwrap();
    let objects = open(&folder, "orders");
    objects.mirror(&chain(0, 10)).await.unwrap();
    assert_eq!(latest_ms(&objects).await, Some(10));
    append(&objects, 1, chain(0, 20), false).await;
    assert_eq!(latest_ms(&objects).await, Some(20));
    objects.mirror(&chain(0, 99)).await.unwrap();
    assert_eq!(latest_ms(&objects).await, Some(99));

    append(&objects, 2, chain(0, 40), true).await;
    objects.create_barrier().await.unwrap();
    assert_eq!(latest_ms(&objects).await, Some(40));
    std::fs::remove_dir_all(folder.path().join("orders/log")).unwrap();
    assert_eq!(latest_ms(&objects).await, None);
}

#[tokio::test]
async fn a_survey_finds_missing_segments_on_every_page_and_a_verification_damaged_ones() {
    let folder = TempDir::new().unwrap();
    let objects = open(&folder, "orders");
    store_segment(&objects, 0, Vec::new()).await;
    let path = |name: String| folder.path().join("orders").join(name);
    for number in (1..1_200).filter(|number| ![499, 500, 1_199].contains(number)) {
        std::fs::write(path(segment_name(number).runs()), "").unwrap();
        std::fs::write(path(segment_name(number).keys()), "").unwrap();
    }
    append(&objects, 1, chain(1_200, 10), true).await;
    let lost = |catalog: &Catalog| {
        let spans = catalog.chains()[0].lost.iter();
        Vec::from_iter(spans.map(|span| (span.first_segment, span.end_segment)))
    };

    let surveyed = inspect::survey(&objects).await.unwrap();
    assert_eq!(lost(&surveyed), [(499, 501), (1_199, 1_200)]);
    assert_eq!(surveyed.confirmed(), None);
    let (verified, result) = inspect::verify(&objects, |_| {}).await.unwrap();
    assert_eq!(
        (lost(&verified), result.segments_read),
        (vec![(1, 1_200)], 1_200)
    );
}

#[tokio::test]
async fn an_object_that_would_fill_the_memory_is_damaged() {
    let folder = TempDir::new().unwrap();
    let objects = open(&folder, "orders");
    let limit = (192 << 20) / size_of::<RunRecord>();
    store_segment(&objects, 0, vec![RunRecord::default(); limit + 1]).await;
    let empty_events = RunRecord {
        batches: vec![[0x0a, 0].repeat(4_000_000).into()],
        ..RunRecord::default()
    };
    store_segment(&objects, 1, vec![empty_events]).await;
    let large = folder.path().join("orders").join(segment_name(2).runs());
    std::fs::File::create(large)
        .unwrap()
        .set_len(1 << 30)
        .unwrap();

    for (number, cause) in [(0, "more elements"), (1, "more elements"), (2, "is larger")] {
        let result = objects.segment(&segment_name(number)).await;
        assert!(
            matches!(result, Err(ArchiveError::Damaged(text)) if text.contains(cause)),
            "{number}"
        );
    }
}

#[tokio::test]
async fn backups_are_found_below_a_uri() {
    let folder = TempDir::new().unwrap();
    append(&open(&folder, "team/100% new"), 1, chain(0, 10), true).await;
    open(&folder, "old").mirror(&chain(0, 10)).await.unwrap();
    open(&folder, "empty");
    let root = format!("file://{}", folder.path().display());

    let found = inspect::find(&PROVIDERS, &format!("{root}/"))
        .await
        .unwrap();

    assert_eq!(
        found.uris,
        [format!("{root}/old"), format!("{root}/team/100%25 new")]
    );
}

#[tokio::test]
async fn an_erasure_keeps_the_key_and_a_survey_needs_it() {
    let (old, new) = ("A".repeat(43) + "=", "B".repeat(42) + "A=");
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("keys");
    let (mut objects, path) = (open(&folder, "backup"), file.clone());
    objects.keys = KeyFile::new("--key-file", move || Some(path.clone()));
    std::fs::write(&file, &old).unwrap();
    let mut chain = chain(1, 5);
    chain.parts[0].key_id = objects.keys.current_id().await.unwrap().unwrap();
    let record = |workflow_id: &str| RunRecord {
        workflow_id: workflow_id.to_owned(),
        ..RunRecord::default()
    };
    store_segment(&objects, 0, vec![record("erased"), record("kept")]).await;

    std::fs::write(&file, format!("{new}\n{old}")).unwrap();
    append(&objects, 1, chain, true).await;
    objects.erase(&segment_name(0), "erased").await.unwrap();
    assert_eq!(inspect::survey(&objects).await.unwrap().key_ids().len(), 2);

    std::fs::write(&file, &old).unwrap();
    let segment = objects.segment(&segment_name(0)).await.unwrap();
    assert_eq!(segment.records, [record("kept")]);
    std::fs::write(&file, &new).unwrap();
    let surveyed = inspect::survey(&objects).await;
    assert!(matches!(surveyed, Err(ArchiveError::Invalid(_))));
}

#[tokio::test]
async fn a_chain_that_release_0_6_has_expired_is_gone() {
    let folder = TempDir::new().unwrap();
    let objects = open(&folder, "backup");
    append(&objects, 1, chain(1, 5), false).await;
    let later = Chain {
        chain_id: "2-c".to_owned(),
        failover_version: 2,
        ..chain(1, 9)
    };
    objects.mirror(&later).await.unwrap();
    assert_eq!(Catalog::read(&objects).await.unwrap().chains(), [later]);
}

#[tokio::test]
async fn a_verification_counts_records_that_span_chunks_and_finds_a_malformed_one() {
    let folder = TempDir::new().unwrap();
    let objects = open(&folder, "b");
    let record = |bytes: usize| RunRecord {
        workflow_id: "w".repeat(bytes),
        ..RunRecord::default()
    };
    let mut records = Vec::from_iter([10, 200_000, 70_000].repeat(5).into_iter().map(record));
    store_segment(&objects, 0, records.clone()).await;
    records[14].batches.push(vec![0x0a, 0x05].into());
    store_segment(&objects, 1, records).await;
    append(&objects, 1, chain(2, 5), true).await;

    let (_, verified) = inspect::verify(&objects, |_| ()).await.unwrap();
    assert_eq!((verified.records, verified.causes.len()), (15, 1));
    assert!(objects.segment(&segment_name(0)).await.is_ok());
    assert!(objects.segment(&segment_name(1)).await.is_err());
}

#[tokio::test]
async fn segments_after_the_newest_manifest_are_counted() {
    let folder = TempDir::new().unwrap();
    let objects = open(&folder, "b");
    for number in 0..3 {
        store_segment(&objects, number, Vec::new()).await;
    }
    append(&objects, 1, chain(1, 5), true).await;
    let catalog = Catalog::read(&objects).await.unwrap();
    let count = async |catalog| {
        inspect::count_unnamed_segments(&objects, catalog)
            .await
            .unwrap()
    };
    assert_eq!(count(&catalog).await, 2);

    append(&objects, 2, chain(3, 6), true).await;
    let advanced = Catalog::read(&objects).await.unwrap();
    assert_eq!((count(&catalog).await, count(&advanced).await), (0, 0));
}
