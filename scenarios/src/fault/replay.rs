//! A cluster dies while its dead letters are replayed. Each is still there afterwards, or has had its effect.

use std::{collections::BTreeSet, time::Duration};

use scenarios_load::client::Whose;
use serde::Deserialize;
use tokio::time::Instant;

use super::{Done, Hands};
use crate::{check::RunKey, reading};

/// How many letters are made, beside those that are there.
const LETTERS: usize = 16;
/// How long a run may take to be as far as it was at its source.
const PATIENCE: Duration = Duration::from_secs(40);
/// Pause between two looks at a run.
const LOOK_EVERY: Duration = Duration::from_millis(300);
/// The latest moment of the crash after the first letter was seen to be gone: about what one letter takes.
const CRASH_WITHIN: Duration = Duration::from_millis(10);

/// A message as `dlq read` prints it.
#[derive(Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct Letter {
    message_id: i64,
    workflow_id: String,
    run_id: String,
}

impl Letter {
    fn run(&self) -> RunKey {
        (self.workflow_id.clone(), self.run_id.clone())
    }
}

impl Hands<'_> {
    /// Has letters come about, types `dlq replay`, kills the cluster when the first letter has left, and starts it again.
    pub(super) async fn crash_in_replay(&mut self, at: &str, from: &str) -> anyhow::Result<Done> {
        let made = self.make_letters(from, at, LETTERS).await?;
        let before = self.letters(at, from).await?;
        let runs = before.iter().map(Letter::run).collect();
        let at_source = reading::histories(self.side(from)?, &runs).await;
        let replay = self.type_in(at, &["dlq", "replay", "--source-cluster", from])?;
        tokio::select! {
            biased;
            ended = replay.ended("dlq replay") => drop(ended?),
            seen = self.one_has_left(at, from, &before) => seen?,
        }
        let world = self.world.cluster_mut(at)?;
        world.kill(None, None).await;
        world.start()?;
        world.wait_ready().await?;
        let after = self.letters(at, from).await?;
        let last = before.last().map_or(0, |letter| letter.message_id);
        let mut old = after.iter().filter(|letter| letter.message_id <= last);
        if let Some(changed) = old.find(|letter| !before.contains(letter)) {
            return Ok(Done::Expected(
                false,
                format!("{changed:?} was not in the DLQ before the replay"),
            ));
        }
        let begun = Instant::now();
        for (run, events) in &at_source.runs {
            while !self.is_kept((at, from), run, events.len()).await? {
                if begun.elapsed() > PATIENCE {
                    let text = format!(
                        "{at} has neither the complete run {run:?} nor a dead letter for it"
                    );
                    return Ok(Done::Expected(false, text));
                }
                tokio::time::sleep(LOOK_EVERY).await;
            }
        }
        let (all, left) = (before.len(), before.intersection(&after).count());
        let text = format!("{left} of {all} dead letters remain; the others were applied");
        self.end_all(from, &made).await?;
        // Otherwise the crash was not in the middle.
        Ok(Done::Expected(0 < left && left < all, text))
    }

    async fn letters(&self, at: &str, from: &str) -> anyhow::Result<BTreeSet<Letter>> {
        self.read_json(at, "read", &["--source-cluster", from])
            .await
    }

    async fn one_has_left(
        &self,
        at: &str,
        from: &str,
        before: &BTreeSet<Letter>,
    ) -> anyhow::Result<()> {
        while before.is_subset(&self.letters(at, from).await?) {}
        tokio::time::sleep(CRASH_WITHIN.mul_f64(self.chance.part())).await;
        Ok(())
    }

    /// Whether so many events of a run have arrived, or a letter stands for them, or its source has deleted it.
    async fn is_kept(
        &self,
        (at, from): (&str, &str),
        run: &RunKey,
        events: usize,
    ) -> anyhow::Result<bool> {
        let (here, source) = (&self.side(at)?.client, &self.side(from)?.client);
        let held = here.history(&run.0, &run.1, Whose::Own).await;
        if held.is_ok_and(|held| held.len() >= events) {
            return Ok(true);
        }
        let letters = self.letters(at, from).await?;
        if letters.iter().any(|letter| letter.workflow_id == run.0) {
            return Ok(true);
        }
        let there = source.history(&run.0, &run.1, Whose::Own).await;
        Ok(there.is_err_and(|status| status.code() == tonic::Code::NotFound))
    }
}
