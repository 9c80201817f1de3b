//! The choice of a frontend when the clusters disagree.

use super::*;

const NAMES: [&str; 2] = ["west", "east"];

/// Each cluster is `up` or `down`, followed by its id, active cluster and version of `orders`, if it
/// has the namespace. A cluster that is `unknown` has never responded.
fn routes(clusters: [&str; 2]) -> Routes {
    let mut routes = Routes::new(&NAMES.map(str::to_owned));
    for (frontend, line) in routes.frontends.iter_mut().zip(clusters) {
        let words = Vec::from_iter(line.split(' '));
        frontend.contact = match words[0] {
            "up" => Contact::Up,
            cause => Contact::Down {
                cause: cause.into(),
            },
        };
        let namespaces = words[1..].chunks(3).map(|route| NamespaceRoute {
            name: "orders".into(),
            id: route[0].into(),
            active_cluster: route[1].into(),
            failover_version: route[2].parse().unwrap(),
            is_global: route[2] != "0",
            recognizes_call_ids: true,
        });
        let report = ClusterRoutes {
            cluster: frontend.address.clone(),
            namespaces: namespaces.collect(),
        };
        frontend.report = (line != "unknown").then(|| report.into());
    }
    routes
}

fn check(clusters: [&str; 2], expected: &str) {
    let found = match routes(clusters).target(&Subject::Name("orders".into())) {
        Some(target) if target.is_active => NAMES[target.frontend].to_owned(),
        Some(target) => format!("through {}", NAMES[target.frontend]),
        None => "hold".to_owned(),
    };
    assert_eq!(found, expected, "{clusters:?}");
}

#[test]
fn the_highest_version_wins() {
    check(["up a west 1", "up a west 1"], "west");
    check(["up a west 1", "up a east 2"], "east");
    check(["up a east 2", "up a west 1"], "east");
    check(["down a east 2", "up a west 1"], "east");
}

#[test]
fn only_a_standby_that_knows_the_active_cluster_forwards() {
    check(["down a west 1", "up a west 1"], "through east");
    check(["unknown", "up a west 1"], "through east");
    check(["up a west 1", "down a east 2"], "hold");
    check(["down a west 1", "down a west 1"], "hold");
}

#[test]
fn a_cluster_without_the_namespace_gets_none_of_its_calls() {
    check(["up", "down a east 2"], "hold");
    check(["up", "up a west 1"], "hold");
    check(["up", "unknown"], "hold");
    check(["up", "up"], "through west");
}

#[test]
fn a_name_that_two_namespaces_share_has_one_route() {
    check(["down old west 101", "up new east 2"], "east");
    check(["up a west 0", "up b east 0"], "west");
    check(["down a west 0", "up b east 0"], "hold");
    check(["down system west 0", "up system east 0"], "hold");
}

#[test]
fn endpoints_leave_a_cluster_that_may_be_cut_off() {
    let agreed = routes(["up a east 2", "up a east 2"]);
    let west = agreed.target(&Subject::Endpoints).unwrap();
    assert_eq!(west.frontend, 0);
    assert!(!agreed.has_moved(&Subject::Endpoints, &west));
    let east = agreed
        .next_target(&Subject::Endpoints, Some(&west))
        .unwrap();
    assert_eq!(east.frontend, 1);

    let taken_over = routes(["up a west 1", "up a east 2"]);
    assert!(taken_over.has_moved(&Subject::Endpoints, &west));
    assert_eq!(
        taken_over.next_target(&Subject::Endpoints, Some(&east)),
        Some(east)
    );
    assert_eq!(taken_over.target(&Subject::AnyCluster), Some(west));
}
