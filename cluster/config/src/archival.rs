//! Reads `archival` and `namespaceDefaults`.
//!
//! Releases before 0.4.0 accepted anything in them, so a mistake is a notice and not an error. It
//! must not cause deletions either: an enabled archive stays enabled without providers, which keeps
//! its runs in the database.

use crate::{
    environment::Expanded,
    file::{
        ConfigFile,
        archival::{Archive, ArchiveDefaults, ArchiveProviders},
    },
    yaml::{self, Content, Node},
};

/// The archives of a cluster.
#[derive(Clone, Debug, Default)]
pub struct ArchivalConfig {
    /// Of histories.
    pub history: ArchiveConfig,
    /// Of visibility records.
    pub visibility: ArchiveConfig,
}

/// One kind of archive. Build it with [`Self::new`], which keeps compiling when a field is added.
#[derive(Clone, Debug, Default)]
pub struct ArchiveConfig {
    /// Whether runs are archived.
    pub is_enabled: bool,
    /// Whether the API reads the archive.
    pub is_readable: bool,
    /// Whether new namespaces are archived unless they opt out.
    pub is_default: bool,
    /// The URI of a namespace that states none.
    pub default_uri: String,
    /// The URIs at or below which namespaces may choose theirs. Empty allows any.
    pub allowed_roots: Vec<String>,
    /// The storage.
    pub providers: ArchiveProviders,
}

impl ArchiveConfig {
    /// An archive that is written and read, for the namespaces that enable archival.
    pub fn new(default_uri: impl Into<String>, providers: ArchiveProviders) -> Self {
        Self {
            is_enabled: true,
            is_readable: true,
            default_uri: default_uri.into(),
            providers,
            ..Self::default()
        }
    }
}

/// Removes both sections from the tree. Returns their content and their keys without effect.
pub(crate) fn take(expanded: &mut Expanded) -> (ArchivalConfig, Vec<String>) {
    let Content::Map(entries) = &mut expanded.root.content else {
        return Default::default();
    };
    let mut sections: Vec<_> = entries
        .extract_if(.., |entry| {
            ["archival", "namespaceDefaults"].contains(&entry.key.as_str())
        })
        .collect();
    sections.retain(|entry| !entry.value.is_blank());
    let names = sections.iter().map(|entry| entry.key.clone()).collect();
    let tree = Node {
        line: 1,
        content: Content::Map(sections),
    };
    let (file, ignored, problem) = match yaml::read::<ConfigFile>(&tree) {
        Ok((file, ignored)) => (file, ignored, None),
        Err(problem) => (ConfigFile::default(), Vec::new(), Some(problem)),
    };
    let config = |kind, archive: Archive, defaults: ArchiveDefaults| ArchiveConfig {
        is_enabled: text_at(&tree, ["archival", kind, "state"]).is_some_and(is_enabled),
        is_readable: archive.enable_read,
        is_default: is_enabled(&defaults.state),
        default_uri: defaults.uri,
        allowed_roots: archive.allowed_roots,
        providers: archive.provider,
    };
    let defaults = file.namespace_defaults.archival;
    let history = config("history", file.archival.history, defaults.history);
    let visibility = config("visibility", file.archival.visibility, defaults.visibility);
    if ![&history, &visibility]
        .iter()
        .any(|kind| kind.is_enabled || kind.is_readable)
    {
        return (ArchivalConfig::default(), names);
    }
    if let Some(problem) = problem {
        let notice = format!(
            "{}; until this is corrected, runs that need archiving stay in the database",
            expanded.redact(problem)
        );
        expanded.notices.push(notice);
    }
    (
        ArchivalConfig {
            history,
            visibility,
        },
        ignored,
    )
}

fn is_enabled(state: &str) -> bool {
    state.trim().eq_ignore_ascii_case("enabled")
}

fn text_at<'a>(root: &'a Node, path: [&str; 3]) -> Option<&'a str> {
    let child = |node: &'a Node, key: &str| match &node.content {
        Content::Map(entries) => Some(&entries.iter().find(|entry| entry.key == key)?.value),
        _ => None,
    };
    path.into_iter().try_fold(root, child)?.text()
}

#[cfg(test)]
mod tests {
    fn load(sections: &str) -> crate::NodeConfig {
        let store = "{ default: { sql: { pluginName: sqlite, databaseName: a.db } } }";
        let text = format!("persistence: {{ datastores: {store} }}\n{sections}");
        crate::parse(&text, "f".as_ref(), &|_| None).unwrap()
    }

    #[test]
    fn a_mistake_is_reported_and_does_not_disable_archival() {
        let config = load("archival: { history: { state: enabled, provider: { filestor: {} } } }");
        assert!(config.archival.history.is_enabled && !config.archival.visibility.is_enabled);
        assert!(
            config.notices[0].contains("filestore"),
            "{:?}",
            config.notices
        );
    }

    #[test]
    fn sections_that_enable_nothing_accept_anything() {
        let config = load("archival: 7\nnamespaceDefaults: [x]");
        assert!(config.notices[0].ends_with("archival, namespaceDefaults"));
    }

    #[test]
    fn a_program_builds_the_archive_that_a_file_describes() {
        let file = load(
            "archival: { history: { state: enabled, enableRead: true, provider: { filestore: {} } } }\n\
             namespaceDefaults: { archival: { history: { URI: 'file:///runs' } } }",
        );
        let providers = crate::ArchiveProviders {
            filestore: Some(crate::Filestore::default()),
            ..Default::default()
        };
        let built = crate::ArchiveConfig::new("file:///runs", providers);
        assert_eq!(format!("{built:?}"), format!("{:?}", file.archival.history));
    }

    #[test]
    fn a_provider_needs_no_keys() {
        let config = load("archival: { history: { state: enabled, provider: { gstorage: {} } } }");
        assert!(config.archival.history.providers.gstorage.is_some());
    }
}
