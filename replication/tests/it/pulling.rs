//! A puller against a sender that follows a script, over a real connection: what is applied, in which
//! order, and what is acknowledged when.

use std::{collections::HashMap, sync::Arc, time::Duration};

use cluster_membership::{Member, Membership, Role};
use cluster_rpc::{ChannelOptions, Channels, ReplicationClient, Security};
use cluster_runtime::{Metrics, Settings, Tasks, settings::Value};
use namespaces::{ClusterInfo, Clusters};
use parking_lot::Mutex;
use proto_messages::temporal::{
    api::failure::v1::Failure, server::api::persistence::v1::ReplicationTaskInfo,
};
use proto_replication::{
    meridian::replication::v1::{ApplyRequest, ApplyResponse, Outcome},
    temporal::server::api::{
        adminservice::v1::{
            StreamWorkflowReplicationMessagesRequest, StreamWorkflowReplicationMessagesResponse,
            stream_workflow_replication_messages_request::Attributes as Ack,
            stream_workflow_replication_messages_response::Attributes,
        },
        replication::v1::{
            ReplicationTask, SyncActivityTaskAttributes, WorkflowReplicationMessages,
            replication_task,
        },
    },
};
use proto_services::{
    meridian::replication::v1::replication_apply_service_server::ReplicationApplyService,
    temporal::server::api::adminservice::v1::admin_service_server::{
        AdminService, AdminServiceServer,
    },
};
use replication::puller::{
    APPLY_ATTEMPTS_MAX, APPLY_TIMEOUT, LIFETIME, PullerDeps, Pullers, RETRY_EVERY,
};
use replication_peer::{dlq::ReplicationDlq, remotes::Remotes, route::StreamKey};
use scenarios_sim::test_env::{env, simulate};
use schema_store::memory::MemoryStore;
use tokio::sync::{Notify, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming, codegen::BoxStream, service::Routes};

type Message = Result<StreamWorkflowReplicationMessagesResponse, Status>;

/// One stream as the sender has it.
struct Opened {
    key: StreamKey,
    accepts_gzip: bool,
    out: mpsc::Sender<Message>,
    acks: Streaming<StreamWorkflowReplicationMessagesRequest>,
}

struct Sender(mpsc::Sender<Opened>);

#[tonic::async_trait]
impl AdminService for Sender {
    async fn stream_workflow_replication_messages(
        &self,
        request: Request<Streaming<StreamWorkflowReplicationMessagesRequest>>,
    ) -> Result<Response<BoxStream<StreamWorkflowReplicationMessagesResponse>>, Status> {
        let key = StreamKey::from_headers(request.metadata())?;
        let (out, messages) = mpsc::channel(16);
        let opened = Opened {
            key,
            accepts_gzip: request.metadata().contains_key("grpc-accept-encoding"),
            out,
            acks: request.into_inner(),
        };
        self.0
            .send(opened)
            .await
            .map_err(|_| Status::cancelled("the test is over"))?;
        Ok(Response::new(Box::pin(ReceiverStream::new(messages))))
    }
}

/// Applies what it is given; tasks of workflow "held" wait for the gate, those of "bad" are refused.
#[derive(Default)]
struct Applier {
    order: Mutex<Vec<i64>>,
    gate: Notify,
}

#[tonic::async_trait]
impl ReplicationApplyService for Applier {
    async fn apply(
        &self,
        request: Request<ApplyRequest>,
    ) -> Result<Response<ApplyResponse>, Status> {
        let task = request.into_inner().task.unwrap();
        match task
            .raw_task_info
            .as_ref()
            .map(|raw| raw.workflow_id.as_str())
        {
            Some("held") => self.gate.notified().await,
            Some(id) if id.starts_with("down") => {
                return Err(Status::unavailable("the store is away"));
            }
            Some("bad") => return Err(Status::invalid_argument("cannot be read")),
            _ => {}
        }
        self.order.lock().push(task.source_task_id);
        Ok(Response::new(ApplyResponse {
            outcome: Outcome::Applied as i32,
            ..Default::default()
        }))
    }
}

fn task(id: i64, workflow: &str) -> ReplicationTask {
    let raw = ReplicationTaskInfo {
        namespace_id: "ns".to_owned(),
        workflow_id: workflow.to_owned(),
        run_id: "run".to_owned(),
        ..Default::default()
    };
    ReplicationTask {
        source_task_id: id,
        raw_task_info: Some(raw),
        ..Default::default()
    }
}

impl Opened {
    async fn send(&self, tasks: Vec<ReplicationTask>, high: i64) {
        let messages = WorkflowReplicationMessages {
            replication_tasks: tasks,
            exclusive_high_watermark: high,
            ..Default::default()
        };
        let attributes = Some(Attributes::Messages(messages));
        let message = StreamWorkflowReplicationMessagesResponse {
            attributes,
            ..Default::default()
        };
        self.out.send(Ok(message)).await.unwrap();
    }

    async fn ack(&mut self) -> i64 {
        let Ack::SyncReplicationState(state) = self
            .acks
            .message()
            .await
            .unwrap()
            .unwrap()
            .attributes
            .unwrap();
        state.inclusive_low_watermark
    }

    async fn acked(&mut self, mark: i64) {
        while self.ack().await != mark {}
    }
}

struct World {
    opened: mpsc::Receiver<Opened>,
    applier: Arc<Applier>,
    dlq: ReplicationDlq,
    replication: ReplicationClient,
    tasks: Tasks,
    pullers: Pullers,
}

fn cluster(name: &str, number: i64, address: String) -> ClusterInfo {
    ClusterInfo {
        name: name.into(),
        initial_failover_version: number,
        failover_version_increment: 100,
        shard_count: 1,
        address,
        connection_enabled: true,
        replication_enabled: true,
        tags: HashMap::new(),
        ..Default::default()
    }
}

async fn world() -> World {
    world_with(Settings::of([(APPLY_ATTEMPTS_MAX.name(), 1)])).await
}

async fn world_with(settings: Settings) -> World {
    let listener = crate::world::listen().await;
    let at = listener.address();
    let (sender, opened) = mpsc::channel(4);
    let tasks = Tasks::new("test");
    let routes = Routes::new(AdminServiceServer::new(Sender(sender)));
    listener.serve(&tasks, "sender", routes);
    let clusters = Clusters::fixed(
        cluster("west", 1, String::new()),
        vec![cluster("east", 2, at.to_string())],
    );
    let me = Member {
        id: "me".to_owned(),
        gossip: at,
        roles: vec![(Role::Worker, at), (Role::History, at)],
        incarnation: 1,
    };
    let channels = Channels::new(
        env().network,
        Security::Plain,
        ChannelOptions::between_clusters(),
    );
    let applier = Arc::new(Applier::default());
    let replication = ReplicationClient::local(1);
    replication.set_local(applier.clone(), Arc::new(NoAdmin));
    let dlq = ReplicationDlq::new(MemoryStore::new().store().queue, "west".into());
    let membership = Membership::alone(me);
    let jobs = crate::world::jobs(&membership, Role::Worker, &tasks);
    let deps = PullerDeps {
        unreachable: tokio::sync::watch::Sender::default().subscribe(),
        remotes: Remotes::new(clusters, channels),
        registry: namespaces::Registry::fixed(Vec::new()),
        membership,
        replication: replication.clone(),
        dead_letters: dlq.clone(),
        clock: env().clock,
        settings,
        metrics: Metrics::new(),
        tasks: tasks.clone(),
    };
    let pullers = Pullers::start(deps, &jobs);
    World {
        opened,
        applier,
        dlq,
        replication,
        tasks,
        pullers,
    }
}

struct NoAdmin;

#[tonic::async_trait]
impl AdminService for NoAdmin {}

#[tokio::test]
async fn acknowledges_what_is_done_and_no_more() {
    simulate();
    let mut world = world().await;
    let mut stream = world.opened.recv().await.unwrap();
    assert_eq!(
        (stream.key.client.cluster, stream.key.server.cluster),
        (1, 2)
    );
    stream.send(vec![], 5).await;
    assert_eq!(
        stream.ack().await,
        5,
        "nothing was said before the first message"
    );
    for (id, workflow) in [(5, "held"), (6, "held"), (7, "free")] {
        stream.send(vec![task(id, workflow)], id + 1).await;
    }
    // A held workflow holds its own tasks and the mark, but no other workflow; acknowledgements go on.
    while *world.applier.order.lock() != [7] {
        assert_eq!(stream.ack().await, 5);
    }
    assert_eq!(stream.ack().await, 5);
    world.applier.gate.notify_one();
    stream.acked(6).await;
    world.applier.gate.notify_one();
    stream.acked(8).await;
    assert_eq!(*world.applier.order.lock(), [7, 5, 6]);
    assert!(world.tasks.shutdown(Duration::from_secs(5)).await);
}

#[tokio::test]
async fn a_broken_stream_is_opened_again_and_repeats_are_applied_again() {
    simulate();
    let mut world = world().await;
    let mut stream = world.opened.recv().await.unwrap();
    stream.send(vec![task(3, "a")], 4).await;
    stream.acked(4).await;
    stream
        .out
        .send(Err(Status::unavailable("the shard moved")))
        .await
        .unwrap();
    let mut again = world.opened.recv().await.unwrap();
    assert_eq!(again.key, stream.key);
    assert!(world.pullers.status()[0].last_error.is_some());
    // The sender's memory of the acknowledgement was lost: it begins earlier. Duplicates are the
    // applying side's to recognise.
    again.send(vec![task(3, "a")], 4).await;
    again.send(vec![task(4, "a")], 5).await;
    again.acked(5).await;
    assert_eq!(*world.applier.order.lock(), [3, 3, 4]);
}

#[tokio::test]
async fn turning_compression_off_reopens_the_stream_without_it() {
    simulate();
    let settings = Settings::new();
    let mut world = world_with(settings.clone()).await;
    let mut stream = world.opened.recv().await.unwrap();
    assert!(stream.accepts_gzip);
    stream.send(vec![task(3, "a")], 4).await;
    stream.acked(4).await;

    let off = Settings::of([(replication::puller::COMPRESSION.name(), false)]);
    settings.publish(off.published());
    let reopened = tokio::time::timeout(Duration::from_secs(60), world.opened.recv());
    assert!(!reopened.await.unwrap().unwrap().accepts_gzip);
}

#[tokio::test]
async fn a_task_that_cannot_be_applied_stops_nothing_and_can_be_replayed() {
    simulate();
    let mut world = world().await;
    let mut stream = world.opened.recv().await.unwrap();
    stream.send(vec![task(3, "bad"), task(4, "a")], 5).await;
    stream.acked(5).await;
    assert_eq!(*world.applier.order.lock(), [4]);
    let entries = world.dlq.read("east", 0, 10).await.unwrap();
    let entry = &entries[0].entry;
    assert_eq!(entry.task.as_ref().unwrap().source_task_id, 3);
    assert_eq!(entry.reason, "InvalidArgument: cannot be read");
    assert_eq!(entry.attempts, 1);

    let last = entries[0].id;
    let replayed = world
        .dlq
        .replay("east", 0, last, &world.replication)
        .await
        .unwrap();
    assert_eq!((replayed.done, replayed.failed.len()), (0, 1));
    assert_eq!(world.dlq.list().await.unwrap().queues[0].message_count, 1);
    assert_eq!(world.dlq.purge("east", last).await.unwrap(), 1);
    assert!(world.dlq.read("east", 0, 10).await.unwrap().is_empty());
}

/// A task that no receiver can decode: protobuf is read a hundred messages deep.
fn nested_too_deeply(id: i64) -> ReplicationTask {
    let failure = (0..200).fold(Failure::default(), |cause, _| Failure {
        cause: Some(Box::new(cause)),
        ..Failure::default()
    });
    let attributes = SyncActivityTaskAttributes {
        last_failure: Some(failure),
        ..Default::default()
    };
    ReplicationTask {
        attributes: Some(replication_task::Attributes::SyncActivityTaskAttributes(
            attributes,
        )),
        ..task(id, "deep")
    }
}

#[tokio::test]
async fn a_task_that_cannot_be_decoded_stops_nothing_and_is_kept_as_it_came() {
    simulate();
    let mut world = world().await;
    let mut stream = world.opened.recv().await.unwrap();
    let tasks = vec![nested_too_deeply(3), task(4, "a")];
    stream.send(tasks, 5).await;
    stream.acked(5).await;
    assert_eq!(*world.applier.order.lock(), [4]);
    let entries = world.dlq.read("east", 0, 10).await.unwrap();
    let entry = &entries[0].entry;
    assert!(
        entry.reason.contains("cannot decode the task"),
        "{}",
        entry.reason
    );
    let raw = entry.task.as_ref().unwrap().raw_task_info.as_ref();
    assert_eq!(raw.unwrap().workflow_id, "deep");
    assert!(entry.undecoded_task.len() > 200);
    let replayed = world.dlq.replay("east", 0, i64::MAX, &world.replication);
    assert_eq!(replayed.await.unwrap().failed.len(), 1, "and it stays");
}

#[tokio::test]
async fn a_task_is_given_up_only_while_others_get_through() {
    simulate();
    let mut world = world().await;
    let mut stream = world.opened.recv().await.unwrap();
    stream.send(vec![task(3, "down")], 4).await;
    for _ in 0..3 {
        assert_eq!(stream.ack().await, 3);
    }
    assert!(world.dlq.read("east", 0, 10).await.unwrap().is_empty());
    stream.send(vec![task(4, "a")], 5).await;
    stream.acked(5).await;
    let entries = world.dlq.read("east", 0, 10).await.unwrap();
    assert!(entries[0].entry.attempts > 1);
    assert_eq!(entries[0].entry.reason, "Unavailable: the store is away");
}

#[tokio::test]
async fn a_stream_that_has_reached_its_lifetime_acknowledges_all_that_it_applied() {
    simulate();
    let mut world = world_with(Settings::of([(LIFETIME.name(), "200ms")])).await;
    let mut stream = world.opened.recv().await.unwrap();
    let (mut next, mut acked) = (1, 0);
    loop {
        stream.send(vec![task(next, "busy")], next + 1).await;
        next += 1;
        let Some(ack) = stream.acks.message().await.unwrap() else {
            break;
        };
        let Ack::SyncReplicationState(state) = ack.attributes.unwrap();
        acked = state.inclusive_low_watermark;
    }
    drop(stream);
    world.opened.recv().await.unwrap();
    assert_eq!(*world.applier.order.lock(), Vec::from_iter(1..acked));
}

#[tokio::test]
async fn attempts_count_on_over_streams_that_are_renewed() {
    simulate();
    // No stream lives for so many attempts.
    let mut world = world_with(Settings::of([
        (LIFETIME.name(), Value::from("300ms")),
        (APPLY_TIMEOUT.name(), Value::from("200ms")),
        (APPLY_ATTEMPTS_MAX.name(), Value::Int(15)),
    ]))
    .await;
    let serve = async {
        for other in 2..1_000_000 {
            let mut stream = world.opened.recv().await.unwrap();
            stream.send(vec![task(1, "down")], 2).await;
            stream.send(vec![task(other, "a")], other + 1).await;
            while let Ok(Some(_)) = stream.acks.message().await {}
        }
    };
    let given_up = crate::world::until("it is given up", || async {
        world.dlq.read("east", 0, 10).await.unwrap().len() == 1
    });
    tokio::select! {
        biased;
        () = given_up => {}
        () = serve => unreachable!(),
    }
}

#[tokio::test]
async fn dead_letters_are_tried_again_unless_their_sender_had_no_right() {
    simulate();
    let world = world_with(Settings::of([(RETRY_EVERY.name(), "10ms")])).await;
    for (id, reason) in [
        (1, "PermissionDenied: not shared"),
        (2, "DataLoss: mended since"),
    ] {
        let letter = proto_replication::meridian::replication::v1::DeadLetter {
            source_cluster: "east".into(),
            shard_id: 1,
            task: Some(task(id, "free")),
            reason: reason.into(),
            ..Default::default()
        };
        world.dlq.put(&letter).await.unwrap();
    }
    crate::world::until("one is left", || async {
        world.dlq.read("east", 0, 10).await.unwrap().len() == 1
    })
    .await;
    assert_eq!(*world.applier.order.lock(), [2]);
}

#[tokio::test]
async fn tasks_that_are_tried_again_take_no_place_from_others() {
    simulate();
    let mut world = world_with(Settings::new()).await;
    let stream = world.opened.recv().await.unwrap();
    let failing = (1..=100).map(|id| task(id, &format!("down-{id}")));
    stream
        .send(failing.chain([task(101, "a")]).collect(), 102)
        .await;
    crate::world::until("the last is applied", || async {
        *world.applier.order.lock() == [101]
    })
    .await;
}

#[tokio::test]
async fn a_failing_workflow_whose_tasks_fill_the_stream_is_set_aside() {
    simulate();
    let mut world = world_with(Settings::of([(APPLY_TIMEOUT.name(), "200ms")])).await;
    let stream = world.opened.recv().await.unwrap();
    for id in 1..=1_600 {
        stream
            .send(
                vec![task(id, if id % 2 == 0 { "a" } else { "down" })],
                id + 1,
            )
            .await;
    }
    crate::world::until("the other is applied", || async {
        world.applier.order.lock().len() == 800
    })
    .await;
    let letters = world.dlq.read("east", 0, 3).await.unwrap().into_iter();
    assert_eq!(
        Vec::from_iter(letters.map(|letter| letter.entry.task.unwrap().source_task_id)),
        [1, 3, 5]
    );
}
