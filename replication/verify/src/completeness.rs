//! Whether another cluster has everything that this one, usually the active one, has of a namespace. Acknowledgements
//! cannot tell: a run may never have been sent because the cluster was added late, its tasks may have been
//! trimmed or set aside as dead letters, or the other side may have lost its disk. So the runs themselves are compared, page
//! by page; afterwards only those that changed meanwhile are, so that the last look, while writes are held back,
//! does not grow with the namespace. What is lacking can be sent again on the way ([`Check::repair`]).

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use cluster_rpc::ReplicationClient;
use cluster_runtime::Random;
use namespaces::Namespace;
use proto_ids::{
    ClusterName,
    mutant::{self, Mutant},
};
use proto_messages::{
    meridian::record::v1::VerificationPass, temporal::api::common::v1::WorkflowExecution,
};
use proto_replication::meridian::replication::v1::{
    ComparedRun, RunDifference, RunStanding, run_difference::Kind,
};
use replication_peer::{
    comparison::{PAGE, Peer},
    remotes::Remotes,
};
use tokio::time::Instant;
use tonic::Status;

use crate::{basis::Basis, scan};

mod batch;
mod calls;
mod delivery;
mod key;
mod owners;
mod repair;
mod resume;
mod summary;
mod told;

pub(crate) use key::{Key, execution_of, key_of};
pub use repair::{Repaired, Runs};
pub use resume::Purpose;
pub(crate) use summary::closed;
pub use summary::{is_complete, names};

/// How long writes from before a comparison may be on their way.
const ON_ITS_WAY: Duration = Duration::from_secs(5);
/// Pause between two looks at writes that are on their way.
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// Changed runs that may be left for the last look.
const LEFT_MAX: usize = 100;
/// Looks at what changed before writes are held back.
const CATCH_UP_ROUNDS: usize = 10;
/// Runs that are lacking and kept to be looked at again; more are counted.
const OPEN_MAX: usize = 10_000;
/// Differences that are reported one by one.
pub(crate) const TOLD_MAX: usize = 100;

/// The reason why a comparison has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ComparisonError {
    /// The peer does not offer the comparison, or cannot be reached.
    #[error("{0}")]
    Unknown(String),
    /// The comparison has to begin anew.
    #[error("{0}")]
    Interrupted(String),
    /// The peer runs on an old copy of its store, and is refused.
    #[error("{0}")]
    OldCopy(String),
}

/// A run that the target was not found to have.
struct Open {
    standing: RunStanding,
    difference: RunDifference,
}

/// The result of reading one shard.
#[derive(Default)]
struct Look {
    through: i64,
    runs: Vec<RunStanding>,
}

/// A comparison of one namespace with one cluster, under way.
pub struct Check {
    shards: ReplicationClient,
    peer: Peer,
    /// The name under which shards keep what changes.
    watch: String,
    /// Up to where changes were looked at, by shard.
    seen: BTreeMap<i32, i64>,
    checked: u64,
    checked_closed: i64,
    open: BTreeMap<Key, Open>,
    /// The capacity of `open`.
    open_max: usize,
    /// Further runs it was not found to have.
    more_open: usize,
    /// The closed runs among those.
    more_closed: i64,
    /// Runs with buffered events, and how many.
    buffered: BTreeMap<Key, i32>,
    dead_letters: i64,
    dead_letter_runs: Vec<WorkflowExecution>,
    /// Whether all runs were compared.
    compared: bool,
    /// Whether it yields to clients.
    is_background: bool,
    /// Whether the target said at the beginning that it is partial.
    is_partial: bool,
    /// Describes a database rollback from which the target has not recovered; empty if none.
    target_recovery: String,
    /// Whether this cluster is partial and cannot vouch for the target.
    is_partial_here: bool,
    /// Whether it started from the stored verification result.
    is_resumed: bool,
    /// The runs that the target itself has found damaged.
    damaged_in_target: Vec<RunDifference>,
    /// The instances of the target's shards whose responses are accepted.
    basis: Basis,
    has_repeated_deletions: bool,
    sent_again_per_second: f64,
}

/// Says that the target had every run at a moment when none could change. Only [`Check::wait_until_complete`] makes one.
#[derive(Debug)]
pub struct Complete {
    /// Runs that had to be waited for.
    pub waited_for: usize,
}

impl Check {
    /// Compares the namespace here with the namespace in `to`; nothing happens yet.
    pub fn new(
        shards: ReplicationClient,
        remotes: Remotes,
        namespace: &Namespace,
        to: ClusterName,
        random: &Random,
    ) -> Self {
        let can_vouch = namespace.can_vouch_for(&remotes.clusters().current_name(), &to);
        Self {
            shards,
            peer: Peer {
                remotes,
                cluster: to,
                namespace: namespace.name.clone(),
                namespace_id: namespace.id.clone(),
            },
            watch: random.uuid().to_string(),
            seen: BTreeMap::new(),
            checked: 0,
            checked_closed: 0,
            open: BTreeMap::new(),
            open_max: OPEN_MAX,
            more_open: 0,
            more_closed: 0,
            buffered: BTreeMap::new(),
            dead_letters: 0,
            dead_letter_runs: Vec::new(),
            compared: false,
            is_background: false,
            is_partial: false,
            target_recovery: String::new(),
            is_partial_here: !can_vouch,
            is_resumed: false,
            damaged_in_target: Vec::new(),
            basis: Basis::default(),
            has_repeated_deletions: false,
            sent_again_per_second: 0.0,
        }
    }

    /// Compares all runs. Waits a while for tasks that are on their way; `progress` is notified of how many
    /// were compared.
    pub async fn all(&mut self, progress: impl Fn(u64)) -> Result<(), ComparisonError> {
        self.begin().await?;
        self.compare_all_shards(progress).await
    }

    async fn compare_all_shards(&mut self, progress: impl Fn(u64)) -> Result<(), ComparisonError> {
        let mut scan = self.watch_all_shards().await?;
        while self.compare_step(&mut scan).await? {
            progress(self.checked);
        }
        self.wait_for_what_is_on_its_way().await?;
        self.compared = true;
        if self.open.is_empty() && self.more_open == 0 {
            self.tell_filled().await?;
        }
        Ok(())
    }

    /// Compares the next runs of a scan. Returns false if the scan had ended.
    async fn compare_step(&mut self, scan: &mut VerificationPass) -> Result<bool, ComparisonError> {
        if scan.shard_ids.is_empty() {
            return Ok(false);
        }
        let listed = scan::step(&self.shards, scan, PAGE, &BTreeSet::new()).await;
        if let Some(failure) = listed.failure {
            return Err(here(failure.shard_id, &failure.status));
        }
        let keys = listed.keys.into_iter();
        let keys = keys.filter(|key| key.namespace_id == self.peer.namespace_id.as_str());
        let keys = Vec::from_iter(keys.map(|key| (key.workflow_id, key.run_id)));
        let compared = self.compare_keys(&keys, false).await?;
        for run in compared
            .iter()
            .flat_map(|one| &one.run)
            .filter(|run| !run.gone)
        {
            self.checked += 1;
            self.checked_closed += summary::closed([run]);
        }
        self.record(compared);
        Ok(true)
    }

    /// Looks again at runs that were found lacking: each either arrives, or goes away here, or is lacking.
    async fn wait_for_what_is_on_its_way(&mut self) -> Result<(), ComparisonError> {
        let until = Instant::now() + ON_ITS_WAY;
        while !self.open.is_empty() && Instant::now() < until {
            // The more there are, the more a look costs.
            let pause = LOOK_EVERY * 5 + Duration::from_millis(self.open.len() as u64 / 10);
            tokio::time::sleep(pause).await;
            // What was the current run may have been followed by another one since.
            self.look_again(|difference| difference.kind() == Kind::NotCurrent)
                .await?;
            self.compare_open().await?;
        }
        self.look_again(|_| true).await
    }

    /// Reads how runs stand here by now that were found lacking. Those that are gone are lacking no more.
    async fn look_again(
        &mut self,
        is_meant: impl Fn(&RunDifference) -> bool,
    ) -> Result<(), ComparisonError> {
        let open = self.open.iter();
        let meant = open.filter(|(_, open)| is_meant(&open.difference));
        let keys: Vec<Key> = meant.map(|(key, _)| key.clone()).collect();
        for run in self.read_runs(&keys, false).await? {
            let key = key_of(run.execution.as_ref());
            if run.gone {
                self.open.remove(&key);
            } else if let Some(open) = self.open.get_mut(&key) {
                open.standing = run;
            }
        }
        Ok(())
    }

    /// Makes the comparison yield to clients.
    pub(crate) fn in_background(mut self) -> Self {
        self.is_background = true;
        self
    }

    /// Compares what changed since the last look, again and again until little is left for the last one.
    pub async fn catch_up(&mut self) -> Result<(), ComparisonError> {
        for _ in 0..CATCH_UP_ROUNDS {
            if self.changes().await? <= LEFT_MAX && self.open.len() <= LEFT_MAX {
                return Ok(());
            }
        }
        Ok(())
    }

    /// The last look: writes of the namespace are held back on every shard. Buffered events are written to
    /// history first; then all that changed is compared until the target has it. Tells what is lacking when the
    /// time is over.
    pub async fn wait_until_complete(
        &mut self,
        until: Instant,
    ) -> Result<Complete, ComparisonError> {
        self.changes_within(until).await?;
        self.flush(until).await?;
        let mut waited_for = 0;
        let mut names = String::new();
        loop {
            let changed = match self.changes_within(until).await {
                // The look that was cut off says less than the one before.
                Err(ComparisonError::Interrupted(_))
                    if !names.is_empty() && Instant::now() >= until =>
                {
                    let text = format!("{} has not received {names}", self.peer.cluster);
                    return Err(ComparisonError::Interrupted(text));
                }
                changed => changed?,
            };
            waited_for = waited_for.max(self.open.len());
            // Nothing changes any more, no watch was lost, and all of it is there.
            let lacking = self.open.len() + self.more_open;
            if changed == 0 && lacking == 0 && self.buffered.is_empty() {
                return Ok(Complete { waited_for });
            }
            names = match lacking {
                0 if self.buffered.is_empty() => String::new(),
                _ => self.names(),
            };
            if Instant::now() + LOOK_EVERY >= until {
                let text = match names.is_empty() {
                    true => {
                        format!("workflows kept changing during the write pause: {changed}")
                    }
                    false => format!("{} has not received {names}", self.peer.cluster),
                };
                return Err(ComparisonError::Interrupted(text));
            }
            if changed == 0 {
                tokio::time::sleep(LOOK_EVERY).await;
            }
        }
    }

    async fn changes_within(&mut self, until: Instant) -> Result<usize, ComparisonError> {
        let to = self.peer.cluster.clone();
        let looked = tokio::time::timeout_at(until, self.changes()).await;
        looked.map_err(|_| {
            ComparisonError::Interrupted(format!("the comparison with cluster {to} timed out"))
        })?
    }

    /// Looks at what changed, and again at what was lacking. Returns how many runs changed.
    async fn changes(&mut self) -> Result<usize, ComparisonError> {
        let looks = self.changed_shards().await?;
        let mut runs = Vec::new();
        for (shard, look) in looks {
            self.seen.insert(shard, look.through);
            runs.extend(look.runs);
        }
        let changed = runs.len();
        // They are compared as they are now; what was known of them before is of no use.
        for run in &runs {
            self.open.remove(&key_of(run.execution.as_ref()));
        }
        self.compare_open().await?;
        self.take(runs).await?;
        Ok(changed)
    }

    /// Compares runs and notes what is lacking of them.
    async fn take(&mut self, runs: Vec<RunStanding>) -> Result<(), ComparisonError> {
        let compared = self.compare_states(runs).await?;
        self.record(compared);
        Ok(())
    }

    fn record(&mut self, compared: Vec<ComparedRun>) {
        for ComparedRun { run, difference } in compared {
            let standing = run.unwrap_or_default();
            let key = key_of(standing.execution.as_ref());
            match standing.buffered_events {
                1.. if !mutant::is(Mutant::BufferedNotCounted) => {
                    self.buffered.insert(key.clone(), standing.buffered_events)
                }
                _ => self.buffered.remove(&key),
            };
            // An older summary that is compared again would undo the count of buffered events.
            self.open.remove(&key);
            let damage = (!standing.damaged.is_empty()).then(|| RunDifference {
                execution: standing.execution.clone(),
                kind: Kind::Damaged as i32,
                detail: format!(
                    "the active cluster cannot read the run: {}",
                    standing.damaged
                ),
                ..Default::default()
            });
            if let Some(difference) = damage.or(difference) {
                self.note(
                    key,
                    Open {
                        standing,
                        difference,
                    },
                );
            }
        }
    }

    fn note(&mut self, key: Key, open: Open) {
        if self.open.len() < self.open_max {
            self.open.insert(key, open);
        } else {
            self.more_open += 1;
            self.more_closed += summary::closed([&open.standing]);
        }
    }

    /// Asks again for what was lacking.
    async fn compare_open(&mut self) -> Result<(), ComparisonError> {
        let open = std::mem::take(&mut self.open);
        let again = open.into_values().map(|open| open.standing).collect();
        self.take(again).await
    }

    pub(crate) fn shard_of(&self, workflow_id: &str) -> i32 {
        let shards = &self.shards;
        shards
            .shard_of(self.peer.namespace_id.as_str(), workflow_id)
            .get()
    }
}

fn here(shard_id: i32, status: &Status) -> ComparisonError {
    ComparisonError::Interrupted(format!(
        "cannot read shard {shard_id} of the active cluster: {}",
        status.message()
    ))
}
