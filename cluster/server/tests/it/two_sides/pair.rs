//! Two clusters that replicate, and a worker that is told what to answer. Each workflow has a task queue of its own name.

use cluster_server::config::{NodeConfig, RedirectionPolicy};
use proto_messages::temporal::api::{
    command::v1::{Command, command::Attributes},
    common::v1::WorkflowExecution,
    enums::v1::{CommandType, EventType},
    history::v1::HistoryEvent,
    operatorservice::v1::AddOrUpdateRemoteClusterRequest,
    replication::v1::{ClusterReplicationConfig, NamespaceReplicationConfig},
    taskqueue::v1::TaskQueue,
    workflowservice::v1 as api,
};
use schema_store::{Store, memory::MemoryStore};

use crate::cluster::{
    Cluster, register, settings, start_configured_on, start_request, until, within,
};

pub type WorkflowTask = api::PollWorkflowTaskQueueResponse;

/// West and east, which know each other.
pub async fn connected() -> (Cluster, Cluster) {
    connected_on(new_stores()).await
}

pub fn new_stores() -> [Store; 2] {
    [(); 2].map(|()| MemoryStore::new().store())
}

async fn connected_on(stores: [Store; 2]) -> (Cluster, Cluster) {
    connected_with(stores, |_| ()).await
}

pub async fn connected_with(
    [west, east]: [Store; 2],
    change: impl Fn(&mut NodeConfig),
) -> (Cluster, Cluster) {
    let folder = tempfile::tempdir().unwrap();
    let values = [
        ("history.workflowIdReuseMinimalInterval", "0s"),
        ("frontend.WorkflowPauseEnabled", "true"),
        ("history.enableStandaloneActivityOperatorCommands", "true"),
        ("history.enableSignalWithStartFromWorkflow", "true"),
        crate::time_skipping::SWITCH,
    ];
    let dynamic = settings(folder.path(), &values);
    let change = |config: &mut NodeConfig| {
        config.redirection = RedirectionPolicy::Noop;
        config.dynamic = dynamic.clone();
        change(config);
    };
    let west = start_configured_on("west", west, change).await;
    let east = start_configured_on("east", east, change).await;
    west.connect(&east).await;
    east.connect(&west).await;
    (west, east)
}

/// The same, with `orders` active in west.
pub async fn replicating() -> (Cluster, Cluster) {
    replicating_on(new_stores()).await
}

pub async fn replicating_on(stores: [Store; 2]) -> (Cluster, Cluster) {
    let (west, east) = connected_on(stores).await;
    register(&west, "orders", &["west", "east"]).await;
    east.hears_of(&west).await;
    (west, east)
}

/// Moves the namespace once these workflows are the same in both.
pub async fn fail_over(from: &Cluster, to: &Cluster, workflows: &[&str]) {
    alike(from, to, workflows).await;
    from.fail_over_to(to.name).await;
    to.hears_of(to).await;
}

/// Waits until both have the same current run of each workflow, with the same events.
pub async fn alike(one: &Cluster, other: &Cluster, workflows: &[&str]) {
    for id in workflows {
        until(&format!("{id} is the same in both"), async || {
            let events = one.events(id, "").await;
            !events.is_empty() && events == other.events(id, "").await
        })
        .await;
    }
}

pub fn queue(name: &str) -> Option<TaskQueue> {
    Some(TaskQueue {
        name: name.into(),
        ..Default::default()
    })
}

pub fn run(id: &str, run_id: &str) -> Option<WorkflowExecution> {
    Some(WorkflowExecution {
        workflow_id: id.into(),
        run_id: run_id.into(),
    })
}

pub fn starting(id: &str) -> api::StartWorkflowExecutionRequest {
    api::StartWorkflowExecutionRequest {
        task_queue: queue(id),
        ..start_request(id)
    }
}

pub fn command(kind: CommandType, attributes: Attributes) -> Vec<Command> {
    vec![Command {
        command_type: kind.into(),
        attributes: Some(attributes),
        ..Default::default()
    }]
}

pub fn completing() -> Vec<Command> {
    let attributes = Attributes::CompleteWorkflowExecutionCommandAttributes(Default::default());
    command(CommandType::CompleteWorkflowExecution, attributes)
}

pub fn completion(task: &WorkflowTask) -> api::RespondWorkflowTaskCompletedRequest {
    api::RespondWorkflowTaskCompletedRequest {
        namespace: "orders".into(),
        task_token: task.task_token.clone(),
        ..Default::default()
    }
}

/// The versions of the events of a kind.
pub fn versions_of(events: &[HistoryEvent], kind: EventType) -> Vec<i64> {
    let found = events.iter().filter(|event| event.event_type() == kind);
    found.map(|event| event.version).collect()
}

impl Cluster {
    /// Makes `orders` a global namespace.
    pub async fn promote(&self) {
        let promote = api::UpdateNamespaceRequest {
            namespace: "orders".into(),
            promote_namespace: true,
            ..Default::default()
        };
        self.workflows().update_namespace(promote).await.unwrap();
    }

    /// Has `orders` live in west and east.
    pub async fn add_east(&self) {
        let clusters = ["west", "east"].map(|name| ClusterReplicationConfig {
            cluster_name: name.into(),
            ..Default::default()
        });
        let extend = api::UpdateNamespaceRequest {
            namespace: "orders".into(),
            replication_config: Some(NamespaceReplicationConfig {
                clusters: clusters.into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        self.workflows().update_namespace(extend).await.unwrap();
    }

    /// Waits until this cluster knows that the namespace is active in that one.
    pub async fn hears_of(&self, active: &Cluster) {
        until("the namespace arrives", async || {
            let known = self.node.registry().by_name(&"orders".into());
            known.is_some_and(|known| known.is_active_in(&active.name.into()))
        })
        .await;
    }

    pub async fn allow(&self, other: &Cluster, connection: bool, replication: bool) {
        let request = AddOrUpdateRemoteClusterRequest {
            frontend_address: other.address.clone(),
            enable_remote_cluster_connection: connection,
            enable_replication: replication,
            ..Default::default()
        };
        let mut operator = self.operator();
        operator
            .add_or_update_remote_cluster(request)
            .await
            .unwrap();
    }

    /// Starts a workflow; its run.
    pub async fn begin(&self, request: api::StartWorkflowExecutionRequest) -> String {
        let started = self.workflows().start_workflow_execution(request).await;
        started.unwrap().into_inner().run_id
    }

    pub async fn signal(&self, id: &str) {
        let request = api::SignalWorkflowExecutionRequest {
            namespace: "orders".into(),
            workflow_execution: run(id, ""),
            signal_name: self.name.into(),
            ..Default::default()
        };
        self.workflows()
            .signal_workflow_execution(request)
            .await
            .unwrap();
    }

    /// Resets a run to its first workflow task; the new run.
    pub async fn reset(&self, id: &str) -> String {
        let request = api::ResetWorkflowExecutionRequest {
            namespace: "orders".into(),
            workflow_execution: run(id, ""),
            workflow_task_finish_event_id: 4,
            request_id: "reset".into(),
            ..Default::default()
        };
        let reset = self.workflows().reset_workflow_execution(request).await;
        reset.unwrap().into_inner().run_id
    }

    pub async fn task(&self, id: &str) -> WorkflowTask {
        let request = api::PollWorkflowTaskQueueRequest {
            namespace: "orders".into(),
            task_queue: queue(id),
            ..Default::default()
        };
        let mut client = self.workflows();
        let polled = client.poll_workflow_task_queue(within(request, 30_000));
        let task = polled.await.unwrap().into_inner();
        assert!(
            !task.task_token.is_empty(),
            "no task of {id} in {}",
            self.name
        );
        task
    }

    pub async fn answer(&self, request: api::RespondWorkflowTaskCompletedRequest) {
        let mut client = self.workflows();
        client
            .respond_workflow_task_completed(request)
            .await
            .unwrap();
    }

    /// Answers the next workflow task with commands, and returns it.
    pub async fn work(&self, id: &str, commands: Vec<Command>) -> WorkflowTask {
        let task = self.task(id).await;
        let request = api::RespondWorkflowTaskCompletedRequest {
            commands,
            ..completion(&task)
        };
        self.answer(request).await;
        task
    }

    /// The history of a run; empty when it is not here.
    pub async fn events(&self, id: &str, run_id: &str) -> Vec<HistoryEvent> {
        let request = api::GetWorkflowExecutionHistoryRequest {
            namespace: "orders".into(),
            execution: run(id, run_id),
            ..Default::default()
        };
        let found = self
            .workflows()
            .get_workflow_execution_history(request)
            .await;
        let history = found.ok().and_then(|found| found.into_inner().history);
        history.unwrap_or_default().events
    }
}
