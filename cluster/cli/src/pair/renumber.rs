//! `pair apply --beside`: finds the rebuilds after which this pair's clusters differ from those of
//! other pairs. Pure.
//!
//! A cluster keeps its name and its initial failover version for life. So each site that shares one
//! with another pair is replaced by a new site, while its peer serves.

use anyhow::{bail, ensure};
use cluster_runtime::terminal::shell_word;

use super::{
    beside::OtherPairs,
    description::{Description, Site},
};

/// The replacement of one site by a new one.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Rebuild {
    pub site: String,
    pub new_name: String,
    pub new_version: i64,
    /// The name of the site that serves meanwhile, after the earlier rebuild.
    pub peer: String,
}

/// Returns the rebuilds in their order. A standby comes first, because its peer already serves.
///
/// # Errors
///
/// Fails if no rebuild would help, or if one would leave no copy.
pub(super) fn rebuilds(
    own: &Description,
    others: &OtherPairs,
    is_active: impl Fn(&str) -> bool,
) -> anyhow::Result<Vec<Rebuild>> {
    let increment = own.failover_version_increment;
    ensure!(
        others.increment()?.is_none_or(|theirs| theirs == increment),
        "the pairs differ in failover_version_increment, which no rebuild can change"
    );
    let collides = |site: &&Site| {
        others.has_name(&site.name) || others.has_version(site.initial_failover_version)
    };
    let mut colliding = Vec::from_iter(own.sites.iter().filter(collides));
    if colliding.is_empty() {
        return Ok(Vec::new());
    }
    colliding.sort_by_key(|site| is_active(&site.name));
    // Stored events refer to this pair's earlier versions, so none of those may return.
    let used = own.sites.iter().map(|site| site.initial_failover_version);
    let first = others.free_versions(increment, used.max().unwrap_or_default(), colliding.len())?;

    let mut rebuilds = Vec::<Rebuild>::new();
    for (site, new_version) in colliding.into_iter().zip(first..) {
        let name = &site.name;
        let Some(peer) = own.peer_of(name) else {
            bail!("{name} is the only site; add a second one before you renumber it");
        };
        let peer = rebuilds.last().map_or(&peer.name, |last| &last.new_name);
        let is_taken = |new: &String| others.has_name(new) || new.eq_ignore_ascii_case(peer);
        let mut names = (2_u32..).map(|number| format!("{name}-{number}"));
        rebuilds.push(Rebuild {
            site: name.clone(),
            new_name: names.find(|new| !is_taken(new)).unwrap_or_default(),
            new_version,
            peer: peer.clone(),
        });
    }
    Ok(rebuilds)
}

impl Rebuild {
    /// `profiles` is the path of the operator's profiles, and `apply` the command that applies an edit.
    pub(super) fn instructions(&self, profiles: &str, apply: &str) -> String {
        let Self {
            new_name,
            new_version,
            ..
        } = self;
        let (site, peer) = (shell_word(&self.site), shell_word(&self.peer));
        format!(
            "another pair has its name or its failover version, so rebuild it as {new_name}. Run \
             `meridian cluster evacuate --from {site} --to {peer} --config-file {profiles} --profile {site}`. \
             In its section of pair.toml, set name = \"{new_name}\", initial_failover_version = \
             {new_version} and a new, empty database. Run `{apply} --reduce-protection`, and finish \
             its steps. Until then, only {peer} has all data"
        )
    }
}
