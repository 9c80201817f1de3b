//! The health checks of Compose files that were written for Temporal's image.
//!
//! The image links `temporal`, `tctl` and `nc` to this binary. Under those names it makes the call
//! that the check asks for, and reports only whether it succeeded. Every other command is rejected,
//! so a setup script cannot appear to have worked.

use std::{path::PathBuf, process::ExitCode, time::Duration};

use anyhow::{Context, bail, ensure};
use clap::{Args, CommandFactory, Parser};
use cluster_cli_connection::{ClientFlags, Connection, Environment, Profile};
use proto_messages::temporal::api::{
    operatorservice::v1::ListSearchAttributesRequest, workflowservice::v1 as api,
};
use proto_services::temporal::api::{
    operatorservice::v1::operator_service_client::OperatorServiceClient,
    workflowservice::v1::workflow_service_client::WorkflowServiceClient,
};
use tokio::{net::TcpStream, time::timeout};
use tonic::Request;
use tonic_health::pb::{
    HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
};

/// The health service reports readiness under this name.
const WORKFLOW_SERVICE: &str = "temporal.api.workflowservice.v1.WorkflowService";
const TIMEOUT: Duration = Duration::from_secs(20);
const USAGE: &str = "Meridian provides this program only for these health checks:
  [operator] cluster health|system|describe
  [operator] namespace list|describe
  [operator] search-attribute list
  workflow list
Run other commands from the image temporalio/admin-tools.";

/// A program that the binary stands in for.
#[derive(Debug, Parser)]
#[command(multicall = true, disable_help_subcommand = true)]
pub enum Program {
    /// Check a frontend.
    #[command(override_usage = USAGE)]
    Temporal(FrontendCheck),
    /// Check a frontend, by default the one in TEMPORAL_CLI_ADDRESS.
    #[command(
        override_usage = USAGE,
        mut_arg("address", |arg| arg.env("TEMPORAL_CLI_ADDRESS").alias("ad")),
        mut_arg("namespace", |arg| arg.env("TEMPORAL_CLI_NAMESPACE").alias("ns"))
    )]
    Tctl(FrontendCheck),
    /// Check that a TCP port accepts connections. Meridian provides no other function of nc.
    Nc(PortCheck),
}

#[derive(Debug, Args)]
pub struct FrontendCheck {
    /// The check to run.
    command: Vec<String>,
    /// HOST:PORT of the frontend.
    #[arg(long)]
    address: Option<String>,
    /// Namespace to read.
    #[arg(long, short)]
    namespace: Option<String>,
    /// Number of workflows to request.
    #[arg(long, default_value_t = 1)]
    limit: u16,
    #[command(flatten)]
    client: ClientFlags,
}

#[derive(Debug, Args)]
pub struct PortCheck {
    /// Send no data.
    #[arg(short = 'z', required = true)]
    only_connect: bool,
    /// Report success too.
    #[arg(short)]
    verbose: bool,
    /// Timeout in seconds.
    #[arg(short, default_value_t = TIMEOUT.as_secs())]
    wait: u64,
    host: String,
    port: u16,
}

enum Call {
    Health,
    SystemInfo,
    ClusterInfo,
    ListNamespaces,
    DescribeNamespace(Option<String>),
    ListSearchAttributes,
    ListWorkflows,
}

impl Program {
    /// Parses the command line, if the process was started under one of the programs' names.
    pub fn from_invocation() -> Option<Result<Self, clap::Error>> {
        let path = PathBuf::from(std::env::args_os().next()?);
        Self::command().find_subcommand(path.file_name()?)?;
        Some(Self::try_parse())
    }

    /// Exits with 1 if the check fails, which container engines read as unhealthy.
    pub async fn run(self) -> ExitCode {
        let outcome = match self {
            Self::Temporal(check) | Self::Tctl(check) => timeout(TIMEOUT, check.run()).await,
            Self::Nc(check) => timeout(Duration::from_secs(check.wait), check.run()).await,
        };
        match outcome.context("the server did not respond").flatten() {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                let _ = cluster_cli::fail_with_excerpt(&error);
                ExitCode::FAILURE
            }
        }
    }
}

impl FrontendCheck {
    async fn run(self) -> anyhow::Result<()> {
        let call = Call::parse(&self.command)?;
        let profile = Profile::load(&self.client, &Environment::of_process())?;
        let address = self.address.as_ref().unwrap_or(&profile.address);
        let connection = profile.connect(address).await?;
        let namespace = self.namespace.unwrap_or(profile.namespace);
        call.send(connection, namespace, self.limit.into()).await
    }
}

impl PortCheck {
    async fn run(self) -> anyhow::Result<()> {
        let Self { host, port, .. } = self;
        let connected = TcpStream::connect((host.as_str(), port)).await;
        connected.with_context(|| format!("cannot connect to port {port} of {host}"))?;
        if self.verbose {
            eprintln!("port {port} of {host} is open");
        }
        Ok(())
    }
}

impl Call {
    /// The abbreviations are those of `tctl`.
    fn parse(command: &[String]) -> anyhow::Result<Self> {
        let words = Vec::from_iter(command.iter().map(String::as_str));
        Ok(match words.strip_prefix(&["operator"]).unwrap_or(&words) {
            ["cluster" | "cl", "health" | "h"] => Self::Health,
            ["cluster", "system"] => Self::SystemInfo,
            ["cluster", "describe"] => Self::ClusterInfo,
            ["namespace" | "n", "list" | "l"] => Self::ListNamespaces,
            ["namespace" | "n", "describe" | "desc", name @ ..] if name.len() < 2 => {
                Self::DescribeNamespace(name.first().map(ToString::to_string))
            }
            ["search-attribute", "list"] => Self::ListSearchAttributes,
            ["workflow" | "wf", "list" | "l"] => Self::ListWorkflows,
            _ => bail!("`{}` is not supported. {USAGE}", words.join(" ")),
        })
    }

    async fn send(
        self,
        connection: Connection,
        namespace: String,
        page_size: i32,
    ) -> anyhow::Result<()> {
        let channel = connection.channel.clone();
        let mut client = WorkflowServiceClient::new(channel.clone());
        match self {
            Self::Health => return check_readiness(&connection).await,
            Self::SystemInfo => {
                client
                    .get_system_info(request(&connection, api::GetSystemInfoRequest {}))
                    .await?;
            }
            Self::ClusterInfo => {
                client
                    .get_cluster_info(request(&connection, api::GetClusterInfoRequest {}))
                    .await?;
            }
            Self::ListNamespaces => {
                let list = api::ListNamespacesRequest::default();
                client.list_namespaces(request(&connection, list)).await?;
            }
            Self::DescribeNamespace(name) => {
                let describe = api::DescribeNamespaceRequest {
                    namespace: name.unwrap_or(namespace),
                    ..Default::default()
                };
                client
                    .describe_namespace(request(&connection, describe))
                    .await?;
            }
            Self::ListSearchAttributes => {
                let list = request(&connection, ListSearchAttributesRequest { namespace });
                OperatorServiceClient::new(channel)
                    .list_search_attributes(list)
                    .await?;
            }
            Self::ListWorkflows => {
                let list = api::ListWorkflowExecutionsRequest {
                    namespace,
                    page_size,
                    ..Default::default()
                };
                client
                    .list_workflow_executions(request(&connection, list))
                    .await?;
            }
        }
        println!("OK (Meridian's health check does not print the response)");
        Ok(())
    }
}

async fn check_readiness(connection: &Connection) -> anyhow::Result<()> {
    let service = WORKFLOW_SERVICE.to_owned();
    let check = request(connection, HealthCheckRequest { service });
    let response = HealthClient::new(connection.channel.clone())
        .check(check)
        .await?;
    ensure!(
        response.get_ref().status() == ServingStatus::Serving,
        "the frontend is not ready; its log has the reason"
    );
    println!("SERVING");
    Ok(())
}

fn request<T>(connection: &Connection, message: T) -> Request<T> {
    Request::from_parts(connection.metadata.clone(), Default::default(), message)
}
