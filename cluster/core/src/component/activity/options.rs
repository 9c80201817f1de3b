//! The options of a pending activity, and how an operator changes them.

use proto_messages::{
    temporal::api::{
        activity::v1::ActivityOptions,
        command::v1::ScheduleActivityTaskCommandAttributes,
        common::v1::{Priority, RetryPolicy},
    },
    time::{cap_duration, duration_from_proto, duration_to_proto},
};

use super::{ActivityInfo, attempt::change, operate::Selection, schedule::Timeouts};
use crate::{
    Refusal, Reply, command::duration_fault, decision::Decision, request::Decide, retry,
    view::normal_queue,
};

/// Changes the options of activities, from their next attempt on; timeouts count for the present one, too.
#[derive(Clone, Debug)]
pub struct UpdateActivityOptions {
    /// Which.
    pub activities: Selection,
    /// How.
    pub change: OptionsChange,
}

/// A change of an activity's options.
#[derive(Clone, Debug)]
pub enum OptionsChange {
    /// Takes over the fields that the paths name, in the spelling of the API or of its JSON form.
    Set {
        /// Where the fields are taken from.
        options: Box<ActivityOptions>,
        /// The fields.
        paths: Vec<String>,
    },
    /// Gives back the options with which the workflow scheduled it.
    Restore,
}

impl Decide for UpdateActivityOptions {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let mut wanted = Vec::new();
        for id in self.activities.of(decision.ms)? {
            let Some(activity) = decision.ms.activities.get(&id) else {
                continue;
            };
            let options = match &self.change {
                OptionsChange::Set { options, paths } => {
                    updated(decision, activity, options, paths)?
                }
                OptionsChange::Restore => activity.original_options(),
            };
            wanted.push((id, options));
        }
        for (id, options) in wanted {
            let activity = decision.ms.activities.get(&id);
            if activity.is_some_and(|a| a.options() != options) {
                change(decision, id, |activity| activity.set_options(&options));
            }
            decision.reply = Reply::ActivityOptions(Box::new(options));
        }
        Ok(())
    }
}

/// The options that an activity would have, or why it cannot have them.
fn updated(
    decision: &Decision<'_>,
    activity: &ActivityInfo,
    from: &ActivityOptions,
    paths: &[String],
) -> Result<ActivityOptions, Refusal> {
    let mut options = activity.options();
    for path in paths {
        take(&mut options, from, path)?;
    }
    if let Some(policy) = &mut options.retry_policy {
        retry::validate(policy).map_err(Refusal::Invalid)?;
        retry::fill_defaults(policy, &decision.ctx.limits.default_activity_retry);
    }
    check_priority(options.priority.as_ref())?;
    let mut attributes = ScheduleActivityTaskCommandAttributes {
        schedule_to_close_timeout: options.schedule_to_close_timeout,
        schedule_to_start_timeout: options.schedule_to_start_timeout,
        start_to_close_timeout: options.start_to_close_timeout,
        heartbeat_timeout: options.heartbeat_timeout,
        ..Default::default()
    };
    for (what, timeout) in [
        (
            "ScheduleToCloseTimeout",
            &mut attributes.schedule_to_close_timeout,
        ),
        (
            "ScheduleToStartTimeout",
            &mut attributes.schedule_to_start_timeout,
        ),
        (
            "StartToCloseTimeout",
            &mut attributes.start_to_close_timeout,
        ),
        ("HeartbeatTimeout", &mut attributes.heartbeat_timeout),
    ] {
        if let Some(fault) = timeout.as_ref().and_then(duration_fault) {
            return Err(Refusal::Invalid(format!("invalid {what}: {fault}")));
        }
        cap_duration(timeout.as_mut());
    }
    let is_unset = |d: &Option<prost_types::Duration>| duration_from_proto(d.as_ref()).is_zero();
    if is_unset(&attributes.schedule_to_close_timeout)
        && is_unset(&attributes.start_to_close_timeout)
    {
        return Err(Refusal::Invalid(format!(
            "a valid StartToCloseTimeout or ScheduleToCloseTimeout must be set on the activity. \
             ActivityId={} ActivityType={}",
            activity.activity_id, activity.activity_type.name
        )));
    }
    let timeouts = Timeouts::deduce(&attributes, decision.ms.start.run_timeout);
    options.schedule_to_close_timeout = Some(duration_to_proto(timeouts.schedule_to_close));
    options.schedule_to_start_timeout = Some(duration_to_proto(timeouts.schedule_to_start));
    options.start_to_close_timeout = Some(duration_to_proto(timeouts.start_to_close));
    options.heartbeat_timeout = Some(duration_to_proto(timeouts.heartbeat));
    Ok(options)
}

/// Takes over the field that a path names.
fn take(into: &mut ActivityOptions, from: &ActivityOptions, path: &str) -> Result<(), Refusal> {
    let given = |what: &str| Refusal::Invalid(format!("{what} is not provided"));
    let policy = || {
        from.retry_policy
            .as_ref()
            .ok_or_else(|| given("RetryPolicy"))
    };
    let priority = || from.priority.as_ref().ok_or_else(|| given("Priority"));
    match snake_case(path).as_str() {
        // Temporal's CLI sends the second spelling.
        "task_queue.name" | "task_queue_name" => {
            let queue = from.task_queue.as_ref().ok_or_else(|| given("TaskQueue"))?;
            into.task_queue = Some(normal_queue(&queue.name));
        }
        "schedule_to_close_timeout" => {
            into.schedule_to_close_timeout = from.schedule_to_close_timeout;
        }
        "schedule_to_start_timeout" => {
            into.schedule_to_start_timeout = from.schedule_to_start_timeout;
        }
        "start_to_close_timeout" => into.start_to_close_timeout = from.start_to_close_timeout,
        "heartbeat_timeout" => into.heartbeat_timeout = from.heartbeat_timeout,
        "priority" => into.priority = from.priority.clone(),
        "priority.priority_key" => priority_of(into).priority_key = priority()?.priority_key,
        "priority.fairness_key" => {
            priority_of(into).fairness_key = priority()?.fairness_key.clone();
        }
        "priority.fairness_weight" => {
            priority_of(into).fairness_weight = priority()?.fairness_weight;
        }
        "retry_policy" => {
            let policy = policy()?.clone();
            let kept = std::mem::take(policy_of(into));
            *policy_of(into) = policy;
            // A policy that names no such errors says nothing about them: operators' tools do not know them.
            if policy_of(into).non_retryable_error_types.is_empty() {
                policy_of(into).non_retryable_error_types = kept.non_retryable_error_types;
            }
        }
        "retry_policy.initial_interval" => {
            policy_of(into).initial_interval = policy()?.initial_interval;
        }
        "retry_policy.backoff_coefficient" => {
            policy_of(into).backoff_coefficient = policy()?.backoff_coefficient;
        }
        "retry_policy.maximum_interval" => {
            policy_of(into).maximum_interval = policy()?.maximum_interval;
        }
        "retry_policy.maximum_attempts" => {
            policy_of(into).maximum_attempts = policy()?.maximum_attempts;
        }
        _ => {
            let text = format!("unsupported update_mask path: {path:?}");
            return Err(Refusal::Invalid(text));
        }
    }
    Ok(())
}

fn policy_of(options: &mut ActivityOptions) -> &mut RetryPolicy {
    options.retry_policy.get_or_insert_default()
}

fn priority_of(options: &mut ActivityOptions) -> &mut Priority {
    options.priority.get_or_insert_default()
}

/// `scheduleToCloseTimeout` as `schedule_to_close_timeout`: field masks come in both spellings.
pub(crate) fn snake_case(path: &str) -> String {
    let mut name = String::with_capacity(path.len() + 4);
    for c in path.chars() {
        if c.is_ascii_uppercase() {
            name.push('_');
        }
        name.push(c.to_ascii_lowercase());
    }
    name
}

/// Compares like `==`, except that a NaN weight equals itself.
pub fn is_same_priority(a: Option<&Priority>, b: Option<&Priority>) -> bool {
    let is_nan = |p: &Priority| p.fairness_weight.is_nan();
    match a.zip(b) {
        Some((a, b)) if is_nan(a) && is_nan(b) => {
            (a.priority_key, &a.fairness_key) == (b.priority_key, &b.fairness_key)
        }
        _ => a == b,
    }
}

/// Refuses a priority that makes no sense.
pub(crate) fn check_priority(priority: Option<&Priority>) -> Result<(), Refusal> {
    super::validate_priority(priority).map_err(|fault| Refusal::Invalid(fault.into()))
}

impl ActivityInfo {
    /// Its options as they are now.
    pub fn options(&self) -> ActivityOptions {
        ActivityOptions {
            task_queue: Some(normal_queue(&self.task_queue)),
            schedule_to_close_timeout: Some(duration_to_proto(self.schedule_to_close_timeout)),
            schedule_to_start_timeout: Some(duration_to_proto(self.schedule_to_start_timeout)),
            start_to_close_timeout: Some(duration_to_proto(self.start_to_close_timeout)),
            heartbeat_timeout: Some(duration_to_proto(self.heartbeat_timeout)),
            retry_policy: self.retry_policy.clone(),
            priority: self.priority.clone(),
            start_delay: None,
        }
    }

    fn original_options(&self) -> ActivityOptions {
        let original = self.original_options.as_deref().cloned();
        original.unwrap_or_else(|| self.options())
    }

    /// Gives back the options with which the workflow scheduled it.
    pub(super) fn restore_options(&mut self) {
        let original = self.original_options();
        self.set_options(&original);
    }

    /// Takes these options, and remembers the original ones.
    pub(super) fn set_options(&mut self, options: &ActivityOptions) {
        let original = self.original_options();
        let for_ = |d: &Option<prost_types::Duration>| duration_from_proto(d.as_ref());
        if let Some(queue) = &options.task_queue {
            self.task_queue = queue.name.clone();
        }
        self.schedule_to_close_timeout = for_(&options.schedule_to_close_timeout);
        self.schedule_to_start_timeout = for_(&options.schedule_to_start_timeout);
        self.start_to_close_timeout = for_(&options.start_to_close_timeout);
        self.heartbeat_timeout = for_(&options.heartbeat_timeout);
        self.priority = options.priority.clone();
        self.retry_expiration = match self.schedule_to_close_timeout.is_zero() {
            true => Default::default(),
            false => self.scheduled_time.plus(self.schedule_to_close_timeout),
        };
        if self.retry_policy != options.retry_policy {
            self.retry_policy = options.retry_policy.clone();
            self.recount_backoff();
        }
        self.original_options = (original != self.options()).then(|| Box::new(original));
    }

    /// An attempt that waits after a failure is due when the present policy says.
    fn recount_backoff(&mut self) {
        if let Some(policy) = &self.retry_policy
            && self.attempt > 1
            && !self.is_started()
        {
            let interval = retry::interval(policy, self.attempt - 1);
            self.attempt_scheduled_time = self.last_attempt_complete_time.plus(interval);
        }
    }
}
