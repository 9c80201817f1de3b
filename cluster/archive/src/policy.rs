//! Combines the cluster's configuration with a namespace's settings. A namespace is archived only
//! if both enable it. If only the namespace does, archiving fails, which keeps its runs.

use std::{fmt, path::PathBuf, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use cluster_runtime::retry;
use namespaces::{Archival, Registry};
use proto_messages::temporal::api::enums::v1::ArchivalState;

use crate::{
    error::{ArchiveError, Result},
    location::{Location, Providers},
    names::{PROBE, VISIBILITY_PROBE},
};

pub(crate) const ENABLED: i32 = ArchivalState::Enabled as i32;
const UNSPECIFIED: i32 = ArchivalState::Unspecified as i32;

/// Short enough for the cause to reach a caller before its own deadline.
const PROBE_TIMEOUT: Duration = Duration::from_secs(8);
/// Ends within the second that preflight waits for a probe.
const PROBE_RETRIES: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(100), Duration::from_millis(200)).attempts(3);

/// The two archives of a namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Events.
    History,
    /// Records for lists.
    Visibility,
}

/// Whether a probe may create a directory.
pub(crate) enum Root {
    /// With the URIs that namespaces archive to already.
    New(Vec<String>),
    Existing,
}

/// The cluster's configuration of one kind of archive.
#[derive(Clone, Default)]
pub struct Policy {
    /// Whether runs are archived.
    pub is_enabled: bool,
    /// Whether the API reads the archive.
    pub is_readable: bool,
    /// Whether a new namespace is archived unless it opts out.
    pub is_default: bool,
    /// The URI of a namespace that enables archival without one.
    pub default_uri: String,
    /// The URIs at or below which namespaces may choose theirs. Empty allows any.
    pub allowed_roots: Vec<String>,
    /// Files of the server. No archive may take their names, or those of their companion files.
    pub server_files: Vec<PathBuf>,
    /// The storage.
    pub providers: Providers,
}

/// The cluster's configuration of archival.
#[derive(Clone, Default)]
pub struct Archives {
    /// Of histories.
    pub history: Policy,
    /// Of visibility records.
    pub visibility: Policy,
}

/// The [`Archives`] of the configuration file that is in use. Clones share them.
#[derive(Clone)]
pub struct LiveArchives(Arc<ArcSwap<Archives>>);

impl LiveArchives {
    /// Begins with these archives.
    pub fn new(archives: Archives) -> Self {
        Self(Arc::new(ArcSwap::from_pointee(archives)))
    }

    /// Each replacement has another address, so [`Arc::ptr_eq`] detects it.
    pub fn current(&self) -> Arc<Archives> {
        self.0.load_full()
    }

    /// Work that is in flight ends with the earlier archives.
    pub fn replace(&self, archives: Archives) {
        self.0.store(Arc::new(archives));
    }
}

impl Kind {
    /// Both kinds.
    pub const ALL: [Self; 2] = [Self::History, Self::Visibility];

    /// Whether the namespace enables this archive, whatever the cluster's configuration.
    pub fn is_requested(self, settings: &Archival) -> bool {
        self.setting(settings).0 == ENABLED
    }

    pub(crate) fn setting(self, settings: &Archival) -> (i32, &str) {
        match self {
            Self::History => (settings.history_state, &settings.history_uri),
            Self::Visibility => (settings.visibility_state, &settings.visibility_uri),
        }
    }

    pub(crate) fn setting_mut(self, settings: &mut Archival) -> (&mut i32, &mut String) {
        match self {
            Self::History => (&mut settings.history_state, &mut settings.history_uri),
            Self::Visibility => (&mut settings.visibility_state, &mut settings.visibility_uri),
        }
    }
}

/// Whether the namespace enables either archive.
pub fn is_requested(settings: &Archival) -> bool {
    Kind::ALL.iter().any(|kind| kind.is_requested(settings))
}

/// Returns once a namespace uses archival or has used it. Until then the backlog is empty.
pub async fn until_in_use(registry: &Registry) {
    let is_used = |settings: &Archival| {
        is_requested(settings)
            || Kind::ALL
                .iter()
                .any(|kind| !kind.setting(settings).1.is_empty())
    };
    let mut changes = registry.watch();
    while !registry.all().iter().any(|n| is_used(&n.archival)) && changes.changed().await.is_ok() {}
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::History => "history",
            Self::Visibility => "visibility",
        })
    }
}

impl Archives {
    /// The archive to which the namespace's runs must be written.
    pub fn for_writing(&self, kind: Kind, settings: &Archival) -> Result<Option<Location>> {
        let open = || self.enabled(kind)?.providers.open(kind.setting(settings).1);
        kind.is_requested(settings).then(open).transpose()
    }

    /// The archive that the API reads. It stays readable after the namespace disables archival.
    pub fn for_reading(&self, kind: Kind, settings: &Archival) -> Result<Option<Location>> {
        let (policy, (_, uri)) = (self.policy(kind), kind.setting(settings));
        if !policy.is_readable || uri.is_empty() {
            return Ok(None);
        }
        let mut location = policy.providers.open(uri)?;
        if policy.is_enabled && kind.is_requested(settings) {
            location.require_root();
        }
        Ok(Some(location))
    }

    /// Checks that this host can write to every archive that the namespace enables.
    pub async fn check(&self, settings: &Archival) -> Result<()> {
        for kind in Kind::ALL {
            if let (ENABLED, uri) = kind.setting(settings) {
                self.probe(kind, uri, Root::Existing).await?;
            }
        }
        Ok(())
    }

    /// Enables the default archives of a new namespace, unless it states a choice.
    pub fn apply_defaults(&self, requested: &mut Archival) {
        for kind in Kind::ALL {
            let (policy, (state, _)) = (self.policy(kind), kind.setting_mut(requested));
            if *state == UNSPECIFIED && policy.is_enabled && policy.is_default {
                *state = ENABLED;
            }
        }
    }

    fn enabled(&self, kind: Kind) -> Result<&Policy> {
        let policy = self.policy(kind);
        if !policy.is_enabled {
            return Err(ArchiveError::Invalid(format!(
                "the cluster is not configured for {kind} archival; set archival.{kind}.state to enabled in its configuration file, or disable it for the namespace"
            )));
        }
        Ok(policy)
    }

    pub(crate) async fn probe(&self, kind: Kind, uri: &str, root: Root) -> Result<()> {
        let policy = self.enabled(kind)?;
        let probe = async {
            let location = policy.providers.open(uri)?;
            if let (Some(directory), Root::New(in_use)) = (location.directory(), root) {
                if directory.extends_any(policy.server_files.clone()).await? {
                    return Err(ArchiveError::invalid(
                        "the server's database uses this name",
                    ));
                }
                let in_use = in_use.iter().filter_map(|uri| {
                    Some(policy.providers.open(uri).ok()?.directory()?.root.clone())
                });
                directory.create_root(in_use.collect()).await?;
            }
            let name = match (kind, location.directory()) {
                (Kind::Visibility, None) => VISIBILITY_PROBE,
                _ => PROBE,
            };
            let probe = || location.probe(name);
            retry::retry(&PROBE_RETRIES, ArchiveError::is_transient, probe).await
        };
        let cause = match tokio::time::timeout(PROBE_TIMEOUT, probe).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(ArchiveError::Busy(cause))) => {
                return Err(ArchiveError::Busy(format!(
                    "cannot check the {kind} archival URI {uri:?}: {cause}"
                )));
            }
            // Clients retry UNAVAILABLE until their deadline, which would hide a wrong address.
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!(
                "no response within {PROBE_TIMEOUT:?}; check the endpoint and the credentials"
            ),
        };
        Err(ArchiveError::Invalid(format!(
            "cannot use the {kind} archival URI {uri:?}: {cause}"
        )))
    }

    pub(crate) fn policy(&self, kind: Kind) -> &Policy {
        match kind {
            Kind::History => &self.history,
            Kind::Visibility => &self.visibility,
        }
    }
}
