use std::{fs, path::PathBuf};

use tempfile::TempDir;

use super::{WITH_TEMPORAL, described, text};
use crate::pair::{
    beside::{self, OtherPairs},
    description::Description,
    renumber,
};

type Edits<'a> = &'a [(&'a str, &'a str)];

const OTHER_DATABASES: [(&str, &str); 2] = [
    ("example.com/west", "example.com/north"),
    ("east.example.com", "south.example.com"),
];
const OTHER_SITES: [(&str, &str); 4] = [
    ("name = \"west\"", "name = \"north\""),
    ("name = \"east\"", "name = \"south\""),
    OTHER_DATABASES[0],
    OTHER_DATABASES[1],
];

/// Writes the reference's example, once for each list of edits.
fn directories(root: &TempDir, others: &[Edits]) -> Vec<PathBuf> {
    let write = |(nth, edits): (usize, &Edits)| {
        let directory = root.path().join(nth.to_string());
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("pair.toml"), text(edits)).unwrap();
        directory
    };
    others.iter().enumerate().map(write).collect()
}

fn fitted(new: Edits, others: &[Edits]) -> anyhow::Result<Description> {
    let root = tempfile::tempdir().unwrap();
    let mut new = described(new);
    beside::fit(&mut new, &directories(&root, others))?;
    new.check()?;
    Ok(new)
}

#[test]
fn a_new_pair_takes_the_next_block_of_versions() {
    let cases: [(&[Edits], _); 6] = [
        (&[], (100, [1, 2])),
        (&[&[]], (100, [11, 12])),
        (&[&[("version = 2", "version = 10")]], (100, [11, 12])),
        (&[&[("version = 2", "version = 12")], &[]], (100, [21, 22])),
        (&[&[("= 100", "= 10")]], (10, [3, 4])),
        (&[&[("version = 2", "version = 97")]], (100, [98, 99])),
    ];
    for (others, expected) in cases {
        let new = fitted(&OTHER_SITES, others).unwrap();
        let versions = [0, 1].map(|nth| new.sites[nth].initial_failover_version);
        assert_eq!((new.failover_version_increment, versions), expected);
    }
}

#[test]
fn a_pair_that_could_not_be_connected_is_refused() {
    let as_temporal = [
        OTHER_SITES[0],
        ("name = \"east\"", "name = \"active\""),
        OTHER_SITES[2],
        OTHER_SITES[3],
    ];
    let cases: [(Edits, &[Edits], _); 7] = [
        (&OTHER_SITES[1..], &[&[]], "cluster named west"),
        (&as_temporal, &[&[WITH_TEMPORAL]], "cluster named active"),
        (&OTHER_SITES[..2], &[&[]], "already uses the database"),
        (&OTHER_SITES[..3], &[&[]], "already uses the database"),
        (&OTHER_SITES, &[&[], &[("= 100", "= 10")]], "differ"),
        (
            &OTHER_SITES,
            &[&[("version = 2", "version = 98")]],
            "too few",
        ),
        (&OTHER_SITES, &[&[("shards", "shard")]], "invalid pair.toml"),
    ];
    for (new, others, expected) in cases {
        let error = format!("{:#}", fitted(new, others).unwrap_err());
        assert!(error.contains(expected), "{error}");
    }
    let missing = [PathBuf::from("no-such-pair")];
    let error = beside::fit(&mut described(&[]), &missing).unwrap_err();
    assert!(format!("{error:#}").starts_with("--beside no-such-pair: found no pair.toml"));
}

/// Returns the rebuilds of a pair whose first site is active.
fn rebuilds(own: Edits, others: &[Edits]) -> anyhow::Result<Vec<String>> {
    let root = tempfile::tempdir().unwrap();
    let own = described(&[own, &OTHER_DATABASES].concat());
    let others = OtherPairs::read(&own, &directories(&root, others))?;
    let rebuilds = renumber::rebuilds(&own, &others, |site| site == own.master().name)?;
    let line = |it: renumber::Rebuild| {
        let (site, name, version, peer) = (it.site, it.new_name, it.new_version, it.peer);
        format!("{site} -> {name} {version}, while {peer} serves")
    };
    Ok(rebuilds.into_iter().map(line).collect())
}

#[test]
fn colliding_sites_are_rebuilt_one_after_the_other_with_the_standby_first() {
    let east_rebuilt = [
        ("name = \"east\"", "name = \"east-2\""),
        ("version = 2", "version = 11"),
    ];
    let renumbered = [
        OTHER_SITES[0],
        OTHER_SITES[1],
        ("version = 1", "version = 12"),
        ("version = 2", "version = 11"),
    ];
    let cases: [(Edits, &[Edits], &[&str]); 6] = [
        (
            &[],
            &[&[]],
            &[
                "east -> east-2 11, while west serves",
                "west -> west-2 12, while east-2 serves",
            ],
        ),
        (
            &east_rebuilt,
            &[&[]],
            &["west -> west-2 12, while east-2 serves"],
        ),
        (
            &[],
            &[&[], &east_rebuilt],
            &[
                "east -> east-3 21, while west serves",
                "west -> west-2 22, while east-3 serves",
            ],
        ),
        (
            &renumbered[1..],
            &[&[]],
            &["west -> west-2 13, while south serves"],
        ),
        (&renumbered, &[&[]], &[]),
        (&[], &[], &[]),
    ];
    for (own, others, expected) in cases {
        assert_eq!(rebuilds(own, others).unwrap(), expected);
    }
}

#[test]
fn a_renumbering_that_cannot_work_is_refused() {
    let cases: [(Edits, &[Edits], _); 3] = [
        (&[("= 100", "= 10")], &[&[]], "no rebuild can change"),
        (&[], &[&[("version = 2", "version = 98")]], "too few"),
        (&[], &[&OTHER_DATABASES], "already uses the database"),
    ];
    for (own, others, expected) in cases {
        let error = format!("{:#}", rebuilds(own, others).unwrap_err());
        assert!(error.contains(expected), "{error}");
    }
}
