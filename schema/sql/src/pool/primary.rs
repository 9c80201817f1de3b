//! Finds the host of a datastore that accepts writes, and logs in with the current password.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use schema_store::StoreError;

use super::{Connector, Generation, Pool, Purpose, dial, reason};
use crate::{options::ServerOptions, password::RefreshedPassword};

/// The state that all pools of a datastore share.
pub(crate) struct Primary {
    /// The database product, for messages.
    product: &'static str,
    /// The address of each host, for messages.
    places: Vec<String>,
    /// The index of the host that last accepted a connection.
    last: AtomicUsize,
    password: Option<RefreshedPassword>,
    generation: Arc<Generation>,
    lifetime: Option<Duration>,
}

impl Primary {
    pub(crate) fn new(product: &'static str, places: Vec<String>, options: &ServerOptions) -> Self {
        let source = options.password_source.clone();
        Self {
            product,
            places,
            last: AtomicUsize::new(0),
            password: source.map(|source| RefreshedPassword::new(source, options.password.clone())),
            generation: Arc::default(),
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
        Pool::new(connector, limits, self.generation.clone())
    }

    /// Returns the first session that `attempt` opens. `attempt` receives the index of a host, and
    /// the password if it comes from a file or a command.
    pub(crate) async fn connect<S, F>(
        &self,
        attempt: impl Fn(usize, Option<String>) -> F,
    ) -> Result<S, StoreError>
    where
        F: Future<Output = Result<S, StoreError>>,
    {
        let password = match &self.password {
            Some(password) => Some(password.current().await),
            None => None,
        };
        let attempt = |index| attempt(index, password.clone());
        let last = self.last.load(Ordering::Relaxed);
        let connected = dial::first_success(self.places.len(), last, attempt).await;
        let (index, session) = connected.map_err(|errors| self.explain(errors))?;
        if self.last.swap(index, Ordering::Relaxed) != index {
            self.generation.advance();
            let host = &self.places[index];
            tracing::info!(host, "connected to another {} host", self.product);
        }
        Ok(session)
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
