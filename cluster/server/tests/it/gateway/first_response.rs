//! Every mutating RPC of the table is applied, loses its response, and is repeated after the
//! namespace has moved. It must have one effect, and get the first response.

use std::{collections::BTreeSet, time::Duration};

use bytes::{BufMut, Bytes, BytesMut};
use cluster_rpc::{Security, gateway::mark_attempt};
use http::HeaderMap;
use http_body_util::{BodyExt, Full};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor};
use proto_ids::ShardId;
use proto_messages::{
    meridian::history::v1::GatewayAttempt, temporal::api::common::v1::WorkflowExecution,
};
use proto_replication::temporal::server::api::adminservice::v1::{
    DescribeMutableStateRequest, GetNamespaceRequest, get_namespace_request::Attributes,
};
use proto_rpcs::{Access, OPERATOR_SERVICE, Repeat, Rpc, Server, WORKFLOW_SERVICE};
use scenarios_sim::{
    Link, Way,
    test_env::{link, simulate, wall_time},
};
use serde_json::Value;
use tokio::time::sleep;
use tonic::{Code, Status, body::Body, transport::Channel};
use tower::ServiceExt;

use super::Running;
use crate::{
    cluster::{self, Cluster, SHARDS, register, settings, start_with_worker, until},
    failovers::{cli, expect},
};
use steps::steps;

mod steps;

/// These need a worker that answers. The tests in `closed_runs` repeat them.
const NEED_A_WORKER: [&str; 2] = ["UpdateWorkflowExecution", "ExecuteMultiOperation"];
const FEATURES: [(&str, &str); 4] = [
    ("frontend.WorkflowPauseEnabled", "true"),
    ("frontend.workflowRulesAPIsEnabled", "true"),
    ("history.enableStandaloneActivityOperatorCommands", "true"),
    ("nexusoperation.enableStandalone", "true"),
];
/// Long enough for the tasks that follow a call, such as a removal or a schedule's start.
const SETTLES: Duration = Duration::from_secs(2);

struct Pair {
    /// The active cluster, and then its standby.
    clusters: [Cluster; 2],
    descriptors: DescriptorPool,
    /// The last task token and endpoint id that a response had.
    token: String,
    endpoint: String,
}

impl Pair {
    async fn start(folder: &std::path::Path) -> Self {
        simulate();
        let start = |name| start_with_worker(name, |c| c.dynamic = settings(folder, &FEATURES));
        let (west, east) = (start("west").await, start("east").await);
        west.connect(&east).await;
        east.connect(&west).await;
        register(&west, "orders", &["west", "east"]).await;
        until("the namespace is synchronous", async || {
            cli(&west, "namespace update --durability sync").await.0 == 0
        })
        .await;
        Self {
            clusters: [west, east],
            descriptors: DescriptorPool::decode(proto_failover::DESCRIPTORS).unwrap(),
            token: String::new(),
            endpoint: String::new(),
        }
    }

    fn named(&self, name: &str) -> &Cluster {
        self.clusters.iter().find(|one| one.name == name).unwrap()
    }

    fn request(&self, rpc: &str, json: &str) -> (MethodDescriptor, Vec<u8>) {
        let services = [WORKFLOW_SERVICE.name, OPERATOR_SERVICE.name].into_iter();
        let services = services.map(|name| self.descriptors.get_service_by_name(name).unwrap());
        let mut methods = services.flat_map(|service| Vec::from_iter(service.methods()));
        let method = methods.find(|method| method.name() == rpc).unwrap();
        let json = json.replace("$token", &self.token);
        let json = json.replace("$endpoint", &self.endpoint);
        let mut fields: Value = serde_json::from_str(&json).expect(rpc);
        if method.input().get_field_by_name("namespace").is_some() && fields["namespace"].is_null()
        {
            fields["namespace"] = "orders".into();
        }
        let request = DynamicMessage::deserialize(method.input(), fields).expect(rpc);
        (method, request.encode_to_vec())
    }

    /// Runs the steps that prepare a call. `lose_response` runs the others.
    async fn run(&mut self, mut lose_response: impl AsyncFnMut(&mut Self, &str, &str) -> Value) {
        for step in steps() {
            let (rpc, json) = (&step.rpc, &step.request);
            let response = if step.prepares {
                let request = self.request(rpc, json);
                let sent = send(self.clusters[0].channel.clone(), request, HeaderMap::new());
                sent.await.unwrap_or_else(|error| panic!("{rpc}: {error}"))
            } else {
                lose_response(self, rpc, json).await
            };
            if let Some(token) = response["taskToken"].as_str() {
                self.token = token.to_owned();
            }
            if let Some(id) = response["endpoint"]["id"].as_str() {
                self.endpoint = id.to_owned();
            }
        }
    }

    async fn switch_over(&mut self) {
        let line = format!("namespace switchover --to {}", self.clusters[1].name);
        expect(&self.clusters[0], 0, &line).await;
        self.clusters.reverse();
        sleep(SETTLES).await;
    }

    /// Everything in the active cluster that a call can change, and a switchover does not.
    async fn state(&self) -> Vec<String> {
        let (cluster, mut state) = (&self.clusters[0], Vec::new());
        for shard in (1..=SHARDS).map(ShardId::new) {
            for run in (cluster.store.execution.run_list(shard, None, 100).await).unwrap() {
                let request = DescribeMutableStateRequest {
                    namespace: "orders".into(),
                    execution: Some(WorkflowExecution {
                        workflow_id: run.workflow_id.to_string(),
                        run_id: run.run_id.to_string(),
                    }),
                    ..Default::default()
                };
                let described = cluster.admin().describe_mutable_state(request).await;
                let found = described
                    .unwrap()
                    .into_inner()
                    .database_mutable_state
                    .unwrap();
                let activities = found.activity_infos.values();
                let activities =
                    activities.map(|a| (a.scheduled_event_id, a.attempt, a.stamp, a.paused));
                let activities = BTreeSet::from_iter(activities);
                state.push(format!("{run:?} {} {activities:?}", found.next_event_id));
            }
        }
        for name in ["orders", "other"] {
            let request = GetNamespaceRequest {
                attributes: Some(Attributes::Namespace(name.into())),
            };
            let found = cluster.admin().get_namespace(request).await;
            state.extend(found.map(|found| format!("{:?}", found.get_ref().receipts)));
        }
        state.sort();
        state
    }
}

async fn send(
    to: Channel,
    (method, message): (MethodDescriptor, Vec<u8>),
    headers: HeaderMap,
) -> Result<Value, Status> {
    let mut framed = BytesMut::new();
    framed.put_u8(0);
    framed.put_u32(message.len().try_into().unwrap());
    framed.put(&message[..]);
    let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
    let mut request = http::Request::post(path)
        .header("content-type", "application/grpc")
        .header("grpc-timeout", "60S");
    request.headers_mut().unwrap().extend(headers);
    let request = request.body(Body::new(Full::new(Bytes::from(framed))));
    let (head, body) = to.oneshot(request.unwrap()).await.unwrap().into_parts();
    let body = body.collect().await?;
    let status = Status::from_header_map(body.trailers().unwrap_or(&head.headers)).unwrap();
    if status.code() != Code::Ok {
        return Err(status);
    }
    let response = DynamicMessage::decode(method.output(), body.to_bytes().slice(5..)).unwrap();
    Ok(serde_json::to_value(response).unwrap())
}

fn rows() -> impl Iterator<Item = &'static Rpc> {
    let rows = WORKFLOW_SERVICE.rpcs.iter().chain(OPERATOR_SERVICE.rpcs);
    // A gateway does not serve the directory of clusters.
    rows.filter(|row| row.is_served && !row.name.ends_with("RemoteCluster"))
}

#[test]
fn each_write_is_tested_or_has_a_reason() {
    let is_tested = |row: &Rpc| {
        (steps().iter()).any(|step| !step.prepares && step.rpc == row.name)
            || NEED_A_WORKER.contains(&row.name)
    };
    let guide = include_str!("../../../../../docs/guides/gateway.md");
    for row in rows().filter(|row| row.access != Access::ReadOnly) {
        match row.repeat {
            Repeat::WithCallId | Repeat::WithIds(_) => assert!(is_tested(row), "{}", row.name),
            Repeat::Never(why) | Repeat::Harmless(why) => {
                assert!(!why.is_empty(), "{} has no reason", row.name);
                assert!(guide.contains(&format!("`{}`", row.name)), "{}", row.name);
            }
            Repeat::Always => {}
        }
    }
}

/// Sends the attempts as a gateway does, which shows the response that a gateway would have lost.
#[tokio::test]
async fn a_repeat_in_the_next_active_cluster_gets_the_first_response() {
    let folder = tempfile::tempdir().unwrap();
    let mut calls = 0;
    let repeat = async |pair: &mut Pair, rpc: &str, json: &str| {
        calls += 1;
        // The clock of this gateway is an hour ahead.
        let received = wall_time().duration_since(std::time::UNIX_EPOCH).unwrap();
        let attempt = |age: Duration| {
            let attempt = GatewayAttempt {
                received_time: (received + Duration::from_secs(3_600)).as_nanos() as i64,
                is_repeat: !age.is_zero(),
                age: age.as_nanos() as i64,
                call_id_high: calls,
                call_id_low: calls,
                is_draining: false,
            };
            let mut headers = HeaderMap::new();
            mark_attempt(attempt, &mut headers);
            headers
        };
        let request = pair.request(rpc, json);
        let cluster = match rows().find(|row| row.name == rpc).unwrap().server {
            Server::Here if json.contains("\"other\"") => pair.named("west"),
            _ => &pair.clusters[0],
        };
        let began = tokio::time::Instant::now();
        let first = send(
            cluster.channel.clone(),
            request.clone(),
            attempt(Duration::ZERO),
        )
        .await;
        let first = first.unwrap_or_else(|error| panic!("{rpc}: {error}"));
        sleep(SETTLES).await;
        pair.switch_over().await;
        let before = pair.state().await;
        let channel = pair.clusters[0].channel.clone();
        let again = send(channel, request, attempt(began.elapsed())).await;
        let mut again = again.unwrap_or_else(|error| panic!("the repeat of {rpc}: {error}"));
        if rpc == "UpdateNamespace" {
            // It describes the namespace, which has moved.
            for field in ["replicationConfig", "failoverVersion"] {
                again[field] = first[field].clone();
            }
        }
        assert_eq!(again, first, "{rpc}");
        sleep(SETTLES).await;
        assert_eq!(pair.state().await, before, "{rpc} had a second effect");
        first
    };
    Pair::start(folder.path()).await.run(repeat).await;
}

#[tokio::test]
async fn a_gateway_repeats_each_call_whose_response_is_lost() {
    let folder = tempfile::tempdir().unwrap();
    let mut pair = Pair::start(folder.path()).await;
    let links: [Link; 2] = (pair.clusters.each_ref()).map(|one| link(one.address.parse().unwrap()));
    let addresses = links.each_ref().map(|link| link.address.to_string());
    let gateway = Running::start(&[&addresses[0], &addresses[1]], |_| ()).await;
    let channel = cluster::channel(&gateway.ports.address.to_string(), Security::Plain);
    let cut = || Way {
        is_cut: true,
        ..Way::default()
    };
    let lose_response = async |pair: &mut Pair, rpc: &str, json: &str| {
        // These connect the gateway to the active cluster and to the first one.
        for rpc in ["DescribeNamespace", "ListNamespaces"] {
            let request = pair.request(rpc, "{}");
            send(channel.clone(), request, HeaderMap::new())
                .await
                .unwrap();
        }
        let unchanged = pair.state().await;
        links
            .iter()
            .for_each(|link| link.set(Way::default(), cut()));
        let call = tokio::spawn(send(
            channel.clone(),
            pair.request(rpc, json),
            HeaderMap::new(),
        ));
        sleep(SETTLES).await;
        assert_ne!(pair.state().await, unchanged, "{rpc} had no effect");
        pair.switch_over().await;
        let before = pair.state().await;
        assert!(!call.is_finished(), "{rpc}: {:?}", call.await);
        for link in &links {
            link.break_connections();
            link.set(Way::default(), Way::default());
        }
        let response = call.await.unwrap();
        let response = response.unwrap_or_else(|error| panic!("{rpc}: {error}"));
        sleep(SETTLES).await;
        assert_eq!(pair.state().await, before, "{rpc} had a second effect");
        response
    };
    pair.run(lose_response).await;
}
