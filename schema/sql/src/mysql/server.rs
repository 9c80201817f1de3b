//! The hosts of a datastore: how to connect to its primary, and why that failed.

use std::{collections::BTreeMap, io, sync::Arc};

use schema_store::StoreError;
use sqlx::{
    AssertSqlSafe, ConnectOptions as _, Either, MySqlConnection, Row as _,
    mysql::MySqlConnectOptions,
};
use tokio::time::timeout;

use super::{
    error::{Failure, reported},
    session::{Session, Unusable},
    timeline, tls,
};
use crate::{
    options::ServerOptions,
    pool::{self, Activity, Backend, CANCEL_AFTER, Primary, Purpose},
};

const DEFAULT_PORT: u16 = 3306;

/// A user needs no privilege to list its own connections.
const BUSY_BACKENDS: &str = "SELECT CAST(id AS SIGNED) FROM information_schema.processlist
    WHERE command <> 'Sleep' OR state <> ''";

/// A database on one host, or on the primary among several.
pub(super) struct Server {
    /// The database and its hosts, for messages.
    pub(super) name: String,
    pub(super) primary: Primary,
    hosts: Vec<MySqlConnectOptions>,
    options: ServerOptions,
}

/// Opens the sessions of one pool.
pub(crate) struct Connector {
    pub(super) server: Arc<Server>,
    pub(super) purpose: Purpose,
}

impl Server {
    pub(super) fn new(options: &ServerOptions) -> Arc<Self> {
        let base = MySqlConnectOptions::new()
            .username(&options.user)
            .database(&options.database)
            .enable_cleartext_plugin(options.allows_cleartext_password)
            .disable_statement_logging();
        let locate = |(host, port): &(String, u16)| match (host.starts_with('/'), *port) {
            (true, _) => base.clone().socket(host),
            (false, 0) => base.clone().host(host).port(DEFAULT_PORT),
            (false, port) => base.clone().host(host).port(port),
        };
        let first = (options.host.clone(), options.port);
        let hosts = std::iter::once(&first).chain(&options.other_hosts);
        let hosts: Vec<_> = hosts.map(locate).collect();
        let places: Vec<_> = hosts.iter().map(place).collect();
        Arc::new(Self {
            name: format!("{} at {}", options.database, places.join(",")),
            primary: Primary::new("MySQL", places, options),
            hosts,
            options: options.clone(),
        })
    }

    pub(super) async fn connect(&self, purpose: Purpose) -> Result<Session, StoreError> {
        let purpose = match purpose {
            // A replica in the list could report an outdated schema.
            Purpose::Inspection if self.hosts.len() > 1 => Purpose::General,
            other => other,
        };
        let attempt = |index: usize, password: Option<String>| async move {
            let host = &self.hosts[index];
            let session = async {
                let password = password.as_ref().unwrap_or(&self.options.password);
                let conn = self.log_in(host.clone(), password).await?;
                let mut session = Session::prepare(conn, purpose, &self.options.settings).await?;
                let timeline = timeline::of_server(&mut session).await?;
                Ok((session, timeline))
            };
            session.await.map_err(|why| self.explain(&place(host), why))
        };
        self.primary.connect(attempt).await
    }

    async fn log_in(
        &self,
        mut host: MySqlConnectOptions,
        password: &str,
    ) -> sqlx::Result<MySqlConnection> {
        if !password.is_empty() {
            host = host.password(password);
        }
        tls::connect(host, &self.options.tls, password).await
    }

    /// Cancels a query from a second connection, unless that leads to another server.
    async fn cancel(&self, server: &str, connection_id: i64) {
        let Ok(mut other) = self.connect(Purpose::General).await else {
            return;
        };
        if other.server == server {
            let kill = AssertSqlSafe(format!("KILL QUERY {connection_id}"));
            // Ignore the error: the server's time limit also ends the query.
            let _ = other.send(kill).await;
        }
        other.close().await;
    }

    fn explain(&self, place: &str, why: Unusable) -> StoreError {
        let invalid = |text: String| StoreError::Invalid(format!("MySQL at {place} {text}"));
        let unavailable =
            |text: String| StoreError::Unavailable(format!("MySQL at {place} {text}"));
        let error = match why {
            Unusable::Driver(error) => error,
            Unusable::Unsupported(text) => return invalid(text),
            Unusable::ReadOnly => {
                return unavailable(
                    "is read-only: connectAddr must lead to the primary".to_owned(),
                );
            }
        };
        let ServerOptions { user, database, .. } = &self.options;
        let is_tls = match &error {
            sqlx::Error::Io(cause) => cause.kind() == io::ErrorKind::InvalidData,
            other => matches!(other, sqlx::Error::Tls(_)),
        };
        match (reported(&error).map(|error| error.number()), &error) {
            (Some(1045 | 1130 | 1698), _) => invalid(format!(
                "rejected user {user} ({error}): check the user and password, and the account's \
                 host and TLS requirements"
            )),
            (Some(1044 | 1049), _) => invalid(format!(
                "has no database {database} that user {user} may use: create it, grant the user \
                 access, then run `meridian schema setup`"
            )),
            (Some(3159), _) => invalid("requires TLS: set the datastore's tls keys".to_owned()),
            (Some(1040 | 1203 | 1226), _) => unavailable(format!(
                "is at a connection limit ({error}): raise the limit, or lower maxConns, which \
                 applies to each process"
            )),
            _ if is_tls => invalid(format!(
                "failed the TLS handshake ({error}): enable TLS on the server, configure the CAs \
                 of its certificate, and connect to a host name that the certificate lists"
            )),
            (_, sqlx::Error::Io(cause)) => unavailable(format!(
                "cannot be reached ({cause}): check that it is running and that the address is \
                 correct"
            )),
            _ => unavailable(format!("failed the login: {error}")),
        }
    }
}

impl pool::Connector for Connector {
    type Session = Session;

    const CLOSING_CANCELS: bool = false;

    async fn connect(&self) -> Result<Session, StoreError> {
        self.server.connect(self.purpose).await
    }

    async fn roll_back(session: &mut Session) -> sqlx::Result<()> {
        session
            .send("ROLLBACK; SET wait_timeout = DEFAULT")
            .await
            .map(drop)
    }

    async fn drain(&self, session: &mut Session) -> sqlx::Result<()> {
        if self.purpose == Purpose::VisibilityQueries
            && timeout(CANCEL_AFTER, session.finish()).await.is_err()
        {
            self.server
                .cancel(&session.server, session.backend.id)
                .await;
        }
        match session.finish().await {
            Ok(_) | Err(sqlx::Error::Database(_)) => Self::roll_back(session).await,
            Err(broken) => Err(broken),
        }
    }

    fn backend(session: &Session) -> Backend {
        session.backend
    }

    async fn busy_backends(session: &mut Session) -> sqlx::Result<BTreeMap<i64, Activity>> {
        let response = session.send(BUSY_BACKENDS).await?;
        let rows = response.into_iter().filter_map(Either::right);
        rows.map(|row| Ok((row.try_get(0)?, Activity::Running)))
            .collect()
    }

    async fn close(session: Session) {
        session.close().await;
    }

    fn is_fatal(error: &sqlx::Error) -> bool {
        matches!(Failure::of(error), Failure::InDoubt | Failure::ReadOnly)
    }
}

/// Host and port, or the socket's path.
fn place(host: &MySqlConnectOptions) -> String {
    match host.get_socket() {
        Some(socket) => socket.display().to_string(),
        None => format!("{}:{}", host.get_host(), host.get_port()),
    }
}
