//! The choice of a frontend when the clusters disagree.

use proto_failover::meridian::gateway::v1::ClusterRoutes;

use super::*;

const NAMES: [&str; 2] = ["west", "east"];

fn address(name: &str) -> Address {
    Address::Named(name.into())
}

fn listing(names: &[&str]) -> Routes {
    let mut routes = Routes::default();
    let wanted = names
        .iter()
        .map(|name| ((*name).into(), vec![address(name)]));
    routes.set_addresses(&Vec::from_iter(wanted));
    routes
}

/// A frontend is `up` or `down`, followed by its id, active cluster and version of `orders`, if it
/// has the namespace. One that is `unknown` has never responded. Digits end its name, but not its
/// cluster's.
fn report(routes: &mut Routes, frontend: &str, line: &str) {
    let words = Vec::from_iter(line.split(' '));
    let contact = match words[0] {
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
        cluster: frontend.trim_end_matches(char::is_numeric).into(),
        namespaces: namespaces.collect(),
    };
    let digest = format!("{report:?}").bytes().fold(0, |sum: u64, byte| {
        sum.wrapping_mul(31).wrapping_add(byte.into())
    });
    let report = (line != "unknown").then(|| Report::new(digest, report));
    routes.record(&address(frontend), contact, report);
}

fn routes(clusters: [&str; 2]) -> Routes {
    let mut routes = listing(&NAMES);
    for (name, line) in NAMES.into_iter().zip(clusters) {
        report(&mut routes, name, line);
    }
    routes
}

fn orders() -> Subject {
    Subject::Name("orders".into())
}

fn route(routes: &Routes) -> String {
    match routes.target(&orders()) {
        Some(target) if target.is_active => target.address.to_string(),
        Some(target) => format!("through {}", target.address),
        None => "hold".to_owned(),
    }
}

fn check(clusters: [&str; 2], expected: &str) {
    assert_eq!(route(&routes(clusters)), expected, "{clusters:?}");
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
    check(["up a west 1", "up b east 2"], "west");
    check(["down a west 1", "up b east 2"], "hold");
    check(["up a west 0", "up b east 0"], "west");
    check(["down a west 0", "up b east 0"], "hold");
    check(["down system west 0", "up system east 0"], "hold");
}

#[test]
fn endpoints_leave_a_cluster_that_may_be_cut_off() {
    let agreed = routes(["up a east 2", "up a east 2"]);
    let west = agreed.target(&Subject::Endpoints).unwrap();
    assert_eq!(&*west.listed, "west");
    assert!(!agreed.has_moved(&Subject::Endpoints, &west));
    let east = agreed
        .next_target(&Subject::Endpoints, Some(&west))
        .unwrap();
    assert_eq!(&*east.listed, "east");

    let taken_over = routes(["up a west 1", "up a east 2"]);
    assert!(taken_over.has_moved(&Subject::Endpoints, &west));
    assert_eq!(
        taken_over.next_target(&Subject::Endpoints, Some(&east)),
        Some(east)
    );
    assert_eq!(taken_over.target(&Subject::AnyCluster), Some(west));
}

#[test]
fn a_namespace_that_is_registered_again_takes_its_name_from_a_silent_cluster() {
    let mut routes = routes(["down old west 101", "up old west 101"]);
    report(&mut routes, "east", "up");
    assert_eq!(route(&routes), "hold");
    report(&mut routes, "east", "up new east 2");
    assert_eq!(route(&routes), "east");
    assert!(routes.name_conflicts().is_empty());
}

#[test]
fn the_first_choice_stays_until_its_namespace_is_deleted() {
    let mut routes = routes(["unknown", "up b east 2"]);
    report(&mut routes, "west", "up a west 101");
    assert_eq!(route(&routes), "east");
    assert_eq!(routes.name_conflicts().len(), 1);
    report(&mut routes, "east", "up");
    assert_eq!(route(&routes), "west");
    assert!(routes.name_conflicts().is_empty());
}

#[test]
fn calls_spread_only_over_frontends_that_agree() {
    let frontends = ["west1", "west2", "west3", "west4", "west5"];
    let lines = [
        "up a west 1",
        "down a west 1",
        "up b west 1",
        "up a west 1",
        "up",
    ];
    let mut routes = listing(&frontends);
    for (frontend, line) in frontends.into_iter().zip(lines) {
        report(&mut routes, frontend, line);
    }
    let target = routes.target(&orders()).unwrap();
    let chosen = [0, 1, 2].map(|turn| routes.spread(&target, turn).0.address.to_string());
    assert_eq!(chosen, ["west1", "west4", "west1"]);
    let _hanging = routes.spread(&target, 0);
    assert_eq!(routes.spread(&target, 2).0.address.to_string(), "west4");
}

#[test]
fn a_report_outlasts_the_address_that_gave_it() {
    let wanted = |east| {
        [("west", "west"), ("east", east)].map(|(listed, at)| (listed.into(), vec![address(at)]))
    };
    let mut routes = Routes::default();
    routes.set_addresses(&wanted("east1"));
    report(&mut routes, "west", "up a west 1");
    report(&mut routes, "east1", "up a east 2");
    routes.set_addresses(&wanted("east2"));
    assert_eq!(route(&routes), "east1");
    report(&mut routes, "east2", "unknown");
    routes.set_addresses(&wanted("east2"));
    assert_eq!(route(&routes), "hold");
    report(&mut routes, "east2", "up a east 2");
    routes.set_addresses(&wanted("east2"));
    assert_eq!(
        (route(&routes).as_str(), routes.frontends().len()),
        ("east2", 2)
    );
}

#[test]
fn an_edit_of_the_list_forgets_no_failover_and_moves_no_name() {
    let set = |routes: &mut Routes, names: &[&str]| {
        routes.set_addresses(&Vec::from_iter(
            names.iter().map(|it| ((*it).into(), vec![address(it)])),
        ));
    };
    let mut taken_over = routes(["up a west 1", "up a east 2"]);
    set(&mut taken_over, &["west"]);
    assert_eq!(route(&taken_over), "hold");

    let mut unrelated = routes(["up a west 0", "up b east 0"]);
    for (line, expected) in [("unknown", "hold"), ("up a west 0", "west2")] {
        set(&mut unrelated, &["west2", "east"]);
        report(&mut unrelated, "west2", line);
        set(&mut unrelated, &["west2", "east"]);
        assert_eq!(route(&unrelated), expected);
    }
    set(&mut unrelated, &["east"]);
    assert_eq!(route(&unrelated), "east");
}

#[test]
fn a_dead_frontend_keeps_no_deleted_namespace() {
    let mut routes = listing(&["west1", "west2"]);
    report(&mut routes, "west1", "up a west 0");
    report(&mut routes, "west2", "down a west 0");
    report(&mut routes, "west1", "up");
    assert_eq!(route(&routes), "through west1");
}

#[test]
fn another_pairs_cluster_of_the_same_name_does_not_stop_a_standby() {
    let mut routes = listing(&["west1", "east1", "west2"]);
    for (frontend, line) in [
        ("west1", "down a west 1"),
        ("east1", "up a west 1"),
        ("west2", "up b west 1"),
    ] {
        report(&mut routes, frontend, line);
    }
    assert_eq!(route(&routes), "through east1");
}

#[test]
fn a_cluster_is_distant_if_another_one_is_clearly_nearer() {
    let mut routes = listing(&NAMES);
    report(&mut routes, "west", "up a west 1");
    report(&mut routes, "east", "up a west 1");
    let west = routes.target(&Subject::Name("orders".into())).unwrap();
    let mut is_distant_after = |frontend, millis| {
        routes.record_round_trip(&address(frontend), std::time::Duration::from_millis(millis));
        routes.is_distant(&west)
    };
    assert!(!is_distant_after("west", 40));
    assert!(is_distant_after("east", 1));
    assert!(is_distant_after("east", 90));
    assert!(!is_distant_after("west", 3));
}
