//! How an operation, or one of its steps, has ended.

use namespaces::Refusal;
use proto_failover::meridian::failover::v1::Outcome;
use replication_verify::completeness::ComparisonError;
use replication_witness::WitnessError;
use tonic::Status;

/// An outcome with its cause and remedy.
#[derive(Clone, Debug)]
pub(crate) struct Conclusion {
    pub outcome: Outcome,
    pub detail: String,
}

impl Conclusion {
    pub fn new(outcome: Outcome, detail: impl Into<String>) -> Self {
        Self {
            outcome,
            detail: detail.into(),
        }
    }

    pub fn done() -> Self {
        Self::new(Outcome::Done, "")
    }

    /// Nothing has changed.
    pub fn refused(cause: impl Into<String>) -> Self {
        Self::new(Outcome::Refused, cause)
    }

    /// The active cluster may have changed.
    pub fn interrupted(cause: &str) -> Self {
        let detail =
            format!("{cause}. Run `meridian namespace describe` to see which cluster is active");
        Self::new(Outcome::Interrupted, detail)
    }

    /// Whether the active cluster has changed, or may have.
    pub fn may_have_effect(&self) -> bool {
        matches!(
            self.outcome,
            Outcome::Done | Outcome::Open | Outcome::Interrupted
        )
    }

    /// Fails unless the change was made, or a dry run has passed.
    pub fn into_result(self) -> Result<(), Self> {
        match self.outcome {
            Outcome::Done | Outcome::Ready => Ok(()),
            _ => Err(self),
        }
    }
}

impl From<Status> for Conclusion {
    fn from(error: Status) -> Self {
        Self::refused(error.message())
    }
}

impl From<Refusal> for Conclusion {
    fn from(error: Refusal) -> Self {
        Self::refused(error.to_string())
    }
}

impl From<ComparisonError> for Conclusion {
    fn from(error: ComparisonError) -> Self {
        Self::refused(error.to_string())
    }
}

impl From<WitnessError> for Conclusion {
    fn from(error: WitnessError) -> Self {
        Self::refused(error.to_string())
    }
}
