//! Releases and their format levels. docs/internals/format-levels.md has the rules.

use std::fmt;

/// A generation of stored records and of messages between hosts and clusters. A binary reads
/// every level up to its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct FormatLevel(u32);

/// Identifies a build of the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    /// The semantic version.
    pub version: String,
    /// The abbreviated commit hash; empty if the build does not know it.
    pub commit: String,
    /// For a binary, the highest level that it supports. For a cluster, its active level.
    pub format_level: FormatLevel,
}

impl FormatLevel {
    /// Release 0.1.0, which reads only its own layout of task tokens.
    pub const V1: Self = Self(1);
    /// Release 0.2.0, the last one that does not announce its level.
    pub const V2: Self = Self(2);
    /// Release 0.3.0. Hosts and clusters announce their level; the records are those of level 2.
    pub const V3: Self = Self(3);
    /// Release 0.4.0.
    pub const V4: Self = Self(4);
    /// Release 0.5.0.
    pub const V5: Self = Self(5);
    /// Release 0.6.0.
    pub const V6: Self = Self(6);
    /// Release 0.7.0.
    pub const V7: Self = Self(7);
    /// The highest level that this source tree supports.
    pub const LATEST: Self = Self::V7;

    /// Returns `None` for 0, which records and messages use for "not set".
    pub const fn new(level: u32) -> Option<Self> {
        match level {
            0 => None,
            _ => Some(Self(level)),
        }
    }

    /// Returns the number.
    pub const fn get(self) -> u32 {
        self.0
    }
}

impl Release {
    /// Describes this source tree, built from `commit`.
    pub fn current(commit: &str) -> Self {
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: commit.to_owned(),
            format_level: FormatLevel::LATEST,
        }
    }

    /// Describes a release that predates announcements: 0.1.0 for level 1, otherwise 0.2.0.
    pub fn unannounced(format_level: FormatLevel) -> Self {
        let version = match format_level {
            FormatLevel::V1 => "0.1.0",
            _ => "0.2.0",
        };
        Self {
            version: version.to_owned(),
            commit: String::new(),
            format_level,
        }
    }
}

impl fmt::Display for FormatLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let commit = match self.commit.as_str() {
            "" => "unknown",
            commit => commit,
        };
        let (version, level) = (&self.version, self.format_level);
        write!(f, "{version} (commit {commit}, format level {level})")
    }
}
