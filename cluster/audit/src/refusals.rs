//! Entries that nobody waits for: refused calls, told of while they are few, and changes that the server only observes.

use std::time::Duration;

use cluster_audit_entry::Entry;
use parking_lot::Mutex as Lock;
use tokio::{
    sync::{
        Mutex,
        mpsc::{Receiver, Sender, channel},
    },
    time::Instant,
};

use crate::{Action, Actor, AuditLog, of};

/// Refusals that have an entry each.
const AT_ONCE: u32 = 20;
/// After that many there is one in so much time: 1,440 a day.
const THEN_EVERY: Duration = Duration::from_secs(60);

pub(crate) struct Refusals {
    allowance: Lock<Allowance>,
    to_write: Sender<Entry>,
    written: Mutex<Receiver<Entry>>,
}

#[derive(Default)]
struct Allowance {
    used: u32,
    /// When the last one was given back.
    since: Option<Instant>,
    untold: u64,
}

impl Default for Refusals {
    fn default() -> Self {
        let (to_write, written) = channel(2 * AT_ONCE as usize);
        Self {
            allowance: Lock::default(),
            to_write,
            written: Mutex::new(written),
        }
    }
}

impl Allowance {
    /// Whether a refusal is told of, and then how many before it were not.
    fn take(&mut self, now: Instant) -> Option<u64> {
        let since = *self.since.get_or_insert(now);
        let back = (now - since).as_secs() / THEN_EVERY.as_secs();
        let back = u32::try_from(back).unwrap_or(u32::MAX);
        self.used = self.used.saturating_sub(back);
        self.since = match self.used {
            0 => Some(now),
            _ => Some(since + THEN_EVERY * back),
        };
        if self.used >= AT_ONCE {
            self.untold += 1;
            return None;
        }
        self.used += 1;
        Some(std::mem::take(&mut self.untold))
    }
}

impl AuditLog {
    /// Notes a call that was refused, if there are not too many. Does not wait.
    pub fn refused(&self, actor: &Actor, action: Action, reason: &str) {
        let refusals = &self.0.refusals;
        let Some(untold) = refusals.allowance.lock().take(Instant::now()) else {
            return;
        };
        let entry = Entry {
            result: format!("refused: {reason}"),
            untold,
            ..of(actor, action)
        };
        if refusals.to_write.try_send(entry).is_err() {
            refusals.allowance.lock().untold += 1 + untold;
        }
    }

    /// Notes a change that was made outside and has taken effect, and the target as it is now. Does not wait.
    pub fn happened(&self, actor: &Actor, action: Action, after: String) {
        let entry = Entry {
            result: "done".to_owned(),
            after,
            ..of(actor, action)
        };
        if let Err(full) = self.0.refusals.to_write.try_send(entry) {
            tracing::warn!(
                what = full.into_inner().what,
                "dropped an audit entry: the audit log writer is behind"
            );
        }
    }

    pub(crate) async fn write_refusals(&self) {
        let mut written = self.0.refusals.written.lock().await;
        while let Some(entry) = written.recv().await {
            let what = entry.what.clone();
            if let Err(error) = self.append(entry).await {
                tracing::warn!(what, %error, "cannot write an audit entry");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_counted_and_not_told() {
        let (mut allowance, begun) = (Allowance::default(), Instant::now());
        let mut told = |seconds| allowance.take(begun + Duration::from_secs(seconds));
        for _ in 0..AT_ONCE {
            assert_eq!(told(0), Some(0));
        }
        assert_eq!([told(0), told(30), told(59)], [None; 3]);
        assert_eq!([told(60), told(61)], [Some(3), None]);
        assert_eq!([told(180), told(180), told(180)], [Some(1), Some(0), None]);
        // A quiet day does not allow more than there was at first.
        let later = (0..AT_ONCE + 5).filter_map(|_| told(86_400)).count();
        assert_eq!(later, AT_ONCE as usize);
    }
}
