//! Statements and scripts on a pooled connection. All of them pass through its deadline.

use std::{fmt, future::ready, io};

use futures::{
    FutureExt, StreamExt, TryFutureExt,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use sqlx::{
    Arguments as _, AssertSqlSafe, Either, Execute, Executor, MySql, SqlStr,
    mysql::{MySqlQueryResult, MySqlRow, MySqlStatement, MySqlTypeInfo},
};

use super::{Connection, script::Script, session::Response, translate::translate};

impl Connection {
    /// Runs a script and returns the rows of all its statements.
    pub(super) async fn run_script(&mut self, script: Script) -> sqlx::Result<Vec<MySqlRow>> {
        let limit = self.session().map_or(0, |session| session.packet_bytes_max);
        let (name, mut rows) = (script.name, Vec::new());
        for packet in script.into_packets() {
            // The server would close the connection, which looks like an unknown outcome.
            if packet.len() + 1 >= limit {
                return Err(sqlx::Error::InvalidArgument(format!(
                    "a statement of {} bytes exceeds MySQL's max_allowed_packet of {limit}",
                    packet.len()
                )));
            }
            let response = self.run(name, |session| session.send(AssertSqlSafe(packet)));
            rows.extend(response.await?.into_iter().filter_map(Either::right));
        }
        Ok(rows)
    }

    /// Fails as a broken connection does, which retires all connections to this server.
    pub(super) async fn retire(&mut self, reason: &str) -> sqlx::Result<()> {
        self.run(reason, |_| ready(Err(io::Error::other(reason).into())))
            .await
    }

    /// A query with parameters is a shared statement, and is translated and prepared. Any other is
    /// sent as it is.
    fn send<'q>(
        &mut self,
        mut query: impl Execute<'q, MySql>,
    ) -> BoxFuture<'_, sqlx::Result<Response>> {
        let (arguments, sql) = (query.take_arguments(), query.sql());
        Box::pin(async move {
            let arguments = arguments.map_err(sqlx::Error::Encode)?;
            let Some(arguments) = arguments.filter(|arguments| arguments.len() > 0) else {
                return self
                    .run(sql.as_str(), |session| session.send(sql.clone()))
                    .await;
            };
            let translated = translate(sql.as_str()).map_err(sqlx::Error::InvalidArgument)?;
            let query = (AssertSqlSafe(translated), Some(arguments));
            self.run(sql.as_str(), |session| session.send(query)).await
        })
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Connection")
    }
}

impl<'c> Executor<'c> for &'c mut Connection {
    type Database = MySql;

    fn fetch_many<'e, 'q: 'e, E>(
        self,
        query: E,
    ) -> BoxStream<'e, sqlx::Result<Either<MySqlQueryResult, MySqlRow>>>
    where
        'c: 'e,
        E: 'q + Execute<'q, MySql>,
    {
        self.send(query)
            .map_ok(|all| stream::iter(all).map(Ok))
            .try_flatten_stream()
            .boxed()
    }

    fn fetch_optional<'e, 'q: 'e, E>(
        self,
        query: E,
    ) -> BoxFuture<'e, sqlx::Result<Option<MySqlRow>>>
    where
        'c: 'e,
        E: 'q + Execute<'q, MySql>,
    {
        self.send(query)
            .map_ok(|all| all.into_iter().find_map(Either::right))
            .boxed()
    }

    fn prepare_with<'e>(
        self,
        _sql: SqlStr,
        _parameters: &'e [MySqlTypeInfo],
    ) -> BoxFuture<'e, sqlx::Result<MySqlStatement>>
    where
        'c: 'e,
    {
        let text = "a pooled connection prepares statements only when it runs them";
        ready(Err(sqlx::Error::InvalidArgument(text.to_owned()))).boxed()
    }
}
