//! Which database, and where.

use std::{fmt, path::PathBuf, sync::Arc, time::Duration};

use crate::{password::PasswordSource, sizes::Sizes, stats::Stats};

/// The database to open.
#[derive(Clone, Debug)]
pub struct Options {
    /// The database.
    pub plugin: Plugin,
    /// Whether opening a database server may create or upgrade its schema. An embedded one always may.
    pub auto_setup: bool,
    /// Counts what the store does; keep a clone to read it.
    pub stats: Arc<Stats>,
}

/// The databases.
#[derive(Clone, Debug)]
pub enum Plugin {
    /// Embedded.
    Sqlite(Sqlite),
    /// PostgreSQL.
    Postgres(ServerOptions),
    /// MySQL or MariaDB.
    MySql(ServerOptions),
}

/// An embedded database.
#[derive(Clone, Debug)]
pub struct Sqlite {
    /// The file. Beside it are `FILE-visibility`, `FILE.lock` and what SQLite itself adds.
    pub path: PathBuf,
    /// Nothing is written to disk and all is gone at the end: `path` is not used.
    pub ephemeral: bool,
    /// Connections for reads, per file.
    pub readers: u32,
}

/// A database server. An empty `url` means the other fields, an empty field its usual default.
#[derive(Clone, PartialEq, Eq)]
pub struct ServerOptions {
    /// PostgreSQL only: `postgres://user:password@host:port/database?...`
    pub url: String,
    /// Host name, or a Unix socket: its folder for PostgreSQL, its path for MySQL.
    pub host: String,
    /// Port; 0 for the default.
    pub port: u16,
    /// Further hosts and ports. Connections go to the host that accepts writes.
    pub other_hosts: Vec<(String, u16)>,
    /// User.
    pub user: String,
    /// Password.
    pub password: String,
    /// Where to read the password again for new connections.
    pub password_source: Option<PasswordSource>,
    /// MySQL only: whether the server may ask for the password itself, as token logins do.
    pub allows_cleartext_password: bool,
    /// Database.
    pub database: String,
    /// Most connections.
    pub pool_size: u32,
    /// Whether the operator has left `pool_size` open, so that a large host may raise it.
    pub is_pool_automatic: bool,
    /// The age after which a connection is not used again.
    pub connection_lifetime: Option<Duration>,
    /// Encryption.
    pub tls: ServerTls,
    /// Settings of every session, by name.
    pub settings: Vec<(String, String)>,
}

impl ServerOptions {
    /// The connections that are reserved for commits.
    pub fn commit_connections(&self) -> u32 {
        Sizes::of(self.pool_size).commits
    }
}

/// How connections to a database server are encrypted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerTls {
    /// The TLS mode.
    pub mode: TlsMode,
    /// CAs that its certificate must come from, PEM; by default those of the web.
    pub root_ca: Option<Pem>,
    /// The client's certificate and its key, PEM.
    pub certificate: Option<(Pem, Pem)>,
}

/// Something in PEM form.
#[derive(Clone, PartialEq, Eq)]
pub enum Pem {
    /// A file, which is read for every connection.
    File(PathBuf),
    /// The text itself.
    Text(Arc<[u8]>),
}

impl Pem {
    /// Whether this is the file name `system`, which selects the system's CAs, as in libpq.
    pub fn is_system(&self) -> bool {
        matches!(self, Self::File(file) if file.as_os_str() == "system")
    }
}

/// The TLS mode: what is verified of a server before it is trusted. Stricter modes are greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsMode {
    /// PostgreSQL: as the URL or the environment says, otherwise `Preferred`. MySQL: `Disabled`.
    #[default]
    Unset,
    /// Plaintext.
    Disabled,
    /// Encryption where the server offers it.
    Preferred,
    /// Encryption. The server is verified only if CAs are configured.
    Required,
    /// A certificate from the CAs, whatever name it has.
    VerifiedCa,
    /// A certificate from the CAs that names the host.
    VerifiedHost,
}

impl Options {
    /// The plugin with everything else at its default.
    pub fn new(plugin: Plugin) -> Self {
        Self {
            plugin,
            auto_setup: false,
            stats: Arc::default(),
        }
    }

    /// An embedded database in this file.
    pub fn sqlite(path: impl Into<PathBuf>) -> Self {
        Self::new(Plugin::Sqlite(Sqlite {
            path: path.into(),
            ..Sqlite::default()
        }))
    }

    /// A store that lives as long as the process.
    pub fn ephemeral() -> Self {
        Self::new(Plugin::Sqlite(Sqlite {
            ephemeral: true,
            ..Sqlite::default()
        }))
    }

    /// The PostgreSQL database that the URL names.
    pub fn postgres(url: impl Into<String>) -> Self {
        Self::new(Plugin::Postgres(ServerOptions {
            url: url.into(),
            ..ServerOptions::default()
        }))
    }
}

impl From<PathBuf> for Pem {
    fn from(file: PathBuf) -> Self {
        Self::File(file)
    }
}

/// Without the text, which may be a key.
impl fmt::Debug for Pem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(file) => write!(f, "Pem({})", file.display()),
            Self::Text(_) => f.write_str("Pem(text)"),
        }
    }
}

impl Default for Sqlite {
    fn default() -> Self {
        Self {
            path: PathBuf::from("meridian.db"),
            ephemeral: false,
            readers: 2,
        }
    }
}

impl Default for ServerOptions {
    fn default() -> Self {
        Self {
            url: String::new(),
            host: String::new(),
            port: 0,
            other_hosts: Vec::new(),
            password_source: None,
            allows_cleartext_password: false,
            connection_lifetime: None,
            user: String::new(),
            password: String::new(),
            database: String::new(),
            pool_size: 10,
            is_pool_automatic: false,
            tls: ServerTls::default(),
            settings: Vec::new(),
        }
    }
}

/// Without the password, and without the URL, which may hold one.
impl fmt::Debug for ServerOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerOptions")
            .field("host", &self.host)
            .field("port", &self.port)
            .field("other_hosts", &self.other_hosts)
            .field("user", &self.user)
            .field("database", &self.database)
            .field("pool_size", &self.pool_size)
            .field("connection_lifetime", &self.connection_lifetime)
            .field("tls", &self.tls)
            // Values can be secrets.
            .field(
                "settings",
                &Vec::from_iter(self.settings.iter().map(|(name, _)| name)),
            )
            .finish_non_exhaustive()
    }
}
