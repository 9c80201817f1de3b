//! Planned failovers by the operator's command, with whatever else happens meanwhile.

use std::time::Duration;

use anyhow::Context;
use tokio::time::Instant;

use super::{
    Done, Hands,
    command::{COMMAND_MAX, Typed},
};
use crate::definition::{Action, Ends, Span, SwitchoverStep};

/// How long streams may take to stand again.
const STREAMS_WITHIN: Duration = Duration::from_secs(40);

/// A switchover as a drill wants it.
#[derive(Clone, Copy)]
pub(super) struct Planned<'a> {
    pub(super) to: &'a str,
    /// Where the command is typed.
    pub(super) ask: &'a str,
    pub(super) max_pause: Span,
    pub(super) ends: Ends,
    /// Begins as soon as the command tells of the step.
    pub(super) meanwhile: Option<(SwitchoverStep, &'a Action)>,
}

impl Hands<'_> {
    /// Types the command, and again where an operator would: as long as streams between clusters are missing after
    /// troubles, when a shard moved, and when it ended before what was to happen meanwhile. Nothing was changed then.
    pub(super) async fn switchover(&mut self, planned: Planned<'_>) -> anyhow::Result<Done> {
        let until = Instant::now() + STREAMS_WITHIN;
        loop {
            let done = self.attempt(planned).await?;
            let is_early = match &done {
                Done::Expected(false, said) => {
                    let says = |text| said.contains(text);
                    let is_expected = !self.troubles.is_empty() || planned.ends == Ends::Any;
                    says("during the comparison")
                        || (says("have no stream") && is_expected)
                        || (says("nothing was changed") && planned.ends == Ends::Any)
                }
                _ => false,
            };
            if !is_early || Instant::now() > until {
                return Ok(done);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Kills a cluster when the switchover reaches the step `at`. The command may then end in any
    /// way; the step fails only if the switchover never reaches `at`.
    pub(super) async fn interrupt_switchover(
        &mut self,
        to: &str,
        max_pause: Span,
        kill: &str,
        at: SwitchoverStep,
    ) -> anyhow::Result<Done> {
        let kill = Action::Kill {
            cluster: kill.to_owned(),
            service: None,
            count: None,
        };
        let planned = Planned {
            to,
            ask: to,
            max_pause,
            ends: Ends::Any,
            meanwhile: Some((at, &kill)),
        };
        self.switchover(planned).await
    }

    async fn attempt(&mut self, planned: Planned<'_>) -> anyhow::Result<Done> {
        let Planned { to, ask, ends, .. } = planned;
        let pause = format!("{}ms", planned.max_pause.get().as_millis());
        let namespace = self.side(ask)?.namespace();
        let words = [
            "namespace",
            "switchover",
            "--to",
            to,
            "--max-pause",
            &pause,
            "--namespace",
            &namespace,
            // The next step must see the state directly after the move.
            "--wait=0s",
        ];
        let Typed { end, mut lines } = self.type_in(ask, &words)?;
        let mut printed = Vec::new();
        let mut happened = None;
        let followed = async {
            while let Some(line) = lines.recv().await {
                let is_told = |at: SwitchoverStep| {
                    let is_named = line.split_whitespace().nth(1) == Some(at.as_str());
                    // A switchover that is refused is done as well.
                    is_named && (at != SwitchoverStep::Done || line.contains("is active"))
                };
                let reached = planned.meanwhile.filter(|(at, _)| is_told(*at));
                printed.push(line);
                if let Some((_, action)) = reached
                    && happened.is_none()
                {
                    happened = Some(Box::pin(self.act(action)).await?);
                }
            }
            anyhow::Ok(())
        };
        let (ended, followed) = tokio::join!(tokio::time::timeout(COMMAND_MAX, end), followed);
        followed?;
        let code = ended
            .with_context(|| format!("the switchover did not finish within {COMMAND_MAX:?}"))??;
        let said = self.noted(ask, &words, code, &printed);
        let (is_other_good, other) = match (planned.meanwhile, happened) {
            (Some((at, _)), None) => (
                false,
                format!("\nthe switchover never reported phase {}", at.as_str()),
            ),
            (_, Some(Done::Expected(held, text))) => (held, format!("\nmeanwhile: {text}")),
            _ => (true, String::new()),
        };
        // Who waited in vain has held writes back, and has to say for how long.
        let hides_pause = ends == Ends::RolledBack && said.text.contains("paused for 0 ms");
        Ok(Done::Expected(
            ends.is(said.code) && is_other_good && !hides_pause,
            said.text + &other,
        ))
    }
}
