//! How connections are kept, and the settings that say so.

use std::time::Duration;

use cluster_runtime::{AnyKey, Key, Settings, settings::UNLIMITED};

use super::PUBLIC_MESSAGE_BYTES_MAX;

/// The headers that a client's call may have. Tokens that list many groups reach tens of kilobytes.
pub const CLIENT_HEADER_BYTES_MAX: u32 = 64 * 1024;
/// Longer than any connection lives.
const NEVER: Duration = Duration::from_secs(365 * 86_400);

static IDLE: Key<Duration> = Key::new(
    "frontend.keepAliveMaxConnectionIdle",
    Duration::from_secs(120),
    "How long a connection may have no calls before the server asks the client to close it. 0 means no limit.",
);
static AGE: Key<Duration> = Key::new(
    "frontend.keepAliveMaxConnectionAge",
    Duration::from_secs(300),
    "Age at which the server asks a client to reconnect, which rebalances load. 0 means no limit.",
);
static AGE_GRACE: Key<Duration> = Key::new(
    "frontend.keepAliveMaxConnectionAgeGrace",
    // A full poll fits in.
    Duration::from_secs(70),
    "How long calls may continue on a connection after the server asked the client to reconnect. 0 means no limit.",
).if_zero(NEVER);
static PING_EVERY: Key<Duration> = Key::new(
    "frontend.keepAliveTime",
    Duration::from_secs(60),
    "How long a connection may be silent before the server pings it. 0 means gRPC's default of 2 hours.",
).if_zero(Duration::from_secs(2 * 3_600));
static PING_TIMEOUT: Key<Duration> = Key::new(
    "frontend.keepAliveTimeout",
    Duration::from_secs(10),
    "How long the server waits for the response to a ping before it closes the connection. 0 means gRPC's default of 20 seconds.",
).if_zero(Duration::from_secs(20));
static CONNECTIONS: Key<i64> = Key::new(
    "frontend.maxConnections",
    4_096,
    "Maximum number of connections per listener. Further connections are closed immediately. 0 means no limit.",
).if_not_positive(UNLIMITED as i64);
static STREAMS: Key<i64> = Key::new(
    "frontend.maxConcurrentStreams",
    2_000,
    "Maximum number of concurrent calls per connection. Clients queue further calls. 0 means no limit.",
).if_not_positive(UNLIMITED as i64);
static OF_ADDRESS: Key<i64> = Key::new(
    "frontend.maxConnectionsPerAddress",
    1_024,
    "Maximum number of connections per listener from one client address (for IPv6, one /64). Further connections are closed immediately. Raise it if clients share a proxy. 0 means no limit.",
).if_not_positive(UNLIMITED as i64);
static UNREAD: Key<Duration> = Key::new(
    "frontend.unreadAnswerTimeout",
    Duration::from_secs(60),
    "How long a client may leave a response unread before it is disconnected. 0 means no limit.",
);
static HELD: Key<i64> = Key::new(
    "frontend.maxHeldBytes",
    1 << 30,
    "Maximum bytes of partial requests and unread responses per listener. Above it, connections that hold more than their share are rejected, and closed after one second. 0 means no limit. If unset, at most an eighth of the memory budget.",
);

/// The settings of listeners.
pub static SETTINGS: &[&dyn AnyKey] = &[
    &IDLE,
    &AGE,
    &AGE_GRACE,
    &PING_EVERY,
    &PING_TIMEOUT,
    &CONNECTIONS,
    &STREAMS,
    &OF_ADDRESS,
    &UNREAD,
    &HELD,
];

/// How connections are kept.
#[derive(Clone, Copy, Debug)]
pub struct ServeOptions {
    /// A handshake, or a client that says nothing after it, is given this long.
    pub handshake_timeout: Duration,
    /// A connection on which nothing is received for this long is pinged.
    pub ping_every: Duration,
    /// Silence for this long after a ping ends the connection.
    pub ping_timeout: Duration,
    /// A connection without a call for this long is asked to go.
    pub idle_max: Option<Duration>,
    /// After this long a connection is asked to go, which spreads load anew.
    pub age_max: Option<Duration>,
    /// How long calls may still take on a connection that was asked to go.
    pub age_grace: Duration,
    /// HTTP/2 windows for streams and connections; `None` for the defaults of HTTP/2.
    pub window_bytes: Option<u32>,
    /// Connections of the listener at once.
    pub connections_max: usize,
    /// Those of one address.
    pub connections_of_address_max: usize,
    /// Calls at once on one connection.
    pub streams_max: u32,
    /// Bytes of unfinished requests of one connection.
    pub receiving_bytes_max: usize,
    /// Reads of one connection that run or whose answers the client has not taken yet.
    pub reads_max: usize,
    /// Bytes of answers of one connection that were waited for and not taken by the client yet.
    pub unread_bytes_max: usize,
    /// A client that does not read an answer for this long is disconnected.
    pub unread_timeout: Duration,
    /// Bytes of unfinished requests and untaken answers of all connections. Beyond it, those that hold more than their share
    /// have to go.
    pub held_bytes_max: usize,
    /// Bytes of the headers of one call.
    pub header_bytes_max: u32,
    /// Whether HTTP/1 is spoken, too.
    pub speaks_http1: bool,
    /// Whether clients may multiplex their calls. Such calls bypass the limits of a connection.
    pub serves_links: bool,
}

impl ServeOptions {
    /// For SDKs, tools and other clusters.
    pub const fn public() -> Self {
        Self {
            handshake_timeout: Duration::from_secs(5),
            ping_every: Duration::from_secs(60),
            ping_timeout: Duration::from_secs(10),
            idle_max: Some(Duration::from_secs(120)),
            age_max: Some(Duration::from_secs(300)),
            age_grace: Duration::from_secs(70),
            window_bytes: Some(1024 * 1024),
            connections_max: 4_096,
            connections_of_address_max: 1_024,
            streams_max: 2_000,
            receiving_bytes_max: 8 * PUBLIC_MESSAGE_BYTES_MAX,
            reads_max: 32,
            unread_bytes_max: 64 * 1024 * 1024,
            unread_timeout: Duration::from_secs(60),
            held_bytes_max: 1 << 30,
            // A gateway and a standby add their own.
            header_bytes_max: CLIENT_HEADER_BYTES_MAX + 32 * 1024,
            speaks_http1: false,
            serves_links: false,
        }
    }

    /// The same as the settings have it at this moment.
    pub(super) fn at_present(self, settings: &Settings) -> Self {
        let some = |key| Some(settings.get(key)).filter(|d: &Duration| !d.is_zero());
        let count = |key| usize::try_from(settings.get(key)).unwrap_or(0);
        let held = match settings.is_set(&HELD) {
            true => Some(count(&HELD)).filter(|bytes| *bytes > 0),
            false => Some(self.held_bytes_max),
        };
        Self {
            ping_every: settings.get(&PING_EVERY),
            ping_timeout: settings.get(&PING_TIMEOUT),
            idle_max: some(&IDLE),
            age_max: some(&AGE),
            age_grace: settings.get(&AGE_GRACE),
            connections_max: count(&CONNECTIONS),
            connections_of_address_max: count(&OF_ADDRESS),
            streams_max: u32::try_from(count(&STREAMS)).unwrap_or(u32::MAX),
            unread_timeout: some(&UNREAD).unwrap_or(NEVER),
            held_bytes_max: held.unwrap_or(usize::MAX),
            ..self
        }
    }

    /// For processes of the same cluster.
    pub const fn internal() -> Self {
        Self {
            // Each poll on a lost connection can take a task. Together these are below a workflow
            // task's default timeout, so the retry of that task finds no such poll.
            ping_every: Duration::from_secs(3),
            ping_timeout: Duration::from_secs(5),
            idle_max: None,
            age_max: None,
            window_bytes: Some(4 * 1024 * 1024),
            // What comes from there was let in by a frontend.
            streams_max: 100_000,
            receiving_bytes_max: 256 * 1024 * 1024,
            reads_max: 4_096,
            unread_bytes_max: 1024 * 1024 * 1024,
            held_bytes_max: 4 << 30,
            serves_links: true,
            ..Self::public()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_of_zero_disconnects_nobody() {
        let settings = Settings::of([
            ("frontend.unreadAnswerTimeout", 0.0),
            ("frontend.maxHeldBytes", 0.0),
        ]);
        let options = ServeOptions::public().at_present(&settings);
        assert_eq!(options.unread_timeout, NEVER);
        assert_eq!(options.held_bytes_max, usize::MAX);
    }

    #[test]
    fn the_budgeted_limit_applies_unless_the_setting_is_set() {
        let budgeted = ServeOptions {
            held_bytes_max: 5_000,
            ..ServeOptions::public()
        };
        assert_eq!(budgeted.at_present(&Settings::new()).held_bytes_max, 5_000);
        let settings = Settings::of([("frontend.maxHeldBytes", 9_000.0)]);
        assert_eq!(budgeted.at_present(&settings).held_bytes_max, 9_000);
    }
}
