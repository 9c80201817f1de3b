//! Moves the namespace to other clusters by the operator's command, and interrupts that.

use std::{pin::pin, time::Duration};

use tokio::time::{Instant, sleep, timeout};

use super::{Done, Hands, command::Typed};
use crate::definition::MoveStep;

/// Covers the recovery from earlier faults.
const MOVED_WITHIN: Duration = Duration::from_secs(400);
const AGAIN_AFTER: Duration = Duration::from_secs(1);
/// The longest time that an interrupted command keeps running.
const KILLED_WITHIN: Duration = Duration::from_secs(8);

/// As a shell reports a command that was killed.
const KILLED: u8 = 137;

enum Attempt {
    /// With the result of the other step.
    Interrupted(Done),
    Ended(u8),
}

impl Hands<'_> {
    pub(super) async fn move_namespace(&mut self, step: &MoveStep) -> anyhow::Result<Done> {
        let ask = &step.to[0];
        // The drill's workers poll every cluster.
        let mut line = format!(
            "namespace move --namespace {} --to {} --keep-for {}ms --timeout 60s --accept workers",
            self.side(ask)?.namespace(),
            step.to.join(","),
            step.keep_for.get().as_millis()
        );
        line.extend(step.back.then_some(" --back"));
        let words = Vec::from_iter(line.split(' '));
        let deadline = Instant::now() + MOVED_WITHIN;
        loop {
            let Typed { end, mut lines } = self.type_in(ask, &words)?;
            let mut printed = Vec::new();
            let attempt = {
                let reached = async {
                    while let Some(line) = lines.recv().await {
                        let is_due = step.is_interrupted_by(&line);
                        printed.push(line);
                        if is_due {
                            return Some(());
                        }
                    }
                    None
                };
                let mut end = pin!(end);
                tokio::select! {
                    biased;
                    Some(()) = reached => {
                        let killed_after = KILLED_WITHIN.mul_f64(self.chance.part().powi(2));
                        let (done, _) = tokio::join!(self.meanwhile(step), timeout(killed_after, end));
                        Attempt::Interrupted(done?)
                    }
                    code = &mut end => Attempt::Ended(code?),
                }
            };
            printed.extend(std::iter::from_fn(|| lines.try_recv().ok()));
            let code = match attempt {
                Attempt::Interrupted(done) => {
                    self.noted(ask, &words, KILLED, &printed);
                    return Ok(done);
                }
                Attempt::Ended(code) => code,
            };
            let said = self.noted(ask, &words, code, &printed);
            if code == 0 && step.at.is_some() {
                let text = format!("{}\nthe move never reported the phase", said.text);
                return Ok(Done::Expected(false, text));
            }
            if code == 0 || deadline <= Instant::now() {
                return Ok(Done::Expected(code == 0, said.text));
            }
            sleep(AGAIN_AFTER).await;
        }
    }

    async fn meanwhile(&mut self, step: &MoveStep) -> anyhow::Result<Done> {
        match &step.meanwhile {
            Some(action) => Box::pin(self.act(action)).await,
            None => Ok(Done::Plainly),
        }
    }
}
