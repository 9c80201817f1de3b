//! The reconciler over the memory store, with a clock that is moved by hand.

use std::sync::Arc;

use cluster_membership::Role;
use cluster_runtime::{clock::ManualClock, task::Tasks};
use namespaces::rules::Registration;
use proto_ids::NamespaceName;

use super::*;
use crate::fixture;

#[tokio::test]
async fn a_hold_nobody_finished_ends_at_its_deadline_and_not_before() {
    let clock = ManualClock::new(1_000_000_000_000);
    let tasks = Tasks::new("test");
    let (deps, audit) = fixture::deps(&clock, &tasks).await;
    let mut job = HandoverExpiry::new(&deps);
    let manager = &deps.manager;
    let name = NamespaceName::new("orders");
    let wanted = Registration {
        name: name.clone(),
        retention: Duration::from_secs(86_400),
        is_global: true,
        clusters: vec!["west".into(), "east".into()],
        ..Default::default()
    };
    manager.register(wanted).await.expect("register");
    let hold = Update::of(
        Transition::BeginHandover(Duration::from_secs(5)),
        Expected::Any,
    );
    manager.update(&name, hold).await.expect("hold");
    let held = || async {
        Arc::unwrap_or_clone(manager.get(&name).await.expect("get"))
            .pause
            .is_on()
    };

    job.run(&fixture::run_as(Role::Worker)).await;
    assert!(held().await, "the deadline is ahead");
    clock.advance(Duration::from_secs(5));
    job.run(&fixture::run_as(Role::Worker)).await;
    assert!(!held().await, "the deadline has passed");
    let (told, _) = audit.read(0, 9).await.expect("read");
    assert_eq!(told.len(), 2, "{told:?}");
    assert!(
        told[0].contains("UndoHandover") && told[1].contains("done"),
        "{told:?}"
    );
}
