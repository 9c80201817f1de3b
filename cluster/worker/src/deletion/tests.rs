//! The reconciler over the memory store, with a clock that is moved by hand.

use cluster_membership::Role;
use cluster_runtime::{clock::ManualClock, task::Tasks};
use namespaces::rules::Registration;
use proto_ids::NamespaceName;

use super::*;
use crate::fixture;

#[tokio::test]
async fn only_the_owner_removes_a_deleted_namespace() {
    let (clock, tasks) = (ManualClock::new(1_000_000_000_000), Tasks::new("test"));
    let (deps, _) = fixture::deps(&clock, &tasks).await;
    let mut job = NamespaceDeletion::new(&deps);
    let (manager, name) = (&deps.manager, NamespaceName::new("orders"));
    let wanted = Registration {
        name: name.clone(),
        retention: Duration::from_secs(86_400),
        ..Default::default()
    };
    manager.register(wanted).await.expect("register");
    let id = manager.get(&name).await.expect("get").id.clone();
    manager.delete(&id, Duration::ZERO).await.expect("delete");
    clock.advance(IDLE);

    job.run(&fixture::run_as(Role::History)).await;
    assert!(deps.registry.by_id(&id).is_some());
    job.run(&fixture::run_as(Role::Worker)).await;
    assert!(deps.registry.by_id(&id).is_none());
}
