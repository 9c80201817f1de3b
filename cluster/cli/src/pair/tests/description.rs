//! Reading, writing and choosing a description.

use proto_replication::temporal::server::api::adminservice::v1::DescribeClusterResponse;

use super::{ONE_HOST, WITH_TEMPORAL, described, text};
use crate::pair::{description::Description, from_temporal::fit};

#[test]
fn a_written_description_reads_back() {
    let description = described(&[
        ONE_HOST,
        WITH_TEMPORAL,
        (
            "keep_replica",
            "ca_file = '/a \"b\"\\c'\nserver_name = 'tls.old'\nkeep_replica",
        ),
        (
            "witness = \"witness.example.com\"",
            "etcd = ['a:2379', 'b:2379']",
        ),
        (
            ".com/west",
            ".com,db2:5433/west?sslmode=require&sslrootcert=/etc/ca.pem",
        ),
        (
            "shards",
            "peer_address = 'proxy:1'\nother_names = ['10.0.0.1']\nshards",
        ),
    ]);
    assert_eq!(
        Description::parse(&description.to_string()).unwrap(),
        description
    );
}

#[test]
fn an_invalid_description_is_rejected_with_its_cause() {
    for (edit, expected) in [
        (("shards", "shard"), "line 13: unknown field `shard`"),
        (
            ("meridian@", "meridian:secret@"),
            "line 12: remove the password",
        ),
        (
            ("\"automatic\"", "'sync'"),
            "expected one of `asynchronous`",
        ),
        (("witness =", "#"), "needs `witness` or `etcd`"),
        (
            ("version = 2", "version = 1"),
            "its own initial_failover_version",
        ),
        (
            ("version = 2", "version = 100"),
            "below failover_version_increment",
        ),
        (("shards = 16", "shards = 0"), "must be positive"),
        (("shards = 16", "shards = 1025"), "common multiple"),
        (("{ ip = \"10.0.1.11\" },", ""), "no host runs the frontend"),
        (("1.12", "1.11"), "listed twice"),
        (
            ("version = 2", "version = 2\nhosts = [{ ip = '10.0.2.1' }]"),
            "one process",
        ),
        (
            ("shards", "other_names = ['east']\nshards"),
            "identify it as",
        ),
        (
            ("\"east.example.com\"", "'$(reboot)'"),
            "must be a DNS name",
        ),
        (("\"east\"", "'../east'"), "invalid cluster name"),
        (
            ("\"orders\"", "'a\", \"temporal-system'"),
            "expected letters",
        ),
    ] {
        let error = format!("{:#}", Description::parse(&text(&[edit])).unwrap_err());
        assert!(
            error.contains(expected) && !error.contains("secret"),
            "{edit:?}: {error}"
        );
    }
}

#[test]
fn a_second_entry_for_the_same_tokens_is_refused() {
    let entry = |name: &str| {
        format!(
            "[[issuer]]\nname = '{name}'\nissuer = 'id'\naudience = 'meridian'\nkeys = 'file:///keys'\n\
             [[issuer.rule]]\nclaims = {{ sub = '{name}' }}\nnamespaces = ['orders']\n"
        )
    };
    let both = format!("{}{}[[site]]", entry("a"), entry("b"));
    let error = Description::parse(&text(&[("[[site]]", &both)])).unwrap_err();
    assert!(
        format!("{error:#}").contains("accept the same tokens"),
        "{error:#}"
    );
}

#[test]
fn a_pair_gets_versions_and_shards_that_temporal_accepts() {
    let chosen = |increment, shards, taken: &[i64]| {
        let mut pair = described(&[]);
        let temporal = DescribeClusterResponse {
            failover_version_increment: increment,
            history_shard_count: shards,
            ..Default::default()
        };
        fit(&mut pair, &temporal, taken).ok()?;
        let versions = [0, 1].map(|site| pair.sites[site].initial_failover_version);
        Some((
            pair.failover_version_increment,
            versions,
            pair.master().shards,
        ))
    };
    assert_eq!(chosen(10, 4, &[1]), Some((10, [2, 3], 16)));
    assert_eq!(chosen(10, 500, &[2, 3]), Some((10, [1, 4], 20)));
    assert_eq!(chosen(0, 7, &[1]), Some((100, [2, 3], 21)));
    assert_eq!(chosen(3, 4, &[1]), None);
}
