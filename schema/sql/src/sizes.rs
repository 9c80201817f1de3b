//! Divides a datastore's connections among kinds of work, so that none can starve another.

/// Connections for each kind of work. A kind with 0 shares the connections of another.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Sizes {
    /// Commit batches. With 0 they share `general`.
    pub(crate) commits: u32,
    /// Lookups of current runs, which every start does. With 0 they share `general`.
    pub(crate) lookups: u32,
    /// Lists and counts. With 0 they share `general`.
    pub(crate) visibility_queries: u32,
    /// Visibility writes. With 0 they share `visibility_queries`.
    pub(crate) visibility_writes: u32,
    /// Everything else.
    pub(crate) general: u32,
}

impl Sizes {
    pub(crate) fn of(total: u32) -> Self {
        let (commits, lookups, visibility_queries, visibility_writes) = match total {
            0 | 1 => (0, 0, 0, 0),
            2 => (0, 0, 1, 0),
            3 | 4 => (1, 0, 1, 0),
            5..8 => (1, 1, 1, 1),
            _ => (
                (total / 5).max(2),
                2,
                (total - 4) / 3,
                ((total - 4) / 8).max(1),
            ),
        };
        Self {
            commits,
            lookups,
            visibility_queries,
            visibility_writes,
            general: total.max(1) - commits - lookups - visibility_queries - visibility_writes,
        }
    }
}
