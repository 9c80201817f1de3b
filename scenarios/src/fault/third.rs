//! The number that a forced failover tells of a third cluster, against the histories that the two clusters show.

use std::time::Duration;

use anyhow::Context;
use proto_messages::schedule;
use serde_json::Value;
use tokio::time::Instant;

use super::{Done, Hands};
use crate::{reading, world::NAMESPACE};

/// Pause before both are counted again.
const AGAIN_AFTER: Duration = Duration::from_secs(1);

impl Hands<'_> {
    /// Counts until the two numbers agree: lists lag, and streams may still bring something.
    pub(super) async fn expect_third(
        &self,
        to: &str,
        third: &str,
        within: Duration,
    ) -> anyhow::Result<Done> {
        let begun = Instant::now();
        loop {
            let (told, read) = (
                self.told_ahead(to, third).await?,
                self.read_ahead(to, third).await?,
            );
            let is_right = told.is_some_and(|told| told > 0) && told == read;
            if is_right || begun.elapsed() > within {
                let number = |runs: Option<u64>| {
                    runs.map_or("an unknown number of".to_owned(), |runs| runs.to_string())
                };
                let text = format!(
                    "the failover forecast reports {} runs; the histories show {} runs",
                    number(told),
                    number(read)
                );
                return Ok(Done::Expected(is_right, text));
            }
            tokio::time::sleep(AGAIN_AFTER).await;
        }
    }

    /// Runs of which the command says that events are lacking.
    async fn told_ahead(&self, to: &str, third: &str) -> anyhow::Result<Option<u64>> {
        let line = format!(
            "namespace failover --to {to} --dry-run --accept-unknown -o json -n {NAMESPACE}"
        );
        let words: Vec<_> = line.split(' ').collect();
        let (code, printed) = self.type_in(to, &words)?.ended(&line).await?;
        if code != 0 {
            return Ok(None);
        }
        let report: Value = serde_json::from_str(&printed.join("\n"))
            .context("cannot parse the failover forecast")?;
        let mut thirds = report["thirds"].as_array().into_iter().flatten();
        let found = thirds
            .find(|one| one["cluster"] == third)
            .map(|one| &one["target_lacks"]);
        let Some(found) = found.filter(|found| found["known"] == true) else {
            return Ok(None);
        };
        // No history shows these.
        let unseen = ["lacks state of an activity", "is not current"];
        let runs = found["runs"].as_array().into_iter().flatten();
        let unseen = runs.filter(|run| unseen.iter().any(|what| run["what"] == *what));
        Ok(found["lacking_runs"]
            .as_u64()
            .map(|all| all - unseen.count() as u64))
    }

    /// Runs of the third cluster whose last event the target does not show.
    async fn read_ahead(&self, to: &str, third: &str) -> anyhow::Result<Option<u64>> {
        let (to, third) = (self.side(to)?, self.side(third)?);
        let schedules = format!("TemporalNamespaceDivision = '{}'", schedule::DIVISION);
        let lists = (
            reading::listed(third, "").await,
            reading::listed(third, &schedules).await,
        );
        let (Ok(mut runs), Ok(schedules)) = lists else {
            return Ok(None);
        };
        runs.extend(schedules);
        let (has, target) = tokio::join!(
            reading::histories(third, &runs),
            reading::histories(to, &runs)
        );
        let ahead = has.runs.iter().filter(|(run, events)| {
            let last = events.last().map(|event| (event.event_id, event.version));
            let mut held = target.runs.get(*run).into_iter().flatten();
            !held.any(|event| Some((event.event_id, event.version)) == last)
        });
        let is_read = has.unreadable.is_empty() && target.unreadable.is_empty();
        Ok(is_read.then(|| ahead.count() as u64))
    }
}
