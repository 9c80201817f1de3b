//! Task tokens, in either of the forms that are about.

use prost::{DecodeError, Message};

use crate::meridian::history::v1::{FirstTaskToken, TaskToken};

impl TaskToken {
    /// Reads one. The first form always has a number where the present one has a text, so neither passes for the other.
    pub fn read(bytes: &[u8]) -> Result<Self, DecodeError> {
        Self::decode(bytes).or_else(|_| FirstTaskToken::decode(bytes).map(Self::from))
    }
}

impl From<FirstTaskToken> for TaskToken {
    fn from(first: FirstTaskToken) -> Self {
        Self {
            namespace_id: first.namespace_id,
            workflow_id: first.workflow_id,
            run_id: first.run_id,
            scheduled_event_id: first.scheduled_event_id,
            attempt: first.attempt,
            activity_id: first.activity_id,
            workflow_type: first.workflow_type,
            activity_type: first.activity_type,
            started_event_id: first.started_event_id,
            version: first.version,
            started_time: first.started_time,
            stamp: Some(first.stamp),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_of_the_first_form_is_read() {
        let first = FirstTaskToken {
            scheduled_event_id: 5,
            started_event_id: 6,
            attempt: 1,
            activity_id: "ship".into(),
            ..Default::default()
        };
        let read = TaskToken::read(&first.encode_to_vec()).unwrap();
        assert_eq!((read.attempt, read.activity_id.as_str()), (1, "ship"));
        assert_eq!(TaskToken::read(&read.encode_to_vec()), Ok(read));
    }
}
