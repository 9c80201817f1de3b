//! Registering a namespace costs the same however many exist.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use futures::FutureExt;
use namespaces::Namespace;

use super::*;

async fn register(host: &Cluster, name: &str) -> Arc<Namespace> {
    let wanted = Registration {
        name: name.into(),
        retention: Duration::from_secs(86_400),
        ..Default::default()
    };
    host.manager.register(wanted).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn registering_does_not_reload_the_other_namespaces() {
    let first = start("west", 1).await;
    let second = start_on(first.store.clone(), "west", 1).await;
    let old = register(&first, "old").await;
    let cached = first.registry.by_id(&old.id).unwrap();

    register(&first, "own").await;
    first.registry.catch_up().await.unwrap();
    register(&second, "foreign").await;
    let last = register(&first, "last").await;

    assert_eq!(first.registry.by_name(&"last".into()), Some(last));
    // A reload decodes every row into a new allocation.
    assert!(Arc::ptr_eq(
        &cached,
        &first.registry.by_id(&old.id).unwrap()
    ));
    first.registry.catch_up().await.unwrap();
    assert!(first.registry.by_name(&"foreign".into()).is_some());
}

#[tokio::test(start_paused = true)]
async fn scans_after_registrations_visit_a_linear_number_of_namespaces() {
    const COUNT: usize = 1_000;
    let host = start("west", 1).await;
    let (visited, last_seen) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
    let mut watch = host.registry.watch_paced();
    let scanner = (host.registry.clone(), visited.clone(), last_seen.clone());
    tokio::spawn(async move {
        let (registry, visited, last_seen) = scanner;
        loop {
            watch.changed().await;
            visited.fetch_add(registry.count(), Ordering::Relaxed);
            last_seen.store(registry.count(), Ordering::Relaxed);
        }
    });
    for index in 0..COUNT {
        register(&host, &format!("n{index}")).await;
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    tokio::time::sleep(Duration::from_secs(1)).await;

    assert_eq!(last_seen.load(Ordering::Relaxed), COUNT + 1);
    let visited = visited.load(Ordering::Relaxed);
    assert!(visited < 10 * COUNT, "{visited}");
}

#[tokio::test(start_paused = true)]
async fn an_update_wakes_scans_immediately() {
    let host = start("west", 1).await;
    let mut watch = host.registry.watch_paced();
    for index in 0..100 {
        register(&host, &format!("n{index}")).await;
    }
    assert!(watch.changed().now_or_never().is_none());

    host.manager.deprecate(&"n0".into()).await.unwrap();
    tokio::task::yield_now().await;
    assert!(watch.changed().now_or_never().is_some());
    assert!(watch.changed().now_or_never().is_none());
}

#[tokio::test(start_paused = true)]
async fn another_host_reloads_only_the_namespaces_that_changed() {
    let writer = start("west", 1).await;
    let reader = start_on(writer.store.clone(), "west", 1).await;
    let same = register(&writer, "same").await;
    let changed = register(&writer, "changed").await;
    reader.registry.catch_up().await.unwrap();
    let cached = reader.registry.by_id(&same.id).unwrap();

    writer.manager.deprecate(&changed.name).await.unwrap();
    register(&writer, "new").await;
    reader.registry.catch_up().await.unwrap();

    assert_eq!(reader.registry.all(), writer.registry.all());
    let kept = reader.registry.by_id(&same.id).unwrap();
    assert!(Arc::ptr_eq(&cached, &kept));
}

#[tokio::test(start_paused = true)]
async fn a_new_namespace_does_not_hide_a_deletion() {
    let writer = start("west", 1).await;
    let gone = register(&writer, "gone").await;
    let reader = start_on(writer.store.clone(), "west", 1).await;

    let rows = &writer.store.namespace;
    rows.namespace_delete(&gone.id).await.unwrap();
    let new = register(&writer, "new").await;
    reader.registry.catch_up().await.unwrap();

    assert_eq!(reader.registry.by_id(&gone.id), None);
    assert!(reader.registry.by_id(&new.id).is_some());
}
