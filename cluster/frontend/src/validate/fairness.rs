//! Changes to the configuration of a task queue: its rate and concurrency limits, and the weights of fairness keys.

use proto_messages::temporal::api::{
    enums::v1::TaskQueueType,
    workflowservice::v1::{
        UpdateTaskQueueConfigRequest, update_task_queue_config_request::RateLimitUpdate,
    },
};

use super::{Checked, refuse, storable};
use crate::limits::{self, Limits};

/// Bytes of a fairness key.
const KEY_MAX: usize = 64;

/// Bytes of a reason.
const REASON_MAX: usize = 1_000;

/// Checks the request, of a queue whose name was checked.
pub(crate) fn task_queue_config(
    request: &UpdateTaskQueueConfigRequest,
    limits: Limits<'_>,
) -> Checked {
    concurrency_limit(request)?;
    let is_of_workflows = request.task_queue_type == TaskQueueType::Workflow as i32;
    let updates = [
        (
            &request.update_queue_rate_limit,
            "UpdateQueueRateLimit",
            "rate limit",
        ),
        (
            &request.update_fairness_key_rate_limit_default,
            "UpdateFairnessKeyRateLimitDefault",
            "fairness key rate limit",
        ),
    ];
    for (update, field, what) in updates {
        let Some(update) = update else { continue };
        if is_of_workflows && update.rate_limit.is_some() {
            return refuse(format!(
                "Setting {what} on workflow task queues is not allowed."
            ));
        }
        rate_limit(update, field)?;
    }
    text(
        "Identity",
        &request.identity,
        limits.get(&limits::ID_LENGTH),
    )?;
    weights(request, limits.get(&limits::FAIRNESS_WEIGHTS))
}

fn concurrency_limit(request: &UpdateTaskQueueConfigRequest) -> Checked {
    let Some(update) = &request.update_queue_concurrency_limit else {
        return Ok(());
    };
    if let Some(limit) = update.concurrency_limit {
        if request.task_queue_type != TaskQueueType::Activity as i32 {
            return refuse(
                "Only an activity task queue can have a concurrency limit. Set TaskQueueType to \
                 TASK_QUEUE_TYPE_ACTIVITY.",
            );
        }
        if limit.concurrent_tasks < 0 {
            return refuse("ConcurrentTasks of a concurrency limit must be non-negative.");
        }
    }
    text(
        "UpdateQueueConcurrencyLimit.Reason",
        &update.reason,
        REASON_MAX,
    )
}

fn rate_limit(update: &RateLimitUpdate, field: &str) -> Checked {
    let rate = update
        .rate_limit
        .map_or(0.0, |limit| limit.requests_per_second);
    if rate.is_nan() || rate < 0.0 {
        return refuse(format!(
            "RequestsPerSecond for {field} rate limit must be non-negative."
        ));
    }
    text(&format!("{field}.Reason"), &update.reason, REASON_MAX)
}

fn text(field: &str, value: &str, most: usize) -> Checked {
    if value.len() > most {
        return refuse(format!("{field} field too long (max {most} characters)."));
    }
    storable(field, value)
}

fn weights(request: &UpdateTaskQueueConfigRequest, most: usize) -> Checked {
    let (set, unset) = (
        &request.set_fairness_weight_overrides,
        &request.unset_fairness_weight_overrides,
    );
    let total = set.len() + unset.len();
    if total > most {
        return refuse(format!(
            "too many fairness weight overrides in request: got {total}, maximum {most}"
        ));
    }
    for key in set.keys().chain(unset) {
        if key.is_empty() {
            return refuse("fairness weight override key must not be empty");
        }
        if key.len() > KEY_MAX {
            return refuse("fairness key length exceeds limit");
        }
    }
    for (key, weight) in set {
        if weight.is_nan() || *weight <= 0.0 {
            return refuse(format!(
                "invalid fairness weight weight for key {key:?}: must be greater than zero"
            ));
        }
    }
    match unset.iter().find(|key| set.contains_key(*key)) {
        Some(key) => refuse(format!(
            "fairness weight override key {key:?} present in both set and unset lists"
        )),
        None => Ok(()),
    }
}
