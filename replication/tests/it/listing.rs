//! Pages of run summaries.

use std::collections::BTreeSet;

use proto_replication::meridian::replication::v1::ListShardRunsRequest;

use crate::{
    reapplying::RUN,
    two_clusters::schedule_activity,
    world::{NAMESPACE, World},
};

#[tokio::test]
async fn runs_with_many_activities_make_short_pages_that_miss_no_run() {
    let world = World::new(1, 1).await;
    let (west, all) = (
        &world.west,
        BTreeSet::from_iter((0..40).map(|n| format!("wf-{n}"))),
    );
    for id in &all {
        let commands = (0..250).map(|n| schedule_activity(&n.to_string()));
        west.start(id, RUN).await;
        west.start_task(id, RUN, 2).await;
        west.complete_task(id, RUN, 3, commands.collect()).await;
    }
    let mut request = ListShardRunsRequest {
        shard_id: 1,
        namespace_id: NAMESPACE.to_owned(),
        page_size: 500,
        ..Default::default()
    };
    let (mut sizes, mut listed) = (Vec::new(), BTreeSet::new());
    while sizes.is_empty() || request.after.is_some() {
        let page = west.client.list_shard_runs(request.clone()).await.unwrap();
        sizes.push(page.runs.len());
        listed.extend(
            page.runs
                .into_iter()
                .map(|run| run.execution.unwrap().workflow_id),
        );
        (request.after, request.after_namespace_id) = (page.next, page.next_namespace_id);
    }
    assert_eq!((sizes, listed), (vec![32, 8], all));
}
