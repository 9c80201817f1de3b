//! Whether all streams from one cluster to another carry what is written.

use std::time::Duration;

use anyhow::Context;
use futures::future::try_join_all;
use scenarios_load::{client::Whose, script::Script};
use tokio::time::Instant;

use super::{Done, Hands};
use crate::oracle::Op;

/// Enough to leave no host of a drill without one.
const WORKFLOWS: usize = 24;
/// Pause between two looks for one of them.
const LOOK_EVERY: Duration = Duration::from_millis(20);

impl Hands<'_> {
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
            let run = run.with_context(|| format!("start {id}"))?;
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
            0 => format!("{WORKFLOWS} writes on {from} were all on {to} after {last} ms"),
            _ => format!("{late} of {WORKFLOWS} writes on {from} were not on {to} after {last} ms"),
        };
        Ok(Done::Expected(late == 0, text))
    }
}
