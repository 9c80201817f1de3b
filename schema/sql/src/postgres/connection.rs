//! Statements and transactions on a pooled connection. All of them pass through its deadline.

use std::fmt;

use futures::{
    FutureExt, StreamExt, TryFutureExt, TryStreamExt,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use sqlx::{
    Either, Execute, Executor, Postgres, Row, SqlStr,
    error::BoxDynError,
    postgres::{PgArguments, PgQueryResult, PgRow, PgStatement, PgTypeInfo},
};

use super::{
    Connection,
    session::{POOLER_UNSUPPORTED, Session, is_pooler_error},
};

/// A query whose text has been extracted, because the text selects the deadline.
struct Statement {
    sql: SqlStr,
    arguments: Result<Option<PgArguments>, BoxDynError>,
    is_persistent: bool,
}

impl Connection {
    /// Whether a pooler may give each transaction to another server session.
    pub(super) fn is_behind_pooler(&self) -> bool {
        self.session().is_some_and(|s| s.pooler.is_some())
    }

    /// Begins a transaction. Behind a pooler, the same round trip applies the settings.
    pub(super) async fn begin(&mut self) -> sqlx::Result<()> {
        self.in_transaction = true;
        self.run("BEGIN", begin).await
    }

    /// Commits the open transaction, if there is one.
    pub(super) async fn commit(&mut self) -> sqlx::Result<()> {
        if !self.in_transaction {
            return Ok(());
        }
        let committed = self.execute("COMMIT").await;
        self.in_transaction = false;
        committed.map(drop)
    }

    /// Executes one statement and commits it: one round trip on a direct connection.
    pub(super) async fn write(
        mut self,
        query: sqlx::query::Query<'_, Postgres, PgArguments>,
    ) -> sqlx::Result<PgQueryResult> {
        let written = query.execute(&mut self).await?;
        self.commit().await?;
        Ok(written)
    }

    fn send<'e, T: Send + 'e>(
        &'e mut self,
        statement: Statement,
        call: fn(&'e mut sqlx::PgConnection, Statement) -> BoxFuture<'e, sqlx::Result<T>>,
    ) -> BoxFuture<'e, sqlx::Result<T>> {
        Box::pin(async move {
            let sql = statement.sql.clone();
            let sent = self.run(sql.as_str(), move |session| {
                let sent = call(&mut session.conn, statement);
                async move { sent.await.map_err(name_pooler) }
            });
            sent.await
        })
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Connection")
    }
}

impl<'c> Executor<'c> for &'c mut Connection {
    type Database = Postgres;

    fn execute<'e, 'q: 'e, E>(self, query: E) -> BoxFuture<'e, sqlx::Result<PgQueryResult>>
    where
        'c: 'e,
        E: 'q + Execute<'q, Postgres>,
    {
        self.send(Statement::of(query), |conn, query| conn.execute(query))
    }

    fn fetch_all<'e, 'q: 'e, E>(self, query: E) -> BoxFuture<'e, sqlx::Result<Vec<PgRow>>>
    where
        'c: 'e,
        E: 'q + Execute<'q, Postgres>,
    {
        self.send(Statement::of(query), |conn, query| conn.fetch_all(query))
    }

    fn fetch_optional<'e, 'q: 'e, E>(self, query: E) -> BoxFuture<'e, sqlx::Result<Option<PgRow>>>
    where
        'c: 'e,
        E: 'q + Execute<'q, Postgres>,
    {
        self.send(Statement::of(query), |conn, query| {
            conn.fetch_optional(query)
        })
    }

    /// Reads the whole result first, so that the deadline covers it.
    fn fetch_many<'e, 'q: 'e, E>(
        self,
        query: E,
    ) -> BoxStream<'e, sqlx::Result<Either<PgQueryResult, PgRow>>>
    where
        'c: 'e,
        E: 'q + Execute<'q, Postgres>,
    {
        let all = self.send(Statement::of(query), |conn, query| {
            conn.fetch_many(query).try_collect::<Vec<_>>().boxed()
        });
        all.map_ok(|all| stream::iter(all).map(Ok))
            .try_flatten_stream()
            .boxed()
    }

    fn prepare_with<'e>(
        self,
        sql: SqlStr,
        parameters: &'e [PgTypeInfo],
    ) -> BoxFuture<'e, sqlx::Result<PgStatement>>
    where
        'c: 'e,
    {
        Box::pin(self.run("PREPARE", |s| s.conn.prepare_with(sql, parameters)))
    }
}

impl Statement {
    fn of<'q>(mut query: impl Execute<'q, Postgres>) -> Self {
        Self {
            arguments: query.take_arguments(),
            is_persistent: query.persistent(),
            sql: query.sql(),
        }
    }
}

impl Execute<'_, Postgres> for Statement {
    fn sql(self) -> SqlStr {
        self.sql
    }

    fn statement(&self) -> Option<&PgStatement> {
        None
    }

    fn take_arguments(&mut self) -> Result<Option<PgArguments>, BoxDynError> {
        std::mem::replace(&mut self.arguments, Ok(None))
    }

    fn persistent(&self) -> bool {
        self.is_persistent
    }
}

async fn begin(session: &mut Session) -> sqlx::Result<()> {
    let Some(pooler) = &session.pooler else {
        return session.conn.execute("BEGIN").await.map(drop);
    };
    let row = session.conn.fetch_one(pooler.begin.clone()).await?;
    let backend: i32 = row.try_get(0)?;
    session.backend.id = backend.into();
    // On another backend, a statement's name could belong to a different statement.
    match pooler.required_backend {
        Some(required) if required != backend => Err(unsupported_pooler()),
        _ => Ok(()),
    }
}

/// These errors are in the class of invalid statements, but the statement is not at fault.
fn name_pooler(error: sqlx::Error) -> sqlx::Error {
    match is_pooler_error(&error) {
        true => unsupported_pooler(),
        false => error,
    }
}

fn unsupported_pooler() -> sqlx::Error {
    std::io::Error::other(POOLER_UNSUPPORTED).into()
}
