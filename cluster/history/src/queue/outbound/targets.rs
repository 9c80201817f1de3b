//! The targets of callbacks and of Nexus operations. One that does not answer is left alone for a while, and none takes all the
//! places that there are for such calls.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use proto_ids::maps::HashMap;
use tokio::time::Instant;

/// Calls under way at once, over all targets: half of what the kernel has places for.
const CALLS_MAX: usize = 512;
/// Calls of one namespace at once.
const CALLS_PER_NAMESPACE: usize = 200;
/// Calls to one target at once.
const CALLS_PER_TARGET: usize = 100;
/// So many calls in a row have to fail before a target is left alone.
const FAILURES_MAX: u32 = 6;
/// For how long.
const ALONE: Duration = Duration::from_secs(60);

/// All targets. Clones share them.
#[derive(Clone, Default)]
pub struct Targets(Arc<Mutex<Known>>);

#[derive(Default)]
struct Known {
    under_way: usize,
    /// The same by namespace, of those that have any.
    of_namespace: HashMap<String, usize>,
    /// Those that are called now or failed last, by namespace and address.
    targets: HashMap<(String, String), Target>,
}

#[derive(Default)]
struct Target {
    under_way: usize,
    failures: u32,
    /// When it may be called again.
    alone_until: Option<Instant>,
}

/// A call under way.
pub struct Turn {
    known: Arc<Mutex<Known>>,
    key: (String, String),
}

impl Targets {
    /// Whether so many calls to the target have failed in a row that further calls are suspended.
    pub fn is_failing(&self, namespace: &str, url: &str) -> bool {
        let key = (namespace.to_owned(), address(url).to_owned());
        let known = self.0.lock();
        let target = known.targets.get(&key);
        target.is_some_and(|target| target.alone_until.is_some())
    }

    /// Lets a call begin, or says how long it has to wait. After its time alone a target gets one call, on which the others
    /// depend.
    pub fn enter(&self, namespace: &str, url: &str) -> Result<Turn, Duration> {
        let key = (namespace.to_owned(), address(url).to_owned());
        let mut known = self.0.lock();
        let own = known
            .of_namespace
            .get(namespace)
            .copied()
            .unwrap_or_default();
        if known.under_way >= CALLS_MAX || own >= CALLS_PER_NAMESPACE {
            return Err(Duration::ZERO);
        }
        let target = known.targets.entry(key.clone()).or_default();
        let most = match target.alone_until {
            Some(until) if until > Instant::now() => return Err(until - Instant::now()),
            Some(_) => 1,
            None => CALLS_PER_TARGET,
        };
        if target.under_way >= most {
            return Err(Duration::ZERO);
        }
        target.under_way += 1;
        known.under_way += 1;
        known.of_namespace.insert(namespace.to_owned(), own + 1);
        Ok(Turn {
            known: self.0.clone(),
            key,
        })
    }
}

impl Turn {
    /// The call ended; the target answered it, or not.
    pub fn end(self, is_answered: bool) {
        let mut known = self.known.lock();
        let Some(target) = known.targets.get_mut(&self.key) else {
            return;
        };
        if is_answered {
            target.failures = 0;
            target.alone_until = None;
            return;
        }
        target.failures = target.failures.saturating_add(1);
        if target.failures >= FAILURES_MAX {
            target.alone_until = Some(Instant::now() + ALONE);
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut known = self.known.lock();
        known.under_way -= 1;
        match known.of_namespace.get_mut(&self.key.0) {
            Some(own @ 2..) => *own -= 1,
            _ => drop(known.of_namespace.remove(&self.key.0)),
        }
        if let Some(target) = known.targets.get_mut(&self.key) {
            target.under_way -= 1;
            if target.under_way == 0 && target.failures == 0 {
                known.targets.remove(&self.key);
            }
        }
    }
}

/// Scheme, host and port.
fn address(url: &str) -> &str {
    let host = url.find("://").map_or(0, |at| at + 3);
    let end = url[host..].find(['/', '?', '#']);
    end.map_or(url, |end| &url[..host + end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_target_that_does_not_answer_is_left_alone_and_others_are_not() {
        let targets = Targets::default();
        let enter = |url: &str| targets.enter("n", url);
        for _ in 0..FAILURES_MAX {
            enter("http://a:1/x").expect("a turn").end(false);
        }
        assert_eq!(enter("http://a:1/y?z").err(), Some(ALONE));
        enter("http://b:1").expect("a turn").end(true);
        tokio::time::advance(ALONE).await;
        let trial = enter("http://a:1").expect("one call as a trial");
        assert_eq!(enter("http://a:1").err(), Some(Duration::ZERO));
        trial.end(false);
        assert_eq!(enter("http://a:1").err(), Some(ALONE));
        tokio::time::advance(ALONE).await;
        enter("http://a:1").expect("another").end(true);

        let turns: Vec<_> = (0..CALLS_PER_TARGET)
            .map(|_| enter("http://a:1").expect("a turn"))
            .collect();
        assert!(enter("http://a:1").is_err() && enter("http://b:1").is_ok());
        drop(turns);
        let turns: Vec<_> = (0..CALLS_MAX)
            .filter_map(|n| enter(&n.to_string()).ok())
            .collect();
        assert_eq!(turns.len(), CALLS_PER_NAMESPACE);
        assert!(targets.enter("another", "http://a:1").is_ok());
        drop(turns);
        let known = targets.0.lock();
        assert!(known.targets.is_empty() && known.of_namespace.is_empty());
    }
}
