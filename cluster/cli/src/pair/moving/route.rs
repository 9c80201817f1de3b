//! Combines a reading with the operator's request: from where to where the namespace moves, and how
//! far it has come.

use std::{
    collections::BTreeSet,
    time::{Duration, UNIX_EPOCH},
};

use anyhow::{bail, ensure};
use namespaces_keys::{Move, MoveStage};
use replication_failover_rules::{Relocation, RelocationStage};

use super::{
    options::MoveArgs,
    reading::{ClusterView, Reading},
};
use crate::{
    inside,
    pair::{action::is_current, observed::Replica},
};

const KEEP_DEFAULT: Duration = Duration::from_secs(86_400);

pub(super) struct Route {
    pub reading: Reading,
    /// As its active cluster has it.
    pub namespace: Replica,
    /// What the record should be. It has no source if the namespace is already where it belongs.
    pub wanted: Move,
}

impl Route {
    /// `to` are the clusters of the forward direction. `--back` needs none.
    pub fn of(reading: Reading, args: &MoveArgs, to: &[String]) -> anyhow::Result<Self> {
        let namespace = reading.active_record(&args.namespace)?.clone();
        let mut wanted = match &namespace.unfinished_move {
            Some(recorded) => continued(recorded, &namespace, to, args.back)?,
            None => begun(&namespace, to, args.back)?,
        };
        if let Some(keep) = args.keep_for {
            let keep = Duration::from_secs(keep.as_secs());
            if let MoveStage::Keeping(until) = &mut wanted.stage {
                let began = until.saturating_sub_unsigned(wanted.keep.as_secs());
                *until = began.saturating_add_unsigned(keep.as_secs());
            }
            wanted.keep = keep;
        }
        Ok(Self {
            reading,
            namespace,
            wanted,
        })
    }

    pub fn active(&self) -> &ClusterView {
        let active = self.reading.get(&self.namespace.active);
        active.expect("the namespace was read from it")
    }

    pub fn lists_targets(&self) -> bool {
        (self.wanted.targets().iter()).all(|name| self.namespace.lists(name))
    }

    /// Returns the target that confirms writes while `active` is active.
    pub fn standby_of(&self, active: &str) -> Option<&String> {
        let mut others = self.wanted.targets().iter().filter(|name| *name != active);
        others
            .next()
            .filter(|_| !self.namespace.synchronous.is_empty())
    }

    /// Omits a source that has left the namespace, for example because it is lost.
    pub fn listed_sources(&self) -> impl Iterator<Item = &String> {
        (self.wanted.sources().iter()).filter(|name| self.namespace.lists(name))
    }

    /// Returns each listed source with each target, in both orders.
    pub fn links(&self) -> Vec<(&str, &str)> {
        let (sources, targets) = (self.listed_sources(), self.wanted.targets());
        let pairs = sources.flat_map(|source| targets.iter().map(move |it| (source, it)));
        pairs
            .flat_map(|(one, other)| [(&**one, &**other), (&**other, &**one)])
            .collect()
    }

    /// Whether `at` has an outdated record of `peer`, or none. A silent cluster shows neither.
    pub fn is_missing_link(&self, at: &str, peer: &str) -> bool {
        self.reading.get(at).is_some_and(|view| {
            let actual = self.reading.get(peer);
            (view.peers.get(peer))
                .is_none_or(|stored| actual.is_some_and(|actual| !is_current(stored, &actual.own)))
        })
    }

    /// Returns the sources whose copies are still to be deleted. The operator has given up a silent
    /// cluster by removing it from the active one.
    pub fn copies_to_drop(&self) -> Vec<&String> {
        let MoveStage::Freeing(verified) = &self.wanted.stage else {
            return Vec::new();
        };
        let may_have_copy = |name: &&String| match self.reading.get(name) {
            Some(view) => view.copy_of(&self.namespace).is_some(),
            None => self.active().peers.contains_key(*name),
        };
        verified.iter().filter(may_have_copy).collect()
    }

    pub fn state(&self) -> Relocation {
        let (namespace, targets) = (&self.namespace, self.wanted.targets());
        Relocation {
            stage: match &namespace.unfinished_move {
                None => RelocationStage::Unrecorded,
                Some(recorded) if *recorded != self.wanted => RelocationStage::Outdated,
                Some(recorded) => match recorded.stage {
                    MoveStage::Copying => RelocationStage::Copying,
                    MoveStage::Keeping(until) if now() < until => RelocationStage::Keeping,
                    MoveStage::Keeping(_) => RelocationStage::Expired,
                    MoveStage::Freeing(_) => RelocationStage::Freeing,
                },
            },
            is_connected: !(self.links().iter()).any(|(at, peer)| self.is_missing_link(at, peer)),
            lists_targets: self.lists_targets(),
            lists_sources: self.listed_sources().next().is_some(),
            has_arrived: targets.contains(&namespace.active),
            needs_standby: !namespace.synchronous.iter().all(|it| targets.contains(it)),
            has_copy_to_drop: !self.copies_to_drop().is_empty(),
        }
    }
}

/// Returns the time in Unix seconds.
pub(super) fn now() -> i64 {
    let passed = inside::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(passed.as_secs()).unwrap_or(i64::MAX)
}

fn begun(namespace: &Replica, to: &[String], is_back: bool) -> anyhow::Result<Move> {
    let Replica { name, active, .. } = namespace;
    let mut others = namespace.clusters.clone();
    others.retain(|cluster| !to.contains(cluster));
    others.sort_by_key(|cluster| (cluster != active, !namespace.synchronous.contains(cluster)));
    let mut begun = Move {
        from: others,
        to: to.to_vec(),
        is_back,
        keep: KEEP_DEFAULT,
        stage: MoveStage::Copying,
    };
    if is_back {
        ensure!(
            !to.is_empty() && !to.iter().any(|cluster| namespace.lists(cluster)),
            "{name} has no unfinished move to undo; it is in {}. To return it to other clusters, begin \
             a move to them",
            namespace.clusters.join(" and ")
        );
        begun.to.clear();
        return Ok(begun);
    }
    ensure!(
        BTreeSet::from_iter(to).len() == to.len(),
        "--to names a cluster twice"
    );
    ensure!(
        namespace.clusters.len().min(2) <= to.len(),
        "{name} has a standby, so it needs two clusters to move to"
    );
    let is_in_use =
        |cluster: &&String| *cluster == active || namespace.synchronous.contains(cluster);
    if let Some(cluster) = to.iter().find(is_in_use)
        && !(begun.from.is_empty() && to.len() == namespace.clusters.len())
    {
        bail!(
            "{name} already uses {cluster}, and a move goes to other clusters. Within its clusters, \
             use `meridian namespace switchover` and `meridian namespace update`"
        );
    }
    Ok(begun)
}

fn continued(
    recorded: &Move,
    namespace: &Replica,
    to: &[String],
    is_back: bool,
) -> anyhow::Result<Move> {
    let name = &namespace.name;
    let (sources, targets) = (recorded.sources().join(","), recorded.targets().join(","));
    ensure!(
        to.is_empty() || BTreeSet::from_iter(to) == BTreeSet::from_iter(&recorded.to),
        "{name} has an unfinished move from {} to {}. Repeat that move's command, with --back to undo it",
        recorded.from.join(","),
        recorded.to.join(",")
    );
    if recorded.is_back == is_back {
        return Ok(recorded.clone());
    }
    ensure!(
        !matches!(recorded.stage, MoveStage::Freeing(_)),
        "{name} has left {sources}, so it is too late to reverse the move. Finish the move to \
         {targets}, and then begin another"
    );
    // The time to keep starts again, so a reversal never shortens one that was promised.
    Ok(Move {
        is_back,
        stage: MoveStage::Copying,
        ..recorded.clone()
    })
}
