//! Numbers of runs.

/// Open and closed runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Runs {
    /// Running or paused, or not readable.
    pub open: i64,
    /// Within their retention.
    pub closed: i64,
}

/// How far a repair has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Repaired {
    /// The runs that were compared.
    pub compared: Runs,
    /// Those that the target lacked, whole or in part.
    pub lacking: Runs,
    /// How many of them were sent again: those that can be read here.
    pub sent: i64,
}

impl Runs {
    /// Both kinds.
    pub fn all(self) -> i64 {
        self.open + self.closed
    }
}
