//! Tokens that clients carry for us: task tokens and history page tokens. They hold ids that mean the same
//! in every cluster of the namespace, so a task taken before a failover can be answered after it.

use bytes::Bytes;
use prost::Message;
use proto_ids::{
    EventId, RunKey,
    mutant::{self, Mutant},
};
use proto_messages::meridian::history::v1::{HistoryToken, TaskToken};
use tonic::Status;

use cluster_core::{
    MutableState, Refusal,
    component::{
        activity::{ActivityInfo, ActivityRef},
        workflow_task::WorkflowTask,
    },
    version::{BranchAncestor, BranchToken},
};
use cluster_rpc::status;
use proto_messages::{
    temporal::server::api::persistence::v1::{HistoryBranch, HistoryBranchRange},
    time::to_proto,
};

/// The token of a started workflow task.
pub fn workflow_task(ms: &MutableState, task: &WorkflowTask) -> Bytes {
    encode(&TaskToken {
        scheduled_event_id: task.scheduled_event_id.get(),
        started_event_id: task.started_event_id.get(),
        attempt: task.attempt,
        workflow_type: ms.start.workflow_type.name.clone(),
        started_time: Some(to_proto(task.started_time)),
        version: task.version.get(),
        ..run(&ms.key)
    })
}

/// Checks that a worker's token is of the workflow task that is started now. A speculative one that was lost with its run's
/// memory is followed by another with the same ids; only the time of the start tells them apart.
pub fn check_started(ms: &MutableState, token: &TaskToken) -> Result<(), Refusal> {
    let task = ms.execution_info.workflow_task.as_ref();
    let started = task.map(|t| to_proto(t.started_time));
    match token.started_time.is_some() && started.is_some() && token.started_time != started {
        true => Err(Refusal::WorkflowTaskNotFound),
        false => Ok(()),
    }
}

/// The token of a started activity attempt. It names no version, which Temporal Server would hold against it after a failover.
pub fn activity(ms: &MutableState, activity: &ActivityInfo) -> Bytes {
    if ms.standalone.is_some() {
        let kind = &activity.activity_type.name;
        return encode(&TaskToken {
            stamp: Some(activity.stamp),
            started_time: Some(to_proto(activity.started_time)),
            ..TaskToken::of_standalone(&ms.key, kind, activity.attempt)
        });
    }
    encode(&TaskToken {
        scheduled_event_id: activity.scheduled_event_id.get(),
        attempt: activity.attempt,
        stamp: Some(activity.stamp),
        activity_id: activity.activity_id.clone(),
        activity_type: activity.activity_type.name.clone(),
        workflow_type: ms.start.workflow_type.name.clone(),
        started_time: Some(to_proto(activity.started_time)),
        ..run(&ms.key)
    })
}

/// Checks that a worker's token is of this attempt. Two branches of a history reuse event ids,
/// activity ids and attempt numbers, but not the time of a start, which replicates with the attempt.
pub fn check_attempt(
    ms: &MutableState,
    activity: &ActivityInfo,
    token: &TaskToken,
) -> Result<(), Refusal> {
    let is_same = match token.started_time {
        Some(time) => time == to_proto(activity.started_time),
        // Temporal's tokens have no time. An event that is newer than the token is of another branch.
        None if token.version != 0 => {
            let scheduled = ms
                .versions
                .current()
                .version_of(activity.scheduled_event_id);
            scheduled.is_none_or(|version| version.get() <= token.version)
        }
        None => true,
    };
    match is_same || mutant::is(Mutant::TokenCrossesBranches) {
        true => Ok(()),
        false => Err(Refusal::ActivityNotFound),
    }
}

/// Reads a task token, and checks that it belongs to the namespace of the call.
pub fn read_task(namespace_id: &str, token: &Bytes) -> Result<(RunKey, TaskToken), Status> {
    if token.is_empty() {
        return Err(status::invalid_argument("Task token not set on request."));
    }
    let token = TaskToken::read(token)
        .map_err(|_| status::invalid_argument("Error deserializing task token."))?;
    if token.workflow_id.is_empty() {
        return Err(status::invalid_argument(
            "WorkflowId is not set on request.",
        ));
    }
    if !token.namespace_id.is_empty() && token.namespace_id != namespace_id {
        return Err(other_namespace());
    }
    let key = RunKey::new(
        namespace_id,
        token.workflow_id.as_str(),
        token.run_id.as_str(),
    );
    Ok((key, token))
}

/// Which activity the token means: by scheduled event, or by id when the caller had no token of ours.
pub fn activity_ref(token: &TaskToken) -> Result<ActivityRef, Status> {
    if token.scheduled_event_id > 0 {
        return Ok(ActivityRef::Token {
            scheduled_event_id: EventId::new(token.scheduled_event_id),
            attempt: token.attempt,
            stamp: token.stamp,
        });
    }
    if token.activity_id.is_empty() {
        return Err(status::invalid_argument(
            "Neither ActivityID nor ScheduledEventID is provided",
        ));
    }
    Ok(ActivityRef::Id(token.activity_id.clone()))
}

/// Encodes a page token.
pub fn history(token: &HistoryToken) -> Bytes {
    encode(token)
}

/// Reads a page token of this namespace and workflow.
pub fn read_history(key: &RunKey, token: &Bytes) -> Result<HistoryToken, Status> {
    let token = HistoryToken::decode(token.clone())
        .map_err(|_| status::invalid_argument("Invalid NextPageToken."))?;
    if token.namespace_id != key.namespace_id.as_str() {
        return Err(other_namespace());
    }
    let same_run = key.run_id.is_empty() || token.run_id == key.run_id.as_str();
    if token.workflow_id != key.workflow_id.as_str() || !same_run {
        return Err(status::invalid_argument(
            "RunId in the request does not match the NextPageToken.",
        ));
    }
    Ok(token)
}

/// A branch as page tokens carry it; the form other servers of the protocol use.
pub fn branch(branch: &BranchToken) -> Bytes {
    encode(&HistoryBranch {
        tree_id: branch.tree_id.clone(),
        branch_id: branch.branch_id.clone(),
        ancestors: branch
            .ancestors
            .iter()
            .map(|a| HistoryBranchRange {
                branch_id: a.branch_id.clone(),
                begin_node_id: a.begin.get(),
                end_node_id: a.end.get(),
            })
            .collect(),
    })
}

/// Reads a branch out of a page token.
pub fn read_branch(bytes: &Bytes) -> Result<BranchToken, Status> {
    let branch = HistoryBranch::decode(bytes.clone())
        .map_err(|_| status::invalid_argument("Invalid NextPageToken."))?;
    let ancestors = branch.ancestors.into_iter().map(|a| BranchAncestor {
        branch_id: a.branch_id,
        begin: EventId::new(a.begin_node_id),
        end: EventId::new(a.end_node_id),
    });
    Ok(BranchToken {
        tree_id: branch.tree_id,
        branch_id: branch.branch_id,
        ancestors: ancestors.collect(),
    })
}

fn run(key: &RunKey) -> TaskToken {
    TaskToken {
        namespace_id: key.namespace_id.as_str().to_owned(),
        workflow_id: key.workflow_id.as_str().to_owned(),
        run_id: key.run_id.as_str().to_owned(),
        ..TaskToken::default()
    }
}

fn encode(message: &impl Message) -> Bytes {
    Bytes::from(message.encode_to_vec())
}

fn other_namespace() -> Status {
    status::invalid_argument("Operation requested with a token from a different namespace.")
}
