//! The state machine of a recovery. It is pure: the caller asks the peers and stores the result.
//!
//! ```text
//! Detected ──▶ Held ──▶ Refilling ──▶ Recovered
//!               ▲ │        ▲
//!               │ ▼        │
//!              Stale ──────┘
//! ```
//!
//! New evidence or a declared restore leads from any stage to `Detected`.

use std::{collections::BTreeMap, sync::Arc};

use proto_ids::ClusterName;

use crate::namespace::Namespace;

/// A database that has missed this many of a peer's counts is stale.
const STALE_FROM_COUNTS: i64 = 2;
/// The least number of seconds between two counts.
const SECONDS_PER_COUNT: i64 = 5;

/// One rollback of this cluster's database, detected or declared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rollback {
    /// Rises each time that a rollback leaves [`Stage::Detected`]. Hosts then drop their caches.
    pub epoch: i64,
    /// How far the recovery is.
    pub stage: Stage,
    /// How the rollback was detected.
    pub evidence: String,
    /// Why the recovery cannot continue; empty if it can.
    pub obstacle: String,
    /// Whether so much may be lost that only an operator's failover resumes writes.
    pub needs_failover: bool,
    /// Whether the cluster id has changed since the rollback, so that peers accept the database.
    pub has_new_id: bool,
}

/// The progress of a recovery. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The rollback is recorded. Writes may not be paused yet.
    Detected = 1,
    /// Writes to replicated namespaces are paused, and all shard owners are fenced.
    Held = 2,
    /// The database is so far behind that it may be a clone. An operator must confirm it.
    Stale = 3,
    /// The database has a new cluster id, and peers resend what it is missing.
    Refilling = 4,
    /// All peers' namespace records are merged, so no forgotten failover can appear any more.
    Recovered = 5,
}

/// What the caller does to take a recovery to its next state. Each effect can be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Prepare the namespaces for replication to resume.
    Rejoin,
    /// Resume the paused namespaces whose clusters have all responded.
    Resume,
    /// Store the next state with a compare-and-set. If that fails, skip the remaining effects.
    Store {
        /// Whether the cluster gets a new id in the same write.
        takes_new_id: bool,
    },
}

/// For each peer, how many of its counts the database has missed; `None` if it did not respond.
pub type PeerResponses = BTreeMap<ClusterName, Option<i64>>;

impl Stage {
    /// An unknown number restarts the recovery, which is always safe.
    pub(crate) fn from_number(number: i32) -> Self {
        let later = [Self::Held, Self::Stale, Self::Refilling, Self::Recovered];
        let found = later.into_iter().find(|stage| *stage as i32 == number);
        found.unwrap_or(Self::Detected)
    }
}

impl Rollback {
    pub(crate) fn detected(before: Option<&Self>, evidence: &str) -> Self {
        Self {
            epoch: before.map_or(0, |before| before.epoch),
            stage: Stage::Detected,
            evidence: evidence.to_owned(),
            obstacle: String::new(),
            needs_failover: before.is_some_and(|b| b.needs_failover && b.stage != Stage::Recovered),
            has_new_id: false,
        }
    }

    /// The caller stores a new cluster id with it.
    pub(crate) fn declared(before: Option<&Self>) -> Self {
        Self {
            needs_failover: true,
            has_new_id: true,
            ..Self::detected(before, "it was restored from a backup")
        }
    }

    /// Returns the next state and the effects that lead to it, in order, after the cluster `here` has
    /// asked its peers and merged their namespaces.
    pub fn next(
        &self,
        here: &ClusterName,
        peers: &PeerResponses,
        namespaces: &[Arc<Namespace>],
    ) -> (Self, Vec<Effect>) {
        let to = self.next_state(here, peers, namespaces);
        let store = Effect::Store {
            takes_new_id: to.has_new_id && !self.has_new_id,
        };
        let mut effects = match (self.stage, to.stage) {
            // A concurrent merge may pause another namespace before the state is stored.
            (Stage::Refilling, Stage::Recovered) => vec![Effect::Resume, store, Effect::Resume],
            (Stage::Refilling, _) => vec![Effect::Resume, store],
            (_, Stage::Refilling) => vec![Effect::Rejoin, store],
            _ => vec![store],
        };
        effects.retain(|effect| *effect != store || to != *self);
        (to, effects)
    }

    fn next_state(
        &self,
        here: &ClusterName,
        peers: &PeerResponses,
        namespaces: &[Arc<Namespace>],
    ) -> Self {
        let mut silent = peers.keys().filter(|peer| peers[*peer].is_none());
        match self.stage {
            Stage::Detected | Stage::Recovered => self.clone(),
            Stage::Refilling => match silent.next() {
                Some(peer) => self.waiting_for(Stage::Refilling, peer),
                None => self.at(Stage::Recovered, String::new()),
            },
            Stage::Held | Stage::Stale => {
                let judged = self.judge_age(peers);
                // An operator who resumes writes on this database confirms that it is no clone.
                let is_confirmed = namespaces.iter().any(|n| n.is_resumed_in(here));
                if judged.stage == Stage::Stale && !is_confirmed {
                    return judged;
                }
                let is_alone = peers.values().all(Option::is_none);
                let shares_paused = |peer| {
                    let mut all = namespaces.iter();
                    all.any(|n| n.is_paused_in(here) && n.lives_in(peer))
                };
                match silent.find(|peer| is_alone || (!is_confirmed && shares_paused(*peer))) {
                    Some(peer) => judged.waiting_for(Stage::Held, peer),
                    None => Self {
                        has_new_id: true,
                        ..judged.at(Stage::Refilling, String::new())
                    },
                }
            }
        }
    }

    /// Decides between `Stale` and `Held`.
    fn judge_age(&self, peers: &PeerResponses) -> Self {
        match peers.iter().max_by_key(|(_, missed)| **missed) {
            Some((peer, Some(missed))) if *missed >= STALE_FROM_COUNTS => {
                let seconds = missed.saturating_mul(SECONDS_PER_COUNT);
                let age = format!("it is about {seconds} s behind what {peer} has seen");
                self.at(Stage::Stale, age)
            }
            // The peer that found the database stale may be the silent one.
            _ if peers.values().any(Option::is_none) => self.at(self.stage, self.obstacle.clone()),
            _ => self.at(Stage::Held, String::new()),
        }
    }

    fn waiting_for(&self, stage: Stage, peer: &ClusterName) -> Self {
        self.at(stage, format!("{peer} has not responded"))
    }

    fn at(&self, stage: Stage, obstacle: String) -> Self {
        Self {
            stage,
            obstacle,
            needs_failover: self.needs_failover || [self.stage, stage].contains(&Stage::Stale),
            ..self.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use proto_ids::FailoverVersion;

    use super::{Stage::*, *};

    /// Namespace `orders` of west and east, after west's rollback at version 1.
    fn orders(active: &str, version: i64) -> Arc<Namespace> {
        Arc::new(Namespace {
            is_global: true,
            clusters: vec!["west".into(), "east".into()],
            active_cluster: active.into(),
            failover_version: FailoverVersion::new(version),
            pause: if version == 1 {
                crate::Pause::Rollback {
                    resumes_itself: false,
                }
            } else {
                crate::Pause::None
            },
            suspect_versions: [("west".to_owned(), 1)].into_iter().collect(),
            ..Default::default()
        })
    }

    #[test]
    fn transitions() {
        let (paused, resumed, standby) =
            (orders("west", 1), orders("west", 101), orders("east", 2));
        // The stage, the responses of east and north, the namespace; the next stage, and whether
        // paused namespaces then need a failover.
        let cases = [
            (Held, [Some(1), Some(0)], &paused, Refilling, false),
            (Held, [Some(0), None], &paused, Refilling, false),
            (Held, [None, Some(0)], &paused, Held, false),
            (Held, [None, Some(0)], &resumed, Refilling, false),
            (Held, [None, None], &standby, Held, false),
            (Held, [None, Some(2)], &paused, Stale, true),
            (Held, [Some(9), Some(9)], &resumed, Refilling, true),
            (Stale, [Some(9), Some(9)], &standby, Stale, true),
            (Stale, [None, Some(0)], &standby, Stale, true),
            (Stale, [None, None], &resumed, Held, true),
            (Stale, [Some(9), None], &resumed, Refilling, true),
            (Stale, [Some(0), Some(0)], &paused, Refilling, true),
            (Refilling, [Some(0), None], &resumed, Refilling, false),
            (Refilling, [Some(0), Some(0)], &paused, Recovered, false),
        ];
        for (row, (stage, missed, namespace, to, needs_failover)) in cases.into_iter().enumerate() {
            let from = Rollback {
                stage,
                has_new_id: stage == Refilling,
                ..Rollback::detected(None, "lost")
            };
            let peers = ["east".into(), "north".into()].into_iter().zip(missed);
            let namespaces = std::slice::from_ref(namespace);
            let (next, effects) = from.next(&"west".into(), &peers.collect(), namespaces);
            let starts_refill = stage != Refilling && to == Refilling;
            let rejoin = [Effect::Rejoin, Effect::Store { takes_new_id: true }];
            assert_eq!(effects == rejoin, starts_refill, "row {row}");
            assert_eq!(
                effects.contains(&Effect::Resume),
                stage == Refilling,
                "row {row}"
            );
            assert_eq!(
                (next.stage, next.needs_failover),
                (to, needs_failover),
                "row {row}"
            );
            assert_eq!(
                next.has_new_id,
                matches!(to, Refilling | Recovered),
                "row {row}"
            );
        }
    }

    #[test]
    fn removing_all_peers_ends_every_wait() {
        for stage in [Held, Stale, Refilling] {
            let next = |from: Rollback| from.next_state(&"west".into(), &PeerResponses::new(), &[]);
            let from = Rollback::detected(None, "lost").at(stage, String::new());
            assert_eq!(next(next(from)).stage, Recovered);
        }
    }
}
