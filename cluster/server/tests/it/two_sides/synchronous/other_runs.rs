//! A run starts, signals or cancels another run once, whichever of their writes a takeover finds.
//!
//! The sleeps are in simulated time. They give a wrong effect the time to happen, so there is no
//! condition to wait for.

mod system_runs;

use std::{sync::Arc, time::Duration};

use proto_ids::{NamespaceId, ShardId};
use proto_messages::temporal::api::{
    command::v1::{
        Command, RequestCancelExternalWorkflowExecutionCommandAttributes,
        ScheduleNexusOperationCommandAttributes, SignalExternalWorkflowExecutionCommandAttributes,
        StartChildWorkflowExecutionCommandAttributes, command::Attributes,
    },
    common::v1::{Payload, WorkflowType},
    enums::v1::{CommandType, EventType as E, ParentClosePolicy},
    workflowservice::v1 as api,
};
use proto_replication::temporal::server::api::adminservice::v1::CloseShardRequest;
use scenarios_sim::test_env::simulate;
use schema_conformance::faults::Faults;
use tokio::time::sleep;

use super::{
    make_synchronous,
    running::{cut_in_sync, take_over},
};
use crate::{
    cluster::{Cluster, SHARDS, stop, until},
    two_sides::{
        losing_side::{continuing, cut},
        pair::*,
        rejoin::terminate,
    },
};

/// Longer than a task's retries after a takeover, and shorter than a child waits for its parent.
const SETTLES: Duration = Duration::from_secs(15);

/// A synchronous pair in which one run acts on another.
struct Pair {
    west: Cluster,
    east: Cluster,
    west_faults: Arc<Faults>,
    east_faults: Arc<Faults>,
    /// The workflow id of the run that acts.
    actor: &'static str,
    /// A workflow id on another shard than the actor, so that each has its own stream.
    other: &'static str,
}

impl Pair {
    /// The actor is the workflow `order`, which has started.
    async fn new() -> Self {
        let pair = Self::with_actor("order").await;
        pair.west.begin(starting("order")).await;
        pair
    }

    async fn with_actor(actor: &'static str) -> Self {
        simulate();
        let mut stores = new_stores();
        let [west_faults, east_faults] = stores.each_mut().map(Faults::wrap);
        let (west, east) = replicating_on(stores).await;
        make_synchronous(&west, &east).await;
        let mut ids = (0..).map(|n| format!("other-{n}"));
        let other = ids.find(|id| shard_of(&west, id) != shard_of(&west, actor));
        Self {
            west,
            east,
            west_faults,
            east_faults,
            actor,
            other: other.unwrap().leak(),
        }
    }

    /// Gets these commands of `order` confirmed, while west cannot load the other workflow.
    async fn decide_without_effect(&self, commands: Vec<Command>) {
        self.prevent_effect().await;
        self.west.work("order", commands).await;
    }

    async fn prevent_effect(&self) {
        make_unreadable(&self.west, &self.west_faults, self.other, self.other).await;
    }

    fn allow_effect(&self) {
        *self.west_faults.locked_prefix.lock() = None;
    }

    /// Stops east from applying the writes of the workflows with this prefix.
    async fn stall_east(&self, prefix: &'static str) {
        make_unreadable(&self.east, &self.east_faults, prefix, self.actor).await;
    }

    /// Moves the namespace to east, which never receives the writes that it has not applied.
    async fn take_over_while_stalled(&self) {
        cut(&self.west, &self.east).await;
        self.west.allow(&self.east, false, false).await;
        *self.east_faults.locked_prefix.lock() = None;
        self.east.fail_over_to("east").await;
        sleep(SETTLES).await;
    }

    /// Completes the workflow task of `order` and starts the next, behind which reports are buffered.
    async fn decide_and_keep_working(&self, commands: Vec<Command>) {
        let request = api::RespondWorkflowTaskCompletedRequest {
            commands,
            force_create_new_workflow_task: true,
            return_new_workflow_task: true,
            ..completion(&self.west.task("order").await)
        };
        self.west.answer(request).await;
    }

    /// Waits until the cluster has stored the other workflow, confirmed or not.
    async fn until_other_is_stored(&self, cluster: &Cluster) {
        let (namespace, id) = (namespace_id(cluster), self.other.into());
        let (store, shard) = (&cluster.store.execution, shard_of(cluster, self.other));
        until("the other workflow is stored", async || {
            matches!(
                store.current_load(shard, &namespace, &id).await,
                Ok(Some(_))
            )
        })
        .await;
    }

    async fn stop(self) {
        stop([self.west, self.east]).await;
    }
}

fn namespace_id(cluster: &Cluster) -> NamespaceId {
    let namespace = cluster.node.registry().by_name(&"orders".into());
    namespace.unwrap().id.clone()
}

fn shard_of(cluster: &Cluster, id: &str) -> ShardId {
    ShardId::for_workflow(&namespace_id(cluster), &id.into(), SHARDS)
}

/// Also closes the shard of the workflow `cached`, so that it has to be read.
async fn make_unreadable(cluster: &Cluster, faults: &Faults, prefix: &'static str, cached: &str) {
    *faults.locked_prefix.lock() = Some(prefix);
    let shard_id = shard_of(cluster, cached).get();
    let mut admin = cluster.admin();
    let closed = admin.close_shard(CloseShardRequest { shard_id });
    closed.await.unwrap();
}

fn starting_child(id: &str, policy: ParentClosePolicy) -> Vec<Command> {
    let attributes = StartChildWorkflowExecutionCommandAttributes {
        workflow_id: id.into(),
        workflow_type: Some(WorkflowType { name: "W".into() }),
        task_queue: queue(id),
        parent_close_policy: policy.into(),
        ..Default::default()
    };
    let attributes = Attributes::StartChildWorkflowExecutionCommandAttributes(attributes);
    command(CommandType::StartChildWorkflowExecution, attributes)
}

fn signalling(id: &str) -> Vec<Command> {
    let attributes = SignalExternalWorkflowExecutionCommandAttributes {
        execution: run(id, ""),
        signal_name: "pay".into(),
        ..Default::default()
    };
    let attributes = Attributes::SignalExternalWorkflowExecutionCommandAttributes(attributes);
    command(CommandType::SignalExternalWorkflowExecution, attributes)
}

async fn count(cluster: &Cluster, id: &str, kind: E) -> usize {
    let events = cluster.events(id, "").await;
    assert_ne!(events, [], "{id} is missing in {}", cluster.name);
    versions_of(&events, kind).len()
}

#[tokio::test]
async fn a_child_follows_only_a_confirmed_close_of_its_parent() {
    let pair = Pair::new().await;
    let (west, east, child) = (&pair.west, &pair.east, pair.other);
    let commands = starting_child(child, ParentClosePolicy::Terminate);
    pair.decide_without_effect(commands).await;
    pair.stall_east("").await;
    pair.allow_effect();
    pair.until_other_is_stored(west).await;

    let request = api::TerminateWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run("order", ""),
        ..Default::default()
    };
    let mut client = west.workflows();
    let (terminated, ()) = tokio::join!(client.terminate_workflow_execution(request), async {
        // West stores the termination before east confirms the child's start.
        sleep(Duration::from_millis(100)).await;
        *pair.east_faults.locked_prefix.lock() = Some("order");
    });
    terminated.unwrap_err();
    sleep(Duration::from_secs(3)).await;
    assert_eq!(count(east, child, E::WorkflowExecutionTerminated).await, 0);

    *pair.east_faults.locked_prefix.lock() = None;
    until("the child is terminated", async || {
        count(east, child, E::WorkflowExecutionTerminated).await == 1
    })
    .await;
    pair.stop().await;
}

#[tokio::test]
async fn a_takeover_applies_the_policy_of_a_parent_that_closed_during_its_childs_start() {
    let pair = Pair::new().await;
    let (west, east, child) = (&pair.west, &pair.east, pair.other);
    let commands = starting_child(child, ParentClosePolicy::Terminate);
    pair.decide_without_effect(commands).await;
    *pair.east_faults.locked_prefix.lock() = Some(child);
    pair.allow_effect();
    pair.until_other_is_stored(west).await;
    // West fails before it has applied the policy.
    *pair.west_faults.poison.lock() = Some(child);
    terminate(west, "order").await;
    *pair.east_faults.locked_prefix.lock() = None;
    pair.until_other_is_stored(east).await;
    // East checks the task of the closed parent, and must keep it.
    sleep(Duration::from_secs(2)).await;

    pair.take_over_while_stalled().await;
    assert_eq!(count(east, child, E::WorkflowExecutionTerminated).await, 1);
    pair.stop().await;
}

#[tokio::test]
async fn the_policy_of_a_child_that_never_started_spares_its_namesake() {
    let pair = Pair::new().await;
    let (west, east, child) = (&pair.west, &pair.east, pair.other);
    let abandoned = starting_child(child, ParentClosePolicy::Abandon);
    west.work("order", abandoned).await;
    west.work(child, Vec::new()).await;
    let namesake = starting_child(child, ParentClosePolicy::Terminate);
    west.work("order", [namesake, completing()].concat()).await;

    cut_in_sync(west, east).await;
    take_over(east).await;
    sleep(SETTLES).await;
    assert_eq!(count(east, child, E::WorkflowExecutionTerminated).await, 0);
    pair.stop().await;
}

#[tokio::test]
async fn a_takeover_keeps_the_buffered_result_of_a_deleted_child() {
    let pair = Pair::new().await;
    let (west, east, child) = (&pair.west, &pair.east, pair.other);
    let commands = starting_child(child, ParentClosePolicy::Terminate);
    pair.decide_and_keep_working(commands).await;
    west.work(child, completing()).await;
    let request = api::DeleteWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run(child, ""),
    };
    let mut client = west.workflows();
    client.delete_workflow_execution(request).await.unwrap();
    until("the child is deleted", async || {
        east.events(child, "").await.is_empty()
    })
    .await;
    assert_eq!(west.events("order", "").await.len(), 7, "still buffered");

    cut_in_sync(west, east).await;
    take_over(east).await;
    sleep(SETTLES).await;
    assert_eq!(east.events(child, "").await, []);
    let results = count(east, "order", E::ChildWorkflowExecutionCompleted).await;
    assert_eq!(results, 1);
    pair.stop().await;
}

#[tokio::test]
async fn a_takeover_finds_an_unrecorded_child_that_has_continued_as_new() {
    let pair = Pair::new().await;
    let (west, east, child) = (&pair.west, &pair.east, pair.other);
    let commands = starting_child(child, ParentClosePolicy::Terminate);
    pair.decide_without_effect(commands).await;
    pair.stall_east("order").await;
    pair.allow_effect();
    west.work(child, continuing()).await;

    pair.take_over_while_stalled().await;
    let starts = count(east, "order", E::ChildWorkflowExecutionStarted).await;
    assert_eq!(starts, 1);
    pair.stop().await;
}

#[tokio::test]
async fn an_unrecorded_signal_does_not_reach_the_next_run_of_its_target() {
    let pair = Pair::new().await;
    let (west, east, target) = (&pair.west, &pair.east, pair.other);
    west.begin(starting(target)).await;
    west.work(target, Vec::new()).await;
    pair.decide_without_effect(signalling(target)).await;
    pair.stall_east("order").await;
    pair.allow_effect();
    west.work(target, continuing()).await;

    pair.take_over_while_stalled().await;
    assert_eq!(count(east, target, E::WorkflowExecutionSignaled).await, 0);
    let reports = count(east, "order", E::ExternalWorkflowExecutionSignaled).await;
    assert_eq!(reports, 1);
    pair.stop().await;
}

#[tokio::test]
async fn an_unrecorded_cancellation_does_not_reach_the_next_run_of_its_target() {
    let pair = Pair::new().await;
    let (west, east, target) = (&pair.west, &pair.east, pair.other);
    west.begin(starting(target)).await;
    west.work(target, Vec::new()).await;
    let attributes = RequestCancelExternalWorkflowExecutionCommandAttributes {
        workflow_id: target.into(),
        ..Default::default()
    };
    let attributes =
        Attributes::RequestCancelExternalWorkflowExecutionCommandAttributes(attributes);
    let cancelling = command(
        CommandType::RequestCancelExternalWorkflowExecution,
        attributes,
    );
    pair.decide_without_effect(cancelling).await;
    pair.stall_east("order").await;
    pair.allow_effect();
    west.work(target, completing()).await;
    west.begin(starting(target)).await;

    pair.take_over_while_stalled().await;
    let requests = count(east, target, E::WorkflowExecutionCancelRequested).await;
    assert_eq!(requests, 0);
    let reports = count(east, "order", E::ExternalWorkflowExecutionCancelRequested).await;
    assert_eq!(reports, 1);
    pair.stop().await;
}

#[tokio::test]
async fn an_unrecorded_signal_with_start_does_not_reach_the_next_run_of_its_target() {
    let pair = Pair::new().await;
    let (west, east, target) = (&pair.west, &pair.east, pair.other);
    let input = api::SignalWithStartWorkflowExecutionRequest {
        workflow_id: target.into(),
        signal_name: "pay".into(),
        workflow_type: starting(target).workflow_type,
        task_queue: queue(target),
        ..Default::default()
    };
    let attributes = ScheduleNexusOperationCommandAttributes {
        endpoint: "__temporal_system".into(),
        service: "temporal.api.workflowservice.v1.WorkflowService".into(),
        operation: "SignalWithStartWorkflowExecution".into(),
        input: Some(Payload {
            metadata: [("encoding".into(), "binary/protobuf".into())].into(),
            data: prost::Message::encode_to_vec(&input).into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let attributes = Attributes::ScheduleNexusOperationCommandAttributes(attributes);
    // A failed call is recorded, so the call must not fail before east is stalled.
    pair.stall_east(target).await;
    west.work(
        "order",
        command(CommandType::ScheduleNexusOperation, attributes),
    )
    .await;
    pair.until_other_is_stored(west).await;
    pair.stall_east("order").await;
    west.work(target, continuing()).await;

    pair.take_over_while_stalled().await;
    assert_eq!(count(east, target, E::WorkflowExecutionSignaled).await, 0);
    assert_eq!(count(east, "order", E::NexusOperationCompleted).await, 1);
    pair.stop().await;
}
