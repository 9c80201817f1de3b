//! Workflows that skip time, as clients of one cluster see them. Each has a task queue of its own name.

use std::time::Duration;

use proto_messages::temporal::api::{
    command::v1::{
        Command, StartChildWorkflowExecutionCommandAttributes, StartTimerCommandAttributes,
        command::Attributes,
    },
    common::v1::{FastForwardConfig, TimeSkippingConfig, TimeSkippingInfo, WorkflowExecution},
    enums::v1::{CommandType, FastForwardPollingResult as Polled},
    taskqueue::v1::TaskQueue,
    workflow::v1::WorkflowExecutionOptions,
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::{simulate, wall_time};
use tonic::{Code, Status};

use crate::cluster::*;

pub const SWITCH: (&str, &str) = ("frontend.WorkflowTimeSkippingEnabled", "true");
pub const HOUR: u64 = 3_600;

pub fn seconds(seconds: u64) -> Option<prost_types::Duration> {
    Duration::from_secs(seconds).try_into().ok()
}

/// Skips without an end, or so many seconds forward.
pub fn skipping(forward: Option<u64>) -> Option<TimeSkippingConfig> {
    Some(TimeSkippingConfig {
        enabled: true,
        fast_forward_config: forward.map(|length| FastForwardConfig {
            id: "forward".into(),
            duration: seconds(length),
            enable_fast_forward_propagation: false,
        }),
        ..Default::default()
    })
}

pub fn skipping_start(id: &str, forward: Option<u64>) -> api::StartWorkflowExecutionRequest {
    api::StartWorkflowExecutionRequest {
        task_queue: queue(id),
        time_skipping_config: skipping(forward),
        ..start_request(id)
    }
}

pub fn sleep(length: u64) -> Vec<Command> {
    let timer = Attributes::StartTimerCommandAttributes(StartTimerCommandAttributes {
        timer_id: "sleep".into(),
        start_to_fire_timeout: seconds(length),
    });
    only(CommandType::StartTimer, timer)
}

fn only(kind: CommandType, attributes: Attributes) -> Vec<Command> {
    vec![Command {
        command_type: kind.into(),
        attributes: Some(attributes),
        ..Default::default()
    }]
}

fn queue(name: &str) -> Option<TaskQueue> {
    Some(TaskQueue {
        name: name.into(),
        ..Default::default()
    })
}

fn current(id: &str) -> Option<WorkflowExecution> {
    Some(WorkflowExecution {
        workflow_id: id.into(),
        run_id: String::new(),
    })
}

impl Cluster {
    /// The clock of a workflow's current run.
    pub async fn clock_of(&self, id: &str) -> TimeSkippingInfo {
        let extended = self.describe(id).await.workflow_extended_info;
        extended.unwrap().time_skipping_info.unwrap()
    }

    /// By how many hours, rounded, that clock is ahead.
    pub async fn hours_ahead(&self, id: &str) -> i64 {
        let own = self.clock_of(id).await.current_time.unwrap();
        let wall = prost_types::Timestamp::from(wall_time());
        (own.seconds - wall.seconds + 1_800) / 3_600
    }

    /// Waits for the end of a fast-forward, for as long as told.
    pub async fn forwarded(&self, id: &str, forward: &str, millis: u64) -> Result<Polled, Status> {
        let request = api::PollWorkflowExecutionTimeSkippingRequest {
            namespace: "orders".into(),
            workflow_execution: current(id),
            fast_forward_id: forward.into(),
        };
        let mut client = self.workflows();
        let polled = client.poll_workflow_execution_time_skipping(within(request, millis));
        Ok(polled.await?.into_inner().fast_forward_polling_result())
    }

    async fn set_skipping(
        &self,
        id: &str,
        config: Option<TimeSkippingConfig>,
    ) -> Result<(), Status> {
        let request = api::UpdateWorkflowExecutionOptionsRequest {
            namespace: "orders".into(),
            workflow_execution: current(id),
            workflow_execution_options: Some(WorkflowExecutionOptions {
                time_skipping_config: config,
                ..Default::default()
            }),
            update_mask: Some(prost_types::FieldMask {
                paths: vec!["time_skipping_config".into()],
            }),
            ..Default::default()
        };
        let mut client = self.workflows();
        client
            .update_workflow_execution_options(request)
            .await
            .map(drop)
    }
}

async fn switched_on() -> (Cluster, tempfile::TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let values = [SWITCH, ("history.workflowIdReuseMinimalInterval", "0s")];
    let west = start("west", |config| {
        config.dynamic = settings(folder.path(), &values)
    })
    .await;
    register(&west, "orders", &[]).await;
    (west, folder)
}

#[tokio::test]
async fn time_is_not_skipped_unless_that_is_switched_on() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    let mut client = west.workflows();
    let started = client.start_workflow_execution(skipping_start("a", None));
    let refusals = [
        started.await.unwrap_err(),
        west.set_skipping("a", skipping(None)).await.unwrap_err(),
        west.forwarded("a", "forward", 30_000).await.unwrap_err(),
    ];
    for refused in refusals {
        assert_eq!(refused.code(), Code::Unimplemented);
        assert!(refused.message().contains("Time-Skipping"), "{refused}");
    }
    stop([west]).await;
}

#[tokio::test]
async fn a_fast_forward_is_waited_for_across_runs() {
    simulate();
    let (west, _folder) = switched_on().await;
    let mut client = west.workflows();
    let refused = client.start_workflow_execution(skipping_start("a", Some(0)));
    assert_eq!(refused.await.unwrap_err().code(), Code::InvalidArgument);
    west.begin(skipping_start("a", Some(5 * HOUR))).await;
    let config = west.clock_of("a").await.effective_config.unwrap();
    assert_eq!(config.max_session_skip_count, 200);
    let polled = async |forward, millis| west.forwarded("a", forward, millis).await.unwrap();
    assert_eq!(polled("another", 30_000).await, Polled::FastForwardFailed);
    assert_eq!(polled("forward", 2_500).await, Polled::PollTimeout);

    let (ended, ()) = tokio::join!(polled("forward", 30_000), async {
        west.work("a", sleep(HOUR)).await;
        let again = Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(Default::default());
        west.work(
            "a",
            only(CommandType::ContinueAsNewWorkflowExecution, again),
        )
        .await;
        assert_eq!(west.hours_ahead("a").await, 1);
        west.work("a", sleep(24 * HOUR)).await;
    });
    assert_eq!(ended, Polled::FastForwardCompleted);
    assert_eq!(west.hours_ahead("a").await, 5);

    // The rest of the timer is skipped when it is asked for; a run that ends reaches no target.
    west.set_skipping("a", skipping(Some(100 * HOUR)))
        .await
        .unwrap();
    let done = Attributes::CompleteWorkflowExecutionCommandAttributes(Default::default());
    let done = west.work("a", only(CommandType::CompleteWorkflowExecution, done));
    let (ended, _) = tokio::join!(polled("forward", 30_000), done);
    assert_eq!(ended, Polled::FastForwardFailed);
    assert_eq!(west.hours_ahead("a").await, 25);
    stop([west]).await;
}

#[tokio::test]
async fn a_child_goes_on_from_the_time_of_its_parent() {
    simulate();
    let (west, _folder) = switched_on().await;
    let request = api::SignalWithStartWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_id: "parent".into(),
        workflow_type: start_request("").workflow_type,
        task_queue: queue("parent"),
        signal_name: "go".into(),
        time_skipping_config: skipping(None),
        ..Default::default()
    };
    let mut client = west.workflows();
    client
        .signal_with_start_workflow_execution(request)
        .await
        .unwrap();
    west.work("parent", sleep(HOUR)).await;
    let child = StartChildWorkflowExecutionCommandAttributes {
        workflow_id: "child".into(),
        workflow_type: start_request("").workflow_type,
        task_queue: queue("child"),
        ..Default::default()
    };
    let child = Attributes::StartChildWorkflowExecutionCommandAttributes(child);
    west.work(
        "parent",
        only(CommandType::StartChildWorkflowExecution, child),
    )
    .await;
    west.work("child", sleep(2 * HOUR)).await;
    west.task("child").await;
    assert_eq!(west.hours_ahead("child").await, 3);
    assert_eq!(west.hours_ahead("parent").await, 1);
    stop([west]).await;
}
