//! What a pair takes from the directories of its neighbours: their CAs, sites and clients.
//!
//! They are read whenever files are generated, so a revocation in one pair arrives in the other with
//! its next `pair apply`. Until the hosts there have it, the first pair's commands print a step.

use std::{
    collections::BTreeMap,
    path::{Component, Path, PathBuf},
};

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};

use super::{
    authorities::{Authorities, CLIENTS, CLUSTERS, Trust},
    description::{Client, Description, Issuer, Neighbour},
    directory::Directory,
    generation::Generation,
    observed::Observed,
    sites::Sites,
    steps::{Step, Steps},
};
use crate::certificates::Operator;

pub(super) struct NeighbourPair {
    pub entry: Neighbour,
    /// As it was last applied.
    pub description: Description,
    pub clusters: Trust,
    pub clients: Trust,
}

/// The state of a neighbour's directory from which this pair's files were generated.
#[derive(Serialize, Deserialize)]
pub(super) struct NeighbourVersion {
    /// Of its applied description, CAs and revocation lists.
    digest: String,
    /// `None` if none of its clusters had responded yet.
    generation: Option<Generation>,
}

/// Also notes their versions in the state, which is stored with the files.
pub(super) fn read(
    own: &Description,
    directory: &mut Directory,
) -> anyhow::Result<Vec<NeighbourPair>> {
    let (mut pairs, mut versions) = (Vec::new(), BTreeMap::new());
    for entry in &own.neighbours {
        let other = open(directory, entry)?;
        let known = directory.state.neighbours.get(&entry.directory);
        let generations = &other.state.generations;
        ensure!(
            (known.and_then(|it| it.generation.as_ref())).is_none_or(|it| generations.contains(it)),
            "{} is an older copy of the neighbour's directory than this pair has read before, and could \
             undo a revocation. Put the newer copy there. If it is lost, run: {}",
            other.named.display(),
            directory.command("apply --supersede")
        );
        let version = NeighbourVersion {
            digest: digest(&other)?,
            generation: generations.latest().cloned(),
        };
        versions.insert(entry.directory.clone(), version);
        let authorities = Authorities::without_keys(&other.root);
        pairs.push(NeighbourPair {
            entry: entry.clone(),
            description: other.applied()?,
            clusters: authorities.trust(CLUSTERS)?,
            clients: authorities.trust(CLIENTS)?,
        });
    }
    directory.state.neighbours = versions;
    Ok(pairs)
}

/// Returns a step for each neighbour whose hosts may not have this pair's present CAs, revocations
/// and clients. It calls them with the neighbour's own operator certificate.
pub(super) async fn outstanding(
    own: &Description,
    directory: &Directory,
    operator: &Operator,
) -> anyhow::Result<Vec<Step>> {
    let mut steps = Vec::new();
    for entry in &own.neighbours {
        let other = open(directory, entry)?;
        let mut versions = other.state.neighbours.iter();
        let Some((_, version)) =
            versions.find(|(path, _)| is_same(&other.named.join(path), &directory.named))
        else {
            // It takes nothing from this pair.
            continue;
        };
        let what = if version.digest == digest(directory)? {
            let description = other.applied()?;
            let observed = (Sites::new(&description, &other.root, operator).observe()).await;
            let finder = Steps::new(&description, &other)?;
            if finder.outstanding(&observed).is_empty() {
                continue;
            }
            "hosts may"
        } else {
            "files do"
        };
        let text = format!(
            "its {what} not have this pair's present CAs, revocations and clients; run this, and do \
             its steps: {}",
            other.command("apply")
        );
        steps.push(Step::new("neighbour", text));
    }
    Ok(steps)
}

fn open(own: &Directory, entry: &Neighbour) -> anyhow::Result<Directory> {
    let root = own.named.join(&entry.directory);
    Directory::of_neighbour(&root).with_context(|| {
        format!(
            "cannot read the neighbour in {}; put its directory there, or correct its [[neighbour]] in pair.toml",
            root.display()
        )
    })
}

fn digest(directory: &Directory) -> anyhow::Result<String> {
    let authorities = Authorities::without_keys(&directory.root);
    let mut content = directory.state.description.clone();
    for ca in [CLUSTERS, CLIENTS] {
        let trust = authorities.trust(ca)?;
        content.extend([trust.certificates, trust.revoked]);
    }
    Ok(certs::digest(content.as_bytes()))
}

fn is_same(one: &Path, other: &Path) -> bool {
    let both = one.canonicalize().ok().zip(other.canonicalize().ok());
    both.is_some_and(|(one, other)| one == other)
}

/// Returns the path under which `own` names `other`: the one in its description, or else a relative
/// one, which stays valid in a copy of both directories.
pub(super) fn path(own: &Directory, other: &Directory) -> anyhow::Result<PathBuf> {
    let (from, to) = (own.named.canonicalize()?, other.named.canonicalize()?);
    let mut stated = own.applied()?.neighbours.into_iter().map(|it| it.directory);
    let is_other = |path: &PathBuf| is_same(&from.join(path), &to);
    Ok(stated.find(is_other).unwrap_or_else(|| {
        let common = from.components().zip(to.components());
        let common = common.take_while(|(one, other)| one == other).count();
        let up = from.components().skip(common).map(|_| Component::ParentDir);
        up.chain(to.components().skip(common)).collect()
    }))
}

/// Refuses an edit of the neighbours that would break a move, or create a second namespace.
pub(super) fn check_edit(
    before: &Description,
    after: &Description,
    observed: &Observed,
) -> anyhow::Result<()> {
    if before.neighbours == after.neighbours {
        return Ok(());
    }
    for name in before.neighbours.iter().flat_map(|it| &it.namespaces) {
        let namespace = observed.namespace(name);
        let is_connected =
            (after.neighbours.iter()).any(|it| it.connected && it.namespaces.contains(name));
        ensure!(
            is_connected || namespace.is_none_or(|it| it.unfinished_move.is_none()),
            "{name} has an unfinished move, which needs its connected [[neighbour]]. Finish the move first"
        );
        ensure!(
            namespace.is_some()
                || after.shares(name)
                || after.namespaces.iter().all(|it| it.name != *name),
            "{name} is in another pair, and this one would register an empty namespace of that name. \
             Remove its [[namespace]] too"
        );
    }
    Ok(())
}

impl NeighbourPair {
    /// Returns its clients that have a role in a shared namespace, with only those namespaces.
    pub fn clients(&self) -> Vec<Client> {
        let restricted = self
            .description
            .all_clients()
            .into_iter()
            .map(|client| Client {
                namespaces: self.shared(|name| client.covers(name)),
                ..client
            });
        restricted.filter(|it| !it.namespaces.is_empty()).collect()
    }

    /// Adds the rules of its issuers for the shared namespaces. A server uses only the first issuer
    /// that accepts a token, so rules for the same tokens join that one.
    pub fn add_issuers_to(&self, all: &mut Vec<Issuer>) {
        for issuer in &self.description.issuers {
            let mut rules = issuer.rules.clone();
            for rule in &mut rules {
                rule.namespaces = self.shared(|name| rule.covers(name));
            }
            rules.retain(|rule| !rule.namespaces.is_empty());
            if let Some(same) = all.iter_mut().find(|it| it.accepts_tokens_of(issuer)) {
                rules.retain(|rule| !same.rules.contains(rule));
                same.rules.extend(rules);
            } else if !rules.is_empty() {
                all.push(Issuer {
                    name: format!("{}.{}", self.description.master().name, issuer.name),
                    rules,
                    ..issuer.clone()
                });
            }
        }
    }

    fn shared(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
        let all = self.entry.namespaces.iter();
        all.filter(|name| is_wanted(name)).cloned().collect()
    }
}
