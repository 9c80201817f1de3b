//! The activities of a script. An activity's input says how its worker behaves.

use std::time::Duration;

use proto_messages::temporal::api::{
    command::v1::{Command, ScheduleActivityTaskCommandAttributes, command::Attributes as Of},
    common::v1::{ActivityType, Payloads, RetryPolicy},
    enums::v1::CommandType,
    taskqueue::v1::TaskQueue,
};

use super::{ACTIVITY_TYPE, Progress, Step, command, payloads};

/// The header that names the workflow task that scheduled an activity. The result repeats it.
pub const MARK_HEADER: &str = "scheduled-by";

/// Between the first attempts of an activity that fails.
const FIRST_PAUSE: Duration = Duration::from_millis(300);

/// How often the attempts of an activity are to fail, by its input.
pub(crate) fn fails(input: Option<&Payloads>) -> i32 {
    text(input).and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// How long the activity takes, if its input says so.
pub(crate) fn duration(input: Option<&Payloads>) -> Option<Duration> {
    let millis = text(input)?.trim_matches('"').strip_suffix("ms")?;
    millis.parse().ok().map(Duration::from_millis)
}

fn text(input: Option<&Payloads>) -> Option<&str> {
    std::str::from_utf8(&input?.payloads.first()?.data).ok()
}

impl Progress {
    pub(super) fn activity(&self, step: &Step, id: u32) -> Command {
        let (fails, input) = match step {
            Step::Retried(fails) => (*fails, fails.to_string()),
            Step::Lasting(millis) => (0, format!("\"{millis}ms\"")),
            _ => (0, "0".to_owned()),
        };
        command(
            CommandType::ScheduleActivityTask,
            Of::ScheduleActivityTaskCommandAttributes(ScheduleActivityTaskCommandAttributes {
                activity_id: id.to_string(),
                activity_type: Some(ActivityType {
                    name: ACTIVITY_TYPE.to_owned(),
                }),
                task_queue: Some(TaskQueue {
                    name: self.queue.clone(),
                    ..Default::default()
                }),
                input: Some(payloads(input.into())),
                retry_policy: (fails > 0).then(|| RetryPolicy {
                    initial_interval: Some(proto_messages::time::duration_to_proto(FIRST_PAUSE)),
                    backoff_coefficient: 2.0,
                    ..Default::default()
                }),
                // Short, so that an attempt lost with its worker is retried within a drill.
                start_to_close_timeout: Some(proto_messages::time::duration_to_proto(
                    Duration::from_secs(10),
                )),
                request_eager_execution: self.script.eager,
                ..Default::default()
            }),
        )
    }
}
