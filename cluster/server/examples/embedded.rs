//! Runs Meridian inside a Rust program that has its own authorizer.
//!
//! ```console
//! cargo run -p cluster-server --example embedded
//! temporal workflow list --namespace sandbox
//! ```
//!
//! The program serves the authorizer on a loopback port. The node caches its decisions, and rejects
//! calls while it does not respond.

use std::{path::Path, time::Duration};

use cluster_runtime::telemetry::{LogFormat, init_logs};
use cluster_server::{Env, Node, NodeStore, Role, config};
use namespaces::rules::Registration;
use proto_messages::meridian::authorization::v1::{
    Access, CheckAuthorizationRequest, CheckAuthorizationResponse,
};
use proto_services::meridian::authorization::v1::authorizer_service_server::{
    AuthorizerService, AuthorizerServiceServer,
};
use tokio::task::JoinHandle;
use tonic::{
    Request, Response, Status,
    transport::{self, Server, server::TcpIncoming},
};

const SANDBOX: &str = "sandbox";

/// The keys are those of `meridian server --config`. Add `jwtKeyProvider` to identify callers.
const CONFIG: &str = "
persistence:
  datastores:
    default:
      sql: { pluginName: sqlite, databaseName: ':memory:' }
global:
  authorization:
    authorizer: external
    claimMapper: default
    external:
      address: ${AUTHORIZER}
      timeout: 10s
services:
  frontend:
    rpc:
      grpcPort: ${PORT}
";

/// Lets every caller use the sandbox namespace. All other calls need the usual roles.
struct SandboxAuthorizer;

struct Embedded {
    node: Node,
    authorizer: JoinHandle<Result<(), transport::Error>>,
}

#[tonic::async_trait]
impl AuthorizerService for SandboxAuthorizer {
    async fn check_authorization(
        &self,
        request: Request<CheckAuthorizationRequest>,
    ) -> Result<Response<CheckAuthorizationResponse>, Status> {
        let call = request.into_inner();
        let is_open = call.namespace == SANDBOX && call.access != Access::Admin as i32;
        Ok(Response::new(CheckAuthorizationResponse {
            allowed: is_open || call.permitted_by_roles,
            reason: format!("{} needs a role", call.rpc),
        }))
    }
}

impl Embedded {
    /// Returns once the frontend serves on `port`.
    async fn start(port: u16) -> anyhow::Result<Self> {
        // An error means that the program has already chosen its TLS provider.
        let _ = rustls::crypto::CryptoProvider::clone(&certs::provider()).install_default();

        let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into())?.with_nodelay(Some(true));
        let address = incoming.local_addr()?;
        let service = AuthorizerServiceServer::new(SandboxAuthorizer);
        let authorizer = tokio::spawn(
            Server::builder()
                .add_service(service)
                .serve_with_incoming(incoming),
        );

        let config = config::parse(CONFIG, Path::new("embedded"), &|name| match name {
            "AUTHORIZER" => Some(address.to_string()),
            "PORT" => Some(port.to_string()),
            _ => None,
        })?;
        let node = Node::start(
            Env::system(),
            NodeStore::Configured,
            config,
            &Role::ALL.into(),
        )
        .await?;

        // The program's own calls to the node bypass the authorizer.
        let sandbox = Registration {
            name: SANDBOX.into(),
            retention: Duration::from_secs(24 * 3600),
            ..Default::default()
        };
        node.manager().register(sandbox).await?;
        Ok(Self { node, authorizer })
    }

    /// Stops the node first, because calls in flight still need the authorizer.
    async fn stop(self) -> anyhow::Result<()> {
        let stopped = self.node.stop().await;
        self.authorizer.abort();
        stopped
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    init_logs(LogFormat::Pretty, "info")?;
    let server = Embedded::start(7233).await?;
    let outcome = tokio::select! {
        signal = tokio::signal::ctrl_c() => signal.map_err(Into::into),
        failure = server.node.failed() => Err(failure),
    };
    outcome.and(server.stop().await)
}

#[cfg(test)]
mod tests {
    use proto_messages::temporal::api::{
        common::v1::WorkflowType,
        taskqueue::v1::TaskQueue,
        workflowservice::v1::{StartWorkflowExecutionRequest, UpdateNamespaceRequest},
    };
    use proto_services::temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient;
    use tonic::{Code, transport::Endpoint};

    use super::*;

    fn start_in(namespace: &str) -> StartWorkflowExecutionRequest {
        StartWorkflowExecutionRequest {
            namespace: namespace.into(),
            workflow_id: "first".into(),
            workflow_type: Some(WorkflowType { name: "any".into() }),
            task_queue: Some(TaskQueue {
                name: "any".into(),
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    #[tokio::test]
    async fn the_authorizer_of_the_program_decides() -> anyhow::Result<()> {
        let server = Embedded::start(0).await?;
        let address = server.node.address(Role::Frontend).unwrap();
        let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
        let mut client = WorkflowServiceClient::new(endpoint.connect().await?);

        client.start_workflow_execution(start_in(SANDBOX)).await?;
        let elsewhere = client.start_workflow_execution(start_in("orders")).await;
        let update = UpdateNamespaceRequest {
            namespace: SANDBOX.into(),
            ..Default::default()
        };
        let updated = client.update_namespace(update).await;
        for status in [elsewhere.unwrap_err(), updated.unwrap_err()] {
            assert_eq!(status.code(), Code::PermissionDenied);
            assert!(String::from_utf8_lossy(status.details()).contains("needs a role"));
        }
        server.stop().await
    }
}
