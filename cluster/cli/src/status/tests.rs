use proto_replication::meridian::replication::v1::{ClusterRelease, RemoteStatus, ShardStatus};

use super::*;

fn shown(remote: RemoteStatus) -> String {
    shown_beside(remote, vec![])
}

fn shown_beside(remote: RemoteStatus, namespaces: Vec<Held>) -> String {
    let shard = ShardStatus {
        shard_id: 1,
        max_task_id: 7,
        remotes: vec![remote],
        ..Default::default()
    };
    text(&Status {
        incoming: Some(Vec::new()),
        remotes: summary(
            GetReplicationStatusResponse {
                shards: vec![shard],
                ..Default::default()
            },
            &complete(&namespaces),
        ),
        namespaces,
        ..Status::default()
    })
    .join("\n")
}

#[test]
fn what_is_not_known_of_a_reader_is_not_shown_as_zero() {
    let never = shown(RemoteStatus {
        cluster: "east".into(),
        acked_task_time: Some(std::time::SystemTime::now().into()),
        ..Default::default()
    });
    assert!(never.contains("unknown"), "{never}");
    let wiped = shown(RemoteStatus {
        cluster: "east".into(),
        acked_task_id: 7,
        ever_connected: true,
        needs_resync: true,
        ..Default::default()
    });
    assert!(
        wiped.contains("0/1") && wiped.contains("unknown"),
        "{wiped}"
    );
    let uncounted = shown(RemoteStatus {
        cluster: "east".into(),
        acked_task_id: 7,
        ever_connected: true,
        connected: true,
        set_aside_tasks: -1,
        ..Default::default()
    });
    assert!(uncounted.contains("0 ms"), "{uncounted}");
    assert!(
        uncounted.contains("unknown how many tasks could not be sent"),
        "{uncounted}"
    );
}

#[test]
fn connected_reader_of_a_0_1_0_server_is_caught_up() {
    let text = shown(RemoteStatus {
        cluster: "east".into(),
        acked_task_id: 7,
        connected: true,
        ..Default::default()
    });
    assert!(text.contains("0 ms") && !text.contains("never"), "{text}");
}

#[test]
fn a_cluster_that_needs_resync_needs_a_resync_until_it_was_found_complete() {
    let remote = RemoteStatus {
        cluster: "east".into(),
        acked_task_id: 7,
        ever_connected: true,
        connected: true,
        needs_resync: true,
        ..Default::default()
    };
    let held = |namespace: &str, lacking_runs| Held {
        namespace: namespace.into(),
        cluster: "east".into(),
        completeness: Found {
            known: true,
            lacking_runs,
            ..Found::default()
        },
    };
    let text = shown_beside(remote.clone(), vec![held("orders", 0), held("bills", 1)]);
    assert!(
        text.contains("needs a resync") && text.contains("0/1"),
        "{text}"
    );
    let text = shown_beside(remote, vec![held("orders", 0), held("bills", 0)]);
    assert!(!text.contains("needs a resync"), "{text}");
    assert!(text.contains("1/1      1/1        0 ms"), "{text}");
}

#[test]
fn shards_that_did_not_report_are_neither_connected_nor_caught_up() {
    let cluster = |name: &str| ClusterRelease {
        cluster: name.into(),
        release: None,
    };
    let stream = RemoteStatus {
        cluster: "east".into(),
        connected: true,
        ..Default::default()
    };
    for (reported, streams, cell) in [(3, 1, "3/4"), (3, 2, "6/8"), (0, 1, "0/4")] {
        let shard = ShardStatus {
            remotes: vec![stream.clone(); streams],
            ..Default::default()
        };
        let status = GetReplicationStatusResponse {
            cluster: "west".into(),
            releases: vec![cluster("west"), cluster("east")],
            shard_count: 4,
            shards: vec![shard; reported],
            ..Default::default()
        };
        let rows = summary(status, &BTreeSet::new());
        let cells = Vec::from_iter(rows.iter().map(Remote::cells));
        assert_eq!(cells, [[cell, cell, "unknown", "at least 0"]]);
        assert!(rows[0].lines()[0].contains("did not report"));
    }
}
