//! `pair connect` against two connected clusters that both report GO.

use std::{process::ExitCode, time::SystemTime};

use cluster_cli::{Inside, run_inside};
use proto_failover::meridian::failover::v1::{
    GetReadinessRequest, GetReadinessResponse, Readiness, Verdict,
};
use proto_failover_service::meridian::failover::v1::failover_service_server::{
    FailoverService, FailoverServiceServer,
};
use proto_messages::temporal::api::workflowservice::v1::{
    DescribeNamespaceRequest, DescribeNamespaceResponse,
};
use proto_replication::temporal::server::api::adminservice::v1::{
    DescribeClusterRequest, DescribeClusterResponse, ListClustersRequest, ListClustersResponse,
};
use proto_services::temporal::{
    api::workflowservice::v1::workflow_service_server::{WorkflowService, WorkflowServiceServer},
    server::api::adminservice::v1::admin_service_server::{AdminService, AdminServiceServer},
};
use tokio::{net::TcpListener, task::JoinSet};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{
    Request, Response, Status,
    transport::{Channel, Endpoint, Server},
};

const NAMES: [&str; 2] = ["west", "east"];

#[derive(Clone, Copy)]
struct Frontend {
    name: &'static str,
    /// The failover version in the database.
    stored: i64,
    /// The failover version that the verdict rests on.
    cached: i64,
}

fn active(version: i64) -> String {
    NAMES[usize::from(version % 10 == 2)].to_owned()
}

impl Frontend {
    async fn serve(self, tasks: &mut JoinSet<Result<(), tonic::transport::Error>>) -> Channel {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
        let url = format!("http://{}", listener.local_addr().expect("address"));
        let router = Server::builder()
            .add_service(WorkflowServiceServer::new(self))
            .add_service(AdminServiceServer::new(self))
            .add_service(FailoverServiceServer::new(self));
        tasks.spawn(router.serve_with_incoming(TcpListenerStream::new(listener)));
        Endpoint::from_shared(url).expect("URL").connect_lazy()
    }
}

#[tonic::async_trait]
impl AdminService for Frontend {
    async fn describe_cluster(
        &self,
        _: Request<DescribeClusterRequest>,
    ) -> Result<Response<DescribeClusterResponse>, Status> {
        Ok(Response::new(DescribeClusterResponse {
            cluster_name: self.name.into(),
            ..Default::default()
        }))
    }

    async fn list_clusters(
        &self,
        _: Request<ListClustersRequest>,
    ) -> Result<Response<ListClustersResponse>, Status> {
        let mut response = ListClustersResponse::default();
        response.clusters.resize_with(2, Default::default);
        for (cluster, name) in response.clusters.iter_mut().zip(NAMES) {
            cluster.cluster_name = name.into();
        }
        Ok(Response::new(response))
    }
}

#[tonic::async_trait]
impl WorkflowService for Frontend {
    async fn describe_namespace(
        &self,
        _: Request<DescribeNamespaceRequest>,
    ) -> Result<Response<DescribeNamespaceResponse>, Status> {
        let mut response = DescribeNamespaceResponse {
            failover_version: self.stored,
            ..Default::default()
        };
        let replication = response.replication_config.get_or_insert_default();
        replication.active_cluster_name = active(self.stored);
        replication.clusters.resize_with(2, Default::default);
        for (cluster, name) in replication.clusters.iter_mut().zip(NAMES) {
            cluster.cluster_name = name.into();
        }
        Ok(Response::new(response))
    }
}

#[tonic::async_trait]
impl FailoverService for Frontend {
    async fn get_readiness(
        &self,
        _: Request<GetReadinessRequest>,
    ) -> Result<Response<GetReadinessResponse>, Status> {
        Ok(Response::new(GetReadinessResponse {
            cluster: self.name.into(),
            namespaces: vec![Readiness {
                active_cluster: active(self.cached),
                verdict: Verdict::Go.into(),
                ..Default::default()
            }],
        }))
    }
}

#[tokio::test]
async fn a_pair_is_ready_only_if_both_clusters_have_the_last_failover() {
    for (west, east, code, expected) in [
        ((2, 2), (2, 2), 0, "READY  1 of 1"),
        (
            (1, 1),
            (2, 2),
            1,
            "west has not received failover version 2",
        ),
        ((11, 11), (1, 1), 1, "east has not received"),
        ((2, 1), (2, 2), 1, "before east became active"),
    ] {
        let frontend = |name, (stored, cached)| Frontend {
            name,
            stored,
            cached,
        };
        let mut tasks = JoinSet::new();
        let east = frontend("east", east).serve(&mut tasks).await;
        let (said, mut pieces) = tokio::sync::mpsc::unbounded_channel();
        let inside = Inside {
            channel: frontend("west", west).serve(&mut tasks).await,
            others: [("east:7233".to_owned(), east)].into_iter().collect(),
            said,
            now: Box::new(SystemTime::now),
        };
        let line = "pair connect --also east:7233 --timeout 1ms";
        let exit_code = run_inside(line.split(' ').map(String::from), inside).await;
        let text = String::from_iter(std::iter::from_fn(|| pieces.try_recv().ok()));
        assert_eq!(exit_code, ExitCode::from(code), "{text}");
        assert!(text.contains(expected), "{text}");
    }
}
