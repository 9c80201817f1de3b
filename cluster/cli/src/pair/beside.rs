//! `--beside`: keeps a pair's clusters apart from those of other pairs.
//!
//! Two clusters can be connected only if their names and initial failover versions differ, and their
//! increments are equal. None of these can change after a cluster's first start.

use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};

use super::{
    description::{self, Description, Site},
    disk,
};

/// Each pair gets a block of this many versions, because a site that replaces another needs a new one.
const VERSIONS_PER_PAIR: i64 = 10;

/// The descriptions of the pairs that `--beside` names.
pub(super) struct OtherPairs(Vec<Description>);

impl OtherPairs {
    /// Reads only their `pair.toml`. Fails if one of them uses a database of `own`.
    pub(super) fn read(own: &Description, directories: &[PathBuf]) -> anyhow::Result<Self> {
        let read_one = |directory: &PathBuf| {
            let other = read(directory).and_then(|other| check_apart(own, &other).map(|()| other));
            other.with_context(|| format!("--beside {}", directory.display()))
        };
        let others = directories.iter().map(read_one);
        others.collect::<anyhow::Result<_>>().map(Self)
    }

    pub(super) fn has_name(&self, name: &str) -> bool {
        let temporal = self.0.iter().flat_map(|other| &other.temporal);
        let mut names = (self.sites().map(|site| &site.name)).chain(temporal.map(|it| &it.name));
        names.any(|theirs| theirs.eq_ignore_ascii_case(name))
    }

    pub(super) fn has_version(&self, version: i64) -> bool {
        self.sites()
            .any(|site| site.initial_failover_version == version)
    }

    /// Returns the increment that they share, or `None` if there is no other pair.
    pub(super) fn increment(&self) -> anyhow::Result<Option<i64>> {
        let mut increments = self.0.iter().map(|other| other.failover_version_increment);
        let first = increments.next();
        ensure!(
            increments.all(|increment| Some(increment) == first),
            "the pairs of --beside differ in failover_version_increment, so no cluster can be connected to all of them"
        );
        Ok(first)
    }

    /// Returns the first of `count` consecutive versions above `above`. Takes none below the highest
    /// of the other pairs, because a removed site may have had it.
    pub(super) fn free_versions(
        &self,
        increment: i64,
        above: i64,
        count: usize,
    ) -> anyhow::Result<i64> {
        let highest = self.sites().map(|site| site.initial_failover_version).max();
        let highest = highest.unwrap_or_default();
        let next_block = (highest - 1).div_euclid(VERSIONS_PER_PAIR) + 1;
        // A pair that came from Temporal has its increment, which is often too small for two blocks.
        [next_block * VERSIONS_PER_PAIR + 1, highest + 1]
            .map(|first| first.max(above + 1))
            .into_iter()
            .find(|first| first + count as i64 <= increment)
            .with_context(|| {
                format!(
                    "the pairs use failover versions up to {}, and their \
                     failover_version_increment, {increment}, leaves too few above that",
                    highest.max(above)
                )
            })
    }

    fn sites(&self) -> impl Iterator<Item = &Site> {
        self.0.iter().flat_map(|other| &other.sites)
    }
}

/// Gives a new pair its failover versions.
pub(super) fn fit(new: &mut Description, directories: &[PathBuf]) -> anyhow::Result<()> {
    let others = OtherPairs::read(new, directories)?;
    for Site { name, .. } in &new.sites {
        ensure!(
            !others.has_name(name),
            "a pair of --beside already has a cluster named {name}; choose another name for --site, such as {name}-2"
        );
    }
    let Some(increment) = others.increment()? else {
        return Ok(());
    };
    let first = others.free_versions(increment, 0, new.sites.len())?;
    new.failover_version_increment = increment;
    for (site, version) in new.sites.iter_mut().zip(first..) {
        site.initial_failover_version = version;
    }
    Ok(())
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

/// Also recognizes the pair's own directory, or a copy of it.
fn check_apart(own: &Description, other: &Description) -> anyhow::Result<()> {
    for site in &own.sites {
        let location = site.database.location();
        let is_shared = |theirs: &Site| {
            theirs.database.location() == location
                && (!site.database.is_local() || theirs.frontend() == site.frontend())
        };
        ensure!(
            !other.sites.iter().any(is_shared),
            "that pair already uses the database {location}; each cluster needs its own"
        );
    }
    Ok(())
}
