//! `meridian namespace update`: the clusters of a namespace, and its settings for failovers. It is an
//! ordinary `UpdateNamespace`, so a Temporal Server understands it, too.

use std::process::ExitCode;

use anyhow::Context;
use clap::Args;
use cluster_cli_connection::{DEFAULT_NAMESPACE, Flag};
use namespaces_keys::KeyRequest;
use proto_messages::temporal::api::{
    namespace::v1::UpdateNamespaceInfo, replication::v1::NamespaceReplicationConfig,
    workflowservice::v1::UpdateNamespaceRequest,
};

use super::{durability::DurabilityArgs, reconnect_timeout::ReconnectTimeoutArgs};
use crate::GlobalArgs;

/// The changes to a namespace.
#[derive(Clone, Debug, Args)]
pub struct UpdateArgs {
    /// Namespace name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Complete, comma-separated list of the namespace's clusters. Listing several clusters
    /// promotes a local namespace to a global one, which cannot be undone.
    #[arg(long, value_delimiter = ',', required_unless_present_any = ["durability", "worker_reconnect_timeout", "rotate_callback_key", "retire_callback_keys"])]
    pub clusters: Vec<String>,
    /// When its writes are acknowledged.
    #[command(flatten)]
    pub durability: DurabilityArgs,
    /// How long workers have to reconnect after a takeover.
    #[command(flatten)]
    pub reconnect_timeout: ReconnectTimeoutArgs,
    /// Sign the callback tokens of new Nexus operations with a new key. Earlier keys stay valid.
    #[arg(long)]
    pub rotate_callback_key: bool,
    /// Reject callback tokens that any key but the newest has signed. Pending operations with such a
    /// token can then only time out.
    #[arg(long, conflicts_with = "rotate_callback_key")]
    pub retire_callback_keys: bool,
    /// Where and how. Name a frontend of the cluster where it is active.
    #[command(flatten)]
    pub global: GlobalArgs,
}

pub(super) async fn run(mut args: UpdateArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let server = args.global.connect.connect().await?;
    let mut data = args.durability.data()?;
    data.extend(args.reconnect_timeout.data(&server).await?);
    for (is_set, flag, request) in [
        (
            args.rotate_callback_key,
            "--rotate-callback-key",
            KeyRequest::Rotate,
        ),
        (
            args.retire_callback_keys,
            "--retire-callback-keys",
            KeyRequest::Retire,
        ),
    ] {
        if is_set {
            super::require_0_6(&server, flag).await?;
            data.extend(request.to_data());
        }
    }
    let request = UpdateNamespaceRequest {
        namespace: args.namespace.to_string(),
        update_info: Some(UpdateNamespaceInfo {
            data,
            ..Default::default()
        }),
        promote_namespace: args.clusters.len() > 1,
        replication_config: Some(NamespaceReplicationConfig {
            clusters: super::named(args.clusters),
            ..Default::default()
        }),
        ..Default::default()
    };
    let updated = server.workflow().update_namespace(request).await;
    let action = format!("update namespace {}", args.namespace);
    updated.context(server.cannot(&action))?;
    args.durability
        .wait_for_guarantee(&server, &args.namespace)
        .await?;
    super::show(&server, &args.namespace, args.global.output).await
}
