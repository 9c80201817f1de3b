//! `pair init --beside`: keeps a new pair's clusters apart from those of other pairs.
//!
//! Two clusters can be connected only if their names and initial failover versions differ, and their
//! increments are equal. None of these can change after a cluster's first start.

use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};

use super::{
    description::{self, Description},
    disk,
};

/// Each pair gets a block of this many versions, because a site that replaces another needs a new one.
const VERSIONS_PER_PAIR: i64 = 10;

/// Gives the new pair its failover versions. Only reads the other pairs' descriptions.
pub(super) fn fit(new: &mut Description, directories: &[PathBuf]) -> anyhow::Result<()> {
    let mut others = Vec::new();
    for directory in directories {
        let other = read(directory).and_then(|other| check_apart(new, &other).map(|()| other));
        others.push(other.with_context(|| format!("--beside {}", directory.display()))?);
    }
    number_after(new, &others)
}

fn read(directory: &Path) -> anyhow::Result<Description> {
    ensure!(
        directory.join(description::FILE).is_file(),
        "found no {}; name the directory that `meridian pair init` wrote",
        description::FILE
    );
    let text = disk::read(&directory.join(description::FILE))?;
    Description::parse(&text).with_context(|| format!("invalid {}", description::FILE))
}

fn check_apart(new: &Description, other: &Description) -> anyhow::Result<()> {
    for site in &new.sites {
        let name = &site.name;
        let is_temporal = (other.temporal.iter()).any(|it| it.name.eq_ignore_ascii_case(name));
        ensure!(
            other.site(name).is_none() && !is_temporal,
            "that pair already has a cluster named {name}; choose another name for --site, such as {name}-2"
        );
        let location = site.database.location();
        ensure!(
            site.database.is_local()
                || (other.sites.iter()).all(|theirs| theirs.database.location() != location),
            "that pair already uses the database {location}; each cluster needs its own"
        );
    }
    Ok(())
}

/// Takes no version below the highest of the others, because a removed site may have had it.
fn number_after(new: &mut Description, others: &[Description]) -> anyhow::Result<()> {
    let Some(increment) = others.first().map(|it| it.failover_version_increment) else {
        return Ok(());
    };
    ensure!(
        (others.iter()).all(|other| other.failover_version_increment == increment),
        "the pairs of --beside differ in failover_version_increment, so no cluster can be connected to all of them"
    );
    let sites = others.iter().flat_map(|other| &other.sites);
    let highest = sites.map(|site| site.initial_failover_version).max();
    let highest = highest.unwrap_or_default();
    let next_block = (highest - 1).div_euclid(VERSIONS_PER_PAIR) + 1;
    let count = new.sites.len() as i64;
    // A pair that came from Temporal has its increment, which is often too small for two blocks.
    let first = [next_block * VERSIONS_PER_PAIR + 1, highest + 1]
        .into_iter()
        .find(|first| first + count <= increment)
        .with_context(|| {
            format!(
                "the pairs of --beside use failover versions up to {highest}, and their \
                 failover_version_increment, {increment}, leaves too few above that"
            )
        })?;
    new.failover_version_increment = increment;
    for (site, version) in new.sites.iter_mut().zip(first..) {
        site.initial_failover_version = version;
    }
    Ok(())
}
