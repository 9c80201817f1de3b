//! Whether a namespace replicates synchronously, and between which clusters.

use std::fmt;

use crate::Data;

/// The key of a [`DurabilityRequest`], which the server completes to a [`SyncPair`] or stores as
/// `async`. Only cluster admins may set it.
pub const DURABILITY_KEY: &str = "meridian.durability";

/// The durability that an operator asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DurabilityRequest<'a> {
    /// `async`.
    Async,
    /// `sync`: with the current standby, or with the only one.
    Sync,
    /// `sync:STANDBY`. Tools also send a stored [`SyncPair`] back, so this can name several
    /// clusters, separated by commas.
    SyncWith(&'a str),
}

/// The two clusters of a synchronous namespace, in either order. A switchover keeps them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncPair<'a>([&'a str; 2]);

impl<'a> DurabilityRequest<'a> {
    /// Returns `None` for an invalid value.
    pub fn parse(text: &'a str) -> Option<Self> {
        match text.split_once(':').unwrap_or((text, "")) {
            ("async", "") => Some(Self::Async),
            ("sync", "") => Some(Self::Sync),
            ("sync", names) => Some(Self::SyncWith(names)),
            _ => None,
        }
    }

    /// Whether it allows this cluster as the standby.
    pub fn allows(self, standby: &str) -> bool {
        match self {
            Self::Async => false,
            Self::Sync => true,
            Self::SyncWith(names) => names.split(',').any(|name| name == standby),
        }
    }

    /// Returns the data of an update that requests it.
    pub fn to_data(self) -> Data {
        let value = match self {
            Self::Async => "async".to_owned(),
            Self::Sync => "sync".to_owned(),
            Self::SyncWith(names) => format!("sync:{names}"),
        };
        [(DURABILITY_KEY.to_owned(), value)].into()
    }
}

impl<'a> SyncPair<'a> {
    /// The pair of a namespace that becomes synchronous now.
    pub fn new(active: &'a str, standby: &'a str) -> Self {
        Self([active, standby])
    }

    /// Returns `None` for an asynchronous namespace.
    pub fn read(data: &'a Data) -> Option<Self> {
        let names = data.get(DURABILITY_KEY)?.strip_prefix("sync:")?;
        Some(Self(names.split_once(',')?.into()))
    }

    /// Returns both clusters.
    pub fn clusters(self) -> [&'a str; 2] {
        self.0
    }

    /// Returns the other cluster, or `None` if `cluster` is not one of the two.
    pub fn peer_of(self, cluster: &str) -> Option<&'a str> {
        match self.0 {
            [one, other] if one == cluster => Some(other),
            [one, other] if other == cluster => Some(one),
            _ => None,
        }
    }
}

/// The stored form: `sync:ONE,OTHER`.
impl fmt::Display for SyncPair<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [one, other] = self.0;
        write!(f, "sync:{one},{other}")
    }
}

#[cfg(test)]
mod tests {
    use super::{DurabilityRequest::*, *};

    #[test]
    fn requests_and_pairs_keep_the_text_of_earlier_releases() {
        for (request, text) in [(Async, "async"), (Sync, "sync"), (SyncWith("a"), "sync:a")] {
            let data = request.to_data();
            assert_eq!(data[DURABILITY_KEY], text);
            assert_eq!(DurabilityRequest::parse(text), Some(request));
            assert_eq!(SyncPair::read(&data), None);
        }
        let pair = SyncPair::new("west", "east");
        assert_eq!(pair.to_string(), "sync:west,east");
        let stored = [(DURABILITY_KEY.to_owned(), pair.to_string())].into();
        assert_eq!(SyncPair::read(&stored), Some(pair));
    }
}
