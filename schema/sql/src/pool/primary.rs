//! Finds the host of a datastore that accepts writes, and logs in with the current password.
//!
//! A replaced primary may restart as writable. It is never chosen while this process has used a
//! later timeline, or while a host with one accepts writes.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use parking_lot::Mutex;
use schema_store::StoreError;
use tokio::time::timeout;

use super::{Activities, Connector, Generation, Pool, Purpose, Timeline, dial, reason};
use crate::{options::ServerOptions, password::RefreshedPassword};

/// How long the other hosts have to report a later timeline.
const COMPARE_WITHIN: Duration = Duration::from_secs(2);

/// The state that all pools of a datastore share.
pub(crate) struct Primary {
    /// The database product, for messages.
    product: &'static str,
    /// The address of each host, for messages.
    places: Vec<String>,
    last: Mutex<Choice>,
    password: Option<RefreshedPassword>,
    generation: Arc<Generation>,
    activities: Activities,
    lifetime: Option<Duration>,
}

/// What the accepted connections have led to.
#[derive(Clone, Default)]
struct Choice {
    /// The index of the host.
    host: Option<usize>,
    timeline: Option<Timeline>,
}

/// A session, and its server's timeline if the server reveals it.
type Opened<S> = (S, Option<Timeline>);

impl Primary {
    pub(crate) fn new(product: &'static str, places: Vec<String>, options: &ServerOptions) -> Self {
        let source = options.password_source.clone();
        Self {
            product,
            places,
            last: Mutex::default(),
            password: source.map(|source| RefreshedPassword::new(source, options.password.clone())),
            generation: Arc::default(),
            activities: Activities::default(),
            lifetime: options.connection_lifetime,
        }
    }

    /// Creates a pool whose connections are retired when the primary fails or changes.
    pub(crate) fn pool<C: Connector>(
        &self,
        connector: C,
        purpose: Purpose,
        size: u32,
    ) -> Arc<Pool<C>> {
        let mut limits = purpose.limits(size, self.lifetime);
        if !C::CLOSING_CANCELS {
            limits.drain_within = limits.deadline;
        }
        Pool::new(
            connector,
            limits,
            self.generation.clone(),
            self.activities.clone(),
        )
    }

    /// Returns a session that `attempt` opens on the primary. `attempt` receives the index of a
    /// host, and the password if it comes from a file or a command.
    pub(crate) async fn connect<S, F>(
        &self,
        attempt: impl Fn(usize, Option<String>) -> F,
    ) -> Result<S, StoreError>
    where
        F: Future<Output = Result<Opened<S>, StoreError>>,
    {
        let password = match &self.password {
            Some(password) => Some(password.current().await),
            None => None,
        };
        let attempt = |index| {
            let opening = attempt(index, password.clone());
            async move {
                let opened = opening.await?;
                self.check(&self.last.lock(), index, opened.1.as_ref())?;
                Ok(opened)
            }
        };
        let (hosts, last) = (self.places.len(), self.last.lock().clone());
        let connected = dial::first_success(hosts, last.host.unwrap_or(0), &attempt).await;
        let (mut index, (mut session, mut timeline)) =
            connected.map_err(|errors| self.explain(errors))?;
        // After a promotion the old primary is often silent, and must not delay the recovery.
        let is_promotion = (last.timeline.as_ref().zip(timeline.as_ref()))
            .is_some_and(|(before, now)| before.is_superseded_by(now));
        if last.host != Some(index) && timeline.is_some() && !is_promotion {
            let others: Vec<_> = (0..hosts).filter(|other| *other != index).collect();
            let attempts = others
                .iter()
                .map(|host| timeout(COMPARE_WITHIN, attempt(*host)));
            let attempts: Vec<_> = attempts.collect();
            for (host, opened) in others.iter().zip(join_all(attempts).await) {
                if let Ok(Ok((other, Some(later)))) = opened
                    && timeline.as_ref().is_some_and(|t| t.is_older_than(&later))
                {
                    (index, session, timeline) = (*host, other, Some(later));
                }
            }
        }
        self.choose(index, timeline)?;
        Ok(session)
    }

    fn choose(&self, index: usize, timeline: Option<Timeline>) -> Result<(), StoreError> {
        let mut last = self.last.lock();
        // A concurrent connection may have found a later timeline.
        self.check(&last, index, timeline.as_ref())?;
        if timeline.is_some() {
            last.timeline = timeline;
        }
        if last.host.replace(index).unwrap_or(0) != index {
            self.generation.advance();
            let host = &self.places[index];
            tracing::info!(host, "connected to another {} host", self.product);
        }
        Ok(())
    }

    fn check(
        &self,
        last: &Choice,
        index: usize,
        found: Option<&Timeline>,
    ) -> Result<(), StoreError> {
        match found.zip(last.timeline.as_ref()) {
            Some((found, used)) if found.is_superseded_by(used) => {
                Err(StoreError::Unavailable(format!(
                    "{} at {} is on a superseded timeline, and is missing the writes since a \
                     promotion: make it a replica of the current primary. If that primary is lost, \
                     stop Meridian, run `meridian schema restored`, then start it",
                    self.product, self.places[index]
                )))
            }
            _ => Ok(()),
        }
    }

    /// Joins the errors of all hosts. The result is `Invalid` only if no retry can help.
    fn explain(&self, errors: Vec<Option<StoreError>>) -> StoreError {
        let is_invalid = |error| matches!(error, &Some(StoreError::Invalid(_)));
        let all_invalid = errors.iter().all(is_invalid);
        let texts = errors.into_iter().zip(&self.places).map(|(error, place)| {
            error.map(reason).unwrap_or_else(|| {
                format!(
                    "{} at {place} did not respond within {} s: check that it is running, that \
                     no firewall blocks the connection, and that a pooler has free connections",
                    self.product,
                    dial::CONNECT_WITHIN.as_secs()
                )
            })
        });
        let text = texts.collect::<Vec<_>>().join("; ");
        match all_invalid {
            true => StoreError::Invalid(text),
            false => StoreError::Unavailable(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A host's timeline, or `None` if the host does not respond.
    type Host = Option<Timeline>;

    fn primary() -> Primary {
        let places = ["a", "b", "c"].map(String::from).into();
        Primary::new("SQL", places, &ServerOptions::default())
    }

    fn counted(number: u64) -> Host {
        Some(Timeline {
            number,
            ..Timeline::default()
        })
    }

    /// `server` has the timeline that `owner` stored.
    fn stored(server: &str, owner: &str, number: u64) -> Host {
        Some(Timeline {
            server: Some(server.into()),
            is_pending: server != owner,
            ..counted(number)?
        })
    }

    async fn chosen(primary: &Primary, hosts: [Host; 3]) -> Option<usize> {
        let attempt = |index: usize, _| {
            let host = hosts[index].clone();
            async move {
                match host {
                    Some(timeline) => Ok((index, Some(timeline))),
                    None => std::future::pending().await,
                }
            }
        };
        primary.connect(attempt).await.ok()
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_process_chooses_the_latest_timeline() {
        assert_eq!(
            chosen(&primary(), [counted(1), None, counted(2)]).await,
            Some(2)
        );
        let writable_replica = [stored("a", "a", 1), stored("b", "a", 1), None];
        assert_eq!(chosen(&primary(), writable_replica).await, Some(0));
    }

    #[tokio::test(start_paused = true)]
    async fn a_replaced_primary_is_refused_until_it_has_caught_up() {
        for [old, promoted, sibling, failed_back] in [
            [counted(1), counted(2), counted(1), counted(3)],
            [
                stored("a", "a", 1),
                stored("b", "a", 1),
                stored("c", "a", 1),
                stored("a", "b", 2),
            ],
        ] {
            let primary = primary();
            assert_eq!(chosen(&primary, [old.clone(), None, None]).await, Some(0));
            assert_eq!(
                chosen(&primary, [None, promoted.clone(), None]).await,
                Some(1)
            );
            assert_eq!(chosen(&primary, [old.clone(), None, sibling]).await, None);
            assert_eq!(chosen(&primary, [old, promoted, None]).await, Some(1));
            assert_eq!(chosen(&primary, [failed_back, None, None]).await, Some(0));
        }
    }
}
