//! The steps that check the active cluster and the flow of replication.

use std::time::Duration;

use anyhow::Context;
use proto_messages::temporal::api::enums::v1::ReplicationState;
use scenarios_load::{
    client::Whose,
    script::{Script, Step as ScriptStep},
};
use tokio::{task::JoinSet, time::Instant};

use super::{Done, Hands};
use crate::{definition::Flow, oracle::Op, reading, workload::Markers, world};

impl Hands<'_> {
    pub(super) async fn expect_active(&self, wanted: Option<&str>, within: Duration) -> Done {
        let begun = Instant::now();
        loop {
            let asked = self.sides.iter().map(|side| async {
                match world::describe(&side.client).await {
                    Ok(described) => {
                        let replication = described.replication_config.unwrap_or_default();
                        let is_held = replication.state() == ReplicationState::Handover;
                        let active = replication.active_cluster_name;
                        let held = if is_held { ", writes paused" } else { "" };
                        let text = format!("{} reports {active}{held}", side.cluster);
                        ((!is_held).then_some(active), text)
                    }
                    Err(status) => (None, format!("{}: {}", side.cluster, status.message())),
                }
            });
            let said = futures::future::join_all(asked).await;
            let first = said.first().and_then(|(active, _)| active.as_deref());
            let wanted = wanted.or(first).unwrap_or_default();
            let is_agreed = said.iter().all(|(a, _)| a.as_deref() == Some(wanted));
            if is_agreed || begun.elapsed() > within {
                let words: Vec<_> = said.into_iter().map(|(_, word)| word).collect();
                let after = begun.elapsed().as_millis();
                let text = format!("after {after} ms: {}", words.join("; "));
                return Done::Expected(is_agreed, text);
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    pub(super) async fn wait_converged(&self, within: Duration) -> Done {
        // While the load goes on new runs appear all the time: what is asked is that everything begun
        // before this step becomes equal, so only calls made so far count.
        let mut pending = reading::runs_of(&self.oracle.calls());
        let all = pending.len();
        let begun = Instant::now();
        loop {
            let reads = self
                .sides
                .iter()
                .map(|side| reading::histories(side, &pending));
            let read = futures::future::join_all(reads).await;
            pending.retain(|key| !read.iter().all(|h| h.runs.contains_key(key)));
            // A client may have deleted one since.
            let kept = reading::runs_of(&self.oracle.calls());
            pending.retain(|key| kept.contains(key));
            if pending.is_empty() {
                return Done::Expected(true, format!("all {all} runs are in every cluster"));
            }
            if begun.elapsed() > within {
                let some: Vec<&str> = pending.iter().take(5).map(|k| k.0.as_str()).collect();
                let text = format!(
                    "{} of {all} runs are missing from a cluster, including {}",
                    pending.len(),
                    some.join(", ")
                );
                return Done::Expected(false, text);
            }
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
    }

    pub(super) async fn expect_replication(
        &self,
        from: &str,
        to: &str,
        flow: Flow,
        within: Duration,
    ) -> anyhow::Result<Done> {
        let (writer, reader) = (self.side(from)?, self.side(to)?);
        let id = format!("probe-{}", self.timeline.clock().now_ms());
        let input = Script {
            steps: vec![ScriptStep::Signals(1)],
            ..Default::default()
        }
        .input(0);
        let begun = Instant::now();
        let run = writer
            .client
            .start(&id, &id, &input)
            .await
            .with_context(|| format!("cannot write to {from}"))?;
        self.oracle
            .record(from, Op::Start, &id, &run, begun.elapsed(), Ok(()));
        let marker = format!("arrived-{id}");
        let signal_begun = Instant::now();
        writer.client.signal(&id, &marker, &marker).await?;
        let op = Op::Signal {
            name: marker.clone(),
        };
        self.oracle
            .record(from, op, &id, "", signal_begun.elapsed(), Ok(()));
        let markers = Markers::default();
        let mut following = JoinSet::new();
        following.spawn(
            markers
                .clone()
                .follow(reader.client.clone(), id.clone(), run),
        );
        let sent = Instant::now();
        while sent.elapsed() < within && markers.seen(&marker).is_none() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let seen = markers.seen(&marker);
        let text = match seen {
            Some(at) => format!(
                "a write on {from} reached {to} after {} ms",
                at.saturating_duration_since(sent).as_millis()
            ),
            None => format!(
                "a write on {from} did not reach {to} within {} s",
                within.as_secs()
            ),
        };
        // Whether the reader lives is another matter than whether the write arrived.
        let alive = reader
            .client
            .history("probe-lag", "", Whose::Own)
            .await
            .is_ok();
        let held = match flow {
            Flow::Arrives => seen.is_some(),
            Flow::Blocked => seen.is_none() && alive,
        };
        Ok(Done::Expected(held, text))
    }
}
