//! A connection pool for database servers that can fail over, stop responding or turn read-only.
//!
//! Every statement has a deadline. A timeout or a fatal error retires the connection together with
//! all older ones, since they lead to the same server. The driver's pool has neither rule, and it
//! pings after each use, which doubles the round trips. A deadline starts again whenever the server
//! confirms that the statement waits for a lock or a commit, since a retry would only wait behind it.
//! A statement fails before its deadline if the server shows that its connection is lost.
//!
//! Nothing here is specific to one database; a [`Connector`] supplies that.

use std::{
    collections::BTreeMap,
    io,
    pin::{Pin, pin},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use schema_store::StoreError;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, timeout, timeout_at},
};

mod activity;
mod deadlines;
mod dial;
mod loss;
mod primary;
mod purpose;
mod timeline;

use activity::{Activities, Snapshot};
pub(crate) use activity::{Activity, Backend};
use deadlines::{Deadlines, while_waiting};
pub(crate) use primary::Primary;
pub(crate) use purpose::{CANCEL_AFTER, Purpose, QUERY_WITHIN};
pub(crate) use timeline::Timeline;

/// A connection that was unused for this long is checked before its next use.
pub(crate) const CHECK_AFTER: Duration = Duration::from_secs(10);
/// How long a caller waits for a free connection.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// How long the rollback of an idle transaction may take.
const ROLL_BACK_WITHIN: Duration = Duration::from_secs(4);
/// How long an orderly close may take.
const CLOSE_WITHIN: Duration = Duration::from_secs(1);

/// Opens and cleans up the sessions of one kind of database.
pub(crate) trait Connector: Send + Sync + 'static {
    /// An open connection of the driver.
    type Session: Send + 'static;

    /// Whether closing a connection cancels its statement. If not, only [`Self::drain`] can.
    const CLOSING_CANCELS: bool;

    /// Opens a session, within a deadline of its own.
    fn connect(&self) -> impl Future<Output = Result<Self::Session, StoreError>> + Send;

    /// Rolls back the open transaction of an idle session.
    fn roll_back(session: &mut Self::Session) -> impl Future<Output = sqlx::Result<()>> + Send;

    /// Waits for the statement of a caller that left, and rolls back a transaction if one is open.
    fn drain(&self, session: &mut Self::Session) -> impl Future<Output = sqlx::Result<()>> + Send;

    /// Returns the backend that runs the session's statements.
    fn backend(session: &Self::Session) -> Backend;

    /// Returns the server's backends that are not known to be idle, by id.
    fn busy_backends(
        session: &mut Self::Session,
    ) -> impl Future<Output = sqlx::Result<BTreeMap<i64, Activity>>> + Send;

    /// Tells the server that the session ends.
    fn close(session: Self::Session) -> impl Future<Output = ()> + Send;

    /// Whether the error means that the session, or its server, can no longer be used.
    fn is_fatal(error: &sqlx::Error) -> bool;
}

/// The limits of a pool.
pub(crate) struct Limits {
    /// Maximum number of connections.
    pub(crate) size: u32,
    /// The age after which a connection is not used again.
    pub(crate) lifetime: Option<Duration>,
    /// The initial deadline of a statement.
    pub(crate) deadline: Duration,
    /// How long a statement may outlive its caller before its connection is closed.
    pub(crate) drain_within: Duration,
    /// Whether a late statement is checked for a lost connection, which costs a login.
    pub(crate) checks_for_loss: bool,
}

/// Counts the failures of a server. All its pools share it, and reuse only connections that were
/// opened since the last failure.
#[derive(Default)]
pub(crate) struct Generation(AtomicU64);

/// Connections that are opened when needed.
pub(crate) struct Pool<C: Connector> {
    connector: C,
    limits: Limits,
    generation: Arc<Generation>,
    activities: Activities,
    deadlines: Deadlines,
    idle: Mutex<Vec<Open<C::Session>>>,
    permits: Arc<Semaphore>,
}

/// A connection in use. Dropping it rolls back its transaction and returns it to the pool.
pub(crate) struct Connection<C: Connector> {
    pool: Arc<Pool<C>>,
    /// `None` only during `drop`.
    held: Option<(Open<C::Session>, OwnedSemaphorePermit)>,
    state: State,
    /// Set before a transaction begins, and cleared after it has ended.
    pub(crate) in_transaction: bool,
    /// The time since the connection was last taken from the pool, or opened.
    pub(crate) unused_for: Duration,
}

struct Open<S> {
    session: S,
    generation: u64,
    since: Instant,
    last_taken: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Idle,
    Running,
    Broken,
}

impl Generation {
    fn current(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Retires all existing connections.
    pub(crate) fn advance(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    /// Retires a generation. A late failure of an older one does not affect its replacements.
    fn retire(&self, failed: u64) {
        self.0.fetch_max(failed + 1, Ordering::Relaxed);
    }
}

impl<C: Connector> Pool<C> {
    fn new(
        connector: C,
        limits: Limits,
        generation: Arc<Generation>,
        activities: Activities,
    ) -> Arc<Self> {
        Arc::new(Self {
            connector,
            generation,
            activities,
            deadlines: Deadlines::new(limits.deadline),
            idle: Mutex::default(),
            permits: Arc::new(Semaphore::new(limits.size as usize)),
            limits,
        })
    }

    pub(crate) fn connector(&self) -> &C {
        &self.connector
    }

    /// Returns an idle connection, or a new one.
    ///
    /// # Errors
    ///
    /// Always `Unavailable`, even for a rejected login: the caller's request is not at fault.
    pub(crate) async fn take(self: &Arc<Self>) -> Result<Connection<C>, StoreError> {
        let Ok(Ok(permit)) = timeout(WAIT_MAX, self.permits.clone().acquire_owned()).await else {
            return Err(StoreError::Unavailable(format!(
                "no database connection became free within {} s: the database is slow or cannot be \
                 reached, or maxConns is too low",
                WAIT_MAX.as_secs()
            )));
        };
        if let Some(open) = self.take_idle() {
            return Ok(self.lend(open, permit));
        }
        // In a task, so that callers with deadlines shorter than a login still fill the pool.
        let pool = self.clone();
        let opened = tokio::spawn(async move {
            let generation = pool.generation.current();
            let open = Open {
                session: pool.connector.connect().await?,
                generation,
                since: Instant::now(),
                last_taken: Instant::now(),
            };
            Ok(pool.lend(open, permit))
        });
        match opened.await {
            Ok(opened) => opened.map_err(|error| StoreError::Unavailable(reason(error))),
            Err(error) => Err(StoreError::Unavailable(format!("cannot connect: {error}"))),
        }
    }

    fn take_idle(&self) -> Option<Open<C::Session>> {
        let mut idle = self.idle.lock();
        for retired in idle.extract_if(.., |open| self.is_retired(open)) {
            tokio::spawn(timeout(CLOSE_WITHIN, C::close(retired.session)));
        }
        idle.pop()
    }

    fn is_retired(&self, open: &Open<C::Session>) -> bool {
        let is_old = |lifetime| open.since.elapsed() >= lifetime;
        open.generation != self.generation.current() || self.limits.lifetime.is_some_and(is_old)
    }

    fn lend(
        self: &Arc<Self>,
        mut open: Open<C::Session>,
        permit: OwnedSemaphorePermit,
    ) -> Connection<C> {
        let now = Instant::now();
        let unused_for = now.duration_since(open.last_taken);
        open.last_taken = now;
        Connection {
            pool: self.clone(),
            held: Some((open, permit)),
            state: State::Idle,
            in_transaction: false,
            unused_for,
        }
    }

    /// Boxed, so that the rare call does not enlarge the future of every statement.
    fn activity(self: &Arc<Self>, backend: Backend) -> BoxFuture<'_, Activity> {
        let pool = self.clone();
        let read = Box::pin(async move {
            let mut session = pool.connector.connect().await.ok()?;
            let reader = C::backend(&session);
            let busy = C::busy_backends(&mut session).await.ok()?;
            C::close(session).await;
            Some(Snapshot { reader, busy })
        });
        Box::pin(self.activities.of(backend, read))
    }

    async fn is_waiting(self: &Arc<Self>, backend: Backend) -> bool {
        self.activity(backend).await == Activity::Waiting
    }

    async fn unless_lost<T>(
        self: &Arc<Self>,
        backend: Backend,
        statement: Pin<&mut impl Future<Output = sqlx::Result<T>>>,
    ) -> sqlx::Result<T> {
        if self.limits.checks_for_loss {
            loss::unless_lost(statement, || self.activity(backend)).await
        } else {
            statement.await
        }
    }

    /// Makes a connection reusable that its caller left in a statement or a transaction.
    async fn clean(self: &Arc<Self>, mut open: Open<C::Session>, state: State) {
        let (session, limits) = (&mut open.session, &self.limits);
        let backend = C::backend(session);
        let may_finish = limits.deadline <= limits.drain_within;
        let cleaned = match state {
            State::Running => {
                let drained = pin!(self.connector.drain(session));
                let mut drained = pin!(self.unless_lost(backend, drained));
                let is_waiting = || async { may_finish && self.is_waiting(backend).await };
                match while_waiting(limits.drain_within, drained.as_mut(), is_waiting).await {
                    Ok(output) => Ok(output),
                    Err(since) => timeout_at(since + limits.drain_within, drained).await,
                }
            }
            _ => {
                let rolled_back = pin!(C::roll_back(session));
                timeout(ROLL_BACK_WITHIN, self.unless_lost(backend, rolled_back)).await
            }
        };
        let has_failed = match cleaned {
            Ok(Ok(())) => return self.idle.lock().push(open),
            Ok(Err(error)) => C::is_fatal(&error),
            // A statement that is cut short says nothing about the server.
            Err(_) => may_finish,
        };
        if has_failed {
            self.generation.retire(open.generation);
        }
    }
}

impl<C: Connector> Connection<C> {
    pub(crate) fn session(&self) -> Option<&C::Session> {
        self.held.as_ref().map(|(open, _)| &open.session)
    }

    /// Runs one statement within its deadline. `sql` identifies the statement.
    ///
    /// A timeout is an I/O error, as for a broken connection: the server may have executed it.
    pub(crate) async fn run<'a, T, F>(
        &'a mut self,
        sql: &str,
        statement: impl FnOnce(&'a mut C::Session) -> F,
    ) -> sqlx::Result<T>
    where
        F: Future<Output = sqlx::Result<T>>,
    {
        let (Some((open, _)), State::Idle) = (&mut self.held, self.state) else {
            return Err(io::Error::other("the connection failed in an earlier statement").into());
        };
        let (pool, generation) = (&self.pool, open.generation);
        self.state = State::Running;
        let is_retired = || generation != pool.generation.current();
        let backend = C::backend(&open.session);
        let statement = pin!(statement(&mut open.session));
        let mut statement = pin!(pool.unless_lost(backend, statement));
        let is_waiting = || pool.is_waiting(backend);
        let result = match while_waiting(pool.limits.deadline, statement.as_mut(), is_waiting).await
        {
            Ok(output) => Ok(output),
            Err(since) => pool.deadlines.run(sql, since, statement, is_retired).await,
        };
        let result = result.unwrap_or_else(|waited| {
            let text = format!("no response within {} s", waited.as_secs());
            Err(io::Error::new(io::ErrorKind::TimedOut, text).into())
        });
        self.state = match &result {
            Err(error) if C::is_fatal(error) => {
                pool.generation.retire(generation);
                State::Broken
            }
            _ => State::Idle,
        };
        result
    }
}

impl<C: Connector> Drop for Connection<C> {
    fn drop(&mut self) {
        let Some((open, permit)) = self.held.take() else {
            return;
        };
        match self.state {
            State::Broken => {}
            State::Idle if !self.in_transaction => self.pool.idle.lock().push(open),
            state => {
                // Without a runtime the connection is closed, which also rolls back.
                if let Ok(runtime) = tokio::runtime::Handle::try_current() {
                    let pool = self.pool.clone();
                    runtime.spawn(async move {
                        pool.clean(open, state).await;
                        drop(permit);
                    });
                }
            }
        }
    }
}

/// The text of a connection error, without the prefix of its kind.
pub(crate) fn reason(error: StoreError) -> String {
    match error {
        StoreError::Unavailable(text) | StoreError::Invalid(text) => text,
        other => other.to_string(),
    }
}
