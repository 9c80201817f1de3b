use std::{fs, path::PathBuf};

use super::{WITH_TEMPORAL, described, text};
use crate::pair::{beside, description::Description};

type Edits<'a> = &'a [(&'a str, &'a str)];

const OTHER_SITES: [(&str, &str); 3] = [
    ("name = \"west\"", "name = \"north\""),
    ("name = \"east\"", "name = \"south\""),
    ("example.com/west", "example.com/north"),
];

/// Fits a new pair beside the reference's example, once for each list of edits.
fn fitted(new: Edits, others: &[Edits]) -> anyhow::Result<Description> {
    let root = tempfile::tempdir().unwrap();
    let write = |(nth, edits): (usize, &Edits)| {
        let directory = root.path().join(nth.to_string());
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("pair.toml"), text(edits)).unwrap();
        directory
    };
    let directories = Vec::from_iter(others.iter().enumerate().map(write));
    let mut new = described(new);
    beside::fit(&mut new, &directories)?;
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
    ];
    let cases: [(Edits, &[Edits], _); 6] = [
        (&OTHER_SITES[1..], &[&[]], "cluster named west"),
        (&as_temporal, &[&[WITH_TEMPORAL]], "cluster named active"),
        (&OTHER_SITES[..2], &[&[]], "already uses the database"),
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
