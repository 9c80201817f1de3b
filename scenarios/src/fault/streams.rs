//! Whether all streams from one cluster to another carry what is written, and how much of it again when they break.

use std::time::Duration;

use anyhow::Context;
use futures::future::try_join_all;
use scenarios_load::{client::Whose, script::Script};
use tokio::time::Instant;

use super::{Done, Hands, poison::sum_of};
use crate::{oracle::Op, world::Link};

/// Enough to leave no host of a drill without one.
const WORKFLOWS: usize = 24;
/// Pause between two looks for one of them.
const LOOK_EVERY: Duration = Duration::from_millis(20);

impl Hands<'_> {
    /// Breaks all connections between clusters again and again; with a bound, judges how much was sent twice.
    pub(super) async fn reconnect(
        &self,
        times: u32,
        every: Duration,
        bound: Option<f64>,
    ) -> anyhow::Result<Done> {
        let before = match bound {
            Some(bound) => Some((bound, self.received_and_applied().await?)),
            None => None,
        };
        for nth in 0..times {
            if nth > 0 {
                tokio::time::sleep(every).await;
            }
            self.world.links.iter().for_each(Link::break_connections);
        }
        let Some((bound, before)) = before else {
            return Ok(Done::Plainly);
        };
        let after = self.received_and_applied().await?;
        let (received, applied) = (after.0 - before.0, after.1 - before.1);
        let held = applied > 0 && received as f64 <= bound * applied as f64;
        let text = format!("{received} tasks were received, {applied} of them applied");
        Ok(Done::Expected(held, text))
    }

    async fn received_and_applied(&self) -> anyhow::Result<(i64, i64)> {
        let mut text = String::new();
        for cluster in &self.world.clusters {
            text += &cluster.metrics().await?;
        }
        Ok((
            sum_of("replication_tasks_recv", &text),
            sum_of("replication_tasks_applied", &text),
        ))
    }

    /// Starts workflows all over the shards; each has to be in the other cluster in time.
    pub(super) async fn expect_streams(
        &self,
        (from, to): (&str, &str),
        within: Duration,
    ) -> anyhow::Result<Done> {
        let (writer, reader) = (&self.side(from)?.client, &self.side(to)?.client);
        let (begun, now) = (Instant::now(), self.timeline.clock().now_ms());
        let input = &Script::default().input(0);
        let arrivals = (0..WORKFLOWS).map(|nth| async move {
            let id = format!("stream-{now}-{nth}");
            let run = writer.start(&id, &id, input).await;
            let run = run.with_context(|| format!("cannot start workflow {id}"))?;
            self.oracle
                .record(from, Op::Start, &id, &run, begun.elapsed(), Ok(()));
            while reader.history(&id, &run, Whose::Own).await.is_err() && begun.elapsed() <= within
            {
                tokio::time::sleep(LOOK_EVERY).await;
            }
            anyhow::Ok(begun.elapsed())
        });
        let took = try_join_all(arrivals).await?;
        let late = took.iter().filter(|took| **took > within).count();
        let last = took.iter().max().map_or(0, Duration::as_millis);
        let text = match late {
            0 => format!("all {WORKFLOWS} writes on {from} reached {to} within {last} ms"),
            _ => format!(
                "{late} of {WORKFLOWS} writes on {from} did not reach {to} within {last} ms"
            ),
        };
        Ok(Done::Expected(late == 0, text))
    }
}
