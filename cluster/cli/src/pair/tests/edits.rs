//! Which edits are refused, and which actions follow from the others.

use std::time::Duration;

use namespaces_keys::{Backup, Policy, Setting};
use proto_failover::meridian::failover::v1::PairRecord;
use proto_messages::temporal::server::api::persistence::v1::ClusterMetadata;

use super::{WITH_TEMPORAL, described};
use crate::pair::{
    access,
    action::Change,
    description::Description,
    generation::Generations,
    guard::{Departure, Edit},
    observed::{Cluster, Observed, Replica},
    plan,
};

const NEW_WEST: (&str, &str) = (".com/west", ".com/empty");
const NEW_EAST: (&str, &str) = ("meridian.db", "empty.db");

fn record(name: &str) -> ClusterMetadata {
    ClusterMetadata {
        cluster_id: name.to_owned(),
        cluster_address: format!("{name}.example.com:7233"),
        ..Default::default()
    }
}

/// The example pair, armed, with west active.
fn armed() -> Observed {
    let both = vec!["west".to_owned(), "east".to_owned()];
    let orders = Replica {
        name: "orders".to_owned(),
        id: "1".to_owned(),
        active: "west".to_owned(),
        failover_version: 1,
        clusters: both.clone(),
        synchronous: both,
        automatic: Setting::On(Policy::default()),
        retention: Duration::from_secs(3 * 86_400),
        backup: None,
        unfinished_move: None,
    };
    let clusters = [("west", "east"), ("east", "west")].map(|(name, peer)| {
        let cluster = Cluster {
            own: record(name),
            peers: [(peer.to_owned(), record(peer))].into(),
            replicas: [("orders".to_owned(), orders.clone())].into(),
            ..Cluster::default()
        };
        (name.to_owned(), cluster)
    });
    Observed {
        clusters: clusters.into(),
        ..Observed::default()
    }
}

fn site<'a>(observed: &'a mut Observed, name: &str) -> &'a mut Cluster {
    observed.clusters.get_mut(name).unwrap()
}

fn orders<'a>(observed: &'a mut Observed, name: &str) -> &'a mut Replica {
    site(observed, name).replicas.get_mut("orders").unwrap()
}

fn take_over(observed: &mut Observed) {
    orders(observed, "east").active = "east".to_owned();
    orders(observed, "east").failover_version = 2;
}

fn planned(description: &Description, observed: &Observed) -> Vec<String> {
    plan::actions(description, observed)
        .unwrap()
        .iter()
        .map(ToString::to_string)
        .collect()
}

fn edit<'a>(before: &'a Description, after: &'a Description) -> Edit<'a> {
    Edit {
        before,
        after,
        leaving: Vec::new(),
        keeping_data: &[],
    }
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: anyhow::Result<T>, expected: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains(expected), "{error}");
}

#[test]
fn a_failover_and_a_suspension_are_not_undone() {
    let mut observed = armed();
    take_over(&mut observed);
    orders(&mut observed, "east").automatic = Setting::On(Policy {
        from: 99,
        ..Policy::default()
    });
    assert!(planned(&described(&[]), &observed).is_empty());
    let options = described(&[(
        "protection",
        "min_interval = '1m'\nwithout_standby = 'wait'\nprotection",
    )]);
    let action = plan::actions(&options, &observed).unwrap().remove(0);
    let Change::Arm { policy, .. } = action.change else {
        panic!("{action}")
    };
    assert_eq!(
        Setting::On(policy).to_string(),
        "on,wait,interval=60,from=99"
    );
    assert_eq!(action.site, "east");
}

#[test]
fn an_empty_site_is_connected_only_after_the_other_has_taken_over() {
    let mut observed = armed();
    *site(&mut observed, "west") = Cluster::default();
    assert_refused(
        plan::actions(&described(&[]), &observed),
        "east has the only copy",
    );
    take_over(&mut observed);
    assert_eq!(
        planned(&described(&[]), &observed),
        [
            "connect east to west at west.example.com:7233",
            "connect west to east at east.example.com:7233"
        ]
    );
    // East's record of west was paused.
    let first = plan::actions(&described(&[]), &observed).unwrap().remove(0);
    assert!(matches!(first.change, Change::Connect { request, .. } if !request.enable_replication));
}

#[test]
fn a_namespace_is_not_registered_again_while_a_site_is_silent() {
    let mut observed = armed();
    *site(&mut observed, "west") = Cluster::default();
    observed.clusters.remove("east");
    assert!(planned(&described(&[]), &observed).is_empty());
}

#[test]
fn temporal_leaves_after_the_handover_and_after_the_second_site_has_joined() {
    let leaving = described(&[WITH_TEMPORAL, ("= true", "= false")]);
    let mut observed = armed();
    site(&mut observed, "east").replicas.clear();
    site(&mut observed, "west")
        .peers
        .insert("active".to_owned(), record("active"));
    *orders(&mut observed, "west") = Replica {
        name: "orders".to_owned(),
        active: "active".to_owned(),
        clusters: vec!["active".to_owned(), "west".to_owned()],
        ..Replica::default()
    };
    assert!(planned(&leaving, &observed).is_empty());
    orders(&mut observed, "west").active = "west".to_owned();
    assert!(planned(&described(&[WITH_TEMPORAL]), &observed).is_empty());
    assert_eq!(
        planned(&leaving, &observed),
        [
            "replicate orders to east",
            "stop replicating orders to active",
            "remove cluster active from west",
            "make orders synchronous",
            "configure automatic failover of orders",
        ]
    );
}

#[test]
fn only_one_site_gives_up_its_database_at_a_time() {
    let before = described(&[]);
    let west = described(&[NEW_WEST]);
    assert_eq!(
        edit(&before, &west).departure().unwrap(),
        Some(Departure::NewDatabase("west"))
    );
    let both = described(&[NEW_WEST, NEW_EAST]);
    assert_refused(edit(&before, &both).departure(), "one site at a time");
    let unfinished = Edit {
        leaving: vec!["west".to_owned()],
        ..edit(&west, &both)
    };
    assert_refused(unfinished.departure(), "one site at a time");
    let moved = ["west".to_owned()];
    assert_eq!(
        Edit {
            keeping_data: &moved,
            ..edit(&before, &west)
        }
        .departure()
        .unwrap(),
        None
    );
}

#[test]
fn a_site_departs_exactly_when_it_would_lose_its_data() {
    let before = described(&[]);
    let departs = |change| {
        edit(&before, &described(&[change]))
            .departure()
            .map(|site| site.is_some())
    };
    assert!(!departs(("meridian@", "other@")).unwrap());
    assert!(!departs(("\"west.example.com", "\"new.example.com")).unwrap());
    // East has SQLite.
    assert!(departs(("\"east.example.com", "\"new.example.com")).unwrap());
    assert_refused(
        departs(("shards = 16", "shards = 32")),
        "new, empty database",
    );
    assert_refused(departs(("\"east\"", "'north'")), "must stay with east");
    assert_refused(departs(("= 100", "= 10")), "cannot change");
}

#[test]
fn a_site_departs_only_if_the_other_has_and_serves_all_its_namespaces() {
    let pair = described(&[]);
    let east_departs = |change: fn(&mut Observed)| {
        let mut observed = armed();
        change(&mut observed);
        edit(&pair, &pair)
            .handed_over("east", &observed)
            .map(|all| all.len())
    };
    assert_eq!(east_departs(|_| {}).unwrap(), 1);
    assert_eq!(
        east_departs(|o| drop(o.clusters.remove("east"))).unwrap(),
        1
    );
    assert_refused(
        east_departs(|o| drop(o.clusters.remove("west"))),
        "west does not respond",
    );
    // West has not learned of the takeover.
    assert_refused(east_departs(take_over), "orders is active in east");
    assert_refused(
        east_departs(|o| orders(o, "west").id.push('0')),
        "west does not have",
    );
    let lose_both = |observed: &mut Observed| {
        observed.clusters.remove("east");
        site(observed, "west").replicas.clear();
    };
    assert_refused(east_departs(lose_both), "west does not have");
}

#[test]
fn a_witness_in_use_is_not_removed() {
    let before = described(&[]);
    let after = described(&[("witness =", "#"), ("\"automatic\"", "'synchronous'")]);
    let mut observed = armed();
    assert_refused(
        edit(&before, &after).check_dropped_links(&observed),
        "still uses the witness",
    );
    orders(&mut observed, "west").automatic = Setting::Off;
    edit(&before, &after)
        .check_dropped_links(&observed)
        .unwrap();
}

#[test]
fn an_edit_that_takes_access_away_is_refused() {
    let with =
        |client: &str| described(&[("[[site]]", &format!("[[client]]\n{client}\n[[site]]"))]);
    let shop = with("name = 'shop'\nnamespaces = ['orders']");
    let renamed = described(&[("\"orders\"", "\"Orders\"")]);
    assert_refused(access::check_names(&renamed, &armed()), "only in case");
    for (before, after) in [
        (&described(&[]), &renamed),
        (&shop, &described(&[])),
        (
            &shop,
            &with("name = 'shop'\nnamespaces = ['*']\nrole = 'read'"),
        ),
        (&described(&[]), &with("name = 'client'\nnamespaces = []")),
    ] {
        assert_refused(
            access::check_kept(before, after, &armed()),
            "access to orders",
        );
    }
    access::check_kept(&described(&[]), &shop, &armed()).unwrap();
    // No cluster has that namespace, but a silent one might.
    access::check_kept(&renamed, &described(&[]), &armed()).unwrap();
    assert!(access::check_kept(&renamed, &described(&[]), &Observed::default()).is_err());
}

#[test]
fn an_edit_that_locks_tokens_or_gateways_out_is_refused() {
    let issuer = |name: &str, keys: &str| {
        format!(
            "[[issuer]]\nname = '{name}'\nissuer = 'id'\naudience = 'meridian'\nkeys = 'file:///{keys}'\n\
             [[issuer.rule]]\nclaims = {{ sub = 'shop' }}\nnamespaces = ['orders']\n"
        )
    };
    let with = |door: &str, keys: &str| {
        let door = format!("[[client]]\nname = '{door}'\nnamespaces = []\n");
        described(&[("[[site]]", &format!("{door}{}[[site]]", issuer("a", keys)))])
    };
    let before = with("door", "keys");
    let check = |after: &Description| access::check_kept(&before, after, &armed());
    check(&before).unwrap();
    assert_refused(check(&with("door", "kyes")), "may lose their write access");
    assert_refused(check(&with("doors", "keys")), "door would be revoked");
    let mut two = before.clone();
    two.issuers.extend(with("door", "other").issuers);
    check(&two).unwrap();
    two.issuers.reverse();
    assert_refused(check(&two), "Move it down");

    let at = |gateway: &str| Description {
        gateway: Some(gateway.to_owned()),
        ..described(&[])
    };
    assert_refused(
        access::check_kept(&at("a"), &at("b"), &armed()),
        "no longer be valid for a",
    );
}

#[test]
fn a_running_backup_stays_in_the_described_storage() {
    let with = |storage: &str| {
        described(&[(
            "[[site]]",
            &format!("[backups]\nstorage = '{storage}'\n[[site]]"),
        )])
    };
    let before = with("file:///mnt/a/");
    let mut observed = armed();
    edit(&before, &with("file:///b"))
        .check_backup_storage(&observed)
        .unwrap();
    orders(&mut observed, "west").backup = Some(Backup {
        uri: "file:///mnt/a/orders".to_owned(),
        retention: Duration::from_secs(86_400),
    });
    edit(&before, &with("file:///mnt"))
        .check_backup_storage(&observed)
        .unwrap();
    for after in [with("file:///mnt/a/order"), described(&[])] {
        assert_refused(
            edit(&before, &after).check_backup_storage(&observed),
            "would stop",
        );
    }
}

#[test]
fn only_a_directory_that_has_the_clusters_generation_may_act() {
    let (mut first, mut second) = (Generations::default(), Generations::default());
    let mut observed = armed();
    let mut show = |generation| {
        site(&mut observed, "east").pair = Some(PairRecord {
            generation: Some(generation),
            ..Default::default()
        });
    };
    assert_eq!(first.advance("a".into()), second.advance("a".into()));
    assert_eq!(first.advance("a".into()).number, 1);
    show(first.advance("b".into()));
    second.advance("c".into());
    assert_eq!(second.advance("d".into()).number, 3);
    first.check(&observed).unwrap();
    assert_refused(second.check(&observed), "newer files");
    second.supersede(&observed);
    second.check(&observed).unwrap();
    assert_eq!(second.advance("d".into()).number, 4);
}

#[test]
fn a_shorter_retention_reduces_protection() {
    for (retention, is_shorter) in [("2d", true), ("30d", false)] {
        let keys = format!("retention = '{retention}'\nprotection");
        let actions = plan::actions(&described(&[("protection", &keys)]), &armed()).unwrap();
        assert_eq!(
            Vec::from_iter(actions.iter().map(|it| it.change.reduces_protection())),
            [is_shorter]
        );
    }
    assert!(
        planned(
            &described(&[("protection", "retention = '72h'\nprotection")]),
            &armed()
        )
        .is_empty()
    );
}
