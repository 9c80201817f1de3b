//! The hosts of a datastore: how to connect to its primary, and why that failed.

use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use schema_store::StoreError;
use sqlx::{
    ConnectOptions as _, Connection as _, Executor as _, PgConnection, Row as _,
    postgres::{PgConnectOptions, PgSslMode},
};

use super::{
    code, is_in_doubt, message,
    session::{POOLER_UNSUPPORTED, STARTUP, Session, Unusable, is_pooler_error},
    timeline, tls,
};
use crate::{
    options::{Pem, ServerOptions as Options, TlsMode},
    pool::{self, Activity, Backend, Primary, Purpose},
    tls::PrivateRoots,
};

/// Lists the backends that do not wait for a statement, and whether each waits for a lock or a
/// commit. PostgreSQL 17 changed the case of the event names.
const BUSY_BACKENDS: &str = "SELECT pid::BIGINT,
    (wait_event_type = 'Lock' OR lower(wait_event) IN ('syncrep', 'walsync', 'walwrite')) IS TRUE
    FROM pg_stat_activity WHERE (state LIKE 'idle%' AND wait_event = 'ClientRead') IS NOT TRUE";

/// A database on one host, or on the primary among several.
pub(super) struct Server {
    /// The database and its hosts, for messages.
    pub(super) name: String,
    pub(super) primary: Primary,
    hosts: Vec<Host>,
    private_roots: Option<PrivateRoots>,
    settings: Vec<(String, String)>,
}

/// Opens the sessions of one pool.
pub(crate) struct Connector {
    pub(super) server: Arc<Server>,
    pub(super) purpose: Purpose,
}

struct Host {
    options: PgConnectOptions,
    /// Host and port, or the socket's directory.
    place: String,
    /// Set once a pooler has rejected the startup options.
    rejects_options: AtomicBool,
}

impl Server {
    pub(super) fn new(options: &Options) -> Result<Arc<Self>, StoreError> {
        let base = connect_options(options)?;
        let first = (options.host.clone(), options.port);
        let hosts = std::iter::once(&first).chain(&options.other_hosts);
        let hosts: Vec<_> = hosts
            .map(|(host, port)| Host::new(base.clone(), host, *port))
            .collect();
        let places: Vec<_> = hosts.iter().map(|host| host.place.clone()).collect();
        let database = base.get_database().unwrap_or(base.get_username());
        let mut settings = options.settings.clone();
        settings.retain(|(name, _)| name != "application_name");
        Ok(Arc::new(Self {
            name: format!("{database} at {}", places.join(",")),
            primary: Primary::new("PostgreSQL", places, options),
            hosts,
            private_roots: tls::private_roots(&options.tls, base.get_ssl_mode()),
            settings,
        }))
    }

    async fn connect(&self, purpose: Purpose) -> Result<Session, StoreError> {
        let purpose = match purpose {
            // A standby in the list could report an outdated schema.
            Purpose::Inspection if self.hosts.len() > 1 => Purpose::General,
            other => other,
        };
        let attempt = |index: usize, password: Option<String>| async move {
            let host = &self.hosts[index];
            let session = async {
                let conn = self.log_in(host, password.as_deref()).await?;
                let mut session = Session::prepare(conn, purpose, &self.settings).await?;
                let timeline = timeline::of_server(&mut session.conn).await?;
                Ok((session, timeline))
            };
            session.await.map_err(|why| host.explain(why))
        };
        self.primary.connect(attempt).await
    }

    async fn log_in(&self, host: &Host, password: Option<&str>) -> sqlx::Result<PgConnection> {
        let mut options = host.options.clone();
        if let Some(password) = password {
            options = options.password(password);
        }
        if !host.rejects_options.load(Ordering::Relaxed) {
            let settings = self.settings.iter().map(|(name, value)| (name, value));
            let startup = options.clone().options(settings).options(STARTUP);
            match self.open(startup).await {
                Err(error) if is_rejected_startup(&error) => {
                    host.rejects_options.store(true, Ordering::Relaxed);
                }
                opened => return opened,
            }
        }
        self.open(options).await
    }

    async fn open(&self, options: PgConnectOptions) -> sqlx::Result<PgConnection> {
        match &self.private_roots {
            _ if options.get_socket().is_some() => options.connect().await,
            Some(roots) => tls::connect(roots, options).await,
            None => tls::connect_with_driver(&options).await,
        }
    }
}

impl pool::Connector for Connector {
    type Session = Session;

    const CLOSING_CANCELS: bool = true;

    async fn connect(&self) -> Result<Session, StoreError> {
        self.server.connect(self.purpose).await
    }

    async fn roll_back(session: &mut Session) -> sqlx::Result<()> {
        session.conn.execute("ROLLBACK").await.map(drop)
    }

    async fn drain(&self, session: &mut Session) -> sqlx::Result<()> {
        // The setting suppresses the server's warning if no transaction is open.
        let sql = "SELECT set_config('client_min_messages', 'error', true); ROLLBACK";
        session.conn.execute(sql).await.map(drop)
    }

    fn backend(session: &Session) -> Backend {
        session.backend
    }

    async fn busy_backends(session: &mut Session) -> sqlx::Result<BTreeMap<i64, Activity>> {
        let mut busy = BTreeMap::new();
        for row in session.conn.fetch_all(BUSY_BACKENDS).await? {
            let is_waiting: bool = row.try_get(1)?;
            let activity = if is_waiting {
                Activity::Waiting
            } else {
                Activity::Running
            };
            busy.insert(row.try_get(0)?, activity);
        }
        Ok(busy)
    }

    async fn close(session: Session) {
        // Ignore the error: the socket is closed either way.
        let _ = session.conn.close().await;
    }

    fn is_fatal(error: &sqlx::Error) -> bool {
        // The server is read-only.
        is_in_doubt(error) || code(error).as_deref() == Some("25006")
    }
}

impl Host {
    fn new(mut options: PgConnectOptions, host: &str, port: u16) -> Self {
        if host.starts_with('/') {
            options = options.socket(host);
        } else if !host.is_empty() {
            options = options.host(host);
        }
        if port != 0 {
            options = options.port(port);
        }
        let place = match options.get_socket() {
            Some(socket) => socket.display().to_string(),
            None => format!("{}:{}", options.get_host(), options.get_port()),
        };
        Self {
            options,
            place,
            rejects_options: AtomicBool::new(false),
        }
    }

    fn explain(&self, why: Unusable) -> StoreError {
        let place = &self.place;
        match why {
            Unusable::Driver(error) => self.explain_driver(&error),
            Unusable::ReadOnly => StoreError::Unavailable(format!(
                "PostgreSQL at {place} is read-only: connectAddr must lead to the primary"
            )),
            Unusable::Settings(found) => StoreError::Invalid(format!(
                "PostgreSQL at {place} reports {found} after Meridian set them to on and read \
                 committed: connect directly, or through a pooler that passes settings on"
            )),
        }
    }

    fn explain_driver(&self, error: &sqlx::Error) -> StoreError {
        let (place, user) = (&self.place, self.options.get_username());
        let database = self.options.get_database().unwrap_or(user);
        let text = match error {
            sqlx::Error::Database(_) => message(error),
            _ => chain(error),
        };
        match (code(error).as_deref(), error) {
            _ if is_pooler_error(error) => {
                StoreError::Invalid(format!("cannot use {place}: {POOLER_UNSUPPORTED}"))
            }
            _ if is_rejected_startup(error) => StoreError::Invalid(format!(
                "the connection pooler at {place} rejected the connection ({text}): unset \
                 PGOPTIONS, and put the settings in connectAttributes"
            )),
            (Some("28P01" | "28000"), _) => StoreError::Invalid(format!(
                "PostgreSQL at {place} rejected user {user} ({text}): correct the user and password, or allow the \
                 user in pg_hba.conf"
            )),
            (Some("3D000"), _) => StoreError::Invalid(format!(
                "PostgreSQL at {place} has no database {database}: create it (createdb {database}), then run `meridian schema setup`"
            )),
            (Some("53300"), _) => StoreError::Unavailable(format!(
                "PostgreSQL at {place} is at a connection limit ({text}): raise the limit, or lower \
                 maxConns, which applies to each process"
            )),
            // The driver's text would repeat a character of the password.
            (_, sqlx::Error::Configuration(_)) if text.contains("saslprep") => {
                StoreError::Invalid(format!(
                    "cannot log in to PostgreSQL at {place}: the password or user name contains a \
                     character that SCRAM authentication prohibits (SASLprep), such as a tab or an \
                     emoji; change it"
                ))
            }
            (_, sqlx::Error::Tls(_) | sqlx::Error::Configuration(_)) => {
                StoreError::Invalid(format!(
                    "TLS with PostgreSQL at {place} failed ({text}): correct the datastore's tls keys, or enable TLS on the server"
                ))
            }
            (_, sqlx::Error::Io(cause)) if cause.kind() == io::ErrorKind::InvalidData => {
                StoreError::Invalid(format!(
                    "TLS with PostgreSQL at {place} failed ({cause}): configure the CAs of its certificate and \
                     connect to a host name that the certificate lists"
                ))
            }
            (_, sqlx::Error::Io(cause)) => StoreError::Unavailable(format!(
                "PostgreSQL at {place} cannot be reached ({cause}): check that it is running and that the address is correct"
            )),
            // The driver reads a closed connection as a zero byte.
            _ if text.contains("SSLRequest: 0x00") => StoreError::Unavailable(format!(
                "PostgreSQL at {place} closed the connection without a response: check that it is running"
            )),
            _ => StoreError::Unavailable(format!("PostgreSQL at {place}: {text}")),
        }
    }
}

/// Whether a pooler rejected a startup parameter.
fn is_rejected_startup(error: &sqlx::Error) -> bool {
    let names_options = |text: &str| text.contains("startup parameter") || text.contains("options");
    matches!(code(error).as_deref(), Some("08P01" | "0A000")) && names_options(&error.to_string())
}

/// The options that all hosts share.
fn connect_options(options: &Options) -> Result<PgConnectOptions, StoreError> {
    let mut found: PgConnectOptions = if options.url.is_empty() {
        PgConnectOptions::new()
    } else {
        options.url.parse().map_err(|error: sqlx::Error| {
            StoreError::Invalid(format!("invalid PostgreSQL URL: {error}"))
        })?
    };
    if !options.user.is_empty() {
        found = found.username(&options.user);
    }
    if !options.password.is_empty() {
        found = found.password(&options.password);
    }
    if !options.database.is_empty() {
        found = found.database(&options.database);
    }
    let mode = match options.tls.mode {
        TlsMode::Unset => found.get_ssl_mode(),
        TlsMode::Disabled => PgSslMode::Disable,
        TlsMode::Preferred => PgSslMode::Prefer,
        TlsMode::Required => PgSslMode::Require,
        TlsMode::VerifiedCa => PgSslMode::VerifyCa,
        TlsMode::VerifiedHost => PgSslMode::VerifyFull,
    };
    if let Some((certificate, key)) = &options.tls.certificate {
        found = match certificate {
            Pem::File(file) => found.ssl_client_cert(file),
            Pem::Text(text) => found.ssl_client_cert_from_pem(text),
        };
        found = match key {
            Pem::File(file) => found.ssl_client_key(file),
            Pem::Text(text) => found.ssl_client_key_from_pem(text),
        };
    }
    let mut settings = options.settings.iter();
    let name = settings.rfind(|(name, _)| name == "application_name");
    Ok(found
        .ssl_mode(mode)
        .application_name(name.map_or("meridian", |(_, value)| value))
        // PgBouncer rejects this parameter by default, and no statement depends on it.
        .extra_float_digits(None)
        .disable_statement_logging())
}

/// The error with its causes.
fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(next) = cause {
        let next_text = next.to_string();
        if !text.contains(&next_text) {
            text = format!("{text}: {next_text}");
        }
        cause = next.source();
    }
    text
}
