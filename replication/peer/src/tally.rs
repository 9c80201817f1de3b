//! How a cluster knows that another one runs on an old copy of its store. The copy has the original's name and id, and whatever
//! it counts by itself, range ids and task ids, soon overtakes what the original had. So the two keep a tally: every few seconds one
//! asks the other to count one more for it, and notes the count once it is durable there. A copy tells less than was noted, and
//! goes on doing so, since a count that is behind is not advanced.
//!
//! There is no false alarm: neither number ever falls, the count is stored before it is told, and what was noted is read before the
//! other cluster reads its count from its store. Which hosts ask and answer, and how late, does not matter. Counts belong to the id
//! of a store, so one that was wiped or declared as restored begins anew. A Temporal Server keeps none.
//!
//! Both sides see the comparison. A cluster whose own count is behind reports a rollback of its
//! database, and the number of missed counts tells how old the database is.

use std::{sync::Arc, time::Duration};

use cluster_jobs::{Next, Run};
use proto_ids::ClusterName;
use proto_replication::meridian::replication::v1::{TallyRequest, TallyResponse};
use tokio::time::Instant;
use tonic::Status;

use crate::{dlq::unavailable, remotes::Remotes};

mod missed;
mod protocol;
mod state;

pub use missed::{check_own_database, missed_counts};
pub use protocol::is_passing;
use protocol::{COUNTED, EVERY, GLANCE, announces_tally, exchange};
pub(crate) use state::Tallies;
pub use state::{Doubt, OldCopy};

/// Positions in a queue without messages: the counts that peers reported, by cluster and id of its store.
const HEARD: &str = "tally-heard";

/// How often one is asked that keeps no tally: it may be replaced by one that does.
const WITHOUT_EVERY: Duration = Duration::from_secs(60);

/// The longest id of a store; a UUID has 36 characters.
pub const ID_LENGTH_MAX: usize = 64;

/// What a question does.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Look,
    /// Advances only a count that was never recorded. Another worker host may have advanced any
    /// other a moment ago, and two counts in a row would make a young database look stale.
    Begin,
    Advance,
}

/// A cluster that was not found to be an old copy.
enum Passed {
    Counted,
    KeepsNone,
}

/// Answers another cluster.
pub async fn answer(remotes: &Remotes, asked: TallyRequest) -> Result<TallyResponse, Status> {
    let tallies = remotes.tallies();
    let tallies = tallies.ok_or_else(|| {
        Status::unimplemented("this cluster keeps no counter for detecting stale databases")
    })?;
    let (store, caller) = (&tallies.store, &asked.cluster_name);
    if caller.contains('\0') {
        return Err(Status::invalid_argument(
            "the cluster name contains a NUL character",
        ));
    }
    let cluster_id = remotes.clusters().current().cluster_id.clone();
    let mut recorded_for_caller = None;
    if !asked.caller_cluster_id.is_empty() && is_storable(&asked.caller_cluster_id) {
        let key = format!("{caller}/{}", asked.caller_cluster_id);
        let recorded = store.queue_ack_get(HEARD, &key).await;
        recorded_for_caller = Some(recorded.map_err(unavailable)?.unwrap_or(0));
    }
    let counted = store.queue_ack_get(COUNTED, caller).await;
    let mut count = counted.map_err(unavailable)?.unwrap_or(0);
    // Strangers take no room here.
    let name = ClusterName::new(caller);
    let is_known = remotes.clusters().get(&name).is_some();
    if is_known && asked.cluster_id == cluster_id && count < asked.heard {
        // The caller repeats its evidence, and must get the response by which it rejects this cluster.
        let _ = missed::report(remotes, &name, &cluster_id, asked.heard - count).await;
    }
    if asked.advance && is_known && asked.cluster_id == cluster_id && asked.heard <= count {
        count = count.saturating_add(1);
        let stored = store.queue_ack_set(COUNTED, caller, count).await;
        stored.map_err(unavailable)?;
    }
    Ok(TallyResponse {
        cluster_id,
        count,
        recorded_for_caller,
    })
}

/// Checks that a cluster is no old copy, as it is now.
pub async fn check(remotes: &Remotes, cluster: &ClusterName) -> Result<(), Doubt> {
    ask(remotes, cluster, Purpose::Look).await.map(drop)
}

/// The same for many at once: a question that was begun after this call counts for it.
pub async fn check_together(remotes: &Remotes, cluster: &ClusterName) -> Result<(), Doubt> {
    check_within(remotes, cluster, Duration::ZERO).await
}

/// Returns when a cluster that passed the check no longer does. Its open streams must then close.
/// A failure that may be transient is no reason for that.
///
/// Keep polling the future, because it may check on behalf of the cluster's other streams.
pub async fn until_rejected(remotes: &Remotes, cluster: &ClusterName) -> Doubt {
    let Some(tallies) = remotes.tallies() else {
        return std::future::pending().await;
    };
    let mut due = tallies.beat.next(EVERY);
    // Only one of hundreds of streams wakes for the check. When it returns, the others are overdue,
    // and get its result one after the other.
    let watching = Arc::clone(tallies.watching.lock().entry(cluster.clone()).or_default());
    let _turn = watching.lock().await;
    loop {
        tokio::time::sleep_until(due).await;
        due = tallies.beat.next(EVERY);
        if !announces_tally(remotes, cluster) {
            continue;
        }
        match check_within(remotes, cluster, EVERY / 2).await {
            Ok(()) => {}
            Err(Doubt::Unknown(status)) if is_passing(&status) => {}
            Err(doubt) => return doubt,
        }
    }
}

/// Reuses the result of a check that began at most `age` before this call.
async fn check_within(
    remotes: &Remotes,
    cluster: &ClusterName,
    age: Duration,
) -> Result<(), Doubt> {
    let Some(tallies) = remotes.tallies() else {
        return Ok(());
    };
    let came = Instant::now();
    let asked = Arc::clone(tallies.asked.lock().entry(cluster.clone()).or_default());
    let mut asked = asked.lock().await;
    if let Some((_, found)) = asked
        .last
        .as_ref()
        .filter(|(begun, _)| came <= *begun + age)
    {
        return found.clone();
    }
    let begun = Instant::now();
    let found = check(remotes, cluster).await;
    asked.last = Some((begun, found.clone()));
    found
}

/// That a cluster is an old copy, if it shows at once.
pub async fn glance(remotes: &Remotes, cluster: &ClusterName) -> Option<OldCopy> {
    match tokio::time::timeout(GLANCE, check_together(remotes, cluster)).await {
        Ok(Err(Doubt::OldCopy(copy))) => Some(copy),
        _ => None,
    }
}

/// Keeps the counter of one remote cluster rising, and logs once if its database is stale.
#[derive(Default)]
pub struct TallyKeeper {
    has_begun: bool,
    is_stale: bool,
}

impl TallyKeeper {
    /// Requests and records one count.
    pub async fn round(&mut self, remotes: &Remotes, cluster: &ClusterName, run: &Run) -> Next {
        let purpose = if std::mem::replace(&mut self.has_begun, true) {
            Purpose::Advance
        } else {
            Purpose::Begin
        };
        let found = ask(remotes, cluster, purpose).await;
        match &found {
            Ok(_) if std::mem::take(&mut self.is_stale) => {
                tracing::info!(remote_cluster = %cluster, "the remote cluster's database is no longer stale; accepting the cluster again");
            }
            Err(Doubt::OldCopy(copy)) if !std::mem::replace(&mut self.is_stale, true) => {
                tracing::error!(remote_cluster = %cluster, "{copy}");
            }
            // Other tasks warn if the cluster or the store is unreachable.
            _ => {}
        }
        match found {
            Ok(Passed::Counted) => Next::After(EVERY),
            Ok(Passed::KeepsNone) => Next::After(WITHOUT_EVERY),
            Err(doubt) => {
                run.failed(doubt);
                Next::After(EVERY)
            }
        }
    }
}

async fn ask(remotes: &Remotes, cluster: &ClusterName, purpose: Purpose) -> Result<Passed, Doubt> {
    let Some(Tallies { store, .. }) = remotes.tallies() else {
        return Ok(Passed::KeepsNone);
    };
    let listed = remotes.clusters().get(cluster);
    let mut id = listed.map(|c| c.cluster_id.clone()).unwrap_or_default();
    // The directory may name a store that is gone; what was heard of the new one has to be read before that is asked.
    for _ in 0..2 {
        let key = format!("{cluster}/{id}");
        let heard = store.queue_ack_get(HEARD, &key).await;
        let heard = heard.map_err(unavailable)?.unwrap_or(0);
        let own_id = remotes.clusters().current().cluster_id.clone();
        let question = TallyRequest {
            cluster_id: id.clone(),
            heard,
            advance: purpose == Purpose::Advance || (purpose == Purpose::Begin && heard == 0),
            caller_cluster_id: own_id.clone(),
            ..Default::default()
        };
        let Some(response) = exchange(remotes, cluster, question).await? else {
            return Ok(Passed::KeepsNone);
        };
        let (cluster_id, count) = (response.cluster_id, response.count);
        if let Some(recorded) = response.recorded_for_caller
            && purpose != Purpose::Look
        {
            missed::compare(remotes, cluster, &own_id, recorded).await?;
        }
        if cluster_id != id {
            if !is_storable(&cluster_id) {
                break;
            }
            id = cluster_id;
            continue;
        }
        if count < heard {
            let cluster = cluster.clone();
            return Err(Doubt::OldCopy(OldCopy {
                cluster,
                count,
                heard,
            }));
        }
        if purpose != Purpose::Look {
            let noted = store.queue_ack_set(HEARD, &key, count).await;
            noted.map_err(unavailable)?;
        }
        return Ok(Passed::Counted);
    }
    Err(Status::unavailable(format!("cluster {cluster} did not report its cluster ID")).into())
}

fn is_storable(cluster_id: &str) -> bool {
    cluster_id.len() <= ID_LENGTH_MAX && !cluster_id.contains('\0')
}
