//! Task tokens, in either of the forms that are about.

use prost::{DecodeError, Message, bytes::Bytes};
use proto_ids::{RunKey, WorkflowId};

use crate::{
    meridian::history::v1::{FirstTaskToken, TaskToken},
    standalone,
    temporal::server::api::persistence::v1::ChasmComponentRef,
};

impl TaskToken {
    /// Reads one. The first form always has a number where the present one has a text, so neither passes for the other.
    pub fn read(bytes: &[u8]) -> Result<Self, DecodeError> {
        let token =
            Self::decode(bytes).or_else(|_| FirstTaskToken::decode(bytes).map(Self::from))?;
        if token.component_ref.is_empty() {
            return Ok(token);
        }
        let activity = ChasmComponentRef::decode(token.component_ref.clone())?;
        Ok(Self {
            workflow_id: WorkflowId::of_activity(&activity.business_id).into(),
            run_id: activity.run_id,
            scheduled_event_id: standalone::SCHEDULED_EVENT,
            ..token
        })
    }

    /// Rewrites an encoded token in the layout of format level 1, which every release reads.
    ///
    /// Leaves other bytes unchanged: an empty token, and those of standalone activities and
    /// eviction tasks, which level 1 cannot express.
    pub fn rewrite_for_level_1(encoded: &mut Bytes) {
        let Ok(token) = Self::decode(encoded.clone()) else {
            return;
        };
        if token.attempt == 0 || !token.component_ref.is_empty() {
            return;
        }
        let first = FirstTaskToken {
            namespace_id: token.namespace_id,
            workflow_id: token.workflow_id,
            run_id: token.run_id,
            scheduled_event_id: token.scheduled_event_id,
            started_event_id: token.started_event_id,
            attempt: token.attempt,
            activity_id: token.activity_id,
            activity_type: token.activity_type,
            workflow_type: token.workflow_type,
            started_time: token.started_time,
            version: token.version,
            stamp: token.stamp.unwrap_or_default(),
        };
        *encoded = first.encode_to_vec().into();
    }

    /// The token of an attempt of a standalone activity, in the form that a Temporal Server takes, too.
    pub fn of_standalone(key: &RunKey, activity_type: &str, attempt: i32) -> Self {
        let activity = ChasmComponentRef {
            namespace_id: key.namespace_id.to_string(),
            business_id: key.workflow_id.activity_id().unwrap_or_default().to_owned(),
            run_id: key.run_id.to_string(),
            archetype_id: standalone::ARCHETYPE,
        };
        Self {
            component_ref: activity.encode_to_vec().into(),
            namespace_id: activity.namespace_id,
            activity_id: activity.business_id,
            activity_type: activity_type.to_owned(),
            attempt,
            ..Self::default()
        }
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
            component_ref: Default::default(),
            eviction: None,
        }
    }
}
