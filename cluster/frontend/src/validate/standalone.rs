//! Requests about standalone activities.

use cluster_rpc::status;
use proto_ids::WorkflowId;
use proto_messages::{
    attributes::Aliases,
    temporal::api::{
        common::v1::WorkflowExecution, workflowservice::v1::StartActivityExecutionRequest,
    },
    time,
};
use tonic::Status;

use super::{
    Checked, blob, callbacks, fits, links, policy, queue, refuse, start, storable, user_metadata,
};
use crate::limits::{self, Limits};

pub(crate) fn standalone_enabled(limits: Limits<'_>) -> Checked {
    match limits.is_on(&limits::STANDALONE) {
        true => Ok(()),
        false => Err(status::unimplemented("Standalone activity is disabled")),
    }
}

/// The run behind the activity that a request names; its run id may be empty, which means the current one.
pub(crate) fn standalone_run(
    activity_id: &str,
    run_id: String,
    limits: Limits<'_>,
) -> Result<WorkflowExecution, Status> {
    standalone_enabled(limits)?;
    if activity_id.is_empty() {
        refuse("activity ID is required")?;
    }
    length("activity ID", activity_id, limits)?;
    if super::run_id(&run_id).is_err() {
        refuse("invalid run id: must be a valid UUID")?;
    }
    Ok(WorkflowExecution {
        workflow_id: WorkflowId::of_activity(activity_id).into(),
        run_id,
    })
}

/// Checks what a cancellation and a termination say.
pub(crate) fn standalone_end(
    request_id: &str,
    identity: &str,
    reason: &str,
    limits: Limits<'_>,
) -> Checked {
    length("request ID", request_id, limits)?;
    length("identity", identity, limits)?;
    match reason.len() > limits.get(&limits::BLOB_SIZE) {
        true => refuse("reason exceeds length limit"),
        false => Ok(()),
    }
}

/// Checks a start, fills in defaults, and gives search attributes the names by which they are stored.
pub(crate) fn standalone_start(
    request: &mut StartActivityExecutionRequest,
    aliases: &Aliases,
    limits: Limits<'_>,
) -> Checked {
    standalone_enabled(limits)?;
    queue::not_internal(request.task_queue.as_ref())?;
    queue::task_queue(request.task_queue.as_mut(), limits)?;
    super::nexus_context(
        request.propagated_nexus_serialization_context.as_ref(),
        limits,
    )?;
    let kind = request.activity_type.as_ref().map_or("", |t| &t.name);
    for (what, id) in [
        ("activityId", request.activity_id.as_str()),
        ("activityType", kind),
    ] {
        if id.is_empty() {
            return refuse(format!("{what} is not set"));
        }
        length(what, id, limits)?;
    }
    if let Some(policy) = &request.retry_policy {
        // On a copy: the defaults of activities are settings, which the history service fills in.
        let defaults = limits.get(&namespaces::limits::ACTIVITY_RETRY);
        policy::retry(Some(&mut policy.clone()), defaults)?;
    }
    timeouts(request)?;
    length("request ID", &request.request_id, limits)?;
    length("identity", &request.identity, limits)?;
    if request.id_reuse_policy != request.id_reuse_policy() as i32
        || request.id_conflict_policy != request.id_conflict_policy() as i32
    {
        return refuse("unsupported ID reuse or conflict policy");
    }
    if !fits(request.input.as_ref(), limits) {
        return refuse("input exceeds length limit");
    }
    blob(request.header.as_ref(), limits)?;
    user_metadata(request.user_metadata.as_ref(), limits)?;
    start::search_attributes(&mut request.search_attributes, aliases, limits)?;
    let has_callbacks = !request.completion_callbacks.is_empty();
    if has_callbacks && !limits.is_on(&limits::STANDALONE_CALLBACKS) {
        return refuse("completion callbacks are not enabled for this namespace");
    }
    callbacks(&mut request.completion_callbacks, limits)?;
    links(&request.links, limits)?;
    let of_callbacks = request.completion_callbacks.iter().flat_map(|c| &c.links);
    links(&of_callbacks.cloned().collect::<Vec<_>>(), limits)?;
    match request.on_conflict_options {
        Some(wanted) if wanted.attach_completion_callbacks && !wanted.attach_request_id => refuse(
            "on_conflict_options: attach_completion_callbacks requires attach_request_id to be set",
        ),
        Some(wanted) if wanted.attach_request_id && request.links.is_empty() && !has_callbacks => {
            refuse(
                "on_conflict_options: attach_request_id requires at least one completion callback or link",
            )
        }
        _ => Ok(()),
    }
}

fn timeouts(request: &mut StartActivityExecutionRequest) -> Checked {
    for (what, timeout) in [
        ("StartDelay", &mut request.start_delay),
        (
            "ScheduleToCloseTimeout",
            &mut request.schedule_to_close_timeout,
        ),
        (
            "ScheduleToStartTimeout",
            &mut request.schedule_to_start_timeout,
        ),
        ("StartToCloseTimeout", &mut request.start_to_close_timeout),
        ("HeartbeatTimeout", &mut request.heartbeat_timeout),
    ] {
        if timeout.is_some_and(|t| t.seconds < 0 || t.nanos < 0) {
            return refuse(format!("invalid {what}: negative duration"));
        }
        time::cap_duration(timeout.as_mut());
    }
    let ends = [
        request.schedule_to_close_timeout,
        request.start_to_close_timeout,
    ];
    if ends
        .iter()
        .flatten()
        .all(|timeout| time::duration_from_proto(Some(timeout)).is_zero())
    {
        return refuse(format!(
            "a valid StartToCloseTimeout or ScheduleToCloseTimeout must be set on the activity. ActivityId={} ActivityType={}",
            request.activity_id,
            request.activity_type.as_ref().map_or("", |t| &t.name),
        ));
    }
    Ok(())
}

pub(super) fn length(what: &str, id: &str, limits: Limits<'_>) -> Checked {
    let (length, most) = (id.len(), limits.get(&limits::ID_LENGTH));
    if length > most {
        return refuse(format!(
            "{what} exceeds length limit. Length={length} Limit={most}"
        ));
    }
    storable(what, id)
}
