//! Entries of the audit log, and the chain that they form. An entry is a line of JSON, kept and exported as it is. Each holds the
//! SHA-256 of the line before, so that a log can be checked with nothing but a program for checksums.
//!
//! An action has two entries: one that was there before anything was done, and one that tells how it ended.

mod chain;

use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

pub use chain::{Broken, Chain};

/// Header of a call: why it is made.
pub const REASON_HEADER: &str = "meridian-reason";

/// Header of a call: who says to make it. Worth no more than the caller's word.
pub const IDENTITY_HEADER: &str = "meridian-identity";

/// An entry. What does not apply to it is left out of its line.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Entry {
    /// Its number: one more than that of the entry before.
    pub id: i64,
    /// SHA-256 of the line before, in hexadecimal digits; empty in the very first entry.
    pub previous: String,
    /// When it was written: RFC 3339 in UTC, with milliseconds, so that texts are ordered like times.
    pub at: String,
    /// The cluster whose log this is.
    pub cluster: String,
    /// Who did it.
    #[serde(skip_serializing_if = "is_unset")]
    pub who: String,
    /// How that is known.
    #[serde(skip_serializing_if = "is_unset")]
    pub proof: Proof,
    /// The address that the call came from.
    #[serde(skip_serializing_if = "is_unset")]
    pub from: String,
    /// The RPC, or the action of the server.
    #[serde(skip_serializing_if = "is_unset")]
    pub what: String,
    /// The name or id of the namespace that it concerns; empty for the cluster as a whole.
    #[serde(skip_serializing_if = "is_unset")]
    pub namespace: String,
    /// What it was done to.
    #[serde(skip_serializing_if = "is_unset")]
    pub target: String,
    /// Why, in the words of whoever asked for it.
    #[serde(skip_serializing_if = "is_unset")]
    pub why: String,
    /// The target before.
    #[serde(skip_serializing_if = "is_unset")]
    pub before: String,
    /// The entry of the action that this one tells the end of.
    #[serde(skip_serializing_if = "is_unset")]
    pub ends: i64,
    /// How it ended: `done`, or the reason why not.
    #[serde(skip_serializing_if = "is_unset")]
    pub result: String,
    /// The target after.
    #[serde(skip_serializing_if = "is_unset")]
    pub after: String,
    /// Refusals before this one that have no entry, since there were too many.
    #[serde(skip_serializing_if = "is_unset")]
    pub untold: u64,
    /// The newest of the entries that were removed for their age or number.
    #[serde(skip_serializing_if = "is_unset")]
    pub trimmed: Option<Mark>,
}

/// How it is known who did something.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Proof {
    /// It is not: the name is what the caller says.
    #[default]
    None,
    /// By a token.
    Token,
    /// By a certificate.
    Certificate,
    /// It is the server itself.
    Server,
}

/// Names a line, and what it says.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// The number of the entry.
    pub id: i64,
    /// SHA-256 of its line.
    pub hash: String,
}

impl Entry {
    /// Its line, without the end.
    pub fn line(&self) -> String {
        // Texts and numbers only: there is nothing that JSON could not hold.
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Reads a line.
    pub fn parse(line: &str) -> Result<Self, serde_json::Error> {
        serde_json::from_str(line)
    }
}

impl Mark {
    /// That of a line with this number.
    pub fn of(id: i64, line: &[u8]) -> Self {
        let hash = digest(&SHA256, line);
        let hash = hash.as_ref().iter().map(|byte| format!("{byte:02x}"));
        Self {
            id,
            hash: hash.collect(),
        }
    }
}

fn is_unset<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
