//! Schedules that start a workflow each second, while clients pause them, let them go on, and have them make up for moments
//! of long ago.

use std::{sync::Arc, time::Duration};

use proto_ids::maps::HashMap;
use scenarios_load::{
    client::{ScheduleChange, Whose},
    script::Script,
};
use tokio::{task::JoinSet, time::Instant};
use tonic::{Code, Status};

use super::clients::{BETWEEN, PATIENCE, Traffic};
use crate::oracle::{Op, ScheduleOp};

/// How long a schedule runs, and how long it is paused, one after the other.
const RUNS: Duration = Duration::from_millis(2_300);
const PAUSES: Duration = Duration::from_millis(1_700);

/// A schedule that stays paused for this long after its last unpause is unpaused again.
const PAUSED_AGAIN: Duration = Duration::from_secs(20);

/// The moments that are made up for at a time.
const BACKFILLED: i64 = 3;

/// A schedule that has come so many moments further goes on.
const GOES_ON: u64 = 2;

/// The schedules of one client, until it is stopped. Every other one is never paused.
pub(super) async fn run(traffic: Arc<Traffic>, n: usize, home: usize) {
    let mut schedules = JoinSet::new();
    for k in 0..traffic.schedules {
        let traffic = traffic.clone();
        schedules.spawn(async move {
            let one = Ticking {
                traffic: &traffic,
                home,
                id: format!("ticking-{n}-{k}"),
            };
            one.live(k % 2 == 0).await;
        });
    }
    while schedules.join_next().await.is_some() {}
}

struct Ticking<'a> {
    traffic: &'a Traffic,
    home: usize,
    id: String,
}

impl Ticking<'_> {
    async fn live(&self, is_paused: bool) {
        if self.call(ScheduleOp::Create, 0).await.is_err() {
            return;
        }
        let stop = &self.traffic.stop;
        for round in 1_u32.. {
            if stop
                .run_until_cancelled(tokio::time::sleep(RUNS))
                .await
                .is_none()
            {
                break;
            }
            let first = i64::from(round) * 100;
            let backfill = ScheduleOp::Backfill {
                first,
                last: first + BACKFILLED - 1,
            };
            // A refusal that is final shows in what the judge finds.
            let _ = self.call(backfill, round).await;
            if is_paused {
                let _ = self.call(ScheduleOp::Pause, round).await;
                tokio::time::sleep(PAUSES).await;
                let _ = self.call(ScheduleOp::Unpause, round).await;
            }
        }
        self.catch_up().await;
        let _ = self.call(ScheduleOp::Delete, 0).await;
    }

    /// Waits until the schedule has started what was due when it was stopped. One that does not is judged by its last workflow.
    async fn catch_up(&self) {
        let deadline = Instant::now() + PATIENCE;
        let mut seen = HashMap::default();
        let mut at = self.home;
        while Instant::now() < deadline {
            let client = &self.traffic.sides[at].client;
            match client.schedule_progress(&self.id).await {
                Ok((last, is_paused)) => {
                    let now = (last, Instant::now());
                    let (before, since) = *seen.entry(at).or_insert(now);
                    let more = u64::try_from(last - before).unwrap_or(0);
                    if is_paused && PAUSED_AGAIN <= since.elapsed() {
                        // The checker accepts this call only if the clusters' clocks differed.
                        let _ = self.call(ScheduleOp::Unpause, 0).await;
                        seen.clear();
                    } else if more > since.elapsed().as_secs() + GOES_ON {
                        // Faster than the clock: it still makes up for a time in which it stood still.
                        seen.insert(at, now);
                    } else if more >= GOES_ON {
                        return self.await_end(at, last, deadline).await;
                    }
                }
                Err(_) => at = self.traffic.elsewhere(self.home, at),
            }
            tokio::time::sleep(BETWEEN).await;
        }
    }

    /// Waits until the workflow of a moment has ended: the runs of a drill are read next, and no list may have it yet.
    async fn await_end(&self, at: usize, moment: i64, deadline: Instant) {
        let moment = jiff::Timestamp::from_second(moment).unwrap_or_default();
        let id = format!("{}-{moment}", self.id);
        let client = &self.traffic.sides[at].client;
        // One that does not end is found by the judges.
        let _ = tokio::time::timeout_at(deadline, client.closing_event(&id, "", Whose::Any)).await;
    }

    /// Makes a call until it is acknowledged or refused for good.
    async fn call(&self, op: ScheduleOp, round: u32) -> Result<(), Status> {
        let request_id = format!("{}/{}/{round}", self.id, op.name());
        let (op, request_id) = (&op, &request_id);
        let call = |at: usize| async move {
            let side = &self.traffic.sides[at];
            let begun = Instant::now();
            let (client, id) = (&side.client, &self.id);
            let change =
                |change| async move { client.change_schedule(id, &change, request_id).await };
            let outcome = match *op {
                ScheduleOp::Create => {
                    client
                        .create_schedule(
                            id,
                            &Script::default().input(0),
                            Duration::from_secs(1),
                            Duration::ZERO,
                        )
                        .await
                }
                ScheduleOp::Pause => change(ScheduleChange::Pause).await,
                ScheduleOp::Unpause => change(ScheduleChange::Unpause).await,
                ScheduleOp::Backfill { first, last } => {
                    change(ScheduleChange::Backfill { first, last }).await
                }
                ScheduleOp::Delete => match client.delete_schedule(id).await {
                    // An earlier attempt of this call was carried out.
                    Err(status) if status.code() == Code::NotFound => Ok(()),
                    outcome => outcome,
                },
            };
            let made = Op::Schedule { change: op.clone() };
            let known = outcome.as_ref().copied();
            let oracle = &self.traffic.oracle;
            oracle.record(&side.cluster, made, id, "", begun.elapsed(), known);
            outcome
        };
        self.traffic.insist(self.home, call).await
    }
}
