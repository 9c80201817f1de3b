//! The kinds of work that have their own connections, and their deadlines.

use std::time::Duration;

use super::Limits;

/// The initial deadline of most statements. Recovery from a silent server can take two of these
/// in a row, and has to stay below ten seconds.
const STATEMENT_WITHIN: Duration = Duration::from_secs(4);
/// The initial deadline of lists, counts and schema checks.
pub(crate) const QUERY_WITHIN: Duration = Duration::from_secs(60);
/// The deadline of a migration step, which may rewrite a large table.
const MIGRATION_WITHIN: Duration = Duration::from_secs(6 * 3600);
/// How long a list or count may outlive its caller before it is cancelled.
pub(crate) const CANCEL_AFTER: Duration = Duration::from_millis(100);

/// What a connection is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    General,
    Lookups,
    VisibilityQueries,
    /// Reads the schema version or the members. A single host may be read-only.
    Inspection,
    /// Checks the schema when a server starts.
    Startup,
    Migration,
}

impl Purpose {
    pub(super) fn limits(self, size: u32, lifetime: Option<Duration>) -> Limits {
        let (deadline, drain_within) = match self {
            Self::General | Self::Lookups => (STATEMENT_WITHIN, STATEMENT_WITHIN),
            Self::VisibilityQueries | Self::Inspection | Self::Startup => {
                (QUERY_WITHIN, CANCEL_AFTER)
            }
            Self::Migration => (MIGRATION_WITHIN, CANCEL_AFTER),
        };
        Limits {
            size,
            lifetime,
            deadline,
            drain_within,
            // The other statements often take seconds on a healthy server.
            checks_for_loss: matches!(self, Self::General | Self::Lookups),
        }
    }
}
