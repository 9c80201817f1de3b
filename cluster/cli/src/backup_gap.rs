//! A gap of a backup, as every command shows it.

use proto_failover::meridian::backup::v1::{self as wire, GapCause};
use serde::Serialize;

use crate::output;

/// Times, exclusive, of which a restore is incomplete or fails.
#[derive(Debug, Serialize)]
pub(crate) struct Gap {
    /// Empty if the beginning is unknown.
    after_time: String,
    before_time: String,
    cause: Cause,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
enum Cause {
    NewChain,
    LostObjects,
    OtherWriter,
}

impl From<&wire::Gap> for Gap {
    fn from(gap: &wire::Gap) -> Self {
        Self {
            after_time: output::moment(gap.after_time.as_ref()).unwrap_or_default(),
            before_time: output::moment(gap.before_time.as_ref()).unwrap_or_default(),
            cause: match gap.cause() {
                GapCause::NewChain | GapCause::Unspecified => Cause::NewChain,
                GapCause::LostObjects => Cause::LostObjects,
                GapCause::OtherWriter => Cause::OtherWriter,
            },
        }
    }
}

impl Gap {
    pub fn text(&self) -> String {
        let cause = match self.cause {
            Cause::NewChain => "the backup started over",
            Cause::LostObjects => "objects are lost",
            Cause::OtherWriter => "another database wrote the backup",
        };
        match self.after_time.as_str() {
            "" => format!("before {}: {cause}", self.before_time),
            after => format!("after {after} and before {}: {cause}", self.before_time),
        }
    }
}
