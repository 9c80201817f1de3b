//! Several frontends of one cluster, a list of clusters that changes, and unrelated clusters.

use tokio::{sync::watch, time::sleep};

use super::*;

async fn cluster_with_run(name: &'static str) -> Cluster {
    let cluster = cluster::start(name, |_| ()).await;
    register(&cluster, "orders", &[]).await;
    let mut client = cluster.workflows();
    client
        .start_workflow_execution(start_request("a"))
        .await
        .unwrap();
    cluster
}

async fn attempts(gateway: &Running, address: &str) -> f64 {
    gateway
        .metric(&format!("attempts_total{{address=\"{address}\"}}"))
        .await
}

#[tokio::test]
async fn frontends_share_the_calls_and_come_and_go_without_an_error() {
    simulate();
    let west = cluster_with_run("west").await;
    let links = [(); 3].map(|()| link(west.address.parse().unwrap()));
    let [a, b, c] = [0, 1, 2].map(|at| links[at].address.to_string());
    let (list, clusters) = watch::channel(vec![a.clone(), b.clone()]);
    let gateway = Running::start(&[], |options| options.clusters = clusters).await;
    let send = async |count: usize| {
        for _ in 0..count {
            gateway.signal("").await.unwrap().unwrap();
        }
    };
    send(10).await;
    list.send_replace(vec![a.clone(), b.clone(), c.clone()]);
    sleep(Duration::from_secs(3)).await;
    send(30).await;
    for (address, expected) in [(&a, 15.0), (&b, 15.0), (&c, 10.0)] {
        assert_eq!(attempts(&gateway, address).await, expected);
    }

    links[0].set(Way::default(), cut());
    send(9).await;
    list.send_replace(vec![c]);
    sleep(Duration::from_secs(3)).await;
    let before = attempts(&gateway, &b).await;
    send(6).await;
    assert_eq!(attempts(&gateway, &b).await, before);
    assert_eq!(signals(&west).await, 55);
}

#[tokio::test]
async fn a_name_that_two_clusters_use_is_reported_and_never_moves() {
    simulate();
    let (first, second) = (
        cluster_with_run("west").await,
        cluster_with_run("west").await,
    );
    let line = link(first.address.parse().unwrap());
    let to_first = line.address.to_string();
    let addresses = [to_first.as_str(), &second.address];
    let gateway = Running::start(&addresses, |options| {
        options.hold_max = Duration::from_secs(2)
    })
    .await;
    for _ in 0..4 {
        gateway.signal("").await.unwrap().unwrap();
    }
    assert_eq!(gateway.metric("name_conflicts").await, 1.0);
    assert!(
        gateway
            .readiness()
            .await
            .1
            .contains("different namespaces named orders")
    );
    line.refuse(true);
    line.break_connections();
    assert!(gateway.signal("").await.unwrap().is_err());
    assert_eq!([signals(&first).await, signals(&second).await], [4, 0]);
}
