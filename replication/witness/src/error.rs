//! Why a call to the witness failed.

/// A failed write may have taken effect.
#[derive(Debug, thiserror::Error)]
pub enum WitnessError {
    /// No call was made. An operator must act.
    #[error("no witness is configured; set system.witnessAddress")]
    NotConfigured,
    /// One member failed or refused. The next call goes to the next member.
    #[error("cannot use the witness at {member}: {cause}")]
    Unavailable {
        /// Its address.
        member: String,
        /// The failure, with its remedy if one is known.
        cause: String,
    },
    /// No call was made.
    #[error("cannot encode a value for the witness: {0}")]
    Encoding(#[from] serde_json::Error),
}
